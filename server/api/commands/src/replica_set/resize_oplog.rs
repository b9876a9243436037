//! The `replSetResizeOplog` command.

use quire_bson::{FieldReader, RawValue};
use quire_consensus::Retention;
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::host::BlockingWork;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "replSetResizeOplog",
    "Changes the size or minimum retention period of the oplog",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetResizeOplog]),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

const MEGABYTES_MIN: f64 = 990.0;
const MEGABYTES_MAX: f64 = 1_073_741_824.0;

/// Upper limit on `minRetentionHours`, large enough to mean forever.
const HOURS_MAX: f64 = 1e9;

const MEGABYTE: f64 = 1_048_576.0;
const SECONDS_PER_HOUR: f64 = 3600.0;

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let megabytes = double(&mut arguments, "size", MEGABYTES_MIN, Some(MEGABYTES_MAX))?;
    let hours = double(&mut arguments, "minRetentionHours", 0.0, None)?;
    arguments.finish()?;
    let set = context.server.replica_set().map(Arc::as_ref);
    if set.is_none_or(|set| set.local_status().bound_config.is_none()) {
        return Err(CommandError::new(Code::NamespaceNotFound, "oplog does not exist"));
    }
    let (replica, host) = (context.group().replica().clone(), context.server.host().clone());
    let resize = move || {
        replica.change_retention(|before| {
            let now = changed(before, megabytes, hours);
            // Persist the new oplog retention before applying it, so that an acknowledged setting
            // survives a crash.
            host.persist_retention(now)?;
            tracing::info!(
                target: "REPL",
                id = 20_497,
                oldRetention = ?before,
                newRetention = ?now,
                "replSetResizeOplog success"
            );
            Ok(now)
        })
    };
    let resized = context.server.host().run_blocking(BlockingWork::Short, resize).await?;
    resized.map_err(|reason: String| {
        let message = format!("Failed to persist the oplog size: {reason}");
        CommandError::new(Code::InternalError, message)
    })?;
    Ok(Reply::ok())
}

fn changed(before: Retention, megabytes: Option<f64>, hours: Option<f64>) -> Retention {
    let (bytes, seconds) = match before {
        Retention::Size { bytes, seconds } => (bytes, seconds),
        Retention::Entries(_) => (to_u64(MEGABYTES_MIN * MEGABYTE), 0),
    };
    Retention::Size {
        bytes: megabytes.map_or(bytes, |megabytes| to_u64(megabytes * MEGABYTE)),
        seconds: hours.map_or(seconds, |hours| to_u64(hours.min(HOURS_MAX) * SECONDS_PER_HOUR)),
    }
}

/// Parses an optional field of BSON type double and checks its range.
fn double(
    arguments: &mut FieldReader<'_>,
    name: &str,
    least: f64,
    most: Option<f64>,
) -> Result<Option<f64>> {
    let value = match arguments.take(name) {
        None | Some(RawValue::Null | RawValue::Undefined) => return Ok(None),
        Some(RawValue::Double(value)) => value,
        Some(wrong) => return Err(arguments.wrong_type(name, wrong, "double")),
    };
    let reject = |comparison: &str, bound: f64| {
        Err(CommandError::bad_value(format!(
            "BSON field '{name}' value must be {comparison} {bound}, actual value '{value}'"
        )))
    };
    if value.is_nan() || value < least {
        return reject(">=", least);
    }
    match most.filter(|most| value > *most) {
        Some(most) => reject("<=", most),
        None => Ok(Some(value)),
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
fn to_u64(number: f64) -> u64 {
    number as u64
}
