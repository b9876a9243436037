//! The definition of a task, and the results of its rounds.

use futures_util::future::BoxFuture;
use std::fmt::Display;
use std::time::Duration;

const BACKOFF_MIN: Duration = Duration::from_millis(100);
const DEFAULT_BACKOFF_MAX: Duration = Duration::from_secs(10);

/// The name and the scheduling options of a background task.
pub struct Task {
    pub(crate) name: &'static str,
    pub(crate) first_round: Next,
    pub(crate) backoff: Backoff,
}

impl Task {
    /// Defines a task that starts immediately. Several instances may share a name, such as one for
    /// each database. They run and back off independently, and are reported together.
    pub fn new(name: &'static str) -> Task {
        Task { name, first_round: Next::NOW, backoff: Backoff { max: DEFAULT_BACKOFF_MAX } }
    }

    /// Delays the first round.
    pub fn starting(self, first_round: Next) -> Task {
        Task { first_round, ..self }
    }

    /// Sets the longest delay between retries.
    pub fn backoff_max(self, max: Duration) -> Task {
        Task { backoff: Backoff { max }, ..self }
    }
}

/// Exponential backoff: the delay doubles with each consecutive failure.
#[derive(Clone, Copy)]
pub(crate) struct Backoff {
    max: Duration,
}

impl Backoff {
    pub(crate) fn delay(self, consecutive_failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(consecutive_failures.saturating_sub(1));
        BACKOFF_MIN.saturating_mul(factor).min(self.max)
    }
}

pub type RoundResult = Result<Next, TaskFailure>;

/// When a task runs its next round, unless [`TaskHandle::wake`](crate::TaskHandle::wake) starts it
/// earlier.
pub enum Next {
    After(Duration),
    /// When the future completes. The future should only wait, and leave the work to the round.
    On(BoxFuture<'static, ()>),
    /// Never, because the task has completed its work.
    Finished,
}

impl Next {
    pub const NOW: Next = Next::After(Duration::ZERO);

    pub fn on(event: impl Future<Output = ()> + Send + 'static) -> Next {
        Next::On(Box::pin(event))
    }
}

/// The error of a round. The `?` operator converts any displayable error into it.
pub struct TaskFailure {
    pub(crate) message: String,
    pub(crate) retry_event: Option<BoxFuture<'static, ()>>,
}

impl<E: Display> From<E> for TaskFailure {
    fn from(error: E) -> TaskFailure {
        // An error can quote a client's data, so limit its length.
        TaskFailure { message: format!("{:.1000}", error.to_string()), retry_event: None }
    }
}

/// Ends a round of a task that runs on `event` even after a failure: the event ends the backoff.
pub fn repeat_on(
    event: impl Future<Output = ()> + Send + 'static,
    outcome: Result<(), impl Display>,
) -> RoundResult {
    match outcome {
        Ok(()) => Ok(Next::on(event)),
        Err(error) => Err(TaskFailure { retry_event: Some(Box::pin(event)), ..error.into() }),
    }
}
