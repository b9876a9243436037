//! The `appendOplogNote` command: writes a no-op oplog entry.
//!
//! Tools use it to mark points in the history, and test suites to advance the cluster time.

use quire_bson::{RawValue, Timestamp};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "appendOplogNote",
    "Writes a no-op entry to the oplog",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::AppendOplogNote]),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let Some(set) = context.server.replica_set() else {
        return Err(CommandError::new(
            Code::NoReplicationEnabled,
            "Must have replication set up to run \"appendOplogNote\"",
        ));
    };
    let mut args = context.arguments()?;
    let data = args.doc("data")?;
    let after = match args.take("maxClusterTime") {
        None => None,
        Some(RawValue::Timestamp { time, increment }) => Some(Timestamp { time, increment }),
        Some(wrong) => return Err(args.wrong_type("maxClusterTime", wrong, "timestamp")),
    };
    args.finish()?;
    if after.is_some_and(|after| set.operation_time() > after) {
        return Err(CommandError::new(
            Code::StaleClusterTime,
            format!(
                "Requested maxClusterTime {} is less than the last primary OpTime: {}",
                format_timestamp(after),
                format_timestamp(Some(set.operation_time()))
            ),
        ));
    }
    set.write_noop(data.to_document()).await?;
    Ok(Reply::ok())
}

fn format_timestamp(time: Option<Timestamp>) -> String {
    time.map_or(String::new(), |time| format!("Timestamp({}, {})", time.time, time.increment))
}
