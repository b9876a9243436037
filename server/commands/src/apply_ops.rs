//! `applyOps`: operations of an oplog, carried out here one after the other.
//!
//! By it `mongorestore` brings a dump to one point in time, and gives collections the UUIDs that they
//! had. What is written is written anew: under the times of now, and as operations of this server.

mod commands;
mod demands;
mod operation;
mod rows;
#[cfg(test)]
mod tests;
mod views;

use operation::AppliedOperation;
use quire_bson::{DocBuilder, RawDoc, RawValue};
use quire_context::{Command, Context, Handler};
use quire_errors::{Code, CommandError, Result};
use quire_request::command::{Authorization, DataUse};
use quire_request::reply::Reply;

pub const COMMAND: Command = Command::new(
    "applyOps",
    "carries out the operations of an oplog",
    Authorization::OfParts(demands::demand),
    DataUse::Alters,
    Handler::Later(|context| Box::pin(run(context))),
);

/// How operations are carried out.
#[derive(Clone, Copy)]
struct Manner {
    /// An update of a document that is not there inserts it. Among the operations of some time that
    /// is one which goes later.
    upserts: bool,
    bypass_validation: bool,
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let RawValue::Array(operations) = context.target() else {
        return Err(arguments.wrong_type("applyOps", context.target(), "array"));
    };
    let manner = Manner {
        upserts: arguments.optional_flag("alwaysUpsert")?.unwrap_or(true),
        bypass_validation: arguments.flag("bypassDocumentValidation")?,
    };
    // Each is a write of its own, as with MongoDB since 7.0.
    arguments.flag("allowAtomic")?;
    arguments.finish()?;
    let operations = AppliedOperation::read_all(operations)?;
    let mut applied = 0;
    for operation in &operations {
        context.operation.check()?;
        if let Err(error) = carry_out(context, operation, manner).await {
            return Err(told_with(error, applied));
        }
        applied += 1;
    }
    Ok(Reply::with(|reply| append_results(reply, applied, None)))
}

async fn carry_out(
    context: &Context<'_>,
    operation: &AppliedOperation<'_>,
    manner: Manner,
) -> Result<()> {
    let database = match operation {
        AppliedOperation::Row(row) => row.namespace.database(),
        AppliedOperation::Command(command) => command.database,
        AppliedOperation::View(view) => view.namespace.database(),
    };
    if context.server.groups().keeps_for_itself(database) {
        // Were it made for all members here, none would find its own any more.
        return Err(unsupported(format!(
            "each member has '{database}' for itself, and no oplog has it"
        )));
    }
    match operation {
        AppliedOperation::Row(row) => rows::carry_out(context, row, manner).await,
        AppliedOperation::Command(command) => commands::carry_out(context, command).await,
        AppliedOperation::View(view) => view.carry_out(context).await,
    }
}

/// A failure, and beside it which operations were carried out before.
fn told_with(error: CommandError, applied: usize) -> CommandError {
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
