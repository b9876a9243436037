//! Instrumented log and state machine wrappers that report writes and applies to the invariant
//! checks.
//!
//! Snapshots are exported in small chunks, so that faults can occur between chunks.

use crate::checks::Checks;
use parking_lot::Mutex;
use quire_documents::Documents;
use quire_log::{
    AppliedPosition, Completeness, Entry, Fatal, FatalKind, HardState, IdentityOrigin, LogError,
    LogIndex, LogStats, LogStore, SnapshotExport, StateLoss, StateMachine, Term, Timestamp,
};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

pub struct InstrumentedLog {
    pub node: u64,
    pub inner: Arc<dyn LogStore>,
    pub checks: Arc<Mutex<Checks>>,
    pub syncs: AtomicU64,
    /// Countdown to an injected read failure; zero disables it.
    pub failing_read: AtomicU64,
    pub has_failed: AtomicBool,
}

impl InstrumentedLog {
    fn read_fails(&self) -> bool {
        let left = self.failing_read.load(Ordering::Relaxed);
        self.failing_read.store(left.saturating_sub(1), Ordering::Relaxed);
        let fails = left == 1;
        self.has_failed.fetch_or(fails, Ordering::Relaxed);
        fails
    }
}

impl LogStore for InstrumentedLog {
    fn first_index(&self) -> LogIndex {
        self.inner.first_index()
    }

    fn last_index(&self) -> LogIndex {
        self.inner.last_index()
    }

    fn term(&self, index: LogIndex) -> Result<Option<Term>, LogError> {
        self.inner.term(index)
    }

    fn read(&self, range: RangeInclusive<u64>, bytes_max: usize) -> Result<Vec<Entry>, LogError> {
        if self.read_fails() {
            return Err(LogError::Io("planned".to_owned()));
        }
        self.inner.read(range, bytes_max)
    }

    fn first_since(&self, time: Timestamp) -> Result<LogIndex, LogError> {
        self.inner.first_since(time)
    }

    fn first_since_lower_bound(&self, time: Timestamp) -> Result<LogIndex, LogError> {
        self.inner.first_since_lower_bound(time)
    }

    fn hard_state(&self) -> HardState {
        self.inner.hard_state()
    }

    fn identity(&self) -> Option<u64> {
        self.inner.identity()
    }

    fn set_identity(&self, identity: u64) -> Result<(), LogError> {
        self.inner.set_identity(identity)
    }

    fn append(&self, entries: &[Entry], hard_state: Option<HardState>) -> Result<(), LogError> {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        let before = entries.first().map(|entry| LogIndex(entry.index.0.saturating_sub(1)));
        let before = before.and_then(|before| self.inner.term(before).ok().flatten());
        let written = self.inner.append(entries, hard_state);
        let mut checks = self.checks.lock();
        match &written {
            Ok(()) => {
                let hard_state = hard_state.unwrap_or_else(|| self.inner.hard_state());
                checks.appended(self.node, before.unwrap_or_default(), entries, hard_state);
            }
            Err(_) => checks.append_failed(self.node, entries),
        }
        written
    }

    fn compact(&self, through: LogIndex) -> Result<(), LogError> {
        self.inner.compact(through)
    }

    fn restart_after(&self, index: LogIndex, term: Term) -> Result<(), LogError> {
        self.inner.restart_after(index, term)?;
        self.checks.lock().log_restarted(self.node, index);
        Ok(())
    }

    fn reopen(&self, keep_through: LogIndex) -> Result<(), LogError> {
        self.checks.lock().truncated(self.node, keep_through);
        self.inner.reopen(keep_through)
    }

    fn state_loss(&self) -> Option<StateLoss> {
        self.inner.state_loss()
    }

    fn reset_identity(&self, identity: u64) -> Result<(), LogError> {
        self.inner.reset_identity(identity)
    }

    fn identity_origin(&self) -> IdentityOrigin {
        self.inner.identity_origin()
    }

    fn stats(&self) -> LogStats {
        self.inner.stats()
    }

    fn bytes_from(&self, first: LogIndex) -> u64 {
        self.inner.bytes_from(first)
    }
}

pub struct InstrumentedState {
    pub node: u64,
    pub documents: Arc<Documents>,
    /// The document store, possibly wrapped with a planted bug.
    pub below: Arc<dyn StateMachine>,
    pub checks: Arc<Mutex<Checks>>,
    pub compared_every: u64,
    pub chunk_bytes: usize,
}

impl StateMachine for InstrumentedState {
    fn applied(&self) -> AppliedPosition {
        self.below.applied()
    }

    fn durable(&self) -> Result<LogIndex, Fatal> {
        self.below.durable()
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        for part in entries.chunk_by(|entry, _| !entry.index.0.is_multiple_of(self.compared_every))
        {
            let Some(last) = part.last() else { continue };
            if last.index <= self.below.applied().index {
                // An earlier attempt already applied these entries.
                continue;
            }
            self.checks.lock().applying(self.node, part);
            self.below.apply(part).inspect_err(|error| {
                // Fail the test if a log entry does not match the member's data. Otherwise a resync
                // would hide the bug.
                if error.kind == FatalKind::Corruption {
                    self.checks.lock().note(Err(format!(
                        "effects did not match the state of {}: {error}",
                        self.node
                    )));
                }
            })?;
            if last.index.0.is_multiple_of(self.compared_every) {
                self.checks.lock().state(self.node, &self.documents);
            }
        }
        Ok(())
    }

    fn notify_proposals_lost(&self) {
        self.below.notify_proposals_lost();
    }

    fn flush(&self) -> Result<(), Fatal> {
        self.below.flush()
    }

    fn completeness(&self) -> Completeness {
        self.below.completeness()
    }

    fn configuration(&self) -> Option<Vec<u8>> {
        self.below.configuration()
    }

    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        Ok(Box::new(SmallChunkExport {
            inner: self.below.export()?,
            chunk_bytes: self.chunk_bytes,
        }))
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        self.below.begin_install()
    }

    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        self.below.install_chunk(chunk)
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        let applied = self.below.finish_install()?;
        let mut checks = self.checks.lock();
        checks.snapshots += 1;
        checks.state(self.node, &self.documents);
        Ok(applied)
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        self.below.log_restarted()
    }
}

struct SmallChunkExport {
    inner: Box<dyn SnapshotExport>,
    chunk_bytes: usize,
}

impl SnapshotExport for SmallChunkExport {
    fn applied(&self) -> AppliedPosition {
        self.inner.applied()
    }

    fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Vec<u8>>, Fatal> {
        self.inner.next_chunk(bytes_max.min(self.chunk_bytes))
    }
}
