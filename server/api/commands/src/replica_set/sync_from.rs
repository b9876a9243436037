//! The `replSetSyncFrom` command.
//!
//! The Raft leader replicates to all members directly, so there is no sync source to choose. The
//! request is validated as in MongoDB and otherwise has no effect.

use quire_errors::{Code, CommandError, Result};
use quire_replset::set::LocalStatus;
use quire_replset::{HostPort, MemberState, status};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "replSetSyncFrom",
    "Validates a requested sync source (no effect: members always sync from the primary)",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::ReplSetStateChange]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(run),
)
.in_admin();

fn run(context: &Context<'_>) -> Result<Reply> {
    let set = context.replica_set()?;
    let args = context.arguments()?;
    let Some(text) = context.target().as_str() else {
        return Err(args.wrong_type("replSetSyncFrom", context.target(), "string"));
    };
    args.finish()?;
    let wanted = HostPort::parse(text)?;
    check(&set.local_status(), &wanted)?;
    Ok(Reply::with(|b| {
        b.append_str("syncFromRequested", &wanted.to_string());
        if let Some(source) = set.sync_source() {
            b.append_str("prevSyncTarget", &source.to_string());
        }
    }))
}

fn check(local_status: &LocalStatus, wanted: &HostPort) -> Result<()> {
    let detail = local_status.bound_config.as_ref().ok_or_else(status::not_initialized)?;
    let members = &detail.config.members;
    let reject = |code, message: String| Err(CommandError::new(code, message));
    if local_status.own.is_none() {
        return Err(status::not_a_member());
    }
    if local_status.state == MemberState::Primary {
        return reject(Code::NotSecondary, "primaries don't sync".to_owned());
    }
    let Some(position) = members.iter().position(|member| member.host == *wanted) else {
        return reject(
            Code::NodeNotFound,
            format!("Could not find member \"{wanted}\" in replica set"),
        );
    };
    if Some(position) == local_status.own {
        return reject(Code::InvalidOptions, "I cannot sync from myself".to_owned());
    }
    if members.get(position).is_some_and(|member| member.arbiter_only) {
        return reject(
            Code::InvalidOptions,
            format!("Cannot sync from \"{wanted}\" because it is an arbiter"),
        );
    }
    Ok(())
}
