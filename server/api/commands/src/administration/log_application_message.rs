//! `logApplicationMessage`: writes an application's message to the audit log.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "logApplicationMessage",
    "Writes a message to the audit log",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ApplicationMessage]),
    Audit::ApplicationMessage,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

/// Writes the application's message to the server log if no audit log is configured. With an audit
/// log, the message is recorded when the command itself is audited.
fn run(context: &Context<'_>) -> Result<Reply> {
    let arguments = context.arguments()?;
    let target = context.target();
    let Some(message) = target.as_str() else {
        return Err(arguments.wrong_target(target, "string"));
    };
    arguments.finish()?;
    if context.server.security().audit_log().is_none() {
        tracing::info!(
            target: "COMMAND",
            id = 7_100_242,
            text = message,
            "Application message (no audit log is configured)"
        );
    }
    Ok(Reply::ok())
}
