//! Formats log timestamps in UTC: `2024-05-01T12:00:00.000+00:00`.

use jiff::Timestamp;
use std::fmt::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) fn push(out: &mut String, time: SystemTime) {
    let _ = write!(out, "{}", clamped(time).strftime("%Y-%m-%dT%H:%M:%S%.3f+00:00"));
}

/// Returns the suffix for a rotated file: `2024-05-01T12-00-00`.
pub(crate) fn file_suffix(time: SystemTime) -> String {
    clamped(time).strftime("%Y-%m-%dT%H-%M-%S").to_string()
}

/// Limits a time to the years 1970 to 9999.
fn clamped(time: SystemTime) -> Timestamp {
    Timestamp::try_from(time.max(UNIX_EPOCH)).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn timestamps_are_utc_with_milliseconds() {
        let cases = [
            (0, "1970-01-01T00:00:00.000+00:00"),
            (951_782_399_999, "2000-02-28T23:59:59.999+00:00"),
            (951_782_400_000, "2000-02-29T00:00:00.000+00:00"),
            (1_714_564_800_123, "2024-05-01T12:00:00.123+00:00"),
            (1_735_689_599_000, "2024-12-31T23:59:59.000+00:00"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000+00:00"),
        ];
        for (milliseconds, expected) in cases {
            let mut text = String::new();
            push(&mut text, UNIX_EPOCH + Duration::from_millis(milliseconds));
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn file_suffixes_have_no_colons() {
        let time = UNIX_EPOCH + Duration::from_secs(1_714_564_800);
        assert_eq!(file_suffix(time), "2024-05-01T12-00-00");
    }

    #[test]
    fn time_before_1970_is_clamped() {
        let time = UNIX_EPOCH - Duration::from_secs(5);
        assert_eq!(file_suffix(time), "1970-01-01T00-00-00");
    }
}
