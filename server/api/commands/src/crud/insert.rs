//! The `insert` command.

use super::write_batch::{StatementBatch, is_ordered};
use super::write_privileges::add_bypass_privilege;
use super::{statements, write_reply};
use quire_bson::RawDoc;
use quire_compat::emulated_version::dollar_names;
use quire_compat::stable_api::{Api, check_written};
use quire_errors::Result;
use quire_execution::check_writable;
use quire_execution::writes::{self, InsertOptions, InsertOutcome, WriteContext};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, OperationClass, PrivilegeAction,
    RequiredPrivileges, Resource,
};
use quire_request::reply::Reply;
use quire_server_state::virtual_collections::time_series::series_of;
use quire_server_state::{Command, Context, Handler};
use std::sync::atomic::Ordering;

pub const COMMAND: Command = Command::new(
    "insert",
    "Inserts documents",
    Authorization::ByRequest(Resource::Collection, &[PrivilegeAction::Insert], required_privileges),
    Audit::DocumentWrites,
    DataUse::Writes,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.counted_as(OperationClass::Insert)
.in_api(Api::V1.with_nested_check(check_written));

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    privileges.add(request.target(), &[PrivilegeAction::Insert]);
    add_bypass_privilege(request, privileges);
    Ok(())
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let series = series_of(context, &namespace)?;
    if series.is_none() {
        check_writable(&namespace)?;
    }
    let mut arguments = context.arguments()?;
    let documents = statements::read(context, &mut arguments, "documents")?;
    let options = InsertOptions {
        ordered: is_ordered(context, arguments.optional_bool("ordered")?),
        keep_empty_timestamps: arguments.flag("bypassEmptyTsReplacement")?,
        validate: dollar_names::insert_check(context.server.info().emulated_version),
    };
    let bypass_validation = arguments.flag("bypassDocumentValidation")?;
    arguments.finish()?;
    let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
    let writer =
        context.writer(&namespace, &[PrivilegeAction::Insert], &constants, bypass_validation)?;
    if let Some(series) = series {
        // Box this future, so that it does not enlarge the future of every ordinary insert.
        return Box::pin(super::time_series::insert(context, writer, &series, &documents, options))
            .await;
    }
    let mut batch = StatementBatch::begin(context, documents.len(), options.ordered).await?;
    let inserted = execute(context, &batch.writer(writer, 0, false), &documents, options).await?;
    batch.record_retried(inserted.retried);
    for (position, error) in inserted.errors {
        batch.failed(position, error)?;
    }
    let mut written = batch.finish().await?;
    let n = inserted.count.saturating_add(written.retried());
    Ok(write_reply::answer(context, |reply| {
        reply.append_i32("n", i32::try_from(n).unwrap_or(i32::MAX));
        written.append_errors(reply);
        written.append_retried(reply);
    }))
}

pub(super) async fn execute(
    context: &Context<'_>,
    writer: &WriteContext<'_>,
    documents: &[RawDoc<'_>],
    options: InsertOptions,
) -> Result<InsertOutcome> {
    let counters = context.server.counters();
    counters.insert.fetch_add(documents.len() as u64, Ordering::Relaxed);
    let inserted = writes::insert(writer, documents, options).await?;
    counters.docs_inserted.fetch_add(inserted.count, Ordering::Relaxed);
    context.operation.stats.inserted.fetch_add(inserted.count, Ordering::Relaxed);
    Ok(inserted)
}

#[cfg(test)]
mod tests;
