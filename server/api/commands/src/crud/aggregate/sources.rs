//! Source stages such as `$collStats`, `$currentOp` and `$documents`, which generate documents
//! instead of reading a collection.
//!
//! Defines where each source may run and how it produces its documents.

use super::query_stats;
use crate::crud::preparation::PreparedQuery;
use crate::crud::query_settings::store;
use crate::current_op;
use quire_bson::{DateTime, DocBuf, DocBuilder, FieldReader, RawDoc, RawElement, RawValue, doc};
use quire_change_streams::{STAGE, is_change_stream};
use quire_documents::{Catalog, Collection, IndexUses, Namespace};
use quire_errors::{Code, CommandError, Result};
use quire_execution::{PlanCacheEntry, plans_of};
use quire_query::Constants;
use quire_query::pipeline::{self, Endpoint, Pipeline, ends_in_sink};
use quire_request::command::{AccessTarget, PrivilegeAction, ReadConcernLevel};
use quire_security::access_control::own_digest;
use quire_server_state::views::{self, DescribedNamespace};
use quire_server_state::{Context, Server};
use quire_transactions::sessions::SessionListing;
use std::sync::Arc;

struct SourceContext<'a> {
    context: &'a Context<'a>,
    source: &'a Endpoint,
    pipeline: &'a Pipeline,
    constants: &'a Arc<Constants>,
    resolved: Option<&'a DescribedNamespace>,
}

