//! Read and write concern checks for a standalone server.
//!
//! Every acknowledged write is synced and committed, so `j` adds nothing. Concerns that need other
//! members are rejected.

use super::read::ReadConcern;
use quire_errors::{Code, CommandError, Result};
use quire_replset::write_concern::{W, WriteConcern};
use quire_request::command::ReadConcernLevel;

pub(super) fn check_write_concern(concern: &WriteConcern) -> Result<()> {
    match &concern.w {
        None | Some(W::Count(0 | 1) | W::Majority | W::Tags(_)) => Ok(()),
        Some(W::Count(_)) => {
            Err(CommandError::bad_value("cannot use 'w' > 1 when a host is not replicated"))
        }
        Some(W::Mode(mode)) => Err(CommandError::bad_value(format!(
            "cannot use non-majority 'w' mode \"{mode}\" when a host is not a member of a replica set"
        ))),
    }
}

pub(super) fn check_read_concern(concern: ReadConcern) -> Result<()> {
    if let Some(name) = concern.cluster_time_field() {
        return Err(CommandError::illegal_operation(format!(
            "Cannot specify {name} readConcern without replication enabled"
        )));
    }
    let what = match concern.level {
        Some(ReadConcernLevel::Linearizable) => "read concern",
        Some(ReadConcernLevel::Snapshot) => "readConcern: snapshot",
        None
        | Some(
            ReadConcernLevel::Local | ReadConcernLevel::Available | ReadConcernLevel::Majority,
        ) => return Ok(()),
    };
    Err(CommandError::new(
        Code::NotAReplicaSet,
        format!("node needs to be a replica set member to use {what}"),
    ))
}
