//! Performance goals: ratios to baselines that are measured in the same run.
//!
//! A goal applies to one connection count, and is not evaluated if the run did not include it.

use crate::stats::WorkloadStats;

/// A target value relative to a baseline.
pub(crate) struct Goal {
    pub(crate) connections: u16,
    pub(crate) of: &'static str,
    pub(crate) metric: GoalMetric,
    pub(crate) threshold: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GoalMetric {
    /// The ratio of the server's throughput to the baseline's; higher is better.
    Throughput,
    /// The goal compares the server's CPU time per operation with the baseline's, as a ratio; lower
    /// is better.
    Cpu,
    /// The server's median latency minus the baseline's, in microseconds.
    Median,
}

impl GoalMetric {
    pub(crate) fn name(self) -> &'static str {
        match self {
            GoalMetric::Throughput => "throughput",
            GoalMetric::Cpu => "CPU per operation",
            GoalMetric::Median => "added p50 latency, us",
        }
    }

    pub(crate) fn sign(self) -> &'static str {
        match self {
            GoalMetric::Throughput => ">=",
            GoalMetric::Cpu | GoalMetric::Median => "<=",
        }
    }
}

/// A goal and its measured value.
pub(crate) struct GoalResult<'a> {
    pub(crate) goal: &'a Goal,
    pub(crate) measured_value: Option<f64>,
}

impl GoalResult<'_> {
    pub(crate) fn is_reached(&self) -> Option<bool> {
        let (measured_value, threshold) = (self.measured_value?, self.goal.threshold);
        Some(if self.goal.metric.sign() == ">=" {
            measured_value >= threshold
        } else {
            measured_value <= threshold
        })
    }
}

pub(crate) fn evaluate<'a>(
    goals: &'a [Goal],
    measured: &[(u16, WorkloadStats)],
) -> Vec<GoalResult<'a>> {
    goals
        .iter()
        .map(|goal| GoalResult { goal, measured_value: measured_value(goal, measured) })
        .collect()
}

fn measured_value(goal: &Goal, measured: &[(u16, WorkloadStats)]) -> Option<f64> {
    let (_, stats) = measured.iter().find(|(connections, _)| *connections == goal.connections)?;
    let baseline = stats.baselines.iter().find(|baseline| baseline.name == goal.of)?;
    match goal.metric {
        GoalMetric::Throughput => Some(baseline.throughput_ratio),
        GoalMetric::Cpu => baseline.cpu_ratio,
        GoalMetric::Median => Some(stats.subject.p50_us - baseline.window.p50_us),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::{MeasuredRound, Window};

    fn stats(subject: f64, baseline: f64) -> WorkloadStats {
        let window = |per_second| Window { per_second, p50_us: 1e6 / per_second, ..Window::NONE };
        let baselines = vec![("peer", window(baseline))];
        WorkloadStats::of(&[MeasuredRound {
            subject: window(subject),
            baselines,
            disturbances: Vec::new(),
        }])
    }

    #[test]
    fn throughput_goal_uses_its_connection_count() {
        let measured = [(8, stats(50.0, 40.0)), (64, stats(60.0, 20.0))];
        let goal = |metric, threshold| Goal { connections: 64, of: "peer", metric, threshold };
        let goals = [goal(GoalMetric::Throughput, 2.0), goal(GoalMetric::Throughput, 4.0)];
        let results = evaluate(&goals, &measured);
        assert_eq!(
            results.iter().map(|j| j.measured_value).collect::<Vec<_>>(),
            [Some(3.0), Some(3.0)]
        );
        assert_eq!(results[0].is_reached(), Some(true));
        assert_eq!(results[1].is_reached(), Some(false));
    }

    #[test]
    fn median_goal_compares_difference() {
        let goal = Goal { connections: 1, of: "peer", metric: GoalMetric::Median, threshold: 20.0 };
        let goals = [goal];
        let results = evaluate(&goals, &[(1, stats(10_000.0, 12_500.0))]);
        assert_eq!(results[0].is_reached(), Some(true));
        assert!((results[0].measured_value.unwrap() - 20.0).abs() < 1e-6);
    }

    #[test]
    fn unmeasured_goal_has_no_verdict() {
        let goal = |connections, of| Goal {
            connections,
            of,
            metric: GoalMetric::Throughput,
            threshold: 1.0,
        };
        let goals = [goal(8, "peer"), goal(1, "other")];
        let results = evaluate(&goals, &[(1, stats(1.0, 1.0))]);
        assert!(results.iter().all(|results| results.is_reached().is_none()));
    }
}