impl<'a> SourceContext<'a> {
    fn collection(&self) -> Option<&'a Collection> {
        self.resolved.and_then(|resolved| resolved.collection.as_deref())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SourceScope {
    /// The stage runs on a collection and requires this privilege on it.
    Collection(PrivilegeAction),
    /// The stage runs on a database: `{aggregate: 1}`.
    Database,
}

type Documents = fn(&SourceContext<'_>) -> Result<Vec<DocBuf>>;

const SOURCES: &[(&str, SourceScope, Documents)] = &[
    ("$collStats", SourceScope::Collection(PrivilegeAction::CollStats), collection_stats),
    ("$currentOp", SourceScope::Database, current_operations),
    ("$documents", SourceScope::Database, documents),
    ("$indexStats", SourceScope::Collection(PrivilegeAction::IndexStats), index_stats),
    ("$listClusterCatalog", SourceScope::Database, cluster_catalog),
    ("$listLocalSessions", SourceScope::Database, sessions),
    (
        "$listSearchIndexes",
        SourceScope::Collection(PrivilegeAction::ListSearchIndexes),
        search_indexes,
    ),
    ("$planCacheStats", SourceScope::Collection(PrivilegeAction::PlanCacheRead), plan_cache_stats),
    ("$querySettings", SourceScope::Database, query_settings),
    ("$queryStats", SourceScope::Database, query_statistics),
];

/// Stages that report this member's unreplicated state, and so require read concern `local`.
const LOCAL_ONLY: [&str; 4] =
    ["$currentOp", "$listLocalSessions", "$planCacheStats", "$queryStats"];

pub fn starts_with_source(stages: RawDoc<'_>) -> bool {
    name_of(stages.nth(0)).is_some_and(|first| SOURCES.iter().any(|(name, ..)| *name == first))
}

/// Plans a pipeline on a collection or view whose first stage generates its own documents, such as
/// `$collStats`.
pub fn prepare_on(
    context: &Context<'_>,
    catalog: &Catalog,
    namespace: Namespace,
    pipeline: Pipeline,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    let name = pipeline.source().map_or("", Endpoint::name);
    let action = match SOURCES.iter().find(|(known, ..)| *known == name) {
        Some((_, SourceScope::Collection(action), _)) => *action,
        Some((_, SourceScope::Database, _)) => return Err(needs_database(name)),
        None => {
            let message = format!("{name} may not be run against {namespace} in a sub-pipeline");
            return Err(CommandError::invalid_namespace(message));
        }
    };
    let described = views::describe(context, catalog, namespace, (name, action), constants)?;
    prepare(context, Some(&described), pipeline, constants)
}

/// Plans a pipeline whose first stage generates its own documents, such as `$currentOp`. `resolved`
/// is `None` for a database-level pipeline.
pub fn prepare(
    context: &Context<'_>,
    resolved: Option<&DescribedNamespace>,
    pipeline: Pipeline,
    constants: &Arc<Constants>,
) -> Result<PreparedQuery> {
    let Some(source) = pipeline.source() else { return Err(needs_collection(&pipeline)) };
    let name = source.name();
    if pipeline.search_source().is_some() {
        check_target(name, SourceScope::Collection(PrivilegeAction::Find), false)?;
    }
    let Some((_, scope, read)) = SOURCES.iter().find(|(known, ..)| *known == name) else {
        return Err(CommandError::new(
            Code::CommandNotSupported,
            format!("The aggregation stage {name} is not supported by this server yet"),
        ));
    };
    check_target(name, *scope, resolved.is_some())?;
    let source_context =
        SourceContext { context, source, pipeline: &pipeline, constants, resolved };
    if name == "$planCacheStats"
        && source_context.collection().is_some_and(|it| it.time_series().is_some())
    {
        // On a time series, MongoDB prepends a bucket unpacking stage, so `$planCacheStats` is no
        // longer first and fails.
        let text = "$planCacheStats is only valid as the first stage in a pipeline";
        return Err(CommandError::location(40602, text));
    }
    let documents = read(&source_context)?;
    Ok(PreparedQuery::of(documents, pipeline.optimised()?))
}

fn needs_collection(pipeline: &Pipeline) -> CommandError {
    let first = pipeline.stages().first().map(|stage| stage.name());
    let first = first.or(pipeline.sink().map(Endpoint::name)).unwrap_or("an empty pipeline");
    CommandError::invalid_namespace(format!(
        "{{aggregate: 1}} is not valid for '{first}'; a collection is required."
    ))
}

/// Rejects a first stage that is not allowed in a view's pipeline, such as `$changeStream` or
/// `$currentOp`.
pub fn check_in_view(server: &Server, source: &Endpoint) -> Result<()> {
    if source.name() == STAGE {
        return Err(change_stream_in_view_error(server));
    }
    if source.is_search() {
        return Ok(());
    }
    let known = SOURCES.iter().find(|(name, ..)| *name == source.name());
    // The default scope rejects `$listSessions`, which cannot run on a view.
    let scope = known.map_or(SourceScope::Database, |(_, scope, _)| *scope);
    check_target(source.name(), scope, true)
}

fn check_target(name: &str, scope: SourceScope, on_collection: bool) -> Result<()> {
    let message = match scope {
        SourceScope::Collection(_) if !on_collection => {
            format!("{{aggregate: 1}} is not valid for '{name}'; a collection is required.")
        }
        SourceScope::Database if on_collection => return Err(needs_database(name)),
        SourceScope::Collection(_) | SourceScope::Database => return Ok(()),
    };
    Err(CommandError::invalid_namespace(message))
}

fn needs_database(name: &str) -> CommandError {
    let message = format!("'{name}' can only be run with {{aggregate: 1}}");
    CommandError::invalid_namespace(message)
}

fn name_of(stage: Option<RawElement<'_>>) -> Option<&str> {
    Some(stage?.value().as_document()?.nth(0)?.key())
}

/// Rejects a read concern that the pipeline's first stage, or its final `$out` or `$merge`, does
/// not support.
pub fn check_read_level(stages: RawDoc<'_>, level: ReadConcernLevel) -> Result<()> {
    let reject = |why: String| Err(CommandError::invalid_options(why));
    if let Some(sink) = name_of(stages.iter().last()).filter(|_| ends_in_sink(stages))
        && level == ReadConcernLevel::Linearizable
    {
        return reject(format!("{sink} cannot be used with a 'linearizable' read concern"));
    }
    if is_change_stream(stages) {
        return check_change_stream_read_level(level);
    }
    let first = name_of(stages.nth(0));
    let source = first.filter(|first| SOURCES.iter().any(|(name, ..)| name == first));
    match source {
        // Stages that report statistics can only read current values, so they cannot run with read
        // concern `snapshot`.
        Some(name)
            if LOCAL_ONLY.contains(&name) && level != ReadConcernLevel::Local
                || level == ReadConcernLevel::Snapshot
                    && !matches!(name, "$documents" | "$collStats") =>
        {
            reject(format!(
                "Aggregation stage {name} cannot run with a readConcern other than 'local'"
            ))
        }
        _ => Ok(()),
    }
}

/// Rejects aggregation features that transactions do not allow: explain, `$out`, `$merge`,
/// `$unionWith`, `$changeStream`, and source stages other than `$documents`.
pub fn check_in_transaction(stages: RawDoc<'_>, is_explained: bool) -> Result<()> {
    let is_rejected = |name: &&str| {
        *name == STAGE || *name != "$documents" && SOURCES.iter().any(|(known, ..)| known == name)
    };
    let source = name_of(stages.nth(0)).filter(is_rejected);
    let sink = name_of(stages.iter().last()).filter(|_| ends_in_sink(stages));
    let union =
        stages.iter().find_map(|stage| name_of(Some(stage)).filter(|it| *it == "$unionWith"));
    let what = match source.or(sink).or(union) {
        _ if is_explained => "Explain for the aggregate command".to_owned(),
        Some(name) => format!("Aggregation stage {name}"),
        None => return Ok(()),
    };
    Err(CommandError::new(
        Code::OperationNotSupportedInTransaction,
        format!(
            "Operation not permitted in transaction :: caused by :: {what} cannot run within a \
             multi-document transaction"
        ),
    ))
}

/// Change streams report only committed writes, so the read concern must be `majority`.
fn check_change_stream_read_level(level: ReadConcernLevel) -> Result<()> {
    match level {
        ReadConcernLevel::Majority => Ok(()),
        _ => Err(CommandError::invalid_options(format!(
            "Aggregation stage {STAGE} cannot run with a readConcern other than 'majority'"
        ))),
    }
}

/// Returns the error for `$changeStream` in a view definition. On a standalone, MongoDB reports the
/// missing replica set instead.
fn change_stream_in_view_error(server: &Server) -> CommandError {
    match server.replica_set() {
        Some(_) => CommandError::new(
            Code::OptionNotSupportedOnView,
            format!("{STAGE} cannot be used in a view definition"),
        ),
        None => standalone_change_stream_error(),
    }
}

pub fn standalone_change_stream_error() -> CommandError {
    CommandError::location(40573, format!("The {STAGE} stage is only supported on replica sets"))
}

fn documents(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    let variables = source_context.pipeline.variables();
    pipeline::documents(source_context.source.options(), source_context.constants, variables)
}

fn current_operations(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    if source_context.context.database() != "admin" {
        return Err(CommandError::invalid_namespace(
            "$currentOp must be run against the 'admin' database with {aggregate: 1}",
        ));
    }
    let shown = current_op::CurrentOpFilter::parse(source_context.source.options())?;
    current_op::documents(source_context.context, shown)
}

fn cluster_catalog(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    crate::catalog::cluster_catalog_stage(source_context.context, source_context.source.options())
}

fn search_indexes(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    let options = source_context.source.options().as_document().ok_or_else(|| {
        CommandError::failed_to_parse(
            "the $listSearchIndexes stage specification must be an object",
        )
    })?;
    let (context, arguments) =
        (source_context.context, FieldReader::arguments("$listSearchIndexes", options)?);
    let selector = crate::search_indexes::Selector::read(context, arguments)?;
    source_context.collection().map_or(Ok(Vec::new()), |it| selector.describe(context, it))
}

fn sessions(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    let own = own_digest(source_context.context.server.security(), source_context.context.client);
    let listing =
        SessionListing::parse(source_context.source.name(), source_context.source.options(), own)?;
    views::authorize_listing(source_context.context, &listing)?;
    source_context.context.server.sessions().describe(&listing)
}

fn collection_stats(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    let options = source_context.source.options();
    let stats =
        |resolved| crate::catalog::coll_stats_stage(source_context.context, resolved, options);
    source_context.resolved.map_or(Ok(Vec::new()), stats)
}

/// `$querySettings`: the configured query settings, by query shape.
fn query_settings(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    let name = source_context.source.name();
    let RawValue::Document(options) = source_context.source.options() else {
        let why = format!("{name} stage expects a document as argument");
        return Err(CommandError::location(7_746_800, why));
    };
    let mut arguments = FieldReader::arguments("$querySettings", options)?;
    let with_shapes = match arguments.take("showDebugQueryShape") {
        None => false,
        Some(RawValue::Boolean(shown)) => shown,
        // A null `showDebugQueryShape` is a type error, not an omitted option.
        Some(other) => return Err(arguments.wrong_type("showDebugQueryShape", other, "bool")),
    };
    arguments.finish()?;
    if source_context.context.database() != "admin" {
        let why = format!("{name} must be run against the 'admin' database with {{aggregate: 1}}");
        return Err(CommandError::invalid_namespace(why));
    }
    source_context.context.require(AccessTarget::Cluster, &[PrivilegeAction::QuerySettings])?;
    store::documents(source_context.context.server, with_shapes)
}

fn query_statistics(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    query_stats::documents(source_context.context, source_context.source.options())
}

/// `$planCacheStats`: the collection's plan cache entries.
fn plan_cache_stats(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    let reject = |why: &str| Err(CommandError::failed_to_parse(format!("$planCacheStats {why}")));
    let RawValue::Document(options) = source_context.source.options() else {
        return reject("value must be an object");
    };
    for option in options {
        match (option.key(), option.value()) {
            ("allHosts", RawValue::Boolean(false)) => {}
            ("allHosts", RawValue::Boolean(true)) => {
                let why = "$planCacheStats stage supports allHosts parameter only on a mongos";
                return Err(CommandError::location(4_503_200, why));
            }
            ("allHosts", _) => {
                let why = "$planCacheStats 'allHosts' must be a boolean";
                return Err(CommandError::location(13111, why));
            }
            (unknown, _) => return reject(&format!("has no parameter '{unknown}'")),
        }
    }
    let Some(collection) = source_context.collection() else {
        let why = "$planCacheStats was sent to a collection that does not exist";
        return Err(CommandError::location(50933, why));
    };
    let host = source_context.context.server.info().address();
    let shown = |entry: &Arc<PlanCacheEntry>| {
        let mut shown = DocBuilder::new();
        entry.show(&mut shown, collection.version);
        shown.append_str("host", &host);
        shown.finish()
    };
    Ok(plans_of(collection).list().iter().map(shown).collect())
}

/// `$indexStats`: usage counts of each index on this member since startup or index creation.
fn index_stats(source_context: &SourceContext<'_>) -> Result<Vec<DocBuf>> {
    if source_context.source.options().as_document().is_none_or(|options| !options.is_empty()) {
        return Err(CommandError::location(
            28803,
            "The $indexStats stage specification must be an empty object",
        ));
    }
    let facts = source_context.context.server.info();
    let start = DateTime::from_system_time(facts.started_at);
    let since = |uses: &IndexUses| {
        let made = uses.since_seconds();
        let made = made.map(|made| DateTime::from_millis(i64::from(made).saturating_mul(1000)));
        made.map_or(start, |made| made.max(start))
    };
    let host = facts.address();
    let indexes = source_context.collection().map_or(&[][..], Collection::visible_indexes);
    let shown = |index: &Arc<quire_documents::Index>| {
        DocBuf::from(&doc! {
            "name": index.spec.name.as_str(),
            "key": index.spec.key().to_document(),
            "host": host.as_str(),
            "accesses": {
                "ops": i64::try_from(index.uses.count()).unwrap_or(i64::MAX),
                "since": since(&index.uses),
            },
            "spec": index.spec.document.as_raw().to_document(),
        })
    };
    Ok(indexes.iter().map(shown).collect())
}
