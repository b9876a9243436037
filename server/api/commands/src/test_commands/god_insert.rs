//! The `godinsert` test command: inserts one document, bypassing schema validation.
//!
//! MongoDB's version also bypasses the oplog; in Quire every write goes through the log.

use quire_errors::Result;
use quire_execution::check_writable;
use quire_execution::writes::{self, InsertOptions};
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "godinsert",
    "Inserts a document, bypassing validation",
    Authorization::AnyUser,
    Audit::DocumentWrites,
    DataUse::AltersWithoutConcern,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.for_tests();

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    check_writable(&namespace)?;
    let mut args = context.arguments()?;
    let document = args.doc("obj")?;
    args.finish()?;
    let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
    let writer = context.writer(&namespace, &[PrivilegeAction::Insert], &constants, true)?;
    let options = InsertOptions { ordered: true, keep_empty_timestamps: true, validate: None };
    let inserted = writes::insert(&writer, &[document], options).await?;
    match inserted.errors.into_iter().next() {
        Some((_, error)) => Err(error),
        None => Ok(Reply::ok()),
    }
}
