//! Benchmark statistics: medians over repeated rounds, and the server's median ratio to each
//! baseline.
//!
//! Each ratio compares consecutive measurements within one round, because machine performance
//! varies more between rounds than within one.

use crate::histogram::Histogram;
use crate::process::Disturbance;
use std::time::Duration;

/// A benchmark round is considered unreliable if other processes used more than this share of the
/// CPU.
const BACKGROUND_MAX: f64 = 0.12;
const STEAL_MAX: f64 = 0.02;

/// The results of one measurement window, for the server or a baseline.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Window {
    /// Operations per second, or documents per second if a request carries several.
    pub(crate) per_second: f64,
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) p999_us: f64,
    pub(crate) process: Option<ProcessStats>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ProcessStats {
    pub(crate) cpu_us: f64,
    pub(crate) generator_cpu_us: f64,
    pub(crate) rss_mib: f64,
    /// Write amplification: disk bytes written per document byte. `None` for read workloads.
    pub(crate) written_per_byte: Option<f64>,
}

impl Window {
    #[cfg(test)]
    pub(crate) const NONE: Window =
        Window { per_second: 0.0, p50_us: 0.0, p99_us: 0.0, p999_us: 0.0, process: None };

    pub(crate) fn new(latencies: &Histogram, took: Duration, documents: u64) -> Window {
        let micros = |share| latencies.quantile(share).as_secs_f64() * 1e6;
        Window {
            per_second: (latencies.total() * documents) as f64 / took.as_secs_f64(),
            p50_us: micros(0.5),
            p99_us: micros(0.99),
            p999_us: micros(0.999),
            process: None,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct MeasuredRound {
    pub(crate) subject: Window,
    pub(crate) baselines: Vec<(&'static str, Window)>,
    pub(crate) disturbances: Vec<Disturbance>,
}

impl MeasuredRound {
    fn is_quiet(&self) -> bool {
        self.disturbances
            .iter()
            .all(|seen| seen.background <= BACKGROUND_MAX && seen.steal <= STEAL_MAX)
    }
}

/// The statistics of one workload at one connection count.
#[derive(Clone, Debug)]
pub(crate) struct WorkloadStats {
    pub(crate) rounds: usize,
    pub(crate) quiet_rounds: usize,
    pub(crate) subject: Window,
    pub(crate) baselines: Vec<BaselineStats>,
}

#[derive(Clone, Debug)]
pub(crate) struct BaselineStats {
    pub(crate) name: &'static str,
    pub(crate) window: Window,
    /// The throughput of the server under test divided by this baseline's.
    pub(crate) throughput_ratio: f64,
    /// The CPU time per operation of the server under test divided by this baseline's.
    pub(crate) cpu_ratio: Option<f64>,
}

impl WorkloadStats {
    /// Computes a workload's statistics. Rounds with too much CPU use by other processes are
    /// excluded if they are a minority; otherwise all rounds are used and
    /// [`WorkloadStats::is_disturbed`] returns `true`.
    pub(crate) fn of(rounds: &[MeasuredRound]) -> WorkloadStats {
        let quiet: Vec<&MeasuredRound> = rounds.iter().filter(|round| round.is_quiet()).collect();
        let quiet_rounds = quiet.len();
        let used = if quiet_rounds * 2 > rounds.len() { quiet } else { rounds.iter().collect() };
        let subjects: Vec<Window> = used.iter().map(|round| round.subject).collect();
        let names = used.first().map(|round| round.baselines.as_slice()).unwrap_or_default();
        let baselines = names
            .iter()
            .enumerate()
            .map(|(index, (name, _))| {
                let windows: Vec<Window> = used
                    .iter()
                    .filter_map(|round| round.baselines.get(index).map(|(_, window)| *window))
                    .collect();
                baseline(name, &subjects, &windows)
            })
            .collect();
        WorkloadStats {
            rounds: rounds.len(),
            quiet_rounds,
            subject: median_window(&subjects),
            baselines,
        }
    }

    pub(crate) fn is_disturbed(&self) -> bool {
        self.quiet_rounds * 2 <= self.rounds
    }
}

fn baseline(name: &'static str, subjects: &[Window], windows: &[Window]) -> BaselineStats {
    let pairs = || subjects.iter().zip(windows);
    let cpu: Vec<f64> = pairs()
        .filter_map(|(subject, window)| Some(subject.process?.cpu_us / window.process?.cpu_us))
        .collect();
    BaselineStats {
        name,
        window: median_window(windows),
        throughput_ratio: median(pairs().map(|(s, w)| s.per_second / w.per_second).collect()),
        cpu_ratio: (!cpu.is_empty()).then(|| median(cpu)),
    }
}

fn median_window(windows: &[Window]) -> Window {
    let of = |metric: fn(&Window) -> f64| median(windows.iter().map(metric).collect());
    let processes: Vec<ProcessStats> = windows.iter().filter_map(|w| w.process).collect();
    let of_process =
        |metric: fn(&ProcessStats) -> f64| median(processes.iter().map(metric).collect());
    Window {
        per_second: of(|w| w.per_second),
        p50_us: of(|w| w.p50_us),
        p99_us: of(|w| w.p99_us),
        p999_us: of(|w| w.p999_us),
        process: (!processes.is_empty()).then(|| ProcessStats {
            cpu_us: of_process(|p| p.cpu_us),
            generator_cpu_us: of_process(|p| p.generator_cpu_us),
            rss_mib: of_process(|p| p.rss_mib),
            written_per_byte: {
                let written: Vec<f64> =
                    processes.iter().filter_map(|p| p.written_per_byte).collect();
                (!written.is_empty()).then(|| median(written))
            },
        }),
    }
}

pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
    if values.len() % 2 == 1 { at(middle) } else { (at(middle.wrapping_sub(1)) + at(middle)) / 2.0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(per_second: f64) -> Window {
        Window { per_second, p50_us: 1.0, p99_us: 2.0, p999_us: 3.0, ..Window::NONE }
    }

    fn round(subject: f64, baseline: f64, background: f64) -> MeasuredRound {
        MeasuredRound {
            subject: window(subject),
            baselines: vec![("wire", window(baseline))],
            disturbances: vec![Disturbance { background, steal: 0.0 }],
        }
    }

    #[test]
    fn ratio_is_median_of_round_ratios() {
        let rounds = [round(10.0, 10.0, 0.0), round(30.0, 60.0, 0.0), round(20.0, 100.0, 0.0)];
        let stats = WorkloadStats::of(&rounds);
        assert_eq!(stats.subject.per_second, 20.0);
        assert_eq!(stats.baselines[0].window.per_second, 60.0);
        assert_eq!(stats.baselines[0].throughput_ratio, 0.5);
    }

    #[test]
    fn disturbed_minority_of_rounds_is_excluded() {
        let rounds = [round(10.0, 10.0, 0.0), round(1.0, 10.0, 0.5), round(10.0, 10.0, 0.1)];
        let stats = WorkloadStats::of(&rounds);
        assert_eq!((stats.quiet_rounds, stats.subject.per_second), (2, 10.0));
        assert!(!stats.is_disturbed());
    }

    #[test]
    fn disturbed_majority_is_included_and_flagged() {
        let rounds = [round(10.0, 10.0, 0.0), round(1.0, 10.0, 0.5), round(2.0, 10.0, 0.5)];
        let stats = WorkloadStats::of(&rounds);
        assert_eq!((stats.quiet_rounds, stats.subject.per_second), (1, 2.0));
        assert!(stats.is_disturbed());
    }

    #[test]
    fn median_of_even_count_is_mean() {
        assert_eq!(median(vec![4.0, 1.0, 3.0, 2.0]), 2.5);
        assert!(median(Vec::new()).is_nan());
    }
}
