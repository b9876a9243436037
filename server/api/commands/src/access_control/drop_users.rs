//! `dropUser` and `dropAllUsersFromDatabase`: delete users. Their open connections lose all
//! privileges.

use super::create_user::user_name;
use super::stored::Principals;
use quire_bson::doc;
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const ONE: Command = Command::new(
    "dropUser",
    "Drops a user",
    Authorization::On(Resource::Database, &[PrivilegeAction::DropUser]),
    Audit::UserChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(drop_one(context))),
);

pub const ALL: Command = Command::new(
    "dropAllUsersFromDatabase",
    "Drops all users of a database",
    Authorization::On(Resource::Database, &[PrivilegeAction::DropUser]),
    Audit::UserChange,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(drop_all(context))),
);

async fn drop_one(context: &Context<'_>) -> Result<Reply> {
    let name = user_name(context)?;
    context.arguments()?.finish()?;
    match Principals::Users.delete(context, &doc! { "_id": name.id() }).await? {
        0 => Err(CommandError::new(Code::UserNotFound, format!("User '{name}' not found"))),
        _ => Ok(Reply::ok()),
    }
}

async fn drop_all(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let of_database = doc! { "db": { "$eq": context.database() } };
    let n = Principals::Users.delete(context, &of_database).await?;
    Ok(Reply::with(|b| _ = b.append_i64("n", i64::try_from(n).unwrap_or(i64::MAX))))
}
