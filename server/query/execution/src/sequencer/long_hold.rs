//! Lets writers wait asynchronously while the sequencer's lock is held for a long time.
//!
//! A large commit is planned and encoded under the lock, because later writes depend on it. A few
//! hundred megabytes take about a second, during which every runtime thread could block on the lock
//! and stall reads too. Writers therefore wait on a signal, as they do for a catalog change.

use crate::wait::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct LongHolds {
    is_active: AtomicBool,
    /// Signalled when a long operation releases the lock, and also by unrelated events.
    signal: Arc<Signal>,
}

/// Marks the sequencer's lock as held for a long time, until dropped.
pub(super) struct LongHoldGuard<'a>(&'a LongHolds);

impl LongHolds {
    pub(super) fn new(signal: Arc<Signal>) -> LongHolds {
        LongHolds { is_active: AtomicBool::new(false), signal }
    }

    pub(super) fn begin(&self) -> LongHoldGuard<'_> {
        self.is_active.store(true, Ordering::Release);
        LongHoldGuard(self)
    }

    /// Returns the signal's notification count if a long operation holds the lock.
    pub(super) fn generation(&self) -> Option<u64> {
        let is_active = || self.is_active.load(Ordering::Acquire);
        // Check again after reading the counter, to avoid waiting for a notification that was
        // already sent.
        is_active().then(|| self.signal.generation()).filter(|_| is_active())
    }

    pub(super) async fn wait(&self) {
        while let Some(generation) = self.generation() {
            self.signal.changed_since(generation).await;
        }
    }
}

impl Drop for LongHoldGuard<'_> {
    fn drop(&mut self) {
        self.0.is_active.store(false, Ordering::Release);
        self.0.signal.notify();
    }
}

#[cfg(test)]
mod tests {
    use super::LongHolds;
    use crate::wait::Signal;
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{Context, Waker};

    #[test]
    fn callers_wait_only_during_long_hold() {
        let signal = Arc::new(Signal::default());
        let holds = LongHolds::new(signal.clone());
        let mut cx = Context::from_waker(Waker::noop());
        assert_eq!(holds.generation(), None);
        assert!(pin!(holds.wait()).as_mut().poll(&mut cx).is_ready());
        let hold = holds.begin();
        let mut waiting = pin!(holds.wait());
        assert!(waiting.as_mut().poll(&mut cx).is_pending());
        signal.notify();
        assert!(
            waiting.as_mut().poll(&mut cx).is_pending(),
            "an unrelated signal must not end the wait"
        );
        let seen = holds.generation().unwrap();
        drop(hold);
        assert!(signal.generation() > seen);
        assert!(waiting.as_mut().poll(&mut cx).is_ready());
    }
}
