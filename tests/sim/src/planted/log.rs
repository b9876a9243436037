//! Planted bugs in the log: lost votes, lost terms and untruncated tails.

use super::Planted;
use quire_log::{
    Entry, HardState, IdentityOrigin, LogError, LogIndex, LogStats, LogStore, StateLoss, Term,
    Timestamp,
};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct BadLog {
    pub(super) inner: Arc<dyn LogStore>,
    pub(super) rule: Planted,
    /// Whether the hard state has been written since the restart.
    pub(super) is_written: AtomicBool,
}

impl BadLog {
    /// Returns only the entries past the end of the log, ignoring conflicts with existing entries.
    fn only_new(&self, entries: &[Entry]) -> Vec<Entry> {
        let last = self.inner.last_index();
        let mut term = self.inner.term(last).ok().flatten().unwrap_or_default();
        let mut kept: Vec<Entry> =
            entries.iter().filter(|entry| entry.index > last).cloned().collect();
        for entry in &mut kept {
            term = term.max(entry.term);
            entry.term = term;
        }
        kept
    }
}

impl LogStore for BadLog {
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
        self.inner.read(range, bytes_max)
    }

    fn first_since(&self, time: Timestamp) -> Result<LogIndex, LogError> {
        self.inner.first_since(time)
    }

    fn first_since_lower_bound(&self, time: Timestamp) -> Result<LogIndex, LogError> {
        self.inner.first_since_lower_bound(time)
    }

    fn hard_state(&self) -> HardState {
        let kept = self.inner.hard_state();
        match self.rule {
            _ if self.is_written.load(Ordering::Relaxed) => kept,
            Planted::ForgetVote => HardState { vote: 0, ..kept },
            Planted::ForgetTerm => {
                let last = self.inner.term(self.inner.last_index()).ok().flatten();
                HardState { term: last.unwrap_or_default(), vote: 0, ..kept }
            }
            _ => kept,
        }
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

    fn identity(&self) -> Option<u64> {
        self.inner.identity()
    }

    fn set_identity(&self, identity: u64) -> Result<(), LogError> {
        self.inner.set_identity(identity)
    }

    fn append(&self, entries: &[Entry], hard_state: Option<HardState>) -> Result<(), LogError> {
        self.is_written.store(true, Ordering::Relaxed);
        match self.rule {
            Planted::KeepTail => self.inner.append(&self.only_new(entries), hard_state),
            _ => self.inner.append(entries, hard_state),
        }
    }

    fn compact(&self, through: LogIndex) -> Result<(), LogError> {
        self.inner.compact(through)
    }

    fn restart_after(&self, index: LogIndex, term: Term) -> Result<(), LogError> {
        self.inner.restart_after(index, term)
    }

    fn reopen(&self, keep_through: LogIndex) -> Result<(), LogError> {
        self.inner.reopen(keep_through)
    }

    fn stats(&self) -> LogStats {
        self.inner.stats()
    }

    fn bytes_from(&self, first: LogIndex) -> u64 {
        self.inner.bytes_from(first)
    }
}
