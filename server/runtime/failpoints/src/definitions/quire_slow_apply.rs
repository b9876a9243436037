//! The `quireSlowApply` fail point: applying log entries uses `cpuTimeMS` of additional CPU time, as
//! work that their logged cost omits would. Specific to Quire.
//!
//! Evaluated once for each batch of entries.

use crate::fields::PointFields;
use crate::point::FailPointData;
use quire_errors::{CommandError, Result};
use std::time::Duration;

pub const NAME: &str = "quireSlowApply";

#[derive(Debug)]
pub struct SlowApply {
    pub cpu_time: Duration,
}

impl FailPointData for SlowApply {
    fn read(fields: &mut PointFields<'_>) -> Result<SlowApply> {
        let missing = || CommandError::bad_value("'cpuTimeMS' is required");
        let cpu_time = fields.millis("cpuTimeMS")?.ok_or_else(missing)?;
        Ok(SlowApply { cpu_time })
    }
}
