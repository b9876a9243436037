//! The `replSetStepUp` command.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetStepUp",
    "Starts an election on this member immediately",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetStateChange]),
    Audit::Command,
    DataUse::None,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    let mut args = context.arguments()?;
    // `skipDryRun` is ignored, because an election started by this command always skips the dry run
    // (Raft pre-vote).
    args.flag("skipDryRun")?;
    args.finish()?;
    set.step_up().await?;
    Ok(Reply::ok())
}
