//! The `quireRefuseAllocation` fail point: the allocator aborts an operation as if memory were exhausted.
//! Specific to Quire.
//!
//! Evaluated when a command starts. The allocator consults an operation only while it has grown by 8 MiB
//! without a check of its own, so small commands are not affected.

use crate::fields::PointFields;
use crate::point::FailPointData;
use crate::requests::AppNameFilter;
use quire_errors::{CommandError, Result};

pub const NAME: &str = "quireRefuseAllocation";

#[derive(Debug)]
pub struct RefuseAllocation {
    pub clients: AppNameFilter,
    /// How many of the allocator's checks still succeed.
    pub after_checks: u64,
}

impl FailPointData for RefuseAllocation {
    fn read(fields: &mut PointFields<'_>) -> Result<RefuseAllocation> {
        let clients = AppNameFilter::read(fields)?;
        let after_checks = u64::try_from(fields.integer("afterChecks")?.unwrap_or(0))
            .map_err(|_| CommandError::bad_value("'afterChecks' must not be negative"))?;
        Ok(RefuseAllocation { clients, after_checks })
    }
}
