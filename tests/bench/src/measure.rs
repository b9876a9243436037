//! The definition of measurements other than load tests, such as memory use or startup time.

use crate::options::BenchOptions;
use quire_tests::TestResult;

pub(crate) struct Measure {
    pub(crate) name: &'static str,
    /// A one-line description for the report.
    pub(crate) summary: &'static str,
    pub(crate) run: fn(&BenchOptions) -> TestResult<Vec<MeasuredValue>>,
}

/// One measured value, with its unit and an optional goal.
pub(crate) struct MeasuredValue {
    pub(crate) label: String,
    pub(crate) value: f64,
    pub(crate) unit: &'static str,
    pub(crate) goal: Option<GoalBound>,
}

#[derive(Clone, Copy)]
pub(crate) enum GoalBound {
    AtLeast(f64),
    AtMost(f64),
}

impl GoalBound {
    pub(crate) fn sign(self) -> &'static str {
        match self {
            GoalBound::AtLeast(_) => ">=",
            GoalBound::AtMost(_) => "<=",
        }
    }

    pub(crate) fn bound(self) -> f64 {
        match self {
            GoalBound::AtLeast(bound) | GoalBound::AtMost(bound) => bound,
        }
    }

    pub(crate) fn is_met_by(self, value: f64) -> bool {
        match self {
            GoalBound::AtLeast(bound) => value >= bound,
            GoalBound::AtMost(bound) => value <= bound,
        }
    }
}

impl MeasuredValue {
    pub(crate) fn new(label: impl Into<String>, value: f64, unit: &'static str) -> MeasuredValue {
        MeasuredValue { label: label.into(), value, unit, goal: None }
    }

    pub(crate) fn with_goal(self, goal: GoalBound) -> MeasuredValue {
        MeasuredValue { goal: Some(goal), ..self }
    }
}
