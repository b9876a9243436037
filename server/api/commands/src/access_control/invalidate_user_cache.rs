//! `invalidateUserCache`: a no-op, because cached users are refreshed whenever they change.

use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Handler};

pub const COMMAND: Command = Command::new(
    "invalidateUserCache",
    "No-op: the user cache is invalidated automatically",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::InvalidateUserCache]),
    Audit::Command,
    DataUse::None,
    Handler::Sync(|context| {
        context.arguments()?.finish()?;
        Ok(Reply::ok())
    }),
);
