//! The sequencer's lock, and the part of its state that can be read without it.
//!
//! A thread that waits long for the lock passes its other tasks on, and makes later writers wait
//! asynchronously (see `long_hold`). Reads therefore continue, and few threads wait.

use super::{Sequencer, State};
use crate::blocking::blocking_if;
use crate::concurrency::ProposedPosition;
use parking_lot::{Mutex, MutexGuard};
use quire_query::abort::AbortShield;
use std::ops::{Deref, DerefMut};
use std::time::{Duration, Instant};

const SHORT_WAIT_MAX: Duration = Duration::from_millis(10);

/// The state at the last release of the lock, for callers that must not wait for it.
#[derive(Clone, Copy)]
pub(super) struct PublishedState {
    pub(super) proposed: ProposedPosition,
    pub(super) fsync_locks: u32,
    pub(super) lock_time: Duration,
}

pub(super) struct StateGuard<'s> {
    state: MutexGuard<'s, State>,
    published: &'s Mutex<PublishedState>,
    acquired: Instant,
    /// An abort would leave the state half updated.
    _shield: AbortShield,
}

impl StateGuard<'_> {
    pub(super) fn lock(sequencer: &Sequencer) -> StateGuard<'_> {
        let state = sequencer.state.try_lock_for(SHORT_WAIT_MAX).unwrap_or_else(|| {
            let _long_hold = sequencer.long_holds.begin();
            blocking_if(true, || sequencer.state.lock())
        });
        StateGuard {
            state,
            published: &sequencer.published,
            acquired: Instant::now(),
            _shield: AbortShield::raise(),
        }
    }
}

impl Deref for StateGuard<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl DerefMut for StateGuard<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.state
    }
}

impl Drop for StateGuard<'_> {
    fn drop(&mut self) {
        let held = self.acquired.elapsed();

        let mut published = self.published.lock();
        published.proposed = self.state.control.last_proposed();
        published.fsync_locks = self.state.fsync_locks;
        published.lock_time = published.lock_time.saturating_add(held);
    }
}
