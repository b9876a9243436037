//! The `quireRestore` test command: restores all databases, or the listed ones, from a named
//! snapshot.

use super::quire_snapshot::{OVER_ALL_DATABASES, name, size_reply};
use quire_errors::Result;
use quire_execution::restore_snapshot;
use quire_request::command::{Audit, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "quireRestore",
    "Restores databases from a named snapshot",
    OVER_ALL_DATABASES,
    Audit::ReplaceDatabases,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let name = name(context)?;
    let mut args = context.arguments()?;
    let databases = match args.optional_array("databases")? {
        None => None,
        Some(list) => {
            let mut named = Vec::new();
            for element in list {
                let value = element.value();
                let wrong = || args.wrong_type("databases", value, "string");
                named.push(value.as_str().ok_or_else(wrong)?);
            }
            Some(named)
        }
    };
    args.finish()?;
    let server = context.server;
    quire_server_state::write_block::admit_user_write(context)?;
    // Abort transactions that a test left open, which would otherwise block the restore until they
    // time out.
    server.transactions().end_transactions(|_, transaction| match &databases {
        None => transaction.open.has_written(),
        Some(named) => named.iter().any(|database| transaction.open.writes_in(database)),
    });
    let sequencer = &context.group().sequencer;
    let restored = restore_snapshot(sequencer, server.as_ref(), name, databases.as_deref());
    Ok(size_reply(restored.await?))
}
