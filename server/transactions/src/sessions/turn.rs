//! An async mutex that serialises session refreshes.

use quire_execution::wait::Signal;
use std::sync::atomic::{AtomicBool, Ordering};

/// An async mutex without data, which can be held across awaits.
#[derive(Default)]
pub(super) struct SessionTurn {
    is_taken: AtomicBool,
    given_back: Signal,
}

impl SessionTurn {
    /// Waits for the lock, which is held until the guard is dropped.
    pub(super) async fn take(&self) -> TakenTurn<'_> {
        loop {
            let seen = self.given_back.generation();
            if !self.is_taken.swap(true, Ordering::AcqRel) {
                return TakenTurn(self);
            }
            self.given_back.changed_since(seen).await;
        }
    }
}

pub(super) struct TakenTurn<'a>(&'a SessionTurn);

impl Drop for TakenTurn<'_> {
    fn drop(&mut self) {
        self.0.is_taken.store(false, Ordering::Release);
        self.0.given_back.notify();
    }
}
