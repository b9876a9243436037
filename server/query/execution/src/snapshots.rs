//! Past states of the data, retained for snapshot reads.
//!
//! Each state is a storage engine snapshot, which keeps the engine from discarding old versions.
//! Retention starts with the first snapshot read, and stops once a whole history window (a
//! configured duration) passes without one. There are two kinds of retained state:
//!
//! - A state that a client has read, on this or another member, is *pinned* for the whole window,
//!   however much is written. It costs at most one old version of each document that changes.
//! - Other states are retained only while they are *recent*, measured in bytes written since. They
//!   serve reads with an explicit `atClusterTime`, and allow time for another member's request to
//!   pin a state to arrive.
//!
//! Time is measured by log timestamps, so nothing expires while nothing is written.

use parking_lot::{Mutex, RwLock};
use quire_documents::{Catalog, Documents, EngineError, ReadView};
use quire_log::{Entry, StateMachine, Timestamp};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

#[cfg(test)]
mod tests;

/// For this many seconds after a snapshot read, log entries are applied one at a time, so that a
/// snapshot exists for every timestamp.
const SINGLE_STEP_SECONDS: u32 = 10;

/// An unread snapshot is released after this many newer snapshots, or this many bytes written.
const RECENT_MAX: usize = 4096;
const RECENT_BYTES_MAX: u64 = 16 << 20;

/// Limit on the snapshots retained after a client read them (under 1 KiB each). Above it, the
/// oldest expire early.
const PINNED_MAX: usize = 100_000;

/// Any snapshot is released after this many range deletions. The engine keeps their tombstones in memory, and
/// the time of a compaction grows with the product of tombstones and snapshots.
const RANGE_DELETIONS_MAX: u64 = 50_000;

const WINDOW: u32 = 300;

/// A snapshot of the data at one timestamp, readable until the history window expires.
pub struct ReadSnapshot {
    at: Timestamp,
    view: RwLock<Option<ReadView>>,
    announced: AtomicBool,
}

impl ReadSnapshot {
    pub fn at(&self) -> Timestamp {
        self.at
    }

    pub fn view(&self) -> Option<ReadView> {
        self.view.read().clone()
    }

    /// Returns true on the first call only. The caller must then ask the other members to retain
    /// this snapshot.
    pub fn mark_announced(&self) -> bool {
        !self.announced.swap(true, Ordering::Relaxed)
    }

    /// Releases the engine snapshot, even if readers still hold this handle.
    fn release(&self) {
        *self.view.write() = None;
    }
}

/// The reason a snapshot read cannot be served.
#[derive(Debug)]
pub enum SnapshotUnavailable {
    Gone,
    Engine(EngineError),
}

impl From<EngineError> for SnapshotUnavailable {
    fn from(error: EngineError) -> SnapshotUnavailable {
        SnapshotUnavailable::Engine(error)
    }
}

/// A retained snapshot and the timestamp of the write that superseded it.
struct RetainedSnapshot {
    snapshot: Arc<ReadSnapshot>,
    until: Option<Timestamp>,
    /// The value of [`Documents::written_bytes`] when the snapshot was taken.
    written_bytes: u64,
    /// The value of [`Documents::range_deletions`] at that time.
    range_deletions: u64,
    is_pinned: bool,
}

impl RetainedSnapshot {
    fn covers(&self, time: Timestamp) -> bool {
        self.snapshot.at <= time && self.until.is_none_or(|until| time < until)
    }

    fn pin(&mut self) -> Arc<ReadSnapshot> {
        self.is_pinned = true;
        Arc::clone(&self.snapshot)
    }
}

#[derive(Default)]
struct States {
    /// True if a snapshot read occurred since the last applied entry.
    note_read: bool,
    /// Approximate log timestamp of the last snapshot read, in seconds. `None` while snapshot reads
    /// are not in use.
    read_at: Option<u32>,
    /// Timestamp of the last log entry that this member has started to apply.
    started: Timestamp,
    recent: VecDeque<RetainedSnapshot>,
    /// Older snapshots that are retained only because a client has read them.
    old: VecDeque<RetainedSnapshot>,
    /// Timestamps not yet applied here, at which other members requested a snapshot.
    awaited: BTreeSet<Timestamp>,
}

