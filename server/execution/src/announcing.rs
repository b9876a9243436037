//! Wraps the state machine to notify waiters and retain read snapshots on each apply.

use crate::SnapshotHistory;
use crate::wait::Signal;
use quire_documents::Documents;
use quire_log::{
    AppliedPosition, Completeness, Entry, Fatal, LogIndex, SnapshotExport, StateMachine,
};
use std::sync::Arc;

/// The document state machine, extended to signal waiters whenever entries are applied or proposals
/// are lost.
pub struct Announcing {
    documents: Arc<Documents>,
    history: Arc<SnapshotHistory>,
    applied: Arc<Signal>,
}

impl Announcing {
    pub fn new(documents: Arc<Documents>, applied: Arc<Signal>) -> Announcing {
        let history = Arc::new(SnapshotHistory::new(documents.clone()));
        Announcing { documents, history, applied }
    }

    pub fn history(&self) -> &Arc<SnapshotHistory> {
        &self.history
    }

    /// Applies entries in steps, splitting wherever a read snapshot must be retained. Skips already
    /// applied entries, since a failed batch is retried in full.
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
                Fatal::retryable(format!("failed to retain a read snapshot before applying: {error}"))
            })?;
            let (step, behind) = rest.split_at(step.clamp(1, rest.len()));
            self.documents.apply(step)?;
            rest = behind;
        }
    }
}

impl StateMachine for Announcing {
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

    fn weight(&self, entries: &[Entry]) -> usize {
        self.documents.weight(entries)
    }

    fn staged_bytes(&self) -> usize {
        self.documents.staged_bytes()
    }

    fn pass(&self, entries: &[Entry]) -> Result<(), Fatal> {
        // An arbiter has no data to read, and nothing else would expire snapshots pinned by peers.
        self.history.forget();
        self.documents.pass(entries)?;
        self.applied.notify();
        Ok(())
    }

    fn has_no_data(&self) -> bool {
        self.documents.has_no_data()
    }

    fn lost(&self) {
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
        self.history.forget();
        self.documents.begin_install()
    }

    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        self.documents.install_chunk(chunk)
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        let applied = self.documents.finish_install()?;
        // Read snapshots from before the install do not belong to the new state's history.
        self.history.forget();
        // The installed snapshot may contain entries that waiters are waiting for.
        self.applied.notify();
        Ok(applied)
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        self.documents.log_restarted()
    }
}
