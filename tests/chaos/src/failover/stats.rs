//! Failover statistics: outage percentiles, their goals, and the human-readable and
//! machine-readable output.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(crate) struct OutageSamples {
    times: Vec<Duration>,
}

impl OutageSamples {
    pub(super) fn add(&mut self, time: Duration) {
        self.times.push(time);
    }

    fn percentile(&self, percent: usize) -> Duration {
        let mut sorted = self.times.clone();
        sorted.sort_unstable();
        let rank = (sorted.len() * percent).div_ceil(100).max(1);
        sorted.get(rank - 1).copied().unwrap_or_default()
    }
}

#[derive(Debug)]
pub struct FailoverStats {
    /// The time from killing the primary until the first acknowledgement of a write that started
    /// after the kill.
    pub(super) first_writes: OutageSamples,
    pub(super) crash_gaps: OutageSamples,
    pub(super) step_downs: OutageSamples,
    pub(super) terminations: OutageSamples,
    /// The errors that the client received, with their counts.
    pub(super) errors: BTreeMap<String, u64>,
}

/// A row of the report, with optional limits for the median and the 99th percentile in
/// milliseconds.
struct ReportRow<'f> {
    key: &'static str,
    label: &'static str,
    samples: &'f OutageSamples,
    limits: Option<(u64, u64)>,
}

impl FailoverStats {
    fn rows(&self) -> [ReportRow<'_>; 4] {
        [
            ReportRow {
                key: "crash_first_write",
                label: "kill -9 of the primary to the first write",
                samples: &self.first_writes,
                limits: Some((500, 2000)),
            },
            ReportRow {
                key: "crash_gap",
                label: "kill -9 of the primary, gap between writes",
                samples: &self.crash_gaps,
                limits: None,
            },
            ReportRow {
                key: "step_down_gap",
                label: "replSetStepDown, gap between writes",
                samples: &self.step_downs,
                limits: Some((50, 250)),
            },
            ReportRow {
                key: "sigterm_gap",
                label: "SIGTERM of the primary, gap between writes",
                samples: &self.terminations,
                limits: Some((50, 250)),
            },
        ]
    }

    /// Returns the goals that were missed.
    pub fn missed(&self) -> Vec<String> {
        let mut missed = Vec::new();
        for row in self.rows() {
            let Some((median, p99)) = row.limits else { continue };
            for (name, percent, limit) in [("median", 50, median), ("p99", 99, p99)] {
                let time = row.samples.percentile(percent);
                if time >= Duration::from_millis(limit) {
                    missed.push(format!(
                        "{}: {name} is {time:.1?}; the goal is under {limit} ms",
                        row.label
                    ));
                }
            }
        }
        missed
    }
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

impl fmt::Display for FailoverStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<48} {:>6} {:>9} {:>9} {:>9}", "ms", "rounds", "median", "p99", "max")?;
        for row in self.rows() {
            let at = |percent| milliseconds(row.samples.percentile(percent));
            let (label, rounds) = (row.label, row.samples.times.len());
            let (median, p99, max) = (at(50), at(99), at(100));
            writeln!(f, "{label:<48} {rounds:>6} {median:>9.1} {p99:>9.1} {max:>9.1}")?;
        }
        for (error, count) in &self.errors {
            writeln!(f, "  {count:>6}  {error}")?;
        }
        for row in self.rows() {
            let at = |percent| milliseconds(row.samples.percentile(percent));
            let (key, rounds) = (row.key, row.samples.times.len());
            let (median, p99, max) = (at(50), at(99), at(100));
            writeln!(
                f,
                "figure={key} rounds={rounds} median_ms={median:.1} p99_ms={p99:.1} max_ms={max:.1}"
            )?;
        }
        for what in self.missed() {
            writeln!(f, "MISSED: {what}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(milliseconds: impl Iterator<Item = u64>) -> OutageSamples {
        OutageSamples { times: milliseconds.map(Duration::from_millis).collect() }
    }

    fn stats(crash: OutageSamples) -> FailoverStats {
        FailoverStats {
            first_writes: crash,
            crash_gaps: OutageSamples::default(),
            step_downs: samples([10].into_iter()),
            terminations: samples([10].into_iter()),
            errors: BTreeMap::new(),
        }
    }

    #[test]
    fn percentiles_use_nearest_rank() {
        let samples = samples((1..=50).rev());
        assert_eq!(samples.percentile(50), Duration::from_millis(25));
        assert_eq!(samples.percentile(99), Duration::from_millis(50));
        assert_eq!(samples.percentile(100), Duration::from_millis(50));
        assert_eq!(OutageSamples::default().percentile(50), Duration::ZERO);
    }

    #[test]
    fn missed_goals_are_reported() {
        let fast = stats(samples([300, 400].into_iter()));
        assert_eq!(fast.missed(), [""; 0]);
        let slow = stats(samples([700, 2500].into_iter()));
        assert_eq!(slow.missed().len(), 2, "{:?}", slow.missed());
    }
}
