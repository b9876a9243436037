//! Past states of the data, retained for snapshot reads.
//!
//! A retained state is a storage engine snapshot, which keeps the engine from discarding the versions that it shows.
//! Nothing is retained until snapshot reads are in use. From then until the window after the last one has passed:
//!
//! - A state that a client has read, on this or another member, is *pinned* for the whole window, however much is
//!   written. It costs at most one old version of each document that changes.
//! - Other states are retained only while they are *recent*, as measured in bytes written since. They cover the time
//!   that the notice of a read needs to arrive from another member, and serve reads with an explicit `atClusterTime`.
//!
//! Time is that of the log, so nothing expires while nothing is written.

use parking_lot::{Mutex, RwLock};
use quire_documents::{Documents, EngineError, ReadView};
use quire_log::{Entry, StateMachine, Timestamp};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

#[cfg(test)]
mod tests;

/// For this many seconds after a read, entries are applied one at a time, so that this member passes through every
/// state that another member may choose.
const SINGLE_STEP_SECONDS: u32 = 10;

/// A state stops being recent after this many later states, or this many bytes written to the engine.
const RECENT_MAX: usize = 4096;
const RECENT_BYTES_MAX: u64 = 16 << 20;

/// Bounds the memory of pinned states, which take under 1 KiB each. Beyond it the oldest expire early.
const PINNED_MAX: usize = 100_000;

/// Default snapshot history window, in seconds.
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

    /// Returns the snapshot's view, or `None` if it has expired.
    pub fn view(&self) -> Option<ReadView> {
        self.view.read().clone()
    }

    /// Returns true on the first call, whose caller asks the other members to pin this state.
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
    /// No retained snapshot covers the requested timestamp.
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
    is_read: bool,
    /// The time, in seconds, of the first entry after the last snapshot read. `None` while snapshot
    /// reads are not in use.
    read_at: Option<u32>,
    /// Timestamp of the last entry whose application has started.
    started: Timestamp,
    recent: VecDeque<RetainedSnapshot>,
    /// Pinned states that are no longer recent.
    old: VecDeque<RetainedSnapshot>,
    /// Timestamps pinned by other members that this member has not reached yet.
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

    /// Sets the snapshot history window, in seconds.
    pub fn set_window(&self, seconds: u32) {
        self.window.store(seconds, Ordering::Relaxed);
    }

    /// Pins and returns the newest state.
    pub fn newest(&self) -> Result<Arc<ReadSnapshot>, EngineError> {
        let mut states = self.states.lock();
        states.is_read = true;
        let newest = self.retain_newest(&mut states)?;
        states.pin(newest.at);
        Ok(newest)
    }

    /// Pins and returns the state at a time that has been applied.
    pub fn at(&self, time: Timestamp) -> Result<Arc<ReadSnapshot>, SnapshotUnavailable> {
        let mut states = self.states.lock();
        states.is_read = true;
        self.retain_newest(&mut states)?;
        states.pin(time).ok_or(SnapshotUnavailable::Gone)
    }

    /// Snapshot reads are in use, here or on another member: starts retaining recent states.
    pub fn is_read(&self) -> Result<(), EngineError> {
        let mut states = self.states.lock();
        states.is_read = true;
        self.retain_newest(&mut states).map(drop)
    }

    /// Pins the state that another member has read: now, or when this member reaches it.
    pub fn pin_remote(&self, time: Timestamp) -> Result<(), EngineError> {
        let mut states = self.states.lock();
        states.is_read = true;
        if time <= self.retain_newest(&mut states)?.at {
            states.pin(time);
        } else if states.awaited.len() < PINNED_MAX {
            states.awaited.insert(time);
        }
        Ok(())
    }

    /// Retains the current state if needed, and returns how many of `entries` can be applied as one
    /// batch without skipping a state that must be retained.
    pub(crate) fn next_step(&self, entries: &[Entry]) -> Result<usize, EngineError> {
        let Some(first) = entries.first().map(|entry| entry.timestamp) else { return Ok(0) };
        let mut states = self.states.lock();
        states.started = states.started.max(first);
        // An entry that starts a term may have an earlier timestamp.
        let applied = self.documents.applied().timestamp;
        let second = first.max(applied).seconds();
        if std::mem::take(&mut states.is_read) || !states.awaited.is_empty() {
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
        states.expire(second, window, self.documents.written_bytes());
        Ok(if since <= SINGLE_STEP_SECONDS { 1 } else { entries.len() })
    }

    /// Releases all snapshots, because the state is being replaced.
    pub(crate) fn clear(&self) {
        let mut states = self.states.lock();
        states.clear();
        states.started = Timestamp::ZERO;
    }

    /// Retains the current state. No batch can start while the lock is held, so at most one started
    /// batch is not yet visible.
    fn retain_newest(&self, states: &mut States) -> Result<Arc<ReadSnapshot>, EngineError> {
        let view = self.documents.view();
        let at = view.applied()?.timestamp;
        if let Some(newest) = states.newest().filter(|newest| newest.snapshot.at == at) {
            return Ok(Arc::clone(&newest.snapshot));
        }
        // A snapshot taken during a batch has no known end, so it is valid only at its own
        // timestamp.
        if let Some(previous) = states.recent.back_mut() {
            previous.until.get_or_insert(previous.snapshot.at.next());
        }
        let (view, announced) = (RwLock::new(Some(view)), AtomicBool::new(false));
        let snapshot = Arc::new(ReadSnapshot { at, view, announced });
        states.recent.push_back(RetainedSnapshot {
            snapshot: Arc::clone(&snapshot),
            until: Some(states.started).filter(|started| *started > at),
            written_bytes: self.documents.written_bytes(),
            is_pinned: false,
        });
        Ok(snapshot)
    }
}

impl States {
    fn newest(&self) -> Option<&RetainedSnapshot> {
        self.recent.back().or_else(|| self.old.back())
    }

    /// Pins the snapshot that covers this timestamp, if it is retained.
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

    fn expire(&mut self, now: u32, window: u32, written_bytes: u64) {
        let is_over = |retained: &RetainedSnapshot| {
            retained.until.is_some_and(|until| now.saturating_sub(until.seconds()) > window)
        };
        let is_due = |retained: &RetainedSnapshot| {
            is_over(retained)
                || written_bytes.saturating_sub(retained.written_bytes) > RECENT_BYTES_MAX
        };
        while self.recent.len() > RECENT_MAX || self.recent.front().is_some_and(is_due) {
            self.old.extend(self.recent.pop_front().filter(|retained| retained.is_pinned));
        }
        while self.old.len() > PINNED_MAX || self.old.front().is_some_and(is_over) {
            let Some(retained) = self.old.pop_front() else { break };
            retained.snapshot.release();
        }
    }

    fn clear(&mut self) {
        (self.is_read, self.read_at) = (false, None);
        self.awaited.clear();
        for retained in self.recent.drain(..).chain(self.old.drain(..)) {
            retained.snapshot.release();
        }
    }
}
