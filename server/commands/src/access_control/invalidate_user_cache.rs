//! `invalidateUserCache`: users are looked up anew. They always are when they change.

use quire_context::{Command, Handler};
use quire_request::command::{Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "invalidateUserCache",
    "looks users up anew, as always when they change",
    Authorization::On(Resource::Cluster, &[PrivilegeAction::InvalidateUserCache]),
    DataUse::None,
    Handler::Now(|context| {
        context.arguments()?.finish()?;
        Ok(Reply::ok())
    }),
);
