//! Requests that compute for long: they leave the threads that serve connections to others.
//!
//! Owns what that takes of the process ([`ComputePool`]), and the course of a request between its
//! threads. Everybody begins on a thread that serves connections, where a lookup ends. From there two
//! ways lead to the pool:
//!
//! | the request | goes on |
//! |---|---|
//! | used up its slice [`SHORT_SLICES`] times (scans, writes of many documents, index builds) | in a long slice for which it waits without a thread |
//! | does not come to the end of a slice (one document, one expression) | where it is, and others get a new thread |
//!
//! A thread of the pool is kept for computing alone: who waits for a commit or a cursor gives it back.

use quire_errors::Result;
use quire_execution::wait::BoxedFuture;
use quire_execution::{SliceLength, run_in_slices};
use quire_query::interruption::{Supervisor, supervised};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// Slices that a request uses up before it leaves the threads that serve connections. Most end before,
/// and changing threads costs some tens of microseconds.
const SHORT_SLICES: u32 = 3;

/// A thread of the pool that is one's own until it is dropped.
pub type ComputeTurn = Box<dyn Send>;

/// The threads of the process, as computations know them.
pub trait ComputePool: Send + Sync {
    /// A computation begins on this thread. Until it ends, time passes for it.
    fn begins(&self);

    /// Some time has passed. Whoever computes for long leaves his thread's connections to another one,
    /// and may have to wait for his turn; `check` fails when he has to stop. False when there is no
    /// thread that he could keep.
    fn goes_on(&self, check: &dyn Fn() -> Result<()>) -> Result<bool>;

    /// The computation is over, or waits for something.
    fn ends(&self);

    /// The computation is waiting for another process on this thread: releases its turn, and moves the thread's
    /// connections to another one.
    fn blocked(&self) {}

    /// Waits for a turn, without a thread.
    fn turn(&self) -> BoxedFuture<'static, ComputeTurn>;

    /// Uses a turn for computing while others serve connections.
    fn run(&self, turn: ComputeTurn, compute: &mut dyn FnMut());
}

impl fmt::Debug for dyn ComputePool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ComputePool")
    }
}

/// No pool: everybody computes where he is called, and nobody waits.
pub struct CallersThread;

impl ComputePool for CallersThread {
    fn begins(&self) {}

    fn goes_on(&self, _: &dyn Fn() -> Result<()>) -> Result<bool> {
        Ok(true)
    }

    fn ends(&self) {}

    fn turn(&self) -> BoxedFuture<'static, ComputeTurn> {
        Box::pin(std::future::ready(Box::new(()) as ComputeTurn))
    }

    fn run(&self, _: ComputeTurn, compute: &mut dyn FnMut()) {
        compute();
    }
}

/// The supervisor of work that nobody asked for, and nobody ends.
pub struct Unattended(pub Arc<dyn ComputePool>);

impl Supervisor for Unattended {
    fn begins(&self) -> Result<()> {
        self.0.begins();
        Ok(())
    }

    fn goes_on(&self) -> Result<()> {
        // It has no client whom one could ask to come back.
        self.0.goes_on(&|| Ok(())).map(|_| ())
    }

    fn ends(&self) {
        self.0.ends();
    }
}

/// The work of a request, on whatever thread it belongs.
pub struct Computing<'a, T> {
    work: BoxedFuture<'a, T>,
    pool: &'a dyn ComputePool,
    /// Taken out while the work is at it.
    supervisor: Option<Arc<dyn Supervisor>>,
    used_up: u32,
    /// Set while the request waits for its turn in the pool.
    turn: Option<BoxedFuture<'static, ComputeTurn>>,
}

impl<'a, T> Computing<'a, T> {
    pub fn new(
        work: BoxedFuture<'a, T>,
        supervisor: Arc<dyn Supervisor>,
        pool: &'a dyn ComputePool,
    ) -> Computing<'a, T> {
        Computing { work, pool, supervisor: Some(supervisor), used_up: 0, turn: None }
    }
}

impl<T> Future for Computing<'_, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let Computing { work, pool, supervisor, used_up, turn } = &mut *self;
        let own_thread = match turn {
            Some(turn) => Some(ready!(turn.as_mut().poll(cx))),
            None => None,
        };
        *turn = None;
        let mut outcome = Poll::Pending;
        let mut compute = || outcome = supervised(supervisor, || work.as_mut().poll(cx));
        let is_used_up = match own_thread {
            None => run_in_slices(SliceLength::Short, compute),
            Some(own) => run_in_slices(SliceLength::Long, || pool.run(own, &mut compute)),
        };
        if is_used_up && outcome.is_pending() {
            *used_up = used_up.saturating_add(1);
            if *used_up >= SHORT_SLICES {
                *turn = Some(pool.turn());
            }
        }
        outcome
    }
}

/// Runs what a command does at once, without waiting for anything.
pub fn compute<T>(supervisor: Arc<dyn Supervisor>, work: impl FnOnce() -> T) -> T {
    supervised(&mut Some(supervisor), work)
}

#[cfg(test)]
mod tests {
    use super::{ComputePool, ComputeTurn, Computing, SHORT_SLICES, Unattended};
    use quire_errors::Result;
    use quire_execution::TimeSlice;
    use quire_execution::wait::{BoxedFuture, yield_now};
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::task::{Context, Poll, Waker};

    /// Counts the turns that were waited for and those that were used.
    #[derive(Default)]
    struct Counting {
        given: AtomicU32,
        used: AtomicU32,
    }

    impl ComputePool for Counting {
        fn begins(&self) {}

        fn goes_on(&self, _: &dyn Fn() -> Result<()>) -> Result<bool> {
            Ok(true)
        }

        fn ends(&self) {}

        fn turn(&self) -> BoxedFuture<'static, ComputeTurn> {
            self.given.fetch_add(1, Ordering::Relaxed);
            Box::pin(std::future::ready(Box::new(()) as ComputeTurn))
        }

        fn run(&self, _: ComputeTurn, compute: &mut dyn FnMut()) {
            self.used.fetch_add(1, Ordering::Relaxed);
            compute();
        }
    }

    async fn use_up(slices: u32) -> u32 {
        for _ in 0..slices {
            let mut slice = TimeSlice::begin();
            while !slice.is_over() {}
            yield_now().await;
        }
        slices
    }

    fn turns_of(slices: u32) -> (u32, u32) {
        let pool = Arc::new(Counting::default());
        let supervisor = Arc::new(Unattended(pool.clone()));
        let mut computing =
            pin!(Computing::new(Box::pin(use_up(slices)), supervisor, pool.as_ref()));
        let done = loop {
            if let Poll::Ready(done) =
                computing.as_mut().poll(&mut Context::from_waker(Waker::noop()))
            {
                break done;
            }
        };
        assert_eq!(done, slices);
        (pool.given.load(Ordering::Relaxed), pool.used.load(Ordering::Relaxed))
    }

    #[test]
    fn who_is_done_soon_stays_where_it_is() {
        assert_eq!(turns_of(SHORT_SLICES - 1), (0, 0));
    }

    #[test]
    fn who_uses_up_slice_after_slice_goes_on_in_turns_of_the_pool() {
        assert_eq!(turns_of(SHORT_SLICES + 2), (3, 3));
    }
}
