//! The loop of a task, in its asynchronous and its blocking form.
//!
//! Both catch panics in the pause as well as in the round, because the task supplies the event that
//! ends a pause.

use crate::cpu_stalls::{self, Activity};
use crate::instance::{Instance, Pause};
use crate::{Next, RoundResult};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, select};
use quire_allocator::MemoryAccount;
use std::future::{pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

pub(crate) type AsyncRound = Box<dyn FnMut() -> BoxFuture<'static, RoundResult> + Send>;

/// Runs a task until it finishes. A stop cancels the round in progress.
pub(crate) async fn run_on_workers(instance: &Instance, first_round: Next, mut round: AsyncRound) {
    let mut rounds = pin!(async {
        let mut next_pause = Pause::until(first_round);
        while let Some(pause) = next_pause {
            let attempt = async {
                pause_on_workers(instance, pause).await;
                instance.begin_round()?;
                round().await
            };
            next_pause = instance.end_round(AssertUnwindSafe(attempt).catch_unwind().await);
        }
    });

    let measured =
        poll_fn(|context| instance.totals.memory.enter(|| rounds.as_mut().poll(context)));
    let watched = cpu_stalls::watch_task(Activity::Task { name: instance.name }, measured);

    tokio::select! {
        biased;
        _ = instance.stop_requested.wait() => {}
        () = watched => {}
    }
}

async fn pause_on_workers(instance: &Instance, pause: Pause) {
    // A task whose event is always ready must not monopolise its worker.
    tokio::task::coop::consume_budget().await;

    let event = instance.wait_for(pause.event);
    match pause.timeout {
        None => event.await,
        Some(Duration::ZERO) => tokio::task::yield_now().await,
        Some(timeout) => _ = tokio::time::timeout(timeout, event).await,
    }
}

/// Runs a task on the current thread until it finishes or is stopped. Needs no Tokio runtime.
pub(crate) fn run_on_thread(
    instance: &Instance,
    first_round: Next,
    mut round: impl FnMut() -> RoundResult,
) {
    let mut next_pause = Pause::until(first_round);
    while let Some(pause) = next_pause {
        let attempt = || {
            let stop = pin!(instance.stop_requested.wait());
            block_until(select(stop, pin!(instance.wait_for(pause.event))), pause.timeout);
            if instance.stop_requested.initialized() {
                return Ok(Next::Finished);
            }

            instance.begin_round()?;
            round()
        };
        let outcome = instance.totals.memory.enter(|| catch_unwind(AssertUnwindSafe(attempt)));

        // A round that the stop has interrupted is neither a success nor a failure.
        if instance.stop_requested.initialized() {
            return;
        }
        next_pause = instance.end_round(outcome);
    }
}

/// Runs the blocking part of an asynchronous round on Tokio's blocking pool. Its memory and its
/// panics count as the task's. If the round is cancelled, `work` still runs to its end.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let account = MemoryAccount::current().unwrap_or_default();
    match tokio::task::spawn_blocking(move || account.enter(work)).await {
        Ok(value) => value,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down, and will drop the caller.
        Err(_) => pending().await,
    }
}

/// Parks the current thread until `event` completes. Returns `None` if `timeout` elapses first.
pub fn block_until<T>(event: impl Future<Output = T>, timeout: Option<Duration>) -> Option<T> {
    let started = Instant::now();
    let waker = Waker::from(Arc::new(ThreadWaker(thread::current())));

    // Tokio's cooperative budget is not renewed while this thread blocks.
    let mut event = pin!(tokio::task::coop::unconstrained(event));
    loop {
        if let Poll::Ready(value) = event.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(value);
        }
        match timeout.map(|timeout| timeout.saturating_sub(started.elapsed())) {
            None => thread::park(),
            Some(Duration::ZERO) => return None,
            Some(remaining) => thread::park_timeout(remaining),
        }
    }
}

struct ThreadWaker(Thread);

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
