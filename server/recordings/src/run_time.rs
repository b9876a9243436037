//! Decides whether timestamps from two runs could have been taken at the same step.

/// Tolerance when comparing times, since a server reads its clock slightly before or after the
/// event that it timestamps.
const TOLERANCE_MILLIS: u64 = 1000;

/// The start and current time of a run, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunTime {
    pub(crate) began: i64,
    pub(crate) now: i64,
}

impl RunTime {
    /// Returns whether `own` (from this run) and `time` (from `other`) could be clock readings at
    /// the same step. Tolerates a much slower run, and clocks that a test has set.
    pub(crate) fn matches(self, own: i64, other: RunTime, time: i64) -> bool {
        if own == time {
            return true;
        }
        let longest = [self, other].map(|run| run.now.abs_diff(run.began)).into_iter().max();
        let longest = longest.unwrap_or(0).saturating_add(TOLERANCE_MILLIS);
        let since = |run: RunTime, time: i64| time.saturating_sub(run.began);
        let (since_own, since_other) = (since(self, own), since(other, time));
        let are_after_start = since_own.min(since_other) >= -(TOLERANCE_MILLIS.cast_signed());
        are_after_start
            && (since_own.abs_diff(since_other) <= longest || own.abs_diff(time) <= longest)
    }
}

#[cfg(test)]
mod tests {
    use super::RunTime;

    #[test]
    fn only_clock_derived_times_match_across_runs() {
        const HOUR: i64 = 3_600_000;
        let recorded = RunTime { began: HOUR, now: HOUR + 60_000 };
        let played = RunTime { began: 50 * HOUR, now: 50 * HOUR + 900 };
        for (own, other, is_same) in [
            (5, 5, true),
            (HOUR + 59_000, 50 * HOUR + 800, true),
            (HOUR - 900, 50 * HOUR, true),
            // Times outside the run, such as client constants, are compared directly.
            (5, 6, false),
            (HOUR - 2_000, 50 * HOUR, false),
            (2 * HOUR, 50 * HOUR, false),
            // Nearly equal times always match, as when a test sets both servers' clocks.
            (90 * HOUR, 90 * HOUR + 300, true),
        ] {
            assert_eq!(recorded.matches(own, played, other), is_same, "{own} {other}");
        }
    }
}
