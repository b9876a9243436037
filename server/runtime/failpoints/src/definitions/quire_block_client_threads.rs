//! The `quireBlockClientThreads` fail point: blocks all threads that serve clients for
//! `blockTimeMS`, as uninterruptible requests would. Specific to Quire.
//!
//! Evaluated several times a second. Use it with `{times: 1}`, because a blocked server cannot
//! execute the command that disables it.

use crate::fields::PointFields;
use crate::point::FailPointData;
use quire_errors::{CommandError, Result};
use std::time::Duration;

pub const NAME: &str = "quireBlockClientThreads";

#[derive(Debug)]
pub struct BlockClientThreads {
    pub duration: Duration,
}

impl FailPointData for BlockClientThreads {
    fn read(fields: &mut PointFields<'_>) -> Result<BlockClientThreads> {
        let missing = || CommandError::bad_value("'blockTimeMS' is required");
        let duration = fields.millis("blockTimeMS")?.ok_or_else(missing)?;
        Ok(BlockClientThreads { duration })
    }
}
