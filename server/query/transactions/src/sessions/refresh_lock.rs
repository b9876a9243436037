//! An async mutex that serialises session refreshes.

use quire_execution::wait::Signal;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Default)]
pub(super) struct RefreshLock {
    is_taken: AtomicBool,
    released: Signal,
}

impl RefreshLock {
    pub(super) async fn lock(&self) -> RefreshGuard<'_> {
        loop {
            let seen = self.released.generation();
            if !self.is_taken.swap(true, Ordering::AcqRel) {
                return RefreshGuard(self);
            }
            self.released.changed_since(seen).await;
        }
    }
}

pub(super) struct RefreshGuard<'a>(&'a RefreshLock);

impl Drop for RefreshGuard<'_> {
    fn drop(&mut self) {
        self.0.is_taken.store(false, Ordering::Release);
        self.0.released.notify();
    }
}
