//! `insert`: new documents.

use super::write_batch::{StatementBatch, is_ordered};
use super::write_demands::demand_bypass;
use super::{statements, write_reply};
use quire_bson::{DocBuf, RawDoc};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use quire_execution::check_writable;
use quire_execution::writes::{self, InsertOptions, InsertOutcome, WriteContext};
use quire_service::command::{
    AccessRequest, Authorization, Command, DataUse, Demands, Handler, OperationClass,
    PrivilegeAction, Resource,
};
use quire_service::computed::buckets;
use quire_service::persona::dollar_names;
use quire_service::reply::Reply;
use quire_service::server::Context;
use quire_service::stable_api::{Api, check_written};
use std::sync::atomic::Ordering;

pub const COMMAND: Command = Command::new(
    "insert",
    "inserts documents",
    Authorization::ByRequest(Resource::Collection, &[PrivilegeAction::Insert], takes),
    DataUse::Writes,
    Handler::Later(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.counted_as(OperationClass::Insert)
.in_api(Api::V1.looking_within(check_written));

fn takes(asked: &AccessRequest<'_>, demands: &mut Demands) -> Result<()> {
    demands.add(asked.target(), &[PrivilegeAction::Insert]);
    demand_bypass(asked, demands);
    Ok(())
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let series = buckets::series_of(context, &namespace)?;
    if series.is_none() {
        check_writable(&namespace)?;
    }
    let mut arguments = context.arguments()?;
    let documents = statements::read(context, &mut arguments, "documents")?;
    let options = InsertOptions {
        ordered: is_ordered(context, arguments.optional_bool("ordered")?),
        keep_empty_timestamps: arguments.flag("bypassEmptyTsReplacement")?,
        refuse: dollar_names::refused_by(context.server.facts.persona),
    };
    let bypass_validation = arguments.flag("bypassDocumentValidation")?;
    arguments.finish()?;
    let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
    let writer =
        context.writer(&namespace, &[PrivilegeAction::Insert], &constants, bypass_validation)?;
    if let Some(series) = series {
        // Every other insert would have room for it.
        return Box::pin(insert_buckets(context, writer, &series, &documents, options)).await;
    }
    let mut batch = StatementBatch::begin(context, documents.len(), options.ordered).await?;
    let inserted = carry_out(context, &batch.writer(writer, 0, false), &documents, options).await?;
    batch.found_done(inserted.retried);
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

/// Inserts the measurements of buckets that were copied from a time series. A retry knows them again by their places
/// among all measurements of the command, for a bucket may take several entries of the log.
async fn insert_buckets(
    context: &Context<'_>,
    buckets: WriteContext<'_>,
    series: &Collection,
    documents: &[RawDoc<'_>],
    options: InsertOptions,
) -> Result<Reply> {
    if context.body().get("stmtIds").is_some() {
        let message = "the statements of an insert into buckets cannot be numbered one by one";
        return Err(CommandError::new(Code::InvalidOptions, message));
    }
    let fields = series.time_series();
    let fields = fields.ok_or_else(|| CommandError::internal("a time series has no fields"))?;
    // The privilege on `system.buckets.…` covers the time series that stores them.
    let writer = WriteContext { namespace: &series.namespace, bypass_validation: true, ..buckets };
    let mut batch = StatementBatch::begin(context, documents.len(), options.ordered).await?;
    let (mut n, mut measured) = (0, 0);
    for (position, bucket) in documents.iter().enumerate() {
        if batch.is_over() {
            break;
        }
        let measurements = match buckets::unpacked(*bucket, fields) {
            Ok(measurements) => measurements,
            Err(error) => {
                batch.failed(position, error)?;
                continue;
            }
        };
        let measurements: Vec<RawDoc<'_>> = measurements.iter().map(DocBuf::as_raw).collect();
        let writer = batch.writer(writer, measured, position + 1 < documents.len());
        let inserted = carry_out(context, &writer, &measurements, options).await?;
        measured += measurements.len();
        if !measurements.is_empty() && inserted.retried.len() == measurements.len() {
            batch.found_done([position]);
        }
        match inserted.errors.into_iter().next() {
            Some((_, error)) => batch.failed(position, error)?,
            None => n += 1,
        }
    }
    let mut written = batch.finish().await?;
    Ok(write_reply::answer(context, |reply| {
        reply.append_i32("n", n);
        written.append_errors(reply);
        written.append_retried(reply);
    }))
}

/// Inserts documents into one collection, and counts them.
pub(super) async fn carry_out(
    context: &Context<'_>,
    writer: &WriteContext<'_>,
    documents: &[RawDoc<'_>],
    options: InsertOptions,
) -> Result<InsertOutcome> {
    let counters = &context.server.counters;
    counters.insert.fetch_add(documents.len() as u64, Ordering::Relaxed);
    let inserted = writes::insert(writer, documents, options).await?;
    counters.docs_inserted.fetch_add(inserted.count, Ordering::Relaxed);
    context.operation.figures.inserted.fetch_add(inserted.count, Ordering::Relaxed);
    Ok(inserted)
}

#[cfg(test)]
mod tests;
