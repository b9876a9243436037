//! The `quireExpire` test command: runs a TTL pass immediately.

use quire_errors::Result;
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "quireExpire",
    "Deletes expired TTL documents immediately",
    Authorization::AnyUser,
    Audit::Command,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

async fn run(context: &Context<'_>) -> Result<Reply> {
    context.arguments()?.finish()?;
    let deleted = context.server.delete_expired().await?;
    // Wait for pending writes to be applied, because the background TTL pass may also have deletes
    // in flight.
    context.group().sequencer.caught_up().await;
    Ok(Reply::with(|b| {
        b.append_i64("deleted", i64::try_from(deleted).unwrap_or(i64::MAX));
    }))
}
