//! Selects the committed Raft entries to apply next.
//!
//! Entries are buffered in memory up to a size limit, and the rest are read back from the log. An
//! entry that fails to apply is never skipped: it is retried on every tick, while the member keeps
//! voting and replicating. If the cause is corruption, the member resynchronises instead (see
//! `resync`).
//!
//! A batch that would wait for a slow disk is set aside until another thread has loaded its data.

use super::failure_count::FailureCount;
use crate::Role;
use crate::raft_core::Core;
use quire_log::{
    Entry, EntryKind, Fatal, FatalKind, LogIndex, LogStore, PrefetchJob, StateMachine,
};
use std::collections::VecDeque;
use std::slice;

/// Size limit of committed entries held in memory until they are applied.
const BACKLOG_BYTES_MAX: usize = 32 << 20;

/// Limits on a batch of entries applied together, during which the member handles no message. The
/// bytes include the entries' computation cost, which omits some work, so the count is limited too.
const STEP_BYTES_MAX: usize = 4 << 20;
const STEP_ENTRIES_MAX: usize = 128;

/// The log is compacted once per this many applied entries.
const COMPACT_EVERY: u64 = 10_000;

#[derive(Default)]
pub(super) struct Applier {
    backlog: Backlog,
    failures: FailureCount,
    last_failure: Option<FatalKind>,
    applied_effects: u64,
    is_paused: bool,
}

#[derive(Default)]
struct Backlog {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The batch of entries that failed to apply, or waits for a prefetch or another thread. It is
    /// retried unchanged, because part of it may have taken effect.
    set_aside: Vec<Entry>,
    prefetch: Prefetch,
    uncompacted: u64,
}

/// The state of the prefetch for the next batch. Each attempt is prefetched only once, so that it is
/// applied even if the cache does not keep its data.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Prefetch {
    #[default]
    NotStarted,
    Running,
    Finished,
}

impl Applier {
    /// Buffers committed entries for applying. Stops when the buffer is full or an entry does not
    /// directly follow the previous one.
    pub(super) fn enqueue(&mut self, entries: Vec<Entry>) {
        let backlog = &mut self.backlog;
        for entry in entries {
            let follows =
                backlog.entries.back().is_none_or(|last| last.index.next() == entry.index);
            if !follows || backlog.bytes > BACKLOG_BYTES_MAX {
                return;
            }
            backlog.bytes = backlog.bytes.saturating_add(entry.payload.len());
            backlog.entries.push_back(entry);
        }
    }

    pub(super) fn clear_backlog(&mut self) {
        self.backlog = Backlog::default();
    }

    /// Returns whether there are entries to apply or a failed batch to retry.
    pub(super) fn has_work(&self, machine: &dyn StateMachine, core: &Core) -> bool {
        self.backlog.prefetch != Prefetch::Running
            && (!self.backlog.set_aside.is_empty() || core.committed() > machine.applied().index)
    }

    /// If applying `step` would wait for a slow disk, takes it and returns the job that loads its
    /// data. Nothing is applied until [`Applier::prefetched`] is called.
    pub(super) fn defer_if_cold(
        &mut self,
        step: &mut Vec<Entry>,
        machine: &dyn StateMachine,
    ) -> Option<PrefetchJob> {
        if self.backlog.prefetch != Prefetch::NotStarted {
            return None;
        }
        let job = machine.prefetch(step)?;
        self.backlog.set_aside = std::mem::take(step);
        self.backlog.prefetch = Prefetch::Running;
        Some(job)
    }

    /// Keeps `step` for the next call of [`Applier::next_step`].
    pub(super) fn set_aside(&mut self, step: Vec<Entry>) {
        self.backlog.set_aside = step;
    }

    pub(super) fn prefetched(&mut self) {
        self.backlog.prefetch = Prefetch::Finished;
    }

