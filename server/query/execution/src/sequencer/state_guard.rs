//! A guard for the sequencer's lock that measures how long it is held.

use super::State;
use parking_lot::{Mutex, MutexGuard};
use quire_query::abort::AbortShield;
use std::ops::{Deref, DerefMut};
use std::time::Instant;

pub(super) struct StateGuard<'s> {
    state: MutexGuard<'s, State>,
    acquired: Instant,
    /// An abort would leave the state half updated.
    _shield: AbortShield,
}

impl StateGuard<'_> {
    pub(super) fn lock(state: &Mutex<State>) -> StateGuard<'_> {
        StateGuard { state: state.lock(), acquired: Instant::now(), _shield: AbortShield::raise() }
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
