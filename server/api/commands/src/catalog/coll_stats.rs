//! The `collStats` command and the `$collStats` stage.

use super::collection_usage;
use super::sizes::{self, Sizes};
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_documents::{Collection, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::writes;
use quire_oplog::oplog_view;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::views::DescribedNamespace;
use quire_server_state::{Command, Context, Handler, Server};
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "collStats",
    "Returns storage statistics for a collection and its indexes",
    Authorization::On(Resource::Collection, &[PrivilegeAction::CollStats]),
    Audit::None,
    DataUse::Inspects,
    Handler::Sync(run),
)
.with_aliases(&["collstats"])
.on_collection();

fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let mut arguments = context.arguments()?;
    let scale = sizes::scale(&mut arguments)?;
    arguments.flag("verbose")?;
    arguments.flag("waitForLock")?;
    arguments.flag("numericOnly")?;
    arguments.finish()?;
    if let Some(stats) = oplog_of(context, &namespace) {
        return Ok(Reply::with(|reply| {
            reply.append_str("ns", &namespace.to_string());
            sizes::append_oplog(reply, &stats, scale);
        }));
    }
    let view = context.group().documents.view();
    let collection = view.catalog().find(&namespace).cloned();
    let sizes = match &collection {
        Some(collection) => {
            writes::reject_view(collection)?;
            Sizes::of(context.server, &view, collection)?
        }
        None => Sizes::default(),
    };
    Ok(Reply::with(|reply| {
        reply.append_str("ns", &namespace.to_string());
        sizes::append(reply, collection.as_deref(), &sizes, scale);
    }))
}

pub fn append_oplog_stats(b: &mut DocBuilder, server: &Server) {
    if let Some(stats) = oplog_view::stats(server.groups()) {
        b.append_str("ns", &format!("{}.{}", oplog_view::DATABASE, oplog_view::NAME));
        sizes::append_oplog(b, &stats, 1);
    }
}

/// Returns the oplog statistics if `namespace` names an existing oplog.
fn oplog_of(context: &Context<'_>, namespace: &Namespace) -> Option<oplog_view::OplogStats> {
    let named =
        (namespace.database(), namespace.collection()) == (oplog_view::DATABASE, oplog_view::NAME);
    named.then(|| oplog_view::stats(context.server.groups())).flatten()
}

/// Returns the single output document of `$collStats`.
pub fn stage(
    context: &Context<'_>,
    described: &DescribedNamespace,
    options: RawValue<'_>,
) -> Result<Vec<DocBuf>> {
    let RawValue::Document(options) = options else {
        return Err(CommandError::location(
            5_447_000,
            format!(
                "$collStats must take a nested object but found: $collStats: {}",
                quire_bson::shell_value(options)
            ),
        ));
    };
    let mut arguments = FieldReader::arguments("$collStats", options)?;
    let latencies = arguments.optional_doc("latencyStats")?;
    let storage = arguments.optional_doc("storageStats")?;
    let count = arguments.optional_doc("count")?;
    let scans = arguments.optional_doc("queryExecStats")?;
    arguments.finish()?;
    if let Some(options) = [count, scans].into_iter().flatten().find(|options| !options.is_empty())
    {
        let options = quire_bson::shell_value(RawValue::Document(options));
        return Err(CommandError::location(
            31170,
            format!("expected an empty object, but got {options}"),
        ));
    }
    let server = context.server;
    let mut b = DocBuilder::new();
    let collection = described.collection.as_deref();
    let namespace = described.namespace.to_string();
    b.append_str("ns", &namespace);
    b.append_str("host", &server.info().address());
    b.append("localTime", RawValue::DateTime(server.now_millis()));
    let usage = server.counters().top.of(&namespace);
    if let Some(latencies) = latencies {
        let histograms = collection_usage::wants_histograms(latencies)?;
        b.append_with("latencyStats", |b| {
            collection_usage::append_latencies(b, &usage, histograms);
        });
    }
    append_sizes(context, &mut b, described, (storage, count.is_some()))?;
    if scans.is_some() {
        reject_view(collection, "queryExecStats")?;
        b.append_with("queryExecStats", |b| collection_usage::append_scans(b, &usage));
    }
    Ok(vec![b.finish()])
}

fn append_sizes(
    context: &Context<'_>,
    b: &mut DocBuilder,
    described: &DescribedNamespace,
    (storage, counts): (Option<RawDoc<'_>>, bool),
) -> Result<()> {
    let (collection, namespace) = (described.collection.as_deref(), &described.namespace);
    let oplog = oplog_of(context, namespace);
    if let (Some(storage), Some(stats)) = (storage, &oplog) {
        let scale = scale_of(storage)?;
        b.append_with("storageStats", |b| sizes::append_oplog(b, stats, scale));
    } else if let Some(storage) = storage {
        let scale = scale_of(storage)?;
        let sizes = sizes_of(context, collection, namespace, "storageStats")?;
        b.append_with("storageStats", |b| sizes::append(b, collection, &sizes, scale));
    }
    if let (true, Some(stats)) = (counts, &oplog) {
        sizes::append_count(b, "count", stats.entries);
    } else if counts {
        let sizes = sizes_of(context, collection, namespace, "count")?;
        sizes::append_count(b, "count", sizes.documents);
    }
    Ok(())
}

/// Rejects a view, which has no storage or execution statistics of its own.
fn reject_view(collection: Option<&Collection>, section: &str) -> Result<()> {
    let checked = collection.map_or(Ok(()), writes::reject_view);
    checked.map_err(|error| {
        error.context(&format!("Unable to retrieve {section} in $collStats stage"))
    })
}

fn scale_of(storage: RawDoc<'_>) -> Result<u64> {
    let mut arguments = FieldReader::arguments("$collStats.storageStats", storage)?;
    let scale = sizes::scale(&mut arguments)?;
    arguments.flag("verbose")?;
    arguments.flag("waitForLock")?;
    arguments.flag("numericOnly")?;
    // MongoDB ignores unknown fields in `storageStats`, so they are not rejected.
    Ok(scale)
}

fn sizes_of(
    context: &Context<'_>,
    collection: Option<&Collection>,
    namespace: &Namespace,
    section: &str,
) -> Result<Sizes> {
    reject_view(collection, section)?;
    let Some(collection) = collection else {
        return Err(CommandError::new(
            Code::NamespaceNotFound,
            format!("Collection [{namespace}] not found."),
        )
        .context(&format!("Unable to retrieve {section} in $collStats stage")));
    };

    // `$out` or a rename may have replaced the collection since its name was resolved.
    let view = context.group().documents.view();
    let current = view.catalog().find(&collection.namespace).map_or(collection, Arc::as_ref);
    Sizes::of(context.server, &view, current)
}
