//! The `replSetGetStatus` command: the replica set's status as this member sees it.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetGetStatus",
    "Returns the replica set status",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetGetStatus]),
    Audit::None,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    let mut args = context.arguments()?;
    // The `initialSync` option is ignored: initial sync progress is always reported while the sync
    // runs, and is not kept afterwards.
    args.ignore("initialSync");
    args.finish()?;
    set.status().map(|status| Reply::of(&status))
}
