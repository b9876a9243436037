//! One running instance of a task: records the outcome of each round, and decides how long to pause.

use crate::task::Backoff;
use crate::{Next, RoundResult, TaskFailure, TaskStatus};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quire_allocator::MemoryAccount;
use quire_failpoints::{FailPoints, TaskAction};
use std::any::Any;
use std::future::pending;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::{Notify, SetOnce};

/// The statistics that all instances of a task share.
#[derive(Default)]
pub(crate) struct TaskTotals {
    /// Holds the counters and the last outcomes. The other fields are computed for each report.
    pub(crate) status: Mutex<TaskStatus>,
    pub(crate) memory: MemoryAccount,
}

/// Where a task runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    Workers,
    OwnThread,
}

pub(crate) struct Instance {
    pub(crate) name: &'static str,
    pub(crate) placement: Placement,
    pub(crate) backoff: Backoff,
    pub(crate) totals: Arc<TaskTotals>,
    pub(crate) fail_points: Arc<FailPoints>,
    pub(crate) progress: Mutex<RoundProgress>,
    pub(crate) woken: Notify,
    pub(crate) stop_requested: SetOnce<()>,
    /// Set when the loop has ended and has dropped the task's state.
    pub(crate) ended: SetOnce<()>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct RoundProgress {
    pub(crate) round_started: Option<Instant>,
    pub(crate) consecutive_failures: u32,
}

/// The wait before a round. It ends with the timeout or the event, whichever comes first.
pub(crate) struct Pause {
    pub(crate) timeout: Option<Duration>,
    pub(crate) event: Option<BoxFuture<'static, ()>>,
}

impl Pause {
    /// Returns `None` if there is no next round.
    pub(crate) fn until(next: Next) -> Option<Pause> {
        match next {
            Next::After(delay) => Some(Pause { timeout: Some(delay), event: None }),
            Next::On(event) => Some(Pause { timeout: None, event: Some(event) }),
            Next::Finished => None,
        }
    }
}

impl Instance {
    pub(crate) fn request_stop(&self) {
        // An error means that a stop has already been requested.
        let _ = self.stop_requested.set(());
    }

    /// Waits for `event` or a wake-up. Wake-ups do not shorten a backoff, because clients can cause
    /// them at any rate.
    pub(crate) async fn wait_for(&self, event: Option<BoxFuture<'static, ()>>) {
        let is_healthy = self.progress.lock().consecutive_failures == 0;
        tokio::select! {
            () = self.woken.notified(), if is_healthy => {}
            () = event.unwrap_or_else(|| Box::pin(pending())) => {}
        }
    }

    /// Records the start of a round, and applies the `quireTask` fail point.
    pub(crate) fn begin_round(&self) -> Result<(), TaskFailure> {
        self.progress.lock().round_started = Some(Instant::now());

        let fault = self.fail_points.quire_task.enter_if(|fault| fault.task == self.name);
        match fault.map(|fault| fault.action) {
            None => Ok(()),
            Some(TaskAction::Fail) => Err("injected by the quireTask fail point".into()),
            Some(TaskAction::Panic) => panic!("injected by the quireTask fail point"),
            Some(TaskAction::Leak { bytes }) => {
                std::hint::black_box(vec![1_u8; bytes].leak());
                Ok(())
            }
        }
    }

    /// Records the outcome of a round, which is `Err` after a panic. Returns the pause before the
    /// next round, or `None` if the task has finished.
    pub(crate) fn end_round(&self, outcome: thread::Result<RoundResult>) -> Option<Pause> {
        let has_panicked = outcome.is_err();
        let failure = match outcome {
            Ok(Ok(next)) => {
                self.record_success();
                return Pause::until(next);
            }
            Ok(Err(failure)) => failure,
            Err(panic) => format!("panicked: {}", panic_message(&*panic)).into(),
        };

        let failures = self.record_failure(failure.message, has_panicked);
        Some(Pause { timeout: Some(self.backoff.delay(failures)), event: failure.retry_event })
    }

    fn record_success(&self) {
        let previous = std::mem::take(&mut *self.progress.lock());
        if previous.consecutive_failures > 0 {
            tracing::info!(
                target: "CONTROL",
                id = 7_148_201,
                task = self.name,
                failures = previous.consecutive_failures,
                "A background task has recovered"
            );
        }

        let mut status = self.totals.status.lock();
        status.successes += 1;
        status.last_success = Some(SystemTime::now());
    }

    /// Returns the number of consecutive failures.
    fn record_failure(&self, error: String, has_panicked: bool) -> u32 {
        let failures = self.progress.lock().consecutive_failures.saturating_add(1);
        *self.progress.lock() =
            RoundProgress { round_started: None, consecutive_failures: failures };

        // Log consecutive failures exponentially less often, to avoid flooding the log.
        if failures.is_power_of_two() {
            tracing::warn!(
                target: "CONTROL",
                id = 7_148_200,
                task = self.name,
                failures,
                error,
                "A background task failed; will retry"
            );
        }

        let mut status = self.totals.status.lock();
        status.failures += 1;
        status.panics += u64::from(has_panicked);
        status.last_error = Some(error);
        failures
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}
