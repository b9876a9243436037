//! Wraps the state machine to notify waiters and retain read snapshots on each apply.

use crate::SnapshotHistory;
use crate::wait::Signal;
use quire_documents::Documents;
use quire_log::{
    AppliedPosition, Completeness, Entry, Fatal, LogIndex, PrefetchJob, SnapshotExport,
    StateMachine,
};
use std::sync::Arc;

/// A wrapper around the Raft state machine that wakes waiting tasks whenever log entries are
/// applied or proposed entries are lost.
pub struct NotifyingStateMachine {
    documents: Arc<Documents>,
    history: Arc<SnapshotHistory>,
    applied: Arc<Signal>,
}

impl NotifyingStateMachine {
    pub fn new(documents: Arc<Documents>, applied: Arc<Signal>) -> NotifyingStateMachine {
        let history = Arc::new(SnapshotHistory::new(documents.clone()));
        NotifyingStateMachine { documents, history, applied }
    }

    pub fn history(&self) -> &Arc<SnapshotHistory> {
        &self.history
    }

    /// Applies log entries, pausing at each timestamp for which a read snapshot must be taken and
    /// retained. Skips entries that are already applied, since a failed batch is retried in full.
    fn apply_by_steps(&self, entries: &[Entry]) -> Result<(), Fatal> {
        let mut rest = entries;
        loop {
            let applied = self.documents.applied().index;
            let known = rest.iter().take_while(|entry| entry.index <= applied).count();
            rest = rest.get(known..).unwrap_or_default();
            if rest.is_empty() {
                return Ok(());
            }
            let step = self.history.next_step(rest).map_err(|error| {
                Fatal::retryable(format!(
                    "failed to retain a storage snapshot for snapshot reads before applying log \
                     entries: {error}"
                ))
            })?;
            let (step, remaining) = rest.split_at(step.clamp(1, rest.len()));
            self.documents.apply(step)?;
            rest = remaining;
        }
    }
}

impl StateMachine for NotifyingStateMachine {
    fn applied(&self) -> AppliedPosition {
        self.documents.applied()
    }

    fn durable(&self) -> Result<LogIndex, Fatal> {
        self.documents.durable()
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        self.apply_by_steps(entries)?;
        self.applied.notify();
        Ok(())
    }

    fn postpones_flushes(&self) -> bool {
        self.documents.postpones_flushes()
    }

    fn is_paused(&self) -> bool {
        self.documents.is_paused()
    }

    fn weight(&self, entries: &[Entry]) -> usize {
        self.documents.weight(entries)
    }

    fn prefetch(&self, entries: &[Entry]) -> Option<PrefetchJob> {
        self.documents.prefetch(entries)
    }

    fn computation_cost(&self, entries: &[Entry]) -> usize {
        self.documents.computation_cost(entries)
    }

    fn skip_entries(&self, entries: &[Entry]) -> Result<(), Fatal> {
        // Release all read snapshots: an arbiter has no data to read, and nothing else would expire
        // the snapshots that peers have pinned.
        self.history.clear();
        self.documents.skip_entries(entries)?;
        self.applied.notify();
        Ok(())
    }

    fn supports(&self, entry: &Entry) -> bool {
        self.documents.supports(entry)
    }

    fn has_no_data(&self) -> bool {
        self.documents.has_no_data()
    }

    fn notify_proposals_lost(&self) {
        self.applied.notify();
    }

    fn flush(&self) -> Result<(), Fatal> {
        self.documents.flush()
    }

    fn completeness(&self) -> Completeness {
        self.documents.completeness()
    }

    fn configuration(&self) -> Option<Vec<u8>> {
        self.documents.configuration()
    }

    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        self.documents.export()
    }

    fn export_position(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        self.documents.export_position()
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        self.history.clear();
        self.documents.begin_install()
    }

    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        self.documents.install_chunk(chunk)
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        let applied = self.documents.finish_install()?;
        // Release all read snapshots, because they belong to the data that the installed Raft
        // snapshot has just replaced.
        self.history.clear();
        // Wake the tasks waiting for log entries to be applied, since the installed snapshot may
        // cover those entries.
        self.applied.notify();
        Ok(applied)
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        self.documents.log_restarted()
    }
}
