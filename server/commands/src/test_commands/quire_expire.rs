//! `quireExpire`: at once what the server does about expired documents now and then.

use quire_context::{Command, Context, Handler};
use quire_errors::Result;
use quire_request::command::{Authorization, DataUse};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "quireExpire",
    "deletes the documents whose time is up",
    Authorization::AnyUser,
    DataUse::AltersWithoutConcern,
    Handler::Later(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

async fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let deleted = context.server.delete_expired().await?;
    // The server's own pass may be on its way with others.
    context.group().sequencer.caught_up().await;
    Ok(Reply::with(|b| {
        b.append_i64("deleted", i64::try_from(deleted).unwrap_or(i64::MAX));
    }))
}
