//! `invalidateUserCache`: a no-op, because cached users are refreshed whenever they change.

use quire_context::{Command, Handler};
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "invalidateUserCache",
    "No-op: the user cache is invalidated automatically",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::InvalidateUserCache]),
    DataUse::None,
    Handler::Sync(|context| {
        context.arguments()?.finish()?;
        Ok(Reply::ok())
    }),
);
