//! Runtime-independent async primitives: signals, racing two futures, and yielding.
//!
//! Command handlers are async but do not depend on a specific runtime. Timers are supplied by the
//! process.

use crate::interrupt::{note_shared_queue, note_yield};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::collections::btree_map::IntoValues;
use std::future::Future;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

pub type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub enum Either<A, B> {
    First(A),
    Second(B),
}

/// Waits for either future to complete. If both are ready, `a` wins.
pub async fn race<A: Future, B: Future>(a: A, b: B) -> Either<A::Output, B::Output> {
    let mut a = pin!(a);
    let mut b = pin!(b);
    std::future::poll_fn(move |cx| {
        if let Poll::Ready(value) = a.as_mut().poll(cx) {
            return Poll::Ready(Either::First(value));
        }
        b.as_mut().poll(cx).map(Either::Second)
    })
    .await
}

/// Yields to the runtime once, so that a long computation does not starve other connections.
pub async fn yield_now() {
    let mut yielded = false;
    std::future::poll_fn(move |cx: &mut Context<'_>| {
        if yielded {
            return Poll::Ready(());
        }
        yielded = true;
        note_yield();
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Waits in a queue that only advances when its first waiter runs, and that tenants share.
///
/// Priority inheritance: when the request is woken, it does not queue behind its own tenant's other
/// requests, because those of all other tenants would wait as long. `waiting` must not compute.
pub async fn in_shared_queue<F: Future>(waiting: F) -> F::Output {
    let mut waiting = pin!(waiting);
    std::future::poll_fn(|cx| {
        let outcome = waiting.as_mut().poll(cx);
        if outcome.is_pending() {
            note_shared_queue();
        }
        outcome
    })
    .await
}

/// A reusable notification with a generation counter. Each notification wakes all current waiters.
#[derive(Debug, Default)]
pub struct Signal {
    state: Mutex<SignalState>,
}

#[derive(Debug, Default)]
struct SignalState {
    generation: u64,
    /// The wakers of the waiting tasks, keyed by waiter id for fast removal and first-in, first-out
    /// wakeups.
    wakers: BTreeMap<u64, Waker>,
    next_waiter: u64,
}

impl Signal {
    pub fn generation(&self) -> u64 {
        self.state.lock().generation
    }

    /// Advances the generation and wakes all waiters.
    pub fn notify(&self) {
        self.advance().for_each(Waker::wake);
    }

    /// Counts a notification and returns the wakers, oldest first, without waking them. The caller
    /// can then spread thousands of wakeups over time.
    pub fn advance(&self) -> IntoValues<u64, Waker> {
        let mut state = self.state.lock();
        state.generation += 1;
        std::mem::take(&mut state.wakers).into_values()
    }

    /// Waits until this signal's notification count exceeds `seen`.
    pub async fn changed_since(&self, seen: u64) {
        Changed { signal: self, seen, waiter: None }.await;
    }
}

struct Changed<'a> {
    signal: &'a Signal,
    seen: u64,
    waiter: Option<u64>,
}

impl Future for Changed<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.signal.state.lock();
        if state.generation > self.seen {
            return Poll::Ready(());
        }
        let waiter = self.waiter.unwrap_or_else(|| {
            state.next_waiter = state.next_waiter.wrapping_add(1);
            state.next_waiter
        });
        state.wakers.insert(waiter, cx.waker().clone());
        drop(state);
        self.waiter = Some(waiter);
        Poll::Pending
    }
}

impl Drop for Changed<'_> {
    fn drop(&mut self) {
        if let Some(waiter) = self.waiter {
            self.signal.state.lock().wakers.remove(&waiter);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Signal;
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Waker};

    #[test]
    fn waiters_register_once_and_unregister_on_drop() {
        let signal = Signal::default();
        let mut context = Context::from_waker(Waker::noop());
        {
            let mut waiting = [(); 3].map(|()| Box::pin(signal.changed_since(0)));
            for _ in 0..2 {
                for waiting in &mut waiting {
                    assert!(waiting.as_mut().poll(&mut context).is_pending());
                }
                assert_eq!(
                    signal.state.lock().wakers.len(),
                    3,
                    "one waker per waiter, regardless of polls"
                );
            }
        }
        assert_eq!(signal.state.lock().wakers.len(), 0);
        let mut waiting = pin!(signal.changed_since(0));
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        signal.notify();
        assert_eq!(signal.state.lock().wakers.len(), 0);
        assert!(waiting.as_mut().poll(&mut context).is_ready());
    }

    #[test]
    fn waiter_is_ready_before_being_woken() {
        let signal = Signal::default();
        let mut context = Context::from_waker(Waker::noop());
        let mut waiting = [(); 3].map(|()| Box::pin(signal.changed_since(0)));
        for waiting in &mut waiting {
            assert!(waiting.as_mut().poll(&mut context).is_pending());
        }
        assert_eq!(signal.advance().len(), 3);
        for waiting in &mut waiting {
            assert!(waiting.as_mut().poll(&mut context).is_ready());
        }
        assert_eq!(signal.advance().len(), 0);
    }
}