/// The snapshots retained for `snapshot` read concern.
pub struct SnapshotHistory {
    documents: Arc<Documents>,
    window: AtomicU32,
    states: Mutex<States>,
}

impl SnapshotHistory {
    pub fn new(documents: Arc<Documents>) -> SnapshotHistory {
        let states = Mutex::new(States::default());
        SnapshotHistory { documents, window: AtomicU32::new(WINDOW), states }
    }

    pub fn set_window(&self, seconds: u32) {
        self.window.store(seconds, Ordering::Relaxed);
    }

    /// Returns the newest snapshot, and retains it for the whole history window.
    pub fn newest(&self) -> Result<Arc<ReadSnapshot>, EngineError> {
        let mut states = self.states.lock();
        states.note_read = true;
        let newest = self.retain_newest(&mut states)?;
        states.pin(newest.at);
        Ok(newest)
    }

    /// Returns the snapshot at `time`, which must already be applied, and retains it for the whole
    /// history window.
    pub fn at(&self, time: Timestamp) -> Result<Arc<ReadSnapshot>, SnapshotUnavailable> {
        let mut states = self.states.lock();
        states.note_read = true;
        self.retain_newest(&mut states)?;
        states.pin(time).ok_or(SnapshotUnavailable::Gone)
    }

    /// Records that snapshot reads are in use on this or another member, and starts retaining
    /// recent snapshots.
    pub fn note_read(&self) -> Result<(), EngineError> {
        let mut states = self.states.lock();
        states.note_read = true;
        self.retain_newest(&mut states).map(drop)
    }

    /// Retains the snapshot at `time` for a reader on another member. Takes effect once this member
    /// has applied `time`.
    pub fn pin_remote(&self, time: Timestamp) -> Result<(), EngineError> {
        let mut states = self.states.lock();
        states.note_read = true;
        if time <= self.retain_newest(&mut states)?.at {
            states.pin(time);
        } else if states.awaited.len() < PINNED_MAX {
            states.awaited.insert(time);
        }
        Ok(())
    }

    /// Takes a snapshot if snapshot reads may need one. Returns how many log entries can be applied
    /// before the next snapshot is needed.
    pub(crate) fn next_step(&self, entries: &[Entry]) -> Result<usize, EngineError> {
        let Some(first) = entries.first().map(|entry| entry.timestamp) else { return Ok(0) };
        let mut states = self.states.lock();
        states.started = states.started.max(first);
        // The first entry of a Raft term may have a timestamp earlier than the last applied one.
        let applied = self.documents.applied().timestamp;
        let second = first.max(applied).seconds();
        if std::mem::take(&mut states.note_read) || !states.awaited.is_empty() {
            states.read_at = Some(second);
        }
        let Some(read_at) = states.read_at else { return Ok(entries.len()) };
        let window = self.window.load(Ordering::Relaxed);
        let since = second.saturating_sub(read_at);
        if since > window {
            states.clear();
            return Ok(entries.len());
        }
        self.retain_newest(&mut states)?;
        while let Some(time) = states.awaited.first().copied().filter(|time| *time < first) {
            states.awaited.remove(&time);
            states.pin(time);
        }
        states.end_newest(first);
        states.expire(second, window, &self.documents);
        Ok(if since <= SINGLE_STEP_SECONDS { 1 } else { entries.len() })
    }

    /// Releases the oldest snapshots until their old catalog versions take at most `bytes_max`.
    pub fn limit_old_catalogs(&self, bytes_max: usize) {
        let mut states = self.states.lock();
        let current = self.documents.catalog();
        while current.bytes_retained_by(states.catalogs()) > bytes_max {
            states.release_oldest_quarter();
        }
    }

