//! The `replSetGetRBID` command.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetGetRBID",
    "Returns the rollback id of this member",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::Internal]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

/// The rollback id. It never changes, because committed writes are never rolled back.
pub const ROLLBACK_ID: i32 = 1;

fn run(context: &Context<'_>) -> Result<Reply> {
    context.replica_set()?;
    context.arguments()?.finish()?;
    Ok(Reply::with(|b| {
        b.append_i32("rbid", ROLLBACK_ID);
    }))
}
