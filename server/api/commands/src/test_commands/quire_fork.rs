//! The `quireFork` test command: creates a copy-on-write clone of a database, from its current
//! state or a named snapshot.

use super::quire_snapshot::OVER_ALL_DATABASES;
use quire_documents::check_database;
use quire_errors::{CommandError, Result};
use quire_execution::{DatabaseFork, fork_database};
use quire_request::command::{Audit, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "quireFork",
    "Creates a copy-on-write clone of a database",
    OVER_ALL_DATABASES,
    Audit::ReplaceDatabases,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin()
.for_tests();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut args = context.arguments()?;
    let target = context.target();
    let from = target.as_str().ok_or_else(|| args.wrong_target(target, "string"))?;
    let to = args.str("to")?;
    let state = args.optional_str("snapshot")?;
    let drop_target = args.flag("dropTarget")?;
    args.finish()?;
    check_database(to).map_err(|error| CommandError::invalid_namespace(error.to_string()))?;
    let server = context.server;
    if server.groups().is_unreplicated(to) {
        let message = format!("Cannot fork into '{to}': the database is not replicated");
        return Err(CommandError::illegal_operation(message));
    }
    quire_server_state::write_block::admit_user_write(context)?;
    if drop_target {
        server.transactions().end_transactions(|_, transaction| transaction.open.writes_in(to));
    }
    let fork = DatabaseFork { from, to, state, drop_target };
    fork_database(&context.group().sequencer, server.as_ref(), fork).await?;
    Ok(Reply::ok())
}