    /// Returns the entries to apply as one batch; none if no entry is due.
    pub(super) fn next_step(
        &mut self,
        log: &dyn LogStore,
        machine: &dyn StateMachine,
        core: &Core,
        is_due: impl Fn(&Entry) -> bool,
    ) -> Result<Vec<Entry>, Fatal> {
        if !self.backlog.set_aside.is_empty() {
            return Ok(std::mem::take(&mut self.backlog.set_aside));
        }
        self.is_paused = core.role() != Role::Leader && machine.is_paused();
        if self.is_paused {
            return Ok(Vec::new());
        }
        let next = machine.applied().index.next();
        if !self.backlog.entries.iter().any(|entry| entry.index == next) {
            self.backlog.entries.clear();
            self.backlog.bytes = 0;
            let last = core.committed().min(log.last_index());
            if next > last {
                return Ok(Vec::new());
            }
            let read = log.read(next.0..=last.0, STEP_BYTES_MAX);
            self.enqueue(read.map_err(|error| Fatal::retryable(error.to_string()))?);
        }
        Ok(self.backlog.step(next, machine, is_due))
    }

    /// Records that a batch of entries was applied. Returns whether the log is due for compaction.
    pub(super) fn succeeded(&mut self, step: &[Entry]) -> bool {
        self.stop_retrying();
        self.backlog.prefetch = Prefetch::NotStarted;
        let effects = step.iter().filter(|entry| entry.kind == EntryKind::Effects);
        self.applied_effects += effects.count() as u64;
        self.backlog.uncompacted += step.len() as u64;
        let is_due = self.backlog.uncompacted >= COMPACT_EVERY;
        if is_due {
            self.backlog.uncompacted = 0;
        }
        is_due
    }

    /// Schedules a retry of a failed batch. The batch is empty if reading the log failed.
    pub(super) fn failed(&mut self, step: Vec<Entry>, fatal: &Fatal) {
        self.backlog.set_aside = step;
        self.backlog.prefetch = Prefetch::NotStarted;
        self.last_failure = Some(fatal.kind);
        if let Some(times) = self.failures.failed() {
            tracing::error!(
                target: "STORAGE",
                id = 7_100_004,
                reason = fatal.reason,
                failures = times,
                "Failed to apply committed log entries; retrying"
            );
        }
    }

    pub(super) fn stop_retrying(&mut self) {
        self.failures.succeeded();
    }

    pub(super) fn failure(&self) -> Option<FatalKind> {
        self.last_failure.filter(|_| self.is_failing())
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failures.is_failing()
    }

    /// Returns whether the next batch waits for a retry or a prefetch.
    pub(super) fn is_blocked(&self) -> bool {
        self.is_failing() || self.backlog.prefetch == Prefetch::Running
    }

    /// Returns whether the state machine has declined the last batch.
    pub(super) fn is_paused(&self) -> bool {
        self.is_paused
    }

    pub(super) fn applied_effects(&self) -> u64 {
        self.applied_effects
    }
}

impl Backlog {
    /// Takes the next batch of entries to apply, starting at `next`. A configuration entry is
    /// always a batch of its own.
    fn step(
        &mut self,
        next: LogIndex,
        machine: &dyn StateMachine,
        is_due: impl Fn(&Entry) -> bool,
    ) -> Vec<Entry> {
        while self.entries.front().is_some_and(|entry| entry.index < next) {
            self.pop();
        }
        let mut bytes = 0_usize;
        let mut step: Vec<Entry> = Vec::new();
        while let Some(entry) = self.entries.front() {
            let due = entry.index.0 == next.0.saturating_add(step.len() as u64) && is_due(entry);
            let alone = entry.kind == EntryKind::Configuration;
            let full = bytes > STEP_BYTES_MAX || step.len() >= STEP_ENTRIES_MAX;
            if !due || full || (alone && !step.is_empty()) {
                break;
            }
            let computation_cost = machine.computation_cost(slice::from_ref(entry));
            bytes = bytes.saturating_add(entry.payload.len()).saturating_add(computation_cost);
            step.extend(self.pop());
            if alone {
                break;
            }
        }
        step
    }

    fn pop(&mut self) -> Option<Entry> {
        let entry = self.entries.pop_front()?;
        self.bytes = self.bytes.saturating_sub(entry.payload.len());
        Some(entry)
    }
}
