//! Appends to the Raft log and compacts it, and reopens it after a failed write.

use super::failure_count::FailureCount;
use crate::raft_core::{Core, CoreWork};
use crate::work_meter::WorkMeter;
use crate::{LogHold, Retention};
use quire_log::{Entry, EntryKind, HardState, LogError, LogIndex, LogStore, Term};
use std::sync::Arc;

pub(super) struct LogWriter {
    log: Arc<dyn LogStore>,
    retention: Retention,
    pub(super) hold: Option<LogHold>,
    /// Set after a failed write. The log accepts no writes until it has been reopened.
    pending_reopen: Option<PendingReopen>,
    reopen_failures: FailureCount,
    /// Whether the last append failed for lack of space.
    is_disk_full: bool,
    group_commits: u64,
    truncations: u64,
}

#[derive(Clone, Copy)]
pub(super) struct PendingReopen {
    /// The last entry before the append that failed.
    pub(super) keep_through: LogIndex,
    /// Whether the proposals affected by the failed append have received their errors.
    pub(super) reported: bool,
}

fn payload_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.payload.len()).fold(0, usize::saturating_add)
}

impl LogWriter {
    pub(super) fn new(log: Arc<dyn LogStore>, retention: Retention) -> LogWriter {
        LogWriter {
            log,
            retention,
            hold: None,
            pending_reopen: None,
            reopen_failures: FailureCount::default(),
            is_disk_full: false,
            group_commits: 0,
            truncations: 0,
        }
    }

    /// Appends and syncs new entries and the Raft hard state.
    pub(super) fn write(
        &mut self,
        work: &CoreWork,
        core: &Core,
        meter: &WorkMeter,
    ) -> Result<(), LogError> {
        if let Some(error) = &work.timestamp_error {
            return Err(error.clone());
        }
        if work.entries.is_empty() && work.hard_state.is_none() {
            return Ok(());
        }
        let hard_state = work.hard_state.unwrap_or_else(|| core.hard_state());
        self.assert_keeps_promises(&work.entries, hard_state);

        meter.begin_step(payload_bytes(&work.entries));
        let appended = self.log.append(&work.entries, Some(hard_state));
        self.is_disk_full = matches!(appended, Err(LogError::NoSpace(_)));
        appended?;

        let carries_effects = work.entries.iter().any(|entry| entry.kind == EntryKind::Effects);
        self.group_commits += u64::from(carries_effects);
        Ok(())
    }

    pub(super) fn is_disk_full(&self) -> bool {
        self.is_disk_full
    }

    /// Checks, in debug builds, that a write revokes no term, vote or committed entry.
    fn assert_keeps_promises(&self, entries: &[Entry], next: HardState) {
        if !cfg!(debug_assertions) {
            return;
        }
        let stored = self.log.hard_state();

        debug_assert!(next.term >= stored.term, "the term decreases: {stored:?}, {next:?}");
        debug_assert!(
            next.term > stored.term || stored.vote == 0 || next.vote == stored.vote,
            "the vote changes within a term: {stored:?}, {next:?}"
        );
        for entry in entries {
            debug_assert!(
                entry.index > stored.commit,
                "overwriting committed entry {}",
                entry.index
            );
            debug_assert!(entry.term <= next.term, "entry {} has a future term", entry.index);
        }
    }

    /// Persists the commit index immediately. Otherwise a restart could restore an outdated
    /// membership, with too few voters to elect a leader.
    pub(super) fn persist_commit(&mut self, core: &Core) {
        if let Err(error) = self.log.append(&[], Some(core.hard_state())) {
            tracing::warn!(
                target: "STORAGE",
                id = 7_100_007,
                error = %error,
                "Failed to persist the commit index"
            );
            self.reopen_in_place(core);
        }
    }

    /// Resets the commit index when the log is discarded. Raises the term to at least `later`, so
    /// that earlier leaders are ignored.
    pub(super) fn reset_commit(&self, later: Term, core: &Core) -> Result<(), LogError> {
        let HardState { term, vote, .. } = core.hard_state();
        let vote = if later > term { 0 } else { vote };
        let reset = HardState { term: term.max(later), vote, commit: LogIndex::ZERO };
        self.log.append(&[], Some(reset))
    }

    pub(super) fn set_retention(&mut self, retention: Retention) {
        self.retention = retention;
    }

    /// Deletes the entries up to `durable` that the retention policy no longer needs.
    pub(super) fn compact(&mut self, durable: LogIndex, wall_seconds: u32, core: &Core) {
        let kept = match self.retention.retain_from(self.log.as_ref(), wall_seconds) {
            Ok(kept) => kept,
            Err(error) => {
                return tracing::warn!(
                    target: "STORAGE",
                    id = 7_100_008,
                    error = %error,
                    "Failed to determine which Raft log entries are old enough to purge"
                );
            }
        };
        let held = self.hold.and_then(|hold| hold.retain_from(self.log.as_ref()));
        let kept = held.map_or(kept, |held| held.min(kept));
        let through = LogIndex(durable.0.min(kept.0.saturating_sub(1)));
        let first = self.log.first_index();
        if through < first {
            return;
        }
        let compacted = self.log.compact(through);
        self.truncations += u64::from(self.log.first_index() > first);
        if let Err(error) = compacted {
            tracing::warn!(
                target: "STORAGE",
                id = 7_100_005,
                error = %error,
                "Failed to compact the log"
            );
            self.reopen_in_place(core);
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.pending_reopen.is_none()
    }

    pub(super) fn require_reopen(&mut self, keep_through: LogIndex) {
        self.pending_reopen = Some(PendingReopen { keep_through, reported: false });
    }

    /// Tries to reopen the log after a failed write; returns `None` on failure. Writes stay blocked
    /// until [`LogWriter::resume`].
    pub(super) fn reopen(&mut self) -> Option<PendingReopen> {
        let pending = self.pending_reopen?;
        if let Err(error) = self.log.reopen(pending.keep_through) {
            if let Some(times) = self.reopen_failures.failed() {
                tracing::warn!(
                    target: "STORAGE",
                    id = 7_100_003,
                    error = %error,
                    failures = times,
                    "Failed to reopen the log; will retry"
                );
            }
            return None;
        }
        self.reopen_failures.succeeded();
        self.pending_reopen.replace(PendingReopen { reported: true, ..pending })
    }

    pub(super) fn resume(&mut self) {
        self.pending_reopen = None;
    }

    /// Reopens the Raft log without truncating it, after a failure in which no entries were
    /// appended.
    fn reopen_in_place(&mut self, core: &Core) {
        if self.log.reopen(core.last()).is_err() {
            self.require_reopen(core.last());
        }
    }

    /// The number of log appends that contained data changes.
    pub(super) fn group_commits(&self) -> u64 {
        self.group_commits
    }

    pub(super) fn truncations(&self) -> u64 {
        self.truncations
    }
}
