//! `replSetAbortPrimaryCatchUp`: a new primary goes on without what it has not yet fetched.

use quire_context::{Command, Context, Handler};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "replSetAbortPrimaryCatchUp",
    "ends a new primary's catching up",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetStateChange]),
    DataUse::None,
    Handler::Now(run),
)
.in_admin();

/// Whoever is elected has everything that was ever acknowledged, so nobody is ever catching up.
fn run(context: &Context<'_>) -> Result<Reply> {
    context.replica_set()?;
    context.arguments()?.finish()?;
    Err(CommandError::new(Code::IllegalOperation, "The node is not in catch-up mode."))
}
