//! The `getLog` command.

use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "getLog",
    "Returns recent log messages",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::GetLog]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

const NAMES: &[&str] = &["global", "startupWarnings"];

fn run(context: &Context<'_>) -> Result<Reply> {
    let args = context.arguments()?;
    let RawValue::String(name) = context.target() else {
        return Err(args.wrong_target(context.target(), "string"));
    };
    args.finish()?;
    if name == "*" {
        return Ok(Reply::with(|b| {
            b.append_array("names", |names| {
                for name in NAMES {
                    names.push(RawValue::String(name));
                }
            });
        }));
    }
    let Some((lines, total)) = context.server.host().log_lines(name) else {
        return Err(CommandError::new(Code::OperationFailed, format!("No log named '{name}'")));
    };
    Ok(Reply::with(|b| {
        b.append_i32("totalLinesWritten", i32::try_from(total).unwrap_or(i32::MAX));
        b.append_array("log", |log| {
            for line in &lines {
                log.push(RawValue::String(line));
            }
        });
    }))
}
