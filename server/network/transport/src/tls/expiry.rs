//! Warns operators before the server's TLS certificate expires, after which clients can no longer
//! connect.

use super::TlsContext;
use quire_request::tls::TlsHost;
use quire_tasks::{Next, RoundResult, Task, TaskSupervisor};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(86_400);

/// Number of days before expiry at which the warnings start.
const WARNING_DAYS: i64 = 30;

/// Starts the task that checks the certificate once a day, and logs a warning if it expires soon.
pub fn watch_expiry(tasks: &TaskSupervisor, tls: Arc<TlsContext>) {
    tasks.spawn(Task::new("certificate-expiry"), tls, check_expiry);
}

async fn check_expiry(tls: Arc<TlsContext>) -> RoundResult {
    let days = days_left(tls.status().expires_millis, SystemTime::now());
    if days < WARNING_DAYS {
        tracing::warn!(
            target: "NETWORK",
            id = 23_785,
            tag = "startupWarnings",
            days,
            "The server's certificate will expire soon; replace the certificate file and run \
             rotateCertificates"
        );
    }
    Ok(Next::After(DAY))
}

fn days_left(expires_millis: i64, now: SystemTime) -> i64 {
    let since = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let now = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
    let day = i64::try_from(DAY.as_millis()).unwrap_or(i64::MAX);
    expires_millis.saturating_sub(now).div_euclid(day)
}

#[cfg(test)]
mod tests {
    use super::{DAY, days_left};
    use std::time::{Duration, SystemTime};

    #[test]
    fn days_left_turns_negative_after_expiry() {
        let now = SystemTime::UNIX_EPOCH + 100 * DAY;
        let end = |days: u64| {
            i64::try_from((DAY * 100 + Duration::from_secs(1)).as_millis()).unwrap()
                + i64::try_from(days).unwrap() * 86_400_000
        };
        assert_eq!((days_left(end(30), now), days_left(end(0), now)), (30, 0));
        assert_eq!(days_left(end(0) - 2000, now), -1);
    }
}
