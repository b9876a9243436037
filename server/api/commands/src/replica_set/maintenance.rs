//! The `replSetMaintenance` command.

use quire_errors::Result;
use quire_request::arguments::number;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetMaintenance",
    "Enables or disables maintenance mode on a secondary",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetStateChange]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    context.arguments()?.finish()?;
    let target = context.target();
    let is_on = target.as_bool().or_else(|| number(target).map(|n| n != 0.0)).unwrap_or(false);
    set.set_maintenance(is_on)?;
    Ok(Reply::ok())
}
