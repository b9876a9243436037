//! The `configureFailPoint` test command, for fault injection.

use quire_bson::{RawDoc, RawValue};
use quire_compat::emulated_version::fail_point_data;
use quire_compat::json;
use quire_errors::{CommandError, Result};
use quire_failpoints::FailPointMode;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

/// As in MongoDB, `configureFailPoint` requires no authentication: it exists only on servers
/// started for tests, and drivers' test suites send it on unauthenticated connections.
pub const COMMAND: Command = Command::new(
    "configureFailPoint",
    "Enables or disables a fail point",
    Authorization::Anyone,
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin()
.for_tests();

/// Configures a fail point. As in MongoDB, fields other than `mode` and `data` are ignored, since
/// test suites send extra fields such as `appName` when they disable a fail point.
fn run(context: &Context<'_>) -> Result<Reply> {
    let name = name(context)?;
    let body = context.body();
    let point = context.server.failpoints().find(name)?;
    let mode = FailPointMode::parse(body.get("mode"))?;
    let data = data(body)?;
    fail_point_data::check(context.server.info().emulated_version, name, data)?;
    let entered = point.configure(mode, data)?;

    // `quireTask` is evaluated in the task's next round, which might otherwise be a day away.
    if let Some(task) = data.get("task").and_then(RawValue::as_str) {
        context.server.tasks().wake(task);
    }

    tracing::warn!(
        target: "COMMAND",
        id = 23829,
        ctx = context.client.name(),
        failPointName = name,
        json.failPoint = json::text(&point.report()),
        "Set failpoint"
    );
    let entered = i64::try_from(entered).unwrap_or(i64::MAX);
    Ok(Reply::with(|b| match i32::try_from(entered) {
        Ok(entered) => _ = b.append_i32("count", entered),
        Err(_) => _ = b.append_i64("count", entered),
    }))
}

pub(super) fn name<'a>(context: &Context<'a>) -> Result<&'a str> {
    let target = context.target();
    let wrong = || {
        context
            .arguments()
            .map(|fields| fields.wrong_type(context.operation.command.name, target, "string"))
    };
    match target.as_str() {
        Some(name) => Ok(name),
        None => Err(wrong()?),
    }
}

fn data(body: RawDoc<'_>) -> Result<RawDoc<'_>> {
    match body.get("data") {
        None | Some(RawValue::Null) => Ok(RawDoc::EMPTY),
        Some(RawValue::Document(data)) => Ok(data),
        Some(_) => Err(CommandError::type_mismatch("the 'data' option must be a JSON object")),
    }
}
