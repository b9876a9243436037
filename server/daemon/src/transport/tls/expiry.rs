//! Certificates come to their end.
//!
//! Owns telling operators in time that this server's does: from that moment on nobody gets in.

use super::TlsContext;
use quire_request::encryption::TlsHost;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(86_400);

/// From how many days before its end on a certificate is spoken of.
const DAYS_BEFORE: i64 = 30;

/// Tells of it every day.
pub(crate) async fn watch_expiry(tls: Arc<TlsContext>) {
    loop {
        let days = days_left(tls.status().expires_millis, SystemTime::now());
        if days < DAYS_BEFORE {
            tracing::warn!(
                target: "NETWORK",
                id = 23_785,
                tag = "startupWarnings",
                days,
                "The server's certificate will expire soon; put another one in its file and run \
                 rotateCertificates"
            );
        }
        tokio::time::sleep(DAY).await;
    }
}

/// Whole days until a moment, below zero behind it.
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
    fn days_are_counted_down_to_the_end_and_beyond() {
        let now = SystemTime::UNIX_EPOCH + 100 * DAY;
        let end = |days: u64| {
            i64::try_from((DAY * 100 + Duration::from_secs(1)).as_millis()).unwrap()
                + i64::try_from(days).unwrap() * 86_400_000
        };
        assert_eq!((days_left(end(30), now), days_left(end(0), now)), (30, 0));
        assert_eq!(days_left(end(0) - 2000, now), -1);
    }
}
