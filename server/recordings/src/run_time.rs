//! Decides whether timestamps from two runs are equivalent, because each was read from the clock
//! during its run.

/// Tolerance when comparing times, since a server reads its clock slightly before or after the
/// event that it dates.
const TOLERANCE_MILLIS: u64 = 1000;

/// The start and current time of a run, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunTime {
    pub(crate) began: i64,
    pub(crate) now: i64,
}

impl RunTime {
    /// Returns whether two times, `own` from this run and `time` from the `other` run, could have
    /// been read from the clock at the same step of each run. One run may be much slower than the
    /// other, or a test may have set both clocks to the same value.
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
            // Unequal times do not match if a client supplied them or they lie outside the run.
            (5, 6, false),
            (HOUR - 2_000, 50 * HOUR, false),
            (2 * HOUR, 50 * HOUR, false),
            // Times match if a test set both servers' clocks to about the same value.
            (90 * HOUR, 90 * HOUR + 300, true),
        ] {
            assert_eq!(recorded.matches(own, played, other), is_same, "{own} {other}");
        }
    }
}
