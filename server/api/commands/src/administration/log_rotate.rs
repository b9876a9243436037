//! `logRotate`: rotates the server log and the audit log.

use quire_bson::{RawValue, fields};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "logRotate",
    "Rotates the log files",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::LogRotate]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let audit_log = context.server.security().audit_log();
    let (rotates_server, audit_log) = match context.target() {
        RawValue::String("server") => (true, None),
        RawValue::String("audit") if audit_log.is_some() => (false, audit_log),
        RawValue::String(name) => {
            return Err(CommandError::new(Code::NoSuchKey, format!("Unknown log type '{name}'")));
        }
        value if value.is_number() || value.as_bool().is_some() => (true, audit_log),
        wrong => {
            return Err(fields::wrong_type("logRotate", wrong, "[string, int]"));
        }
    };
    let failed = |why| CommandError::new(Code::FileRenameFailed, why);
    if rotates_server {
        context.server.host().rotate_log().map_err(failed)?;
    }
    if let Some(audit_log) = audit_log {
        audit_log.rotate().map_err(failed)?;
    }
    Ok(Reply::ok())
}
