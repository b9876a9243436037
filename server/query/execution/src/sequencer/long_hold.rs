//! Lets writers wait asynchronously while the sequencer's lock is held for a long time.
//!
//! A large commit is planned and encoded under the lock, because later writes depend on it. A few
//! hundred megabytes take about a second, during which every runtime thread could block on the lock
//! and stall reads too. Writers therefore wait on a signal, as they do for a catalog change.
//!
//! A holder that expects a long hold announces it. Otherwise the first thread that has to wait long does.

use crate::wait::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub(super) struct LongHolds {
    /// The number of threads that hold the lock, or wait for it, for a long time.
    threads: AtomicUsize,
    /// Signalled when a long operation releases the lock, and also by unrelated events.
    signal: Arc<Signal>,
}

/// Marks the sequencer's lock as held for a long time, until dropped.
pub(super) struct LongHoldGuard<'a>(&'a LongHolds);

impl LongHolds {
    pub(super) fn new(signal: Arc<Signal>) -> LongHolds {
        LongHolds { threads: AtomicUsize::new(0), signal }
    }

    pub(super) fn begin(&self) -> LongHoldGuard<'_> {
        self.threads.fetch_add(1, Ordering::AcqRel);
        LongHoldGuard(self)
    }

    pub(super) fn threads(&self) -> usize {
        self.threads.load(Ordering::Acquire)
    }

    /// Returns the signal's notification count if a long operation holds the lock.
    pub(super) fn generation(&self) -> Option<u64> {
        let is_active = || self.threads() > 0;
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
        if self.0.threads.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.0.signal.notify();
        }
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
        drop(holds.begin());
        let seen = holds.generation().unwrap();
        drop(hold);
        assert!(signal.generation() > seen);
        assert!(waiting.as_mut().poll(&mut cx).is_ready());
    }
}
