//! `shutdown`: shuts the server down gracefully.

use quire_compat::emulated_version::Behaviour;
use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::host::ShutdownRequest;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};
use std::time::Duration;

pub const COMMAND: Command = Command::new(
    "shutdown",
    "Shuts down the server",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Shutdown]),
    Audit::Shutdown,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

/// Default time that `shutdown` gives running operations to finish. MongoDB before 5.0 used a
/// shorter time.
const GRACE_SECONDS: u64 = 15;
const LEGACY_GRACE_SECONDS: u64 = 10;

fn run(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    let force = args.optional_bool("force")?.unwrap_or(false);
    let default_seconds = match context.server.info().emulated_version.has(Behaviour::Quiesce) {
        true => GRACE_SECONDS,
        false => LEGACY_GRACE_SECONDS,
    };
    let seconds = args.optional_count("timeoutSecs")?.unwrap_or(default_seconds);
    args.finish()?;
    let request = ShutdownRequest { force, timeout: Duration::from_secs(seconds) };
    tracing::info!(
        target: "COMMAND",
        id = 4_695_400,
        force,
        timeoutSecs = seconds,
        client = context.client.remote_text(),
        "Shutting down on client request"
    );
    context.server.host().shut_down(request);
    Ok(Reply::ok())
}