    /// Releases all snapshots, because the member's data is being replaced.
    pub(crate) fn clear(&self) {
        let mut states = self.states.lock();
        states.clear();
        states.started = Timestamp::ZERO;
    }

    /// Retains a snapshot of the current state. No new batch of log entries can start while
    /// `states` is locked, so the snapshot is at most one batch behind.
    fn retain_newest(&self, states: &mut States) -> Result<Arc<ReadSnapshot>, EngineError> {
        let view = self.documents.view();
        let at = view.applied()?.timestamp;
        if let Some(newest) = states.newest().filter(|newest| newest.snapshot.at == at) {
            return Ok(Arc::clone(&newest.snapshot));
        }
        // If the end of the previous snapshot's validity is unknown, assume it is valid only at its
        // own timestamp.
        if let Some(previous) = states.recent.back_mut() {
            previous.until.get_or_insert(previous.snapshot.at.next());
        }
        let (view, announced) = (RwLock::new(Some(view)), AtomicBool::new(false));
        let snapshot = Arc::new(ReadSnapshot { at, view, announced });
        states.recent.push_back(RetainedSnapshot {
            snapshot: Arc::clone(&snapshot),
            until: Some(states.started).filter(|started| *started > at),
            written_bytes: self.documents.written_bytes(),
            range_deletions: self.documents.range_deletions(),
            is_pinned: false,
        });
        Ok(snapshot)
    }
}

impl States {
    fn newest(&self) -> Option<&RetainedSnapshot> {
        self.recent.back().or_else(|| self.old.back())
    }

    /// Returns the snapshot that can serve reads at `time`, if any, and pins it so that it is kept
    /// for the whole snapshot history window.
    fn pin(&mut self, time: Timestamp) -> Option<Arc<ReadSnapshot>> {
        let pin_in = |states: &mut VecDeque<RetainedSnapshot>| {
            let after = states.partition_point(|retained| retained.snapshot.at <= time);
            states
                .get_mut(after.checked_sub(1)?)
                .filter(|last| last.covers(time))
                .map(RetainedSnapshot::pin)
        };
        pin_in(&mut self.recent).or_else(|| pin_in(&mut self.old))
    }

    fn end_newest(&mut self, entry: Timestamp) {
        let newest = self.recent.back_mut().or_else(|| self.old.back_mut());
        if let Some(newest) = newest.filter(|newest| newest.snapshot.at < entry) {
            newest.until.get_or_insert(entry);
        }
    }

    fn expire(&mut self, now: u32, window: u32, documents: &Documents) {
        let is_over = |retained: &RetainedSnapshot| {
            retained.until.is_some_and(|until| now.saturating_sub(until.seconds()) > window)
                || documents.range_deletions() - retained.range_deletions > RANGE_DELETIONS_MAX
        };
        let is_due = |retained: &RetainedSnapshot| {
            is_over(retained)
                || documents.written_bytes() - retained.written_bytes > RECENT_BYTES_MAX
        };
        while self.recent.len() > RECENT_MAX || self.recent.front().is_some_and(is_due) {
            self.old.extend(self.recent.pop_front().filter(|retained| retained.is_pinned));
        }
        while self.old.len() > PINNED_MAX || self.old.front().is_some_and(is_over) {
            let Some(retained) = self.old.pop_front() else { break };
            retained.snapshot.release();
        }
    }

    fn catalogs(&self) -> Vec<Arc<Catalog>> {
        let views = self.old.iter().chain(&self.recent).filter_map(|kept| kept.snapshot.view());
        views.map(|view| view.catalog().clone()).collect()
    }

    fn release_oldest_quarter(&mut self) {
        let oldest = if self.old.is_empty() { &mut self.recent } else { &mut self.old };
        for retained in oldest.drain(..oldest.len().div_ceil(4)) {
            retained.snapshot.release();
        }
    }

    fn clear(&mut self) {
        (self.note_read, self.read_at) = (false, None);
        self.awaited.clear();
        for retained in self.recent.drain(..).chain(self.old.drain(..)) {
            retained.snapshot.release();
        }
    }
}
