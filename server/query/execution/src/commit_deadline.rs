//! The `wtimeout` deadline for a command's commits.
//!
//! The deadline starts at the command's first wait. A write that has not committed by then stays
//! queued and may still commit or be lost. The command returns its planned result, and the reply
//! builder checks the deadline and adds a write concern error.
//!
//! Prerequisites, such as the implicit creation of a collection, fail the command if they time out.
//! They get a minimum wait of their own, so that a very short `wtimeout` does not prevent the write
//! from being attempted.

use crate::wait::{BoxedFuture, Either, race};
use quire_errors::{Code, CommandError, Result};
use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// A factory for sleep futures.
pub type Timer = Box<dyn Fn(Duration) -> BoxedFuture<'static, ()> + Send + Sync>;

#[derive(Debug, Default)]
pub struct CommitDeadline {
    limit: Option<Limit>,
}

struct Limit {
    timeout: Duration,
    /// The minimum timeout for commits that must precede the write, such as creating the
    /// collection.
    prerequisite_timeout: Duration,
    timer: Timer,
    /// The instant at which waiting for commits times out. It is set when the command first waits.
    ends: OnceLock<Instant>,
    over: AtomicBool,
}

impl CommitDeadline {
    pub const fn unlimited() -> CommitDeadline {
        CommitDeadline { limit: None }
    }

    /// Returns a deadline that limits all waits to `timeout` in total.
    pub fn of(timeout: Duration, timer: Timer) -> CommitDeadline {
        let (ends, over) = (OnceLock::new(), AtomicBool::new(false));
        let prerequisite_timeout = Duration::ZERO;
        CommitDeadline { limit: Some(Limit { timeout, prerequisite_timeout, timer, ends, over }) }
    }

    pub fn with_prerequisite_timeout(mut self, prerequisite_timeout: Duration) -> CommitDeadline {
        self.limit = self.limit.map(|limit| Limit { prerequisite_timeout, ..limit });
        self
    }

    /// Waits for `work`. Returns `None` if the deadline expires first.
    pub async fn wait<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let Some(limit) = &self.limit else { return Some(work.await) };
        limit.wait(limit.left(), work).await
    }

    /// Waits for a step that must commit before the write, such as creating the collection. Fails
    /// with `WriteConcernFailed` on timeout.
    pub async fn wait_prerequisite<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let Some(limit) = &self.limit else { return Ok(work.await) };
        let more = limit.prerequisite_timeout.saturating_sub(limit.timeout);
        limit.wait(limit.left_with(more), work).await.ok_or_else(not_executed)
    }

    /// Sleeps for `duration`, or forever if there is no limit, for a caller that polls the deadline.
    pub(crate) async fn sleep_if_limited(&self, duration: Duration) {
        match &self.limit {
            Some(limit) => (limit.timer)(duration).await,
            None => std::future::pending().await,
        }
    }

    /// Returns whether any wait for a commit timed out, leaving the command's writes unconfirmed.
    pub fn has_expired(&self) -> bool {
        self.limit.as_ref().is_some_and(|limit| limit.over.load(Ordering::Relaxed))
    }

    /// Returns the remaining time, or `None` if there is no limit.
    pub fn left(&self) -> Option<Duration> {
        self.limit.as_ref().map(Limit::left)
    }
}

fn not_executed() -> CommandError {
    CommandError::new(
        Code::WriteConcernFailed,
        "waiting for replication timed out: an earlier change is not committed yet, so this \
         operation was not executed; retry it",
    )
}

impl Limit {
    async fn wait<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
        // `work` is polled first, so a ready result is returned even if no time is left.
        match race(work, (self.timer)(timeout)).await {
            Either::First(outcome) => Some(outcome),
            Either::Second(()) => {
                self.over.store(true, Ordering::Relaxed);
                None
            }
        }
    }

    fn left(&self) -> Duration {
        self.left_with(Duration::ZERO)
    }

    /// Returns the remaining time with the deadline extended by `more`.
    fn left_with(&self, more: Duration) -> Duration {
        let now = Instant::now();
        let ends = *self.ends.get_or_init(|| now.checked_add(self.timeout).unwrap_or(now));
        ends.checked_add(more).unwrap_or(ends).saturating_duration_since(now)
    }
}

impl fmt::Debug for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Limit").field("lasts", &self.timeout).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::CommitDeadline;
    use crate::wait::BoxedFuture;
    use parking_lot::Mutex;
    use quire_errors::Code;
    use std::future::{pending, ready};
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{Context, Poll, Waker};
    use std::time::Duration;

    const LONG: Duration = Duration::from_secs(3600);

    fn over(_: Duration) -> BoxedFuture<'static, ()> {
        Box::pin(ready(()))
    }

    fn not_over(_: Duration) -> BoxedFuture<'static, ()> {
        Box::pin(pending())
    }

    fn now<T>(work: impl Future<Output = T>) -> Poll<T> {
        pin!(work).poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn timeout_is_recorded() {
        let deadline = CommitDeadline::of(LONG, Box::new(over));
        assert!(!deadline.has_expired());
        assert_eq!(now(deadline.wait(pending::<()>())), Poll::Ready(None));
        assert!(deadline.has_expired());
    }

    #[test]
    fn ready_result_wins_over_expired_deadline() {
        let deadline = CommitDeadline::of(Duration::ZERO, Box::new(over));
        assert_eq!(now(deadline.wait(ready(7))), Poll::Ready(Some(7)));
        assert!(!deadline.has_expired());
    }

    #[test]
    fn wait_continues_until_deadline() {
        for deadline in [CommitDeadline::unlimited(), CommitDeadline::of(LONG, Box::new(not_over))]
        {
            assert_eq!(now(deadline.wait(pending::<()>())), Poll::Pending);
            assert!(!deadline.has_expired());
        }
    }

    #[test]
    fn prerequisite_timeout_fails_command() {
        let deadline = CommitDeadline::of(LONG, Box::new(over));
        let Poll::Ready(Err(error)) = now(deadline.wait_prerequisite(pending::<()>())) else {
            panic!("the wait must fail");
        };
        assert_eq!(error.code(), Code::WriteConcernFailed);
        assert!(deadline.has_expired());
    }

    #[test]
    fn prerequisites_get_minimum_timeout() {
        let timeouts = Arc::new(Mutex::new(Vec::new()));
        let recorded = timeouts.clone();
        let timer = move |timeout| {
            recorded.lock().push(timeout);
            not_over(timeout)
        };
        let deadline =
            CommitDeadline::of(Duration::ZERO, Box::new(timer)).with_prerequisite_timeout(LONG);
        assert!(now(deadline.wait_prerequisite(pending::<()>())).is_pending());
        assert!(now(deadline.wait(pending::<()>())).is_pending());
        assert_eq!(*timeouts.lock(), [LONG, Duration::ZERO]);
    }

    #[test]
    fn deadline_starts_at_first_wait() {
        let deadline = CommitDeadline::of(LONG, Box::new(not_over));
        let _ = now(deadline.wait(ready(())));
        std::thread::sleep(Duration::from_millis(2));
        assert!(deadline.left().is_some_and(|left| left < LONG), "{:?}", deadline.left());
        assert_eq!(CommitDeadline::unlimited().left(), None);
    }
}
