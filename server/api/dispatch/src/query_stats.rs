//! Selects the requests recorded for `$queryStats` and adds their metrics.

use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue};
use quire_documents::Catalog;
use quire_request::command::DataUse;
use quire_request::generic_arguments::is_generic;
use quire_server_state::Context;
use quire_telemetry::operation_report::FinishedCommand;
use quire_telemetry::query_stats::{QueryKey, QueryRecord, QueryRun};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The maximum size of a request recorded for `$queryStats`. Computing the query shape of a larger
/// request is too expensive.
const REQUEST_BYTES_MAX: usize = 64 << 10;

/// The maximum size of a request that is retained as the example of its query shape.
const EXAMPLE_BYTES_MAX: usize = 16 << 10;

/// Starts a statistics record if the query is selected for recording.
pub fn begin(context: &Context<'_>) {
    let (server, operation) = (context.server, context.operation);
    let reads =
        matches!(operation.command.data_use, DataUse::Reads(_) | DataUse::ReadsOrWrites(..));
    if !reads || context.body().as_bytes().len() > REQUEST_BYTES_MAX {
        return;
    }
    let per_second = server.parameters().queries_recorded_per_second();
    if !server.query_stats().admits(operation.started_millis, per_second) {
        return;
    }
    let kind = context.group().documents.with_catalog(|catalog| kind_of(context, catalog));
    let client = context.client.metadata();
    let key = QueryKey::of(context.body(), context.database(), client, kind);
    if let Some(key) = key {
        let record = QueryRecord::new(server.query_stats().clone(), key, example(context.body()));
        let _ = context.query_record.set(Arc::new(record));
    }
}

/// Copies a command without its generic arguments, so that it can run in another session.
fn example(body: RawDoc<'_>) -> Option<DocBuf> {
    if body.as_bytes().len() > EXAMPLE_BYTES_MAX {
        return None;
    }
    let mut command = DocBuilder::new();
    for element in body.iter().filter(|element| !is_generic(element.key())) {
        command.append_element(element);
    }
    Some(command.finish())
}

/// Returns the query's `collectionType`, as MongoDB names it.
fn kind_of(context: &Context<'_>, catalog: &Catalog) -> &'static str {
    let RawValue::String(name) = context.target() else { return "virtual" };
    match catalog.find_by_name(context.database(), name) {
        None => "nonExistent",
        Some(found) if found.is_view() => "view",
        Some(found) if found.time_series().is_some() => "timeseries",
        Some(_) => "collection",
    }
}

/// Records the metrics of a successful query or `getMore`.
pub fn end(context: &Context<'_>, finished: &FinishedCommand<'_>) {
    let Some(record) = context.query_record.get().filter(|_| finished.error.is_none()) else {
        return;
    };
    let stats = &context.operation.stats;
    record.add(QueryRun {
        micros: u64::try_from(finished.took.as_micros()).unwrap_or(u64::MAX),
        returned: stats.returned.load(Ordering::Relaxed),
        keys_examined: stats.keys_examined.load(Ordering::Relaxed),
        docs_examined: stats.docs_examined.load(Ordering::Relaxed),
        used_disk: stats.used_disk.load(Ordering::Relaxed),
        at_millis: context.operation.started_millis,
    });
}
