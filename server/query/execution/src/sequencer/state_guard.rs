//! A guard for the sequencer's lock that measures how long it is held. A thread that waits long
//! for the lock passes its other tasks on, so that reads and heartbeats continue.

use super::State;
use crate::blocking::blocking_if;
use parking_lot::{Mutex, MutexGuard};
use quire_query::abort::AbortShield;
use std::ops::{Deref, DerefMut};
use std::time::{Duration, Instant};

const SHORT_WAIT_MAX: Duration = Duration::from_millis(10);

pub(super) struct StateGuard<'s> {
    state: MutexGuard<'s, State>,
    acquired: Instant,
    /// An abort would leave the state half updated.
    _shield: AbortShield,
}

impl StateGuard<'_> {
    pub(super) fn lock(state: &Mutex<State>) -> StateGuard<'_> {
        let state = state
            .try_lock_for(SHORT_WAIT_MAX)
            .unwrap_or_else(|| blocking_if(true, || state.lock()));
        StateGuard { state, acquired: Instant::now(), _shield: AbortShield::raise() }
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
        self.state.lock_time = self.state.lock_time.saturating_add(self.acquired.elapsed());
    }
}
