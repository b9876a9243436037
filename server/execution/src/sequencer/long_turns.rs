//! Lets writers wait asynchronously while the sequencer's lock is held for a long time.
//!
//! A large commit is planned and encoded under the lock, because later writes depend on it. A few
//! hundred megabytes take about a second, during which every runtime thread could block on the lock
//! and stall reads too. Writers therefore wait on a signal, as they do for a catalog change.

use crate::wait::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(super) struct LongTurns {
    is_one: AtomicBool,
    /// Fires when a long hold ends, but also for other events.
    over: Arc<Signal>,
}

/// Marks the sequencer's lock as held for a long time, until dropped.
pub(super) struct LongTurn<'a>(&'a LongTurns);

impl LongTurns {
    pub(super) fn new(over: Arc<Signal>) -> LongTurns {
        LongTurns { is_one: AtomicBool::new(false), over }
    }

    /// Starts a long hold. The caller must hold the sequencer's lock.
    pub(super) fn begin(&self) -> LongTurn<'_> {
        self.is_one.store(true, Ordering::Release);
        LongTurn(self)
    }

    /// Returns the signal generation to wait past, or `None` if there is no long hold.
    pub(super) fn generation(&self) -> Option<u64> {
        let is_one = || self.is_one.load(Ordering::Acquire);
        // Check again: the signal may have fired before its generation was read.
        is_one().then(|| self.over.generation()).filter(|_| is_one())
    }

    /// Waits until no long hold is in progress.
    pub(super) async fn passed(&self) {
        while let Some(generation) = self.generation() {
            self.over.changed_since(generation).await;
        }
    }
}

impl Drop for LongTurn<'_> {
    fn drop(&mut self) {
        self.0.is_one.store(false, Ordering::Release);
        self.0.over.notify();
    }
}

#[cfg(test)]
mod tests {
    use super::LongTurns;
    use crate::wait::Signal;
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{Context, Waker};

    #[test]
    fn callers_wait_only_during_long_hold() {
        let signal = Arc::new(Signal::default());
        let turns = LongTurns::new(signal.clone());
        let mut cx = Context::from_waker(Waker::noop());
        assert_eq!(turns.generation(), None);
        assert!(pin!(turns.passed()).as_mut().poll(&mut cx).is_ready());
        let turn = turns.begin();
        let mut waiting = pin!(turns.passed());
        assert!(waiting.as_mut().poll(&mut cx).is_pending());
        signal.notify();
        assert!(waiting.as_mut().poll(&mut cx).is_pending(), "an unrelated signal must not end the wait");
        let seen = turns.generation().unwrap();
        drop(turn);
        assert!(signal.generation() > seen);
        assert!(waiting.as_mut().poll(&mut cx).is_ready());
    }
}
