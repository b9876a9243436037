//! `applyOps`: applies oplog operations in order.
//!
//! `mongorestore` uses it to replay an oplog and to preserve collection UUIDs. The operations
//! become new writes of this server, with new timestamps.

mod commands;
mod operation;
mod required_privileges;
mod rows;
#[cfg(test)]
mod tests;
mod views;

use operation::AppliedOperation;
use quire_bson::{DocBuilder, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Audit, Authorization, DataUse};
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler};

pub const COMMAND: Command = Command::new(
    "applyOps",
    "Applies oplog operations",
    Authorization::OfNested(required_privileges::add_required),
    Audit::ApplyOps,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
);

#[derive(Clone, Copy)]
struct ApplyOpsOptions {
    /// `alwaysUpsert`: an update of a missing document inserts the document. This is harmless
    /// during an oplog replay, because the document is missing only if a later oplog entry deletes
    /// it.
    upserts: bool,
    bypass_validation: bool,
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let RawValue::Array(operations) = context.target() else {
        return Err(arguments.wrong_type("applyOps", context.target(), "array"));
    };
    let options = ApplyOpsOptions {
        upserts: arguments.optional_flag("alwaysUpsert")?.unwrap_or(true),
        bypass_validation: arguments.flag("bypassDocumentValidation")?,
    };
    // `allowAtomic` is ignored: each operation is a separate write, as in MongoDB since 7.0.
    arguments.flag("allowAtomic")?;
    arguments.finish()?;
    let operations = AppliedOperation::read_all(operations)?;
    let mut applied = 0;
    for operation in &operations {
        context.operation.check()?;
        if let Err(error) = apply(context, operation, options).await {
            return Err(with_results(error, applied));
        }
        applied += 1;
    }
    Ok(Reply::with(|reply| append_results(reply, applied, None)))
}

async fn apply(
    context: &Context<'_>,
    operation: &AppliedOperation<'_>,
    options: ApplyOpsOptions,
) -> Result<()> {
    let database = match operation {
        AppliedOperation::Row(row) => row.namespace.database(),
        AppliedOperation::Command(command) => command.database,
        AppliedOperation::View(view) => view.namespace.database(),
    };
    if context.server.groups().is_unreplicated(database) {
        // Reject writes to `local`. `applyOps` writes are replicated, so they would create a
        // replicated `local` database that hides each member's own.
        return Err(unsupported(format!(
            "applyOps cannot write to the unreplicated '{database}' database"
        )));
    }
    match operation {
        AppliedOperation::Row(row) => rows::apply(context, row, options).await,
        AppliedOperation::Command(command) => commands::apply(context, command).await,
        AppliedOperation::View(view) => view.apply(context).await,
    }
}

/// Adds the results of the operations applied so far to an error.
fn with_results(error: CommandError, applied: usize) -> CommandError {
    let mut extra = DocBuilder::new();
    for element in RawDoc::from_validated(error.extra()) {
        extra.append_element(element);
    }
    append_results(&mut extra, applied, Some(false));
    error.with_extra(extra.finish().into_bytes())
}

fn append_results(b: &mut DocBuilder, done: usize, last: Option<bool>) {
    let tried = done.saturating_add(usize::from(last.is_some()));
    b.append_i32("applied", i32::try_from(tried).unwrap_or(i32::MAX));
    b.append_array("results", |results| {
        for outcome in std::iter::repeat_n(true, done).chain(last) {
            results.push(RawValue::Boolean(outcome));
        }
    });
}

fn unsupported(message: impl Into<String>) -> CommandError {
    CommandError::new(Code::CommandNotSupported, message)
}
