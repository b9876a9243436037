//! Failover statistics: outage percentiles, their goals, and the human-readable and
//! machine-readable output.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The measured durations of one kind of outage.
#[derive(Clone, Debug, Default)]
pub(crate) struct OutageSamples {
    times: Vec<Duration>,
}

impl OutageSamples {
    pub(super) fn add(&mut self, time: Duration) {
        self.times.push(time);
    }

    /// Returns a percentile by the nearest-rank method.
    fn percentile(&self, percent: usize) -> Duration {
        let mut sorted = self.times.clone();
        sorted.sort_unstable();
        let rank = (sorted.len() * percent).div_ceil(100).max(1);
        sorted.get(rank - 1).copied().unwrap_or_default()
    }
}

/// The results of a failover run.
#[derive(Debug)]
pub struct FailoverStats {
    /// The time from the kill until a write started after it is acknowledged.
    pub(super) first_writes: OutageSamples,
    pub(super) crash_gaps: OutageSamples,
    pub(super) step_downs: OutageSamples,
    pub(super) terminations: OutageSamples,
    /// The equivalent of `first_writes` for etcd.
    pub(super) etcd: Option<OutageSamples>,
    /// The errors that the client received, with their counts.
    pub(super) errors: BTreeMap<String, u64>,
}

/// A row of the report, with optional limits for the median and the 99th percentile in
/// milliseconds.
struct ReportRow<'f> {
    key: &'static str,
    says: &'static str,
    samples: &'f OutageSamples,
    most: Option<(u64, u64)>,
}

impl FailoverStats {
    fn rows(&self) -> Vec<ReportRow<'_>> {
        let mut rows = vec![
            ReportRow {
                key: "crash_first_write",
                says: "kill -9 of the primary to the first write",
                samples: &self.first_writes,
                most: Some((500, 2000)),
            },
            ReportRow {
                key: "crash_gap",
                says: "kill -9 of the primary, gap between writes",
                samples: &self.crash_gaps,
                most: None,
            },
            ReportRow {
                key: "step_down_gap",
                says: "replSetStepDown, gap between writes",
                samples: &self.step_downs,
                most: Some((50, 250)),
            },
            ReportRow {
                key: "sigterm_gap",
                says: "SIGTERM of the primary, gap between writes",
                samples: &self.terminations,
                most: Some((50, 250)),
            },
        ];
        if let Some(etcd) = &self.etcd {
            rows.push(ReportRow {
                key: "etcd_first_write",
                says: "etcd: kill -9 of the leader to the first write",
                samples: etcd,
                most: None,
            });
        }
        rows
    }

    /// Returns the median outage after a crash, divided by etcd's.
    fn share_of_etcd(&self) -> Option<f64> {
        let etcd = self.etcd.as_ref()?.percentile(50).as_secs_f64();
        (etcd > 0.0).then(|| self.first_writes.percentile(50).as_secs_f64() / etcd)
    }

    /// Returns the goals that were missed.
    pub fn missed(&self) -> Vec<String> {
        let mut missed = Vec::new();
        for row in self.rows() {
            let Some((median, p99)) = row.most else { continue };
            for (name, percent, most) in [("median", 50, median), ("p99", 99, p99)] {
                let time = row.samples.percentile(percent);
                if time >= Duration::from_millis(most) {
                    missed.push(format!(
                        "{}: {name} is {time:.1?}; the goal is under {most} ms",
                        row.says
                    ));
                }
            }
        }
        if let Some(share) = self.share_of_etcd().filter(|share| *share >= 0.5) {
            missed
                .push(format!("the median outage is {share:.2} of etcd's; the goal is under 0.5"));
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
            let (says, rounds) = (row.says, row.samples.times.len());
            let (median, p99, most) = (at(50), at(99), at(100));
            writeln!(f, "{says:<48} {rounds:>6} {median:>9.1} {p99:>9.1} {most:>9.1}")?;
        }
        match self.share_of_etcd() {
            Some(share) => writeln!(f, "median outage relative to etcd: {share:.2}")?,
            None => {
                writeln!(f, "etcd NOT MEASURED: it is not installed, or --without-etcd was given")?
            }
        }
        for (error, count) in &self.errors {
            writeln!(f, "  {count:>6}  {error}")?;
        }
        for row in self.rows() {
            let at = |percent| milliseconds(row.samples.percentile(percent));
            let (key, rounds) = (row.key, row.samples.times.len());
            let (median, p99, most) = (at(50), at(99), at(100));
            writeln!(
                f,
                "figure={key} rounds={rounds} median_ms={median:.1} p99_ms={p99:.1} max_ms={most:.1}"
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

    fn stats(crash: OutageSamples, etcd: Option<OutageSamples>) -> FailoverStats {
        FailoverStats {
            first_writes: crash,
            crash_gaps: OutageSamples::default(),
            step_downs: samples([10].into_iter()),
            terminations: samples([10].into_iter()),
            etcd,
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
        let held = stats(samples([300, 400].into_iter()), Some(samples([1500].into_iter())));
        assert_eq!(held.missed(), [""; 0]);
        let slow = stats(samples([700, 2500].into_iter()), Some(samples([1200].into_iter())));
        assert_eq!(slow.missed().len(), 3, "{:?}", slow.missed());
    }
}
