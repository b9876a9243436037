//! The definition of measurements other than load tests, such as memory use or startup time.

use crate::options::BenchOptions;
use quire_harness::TestResult;

pub(crate) struct Measure {
    pub(crate) name: &'static str,
    /// A one-line description for the report.
    pub(crate) summary: &'static str,
    pub(crate) run: fn(&BenchOptions) -> TestResult<Vec<MeasuredValue>>,
}

pub(crate) struct MeasuredValue {
    pub(crate) label: String,
    pub(crate) value: f64,
    pub(crate) unit: &'static str,
}

impl MeasuredValue {
    pub(crate) fn new(label: impl Into<String>, value: f64, unit: &'static str) -> MeasuredValue {
        MeasuredValue { label: label.into(), value, unit }
    }
}
