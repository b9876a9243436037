//! The `replSetFreeze` command.

use quire_errors::Result;
use quire_request::arguments::integer;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetFreeze",
    "Prevents this member from seeking election for a number of seconds",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetStateChange]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    context.arguments()?.finish()?;
    // A non-numeric or negative value unfreezes the member.
    let seconds = integer(context.target()).unwrap_or(0).max(0);
    let seconds = u32::try_from(seconds).unwrap_or(u32::MAX);
    set.freeze(seconds)?;
    Ok(Reply::with(|b| match seconds {
        0 => {
            b.append_str("info", "unfreezing");
        }
        1 => {
            b.append_str("warning", "you really want to freeze for only 1 second?");
        }
        _ => {}
    }))
}
