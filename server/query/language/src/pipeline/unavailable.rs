//! MongoDB stages that Quire recognises but does not support, so that clients get a specific error.

use super::stage::StageSpec;
use crate::Constants;
use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

pub(super) fn parse(
    name: &'static str,
    _: RawValue<'_>,
    _: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    Err(CommandError::new(
        Code::CommandNotSupported,
        format!("The aggregation stage {name} is not supported by this server yet"),
    ))
}

/// Rejects `$shardedDataDistribution`, which runs only on the router of a sharded cluster.
pub(super) fn parse_distribution(
    name: &'static str,
    spec: RawValue<'_>,
    _: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let (code, why) = match spec {
        RawValue::Document(options) if options.is_empty() => {
            (6_789_101, "can only be run on a router")
        }
        _ => (6_789_100, "specification must be an empty object"),
    };
    Err(CommandError::location(code, format!("The {name} stage {why}")))
}
