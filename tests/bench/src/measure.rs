//! The interface for measurements other than load tests, such as memory use or startup time.

use crate::options::BenchOptions;
use quire_tests::TestResult;

pub(crate) trait Measure: Sync {
    fn name(&self) -> &'static str;

    /// Returns a one-line description for the report.
    fn summary(&self) -> &'static str;

    fn take(&self, options: &BenchOptions) -> TestResult<Vec<Fact>>;
}

/// One measured value, with its unit and an optional goal.
pub(crate) struct Fact {
    pub(crate) what: String,
    pub(crate) value: f64,
    pub(crate) unit: &'static str,
    pub(crate) reach: Option<FactBound>,
}

#[derive(Clone, Copy)]
pub(crate) enum FactBound {
    AtLeast(f64),
    AtMost(f64),
}

impl FactBound {
    pub(crate) fn sign(self) -> &'static str {
        match self {
            FactBound::AtLeast(_) => ">=",
            FactBound::AtMost(_) => "<=",
        }
    }

    pub(crate) fn bound(self) -> f64 {
        match self {
            FactBound::AtLeast(bound) | FactBound::AtMost(bound) => bound,
        }
    }

    pub(crate) fn holds(self, value: f64) -> bool {
        match self {
            FactBound::AtLeast(bound) => value >= bound,
            FactBound::AtMost(bound) => value <= bound,
        }
    }
}

impl Fact {
    pub(crate) fn new(what: impl Into<String>, value: f64, unit: &'static str) -> Fact {
        Fact { what: what.into(), value, unit, reach: None }
    }

    pub(crate) fn reaching(self, reach: FactBound) -> Fact {
        Fact { reach: Some(reach), ..self }
    }
}
