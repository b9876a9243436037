//! The `delete` command.

use super::write_batch::{StatementBatch, is_ordered};
use super::{collation, statements, write_reply};
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue, as_exact_i64, shell_value};
use quire_compat::stable_api::{Api, check_written};
use quire_errors::{CommandError, Result};
use quire_execution::check_writable;
use quire_execution::writes::{self, DeleteStatement, Selection, WriteContext};
use quire_query::ValueOrder;
use quire_request::command::{
    Audit, Authorization, DataUse, OperationClass, PrivilegeAction, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::profiler::StatementTimer;
use quire_server_state::{Command, Context, Handler};
use quire_telemetry::operation_report::FinishedStatement;
use quire_transactions::retryable_writes;
use std::sync::atomic::Ordering;

pub const COMMAND: Command = Command::new(
    "delete",
    "Deletes documents",
    Authorization::On(Resource::Collection, &[PrivilegeAction::Remove]),
    Audit::DocumentWrites,
    DataUse::Writes,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.counted_as(OperationClass::Delete)
.in_api(Api::V1.with_nested_check(check_written));

pub(super) struct DeleteArguments<'a> {
    pub(super) source: RawDoc<'a>,
    pub(super) filter: RawDoc<'a>,
    pub(super) hint: Option<RawValue<'a>>,
    pub(super) collation: Option<ValueOrder>,
    pub(super) multi: bool,
}

impl<'a> DeleteArguments<'a> {
    fn read(doc: RawDoc<'a>) -> Result<DeleteArguments<'a>> {
        let mut arguments = FieldReader::arguments("delete.deletes", doc)?;
        let filter = arguments.doc("q")?;
        let limit = arguments.peek("limit");
        arguments.i64("limit")?;
        // `limit` must be an exact integer: 0.5 would be truncated to 0, which deletes every
        // matching document.
        let multi = match limit.and_then(as_exact_i64) {
            Some(0) => true,
            Some(1) => false,
            _ => {
                let given = limit.map(shell_value).unwrap_or_default();
                return Err(CommandError::failed_to_parse(format!(
                    "The limit field in delete objects must be 0 or 1. Got {given}"
                )));
            }
        };
        let collation = collation::take(&mut arguments)?;
        let hint = statements::hint(&mut arguments)?;
        let statement = DeleteArguments { source: doc, filter, hint, collation, multi };
        arguments.finish()?;
        Ok(statement)
    }

    fn to_log_document(&self) -> DocBuf {
        let mut b = DocBuilder::new();
        b.append_doc("q", self.filter).append_i32("limit", i32::from(!self.multi));
        statements::append_options(&mut b, self.source);
        b.finish()
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    check_writable(&namespace)?;
    let mut arguments = context.arguments()?;
    let documents = statements::read(context, &mut arguments, "deletes")?;
    let ordered = is_ordered(context, arguments.optional_bool("ordered")?);
    let variables = arguments.optional_doc("let")?;
    // These options are accepted but ignored, because drivers send the same options with every
    // command of a bulk write.
    arguments.flag("bypassDocumentValidation")?;
    arguments.flag("bypassEmptyTsReplacement")?;
    arguments.finish()?;
    let statements: Vec<_> =
        documents.into_iter().map(DeleteArguments::read).collect::<Result<_>>()?;
    let mut batch = StatementBatch::begin(context, statements.len(), ordered).await?;
    let order = collation::of_collection(context, &namespace);
    let constants = context.constants(variables, order)?;
    let writer = context.writer(&namespace, &[PrivilegeAction::Remove], &constants, false)?;
    let mut deleted = 0u64;
    for (index, statement) in statements.iter().enumerate() {
        if batch.earlier_result(index, |_| Ok(()))?.is_some() {
            continue;
        }
        let more_follows = index.saturating_add(1) < statements.len();
        match execute(context, &batch.writer(writer, index, more_follows), statement, "limit=0")
            .await
        {
            Ok(n) => deleted = deleted.saturating_add(n),
            Err(error) => batch.failed(index, error)?,
        }
        if batch.is_over() {
            break;
        }
    }
    let mut written = batch.finish().await?;
    let n = deleted.saturating_add(written.retried());
    Ok(write_reply::answer(context, |reply| {
        reply.append_i32("n", i32::try_from(n).unwrap_or(i32::MAX));
        written.append_errors(reply);
        written.append_retried(reply);
    }))
}

/// Executes, logs and profiles one statement. `many` is the option name to use in multi-delete
/// errors.
pub(super) async fn execute(
    context: &Context<'_>,
    writer: &WriteContext<'_>,
    statement: &DeleteArguments<'_>,
    many: &str,
) -> Result<u64> {
    let timer = StatementTimer::begin(context);
    let outcome = delete(context, writer, statement, many).await;
    let describe = || {
        let (document, error) = (statement.to_log_document(), outcome.as_ref().err());
        FinishedStatement::new(OperationClass::Delete, writer.namespace, document, error)
    };
    timer.end(context, writer.namespace.database(), describe).await;
    outcome
}

async fn delete(
    context: &Context<'_>,
    writer: &WriteContext<'_>,
    statement: &DeleteArguments<'_>,
    many: &str,
) -> Result<u64> {
    let counters = context.server.counters();
    counters.delete.fetch_add(1, Ordering::Relaxed);
    if statement.multi {
        retryable_writes::reject_multi(writer, many)?;
    }
    let constants = collation::of_statement(writer.constants, statement.collation.as_ref());
    let statement = DeleteStatement {
        selection: Selection::parse(statement.filter, None, statement.hint, &constants)?,
        multi: statement.multi,
    };
    let deleted = writes::delete(writer, &statement).await;
    let deleted = deleted.map_err(|error| context.redact_error(writer.namespace, error))?;
    counters.docs_deleted.fetch_add(deleted, Ordering::Relaxed);
    context.operation.stats.deleted.fetch_add(deleted, Ordering::Relaxed);
    Ok(deleted)
}

#[cfg(test)]
mod tests;
