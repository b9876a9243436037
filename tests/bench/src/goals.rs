//! Performance goals: ratios to baselines that are measured in the same run.
//!
//! A goal applies to one connection count, and is not evaluated if the run did not include it.

use crate::figures::WorkloadStats;

/// A target value relative to a baseline.
pub(crate) struct Goal {
    pub(crate) connections: u16,
    /// The baseline's name.
    pub(crate) of: &'static str,
    pub(crate) compared: Compared,
    pub(crate) reach: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compared {
    /// Ratio of operations per second; higher is better.
    Throughput,
    /// Ratio to the baseline's best throughput at any connection count.
    BestThroughput,
    /// Ratio of server CPU time per operation; lower is better.
    Cpu,
    /// Median latency above the baseline's, in microseconds; lower is better.
    Median,
}

impl Compared {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Compared::Throughput => "throughput",
            Compared::BestThroughput => "throughput vs. its best",
            Compared::Cpu => "CPU per operation",
            Compared::Median => "added p50 latency, us",
        }
    }

    pub(crate) fn sign(self) -> &'static str {
        match self {
            Compared::Throughput | Compared::BestThroughput => ">=",
            Compared::Cpu | Compared::Median => "<=",
        }
    }
}

/// A goal and its measured value.
pub(crate) struct Judged<'a> {
    pub(crate) goal: &'a Goal,
    /// `None` if the run did not measure it.
    pub(crate) seen: Option<f64>,
}

impl Judged<'_> {
    pub(crate) fn is_reached(&self) -> Option<bool> {
        let (seen, reach) = (self.seen?, self.goal.reach);
        Some(if self.goal.compared.sign() == ">=" { seen >= reach } else { seen <= reach })
    }
}

pub(crate) fn judge<'a>(goals: &'a [Goal], measured: &[(u16, WorkloadStats)]) -> Vec<Judged<'a>> {
    goals.iter().map(|goal| Judged { goal, seen: seen(goal, measured) }).collect()
}

fn seen(goal: &Goal, measured: &[(u16, WorkloadStats)]) -> Option<f64> {
    let (_, figures) = measured.iter().find(|(connections, _)| *connections == goal.connections)?;
    let of = |figures: &WorkloadStats| {
        figures.yardsticks.iter().find(|yardstick| yardstick.name == goal.of).cloned()
    };
    let yardstick = of(figures)?;
    match goal.compared {
        Compared::Throughput => Some(yardstick.throughput_ratio),
        Compared::Cpu => yardstick.cpu_ratio,
        Compared::Median => Some(figures.subject.p50_us - yardstick.window.p50_us),
        Compared::BestThroughput => {
            let each = measured.iter().filter_map(|(_, figures)| of(figures));
            let best = each.map(|yardstick| yardstick.window.per_second).fold(0.0, f64::max);
            Some(figures.subject.per_second / best)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figures::{MeasuredRound, Window};

    fn figures(subject: f64, yardstick: f64) -> WorkloadStats {
        let window = |per_second| Window { per_second, p50_us: 1e6 / per_second, ..Window::NONE };
        let yardsticks = vec![("peer", window(yardstick))];
        WorkloadStats::of(&[MeasuredRound {
            subject: window(subject),
            yardsticks,
            disturbances: Vec::new(),
        }])
    }

    #[test]
    fn best_throughput_spans_connection_counts() {
        let measured = [(8, figures(50.0, 40.0)), (64, figures(60.0, 20.0))];
        let goal = |compared, reach| Goal { connections: 64, of: "peer", compared, reach };
        let goals = [goal(Compared::Throughput, 2.0), goal(Compared::BestThroughput, 2.0)];
        let judged = judge(&goals, &measured);
        assert_eq!(judged.iter().map(|j| j.seen).collect::<Vec<_>>(), [Some(3.0), Some(1.5)]);
        assert_eq!(judged[0].is_reached(), Some(true));
        assert_eq!(judged[1].is_reached(), Some(false));
    }

    #[test]
    fn median_goal_compares_difference() {
        let goal = Goal { connections: 1, of: "peer", compared: Compared::Median, reach: 20.0 };
        let goals = [goal];
        let judged = judge(&goals, &[(1, figures(10_000.0, 12_500.0))]);
        assert_eq!(judged[0].is_reached(), Some(true));
        assert!((judged[0].seen.unwrap() - 20.0).abs() < 1e-6);
    }

    #[test]
    fn unmeasured_goal_has_no_verdict() {
        let goal =
            |connections, of| Goal { connections, of, compared: Compared::Throughput, reach: 1.0 };
        let goals = [goal(8, "peer"), goal(1, "other")];
        let judged = judge(&goals, &[(1, figures(1.0, 1.0))]);
        assert!(judged.iter().all(|judged| judged.is_reached().is_none()));
    }
}
