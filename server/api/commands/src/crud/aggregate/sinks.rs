//! Pipeline sinks: the `$out` and `$merge` stages.
//!
//! Output is written in batches. All input comes from one snapshot, so a pipeline never reads its
//! own writes.

mod match_fields;
mod merge;
mod out;
mod spec;
#[cfg(test)]
mod tests;

use crate::crud::foreign::RequestForeignPlanner;
use crate::crud::preparation::{PreparedQuery, prepare_pipeline};
use quire_bson::{DocBuf, RawDoc, RawValue};
use quire_compat::emulated_version::Behaviour;
use quire_documents::{Namespace, NamespaceError, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_execution::{Hint, Query, QueryStep, TimeSlice, Watch};
use quire_query::pipeline::{Endpoint, Flow, Stopped};
use quire_query::{Constants, PipelineRow};
use quire_server_state::Context;
use quire_server_state::views::ResolvedNamespace;
use std::sync::Arc;

/// Limits on the size of one write batch.
const BATCH_DOCUMENTS_MAX: usize = 1000;
const BATCH_BYTES_MAX: usize = 4 << 20;

pub(super) struct SinkContext<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) constants: &'a Arc<Constants>,
    pub(super) bypass_validation: bool,
}

pub(super) trait Sink: Send + Sync {
    fn fill<'a>(
        &'a self,
        sink_context: &'a SinkContext<'a>,
        documents: PipelineDocuments<'a>,
    ) -> BoxedFuture<'a, Result<()>>;
}

type Parse = fn(&SinkContext<'_>, RawValue<'_>) -> Result<Box<dyn Sink>>;

const SINKS: &[(&str, Parse)] = &[("$merge", merge::parse), ("$out", out::parse)];

/// Parses the final `$out` or `$merge` stage of a pipeline.
pub(super) fn parse(sink_context: &SinkContext<'_>, endpoint: &Endpoint) -> Result<Box<dyn Sink>> {
    let name = endpoint.name();
    let emulated_version = sink_context.context.server.info().emulated_version;
    if name == spec::STAGE && !emulated_version.has(Behaviour::MergeStage) {
        let message = format!("Unrecognized pipeline stage name: '{name}'");
        return Err(CommandError::location(40324, message));
    }
    let Some((_, parse)) = SINKS.iter().find(|(known, _)| *known == name) else {
        return Err(CommandError::internal(format!(
            "no output writer is registered for the aggregation stage {name}"
        )));
    };
    parse(sink_context, endpoint.options())
}

/// Runs a pipeline to completion and writes its output to the `$out` or `$merge` target.
pub(super) async fn fill(
    sink_context: &SinkContext<'_>,
    sink: &dyn Sink,
    prepared: PreparedQuery,
) -> Result<()> {
    let context = sink_context.context;
    context.operation.stats.note_plan(prepared.summary);
    let documents = PipelineDocuments::of(context, prepared.query)?;
    let filled = sink.fill(sink_context, documents).await;
    filled.map_err(|error| error.context("PlanExecutor error during aggregation"))
}

pub(crate) struct PipelineDocuments<'a> {
    context: &'a Context<'a>,
    query: Query,
    view: ReadView,
}

impl<'a> PipelineDocuments<'a> {
    fn of(context: &'a Context<'a>, mut query: Query) -> Result<PipelineDocuments<'a>> {
        let view = context.view()?;
        query.resume(&view)?;
        Ok(PipelineDocuments { context, query, view })
    }

    /// Reads all documents of a collection in natural order.
    pub(crate) fn of_collection(
        context: &'a Context<'a>,
        resolved: &ResolvedNamespace,
        constants: &Arc<Constants>,
    ) -> Result<PipelineDocuments<'a>> {
        let natural = Hint::Natural { backwards: false };
        let prepared =
            prepare_pipeline(context, resolved, RawDoc::EMPTY, Some(&natural), constants)?;
        PipelineDocuments::of(context, prepared.query)
    }

    /// Returns the next batch of pipeline output, or an empty batch when the output is exhausted.
    pub(crate) async fn next_batch(&mut self) -> Result<Vec<DocBuf>> {
        let watch: &dyn Watch = self.context.operation.as_ref();
        let mut batch = Vec::new();
        let mut bytes = 0usize;
        loop {
            let mut keep = |row: PipelineRow<'_>| {
                bytes = bytes.saturating_add(row.doc.as_bytes().len());
                batch.push(DocBuf::from(row.doc));
                let is_full = batch.len() >= BATCH_DOCUMENTS_MAX || bytes >= BATCH_BYTES_MAX;
                Ok(if is_full { Flow::Full } else { Flow::More })
            };
            let (slice, wanted) = (&mut TimeSlice::begin(), BATCH_DOCUMENTS_MAX as u64);
            let turn = QueryStep {
                view: &self.view,
                watch,
                planner: &RequestForeignPlanner(self.context),
            };
            match self.query.run(turn, slice, wanted, &mut keep)? {
                Stopped::Full | Stopped::End => break,
                Stopped::Yield => self.query.pause().await,
            }
        }
        Ok(batch)
    }
}

/// Resolves the target namespace of `$out` or `$merge`. The database defaults to the one the
/// command runs on.
fn target(
    stage: &str,
    context: &Context<'_>,
    (database, collection): (Option<&str>, &str),
) -> Result<Namespace> {
    let database = database.unwrap_or(context.database());
    Namespace::new(database, collection).map_err(|error| {
        let code = match error {
            // MongoDB's `$out` detects an overlong name only when it renames its temporary
            // collection, so it returns the rename's error code.
            NamespaceError::TooLong(_) if stage == "$out" => Code::IllegalOperation,
            _ => Code::InvalidNamespace,
        };
        CommandError::new(
            code,
            format!("Invalid {stage} target namespace: '{database}.{collection}'"),
        )
    })
}

/// Rejects a system collection or internal database as the target of `$out` or `$merge`, using that
/// stage's error codes.
fn reject_special_namespace(
    stage: &str,
    namespace: &Namespace,
    (collection_code, database_code): (i32, i32),
) -> Result<()> {
    let verb = if stage == "$out" { "Can't $out" } else { "Cannot $merge" };
    if namespace.is_system() {
        return Err(CommandError::location(
            collection_code,
            format!("{verb} to special collection: {}", namespace.collection()),
        ));
    }
    if ["admin", "config", "local"].contains(&namespace.database()) {
        return Err(CommandError::location(
            database_code,
            format!("{verb} to internal database: {}", namespace.database()),
        ));
    }
    Ok(())
}
