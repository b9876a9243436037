//! `replSetGetRBID`: how often this member has undone what it had.

use quire_context::{Command, Context, Handler};
use quire_errors::Result;
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "replSetGetRBID",
    "tells how often a member has rolled back",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Internal]),
    DataUse::None,
    Handler::Now(run),
)
.in_admin();

/// Nothing committed is ever undone, so the number by which members notice that they have to read
/// again what they read stays the first.
pub const ROLLBACK_ID: i32 = 1;

fn run(context: &Context<'_>) -> Result<Reply> {
    context.replica_set()?;
    context.arguments()?.finish()?;
    Ok(Reply::with(|b| {
        b.append_i32("rbid", ROLLBACK_ID);
    }))
}
