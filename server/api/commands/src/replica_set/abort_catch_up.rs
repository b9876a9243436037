//! The `replSetAbortPrimaryCatchUp` command.

use quire_errors::{CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetAbortPrimaryCatchUp",
    "Aborts a new primary's catch-up phase (always fails: there is no such phase)",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetStateChange]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

/// `replSetAbortPrimaryCatchUp` always fails: a newly elected Raft leader already has every
/// acknowledged write, so there is no catch-up phase to abort.
fn run(context: &Context<'_>) -> Result<Reply> {
    context.replica_set()?;
    context.arguments()?.finish()?;
    Err(CommandError::illegal_operation("The node is not in catch-up mode."))
}
