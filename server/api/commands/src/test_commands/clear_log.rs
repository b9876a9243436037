//! The `clearLog` test command.

use quire_bson::RawValue;
use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "clearLog",
    "Clears the log messages that getLog returns",
    Authorization::AnyUser,
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin()
.for_tests();

fn run(context: &Context<'_>) -> Result<Reply> {
    let args = context.arguments()?;
    let RawValue::String(name) = context.target() else {
        return Err(args.wrong_type("clearLog", context.target(), "string"));
    };
    args.finish()?;
    if name != "global" {
        return Err(CommandError::invalid_options("Only the 'global' log can be cleared"));
    }
    context.server.host().clear_log();
    Ok(Reply::ok())
}
