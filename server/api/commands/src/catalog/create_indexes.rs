//! The `createIndexes` command. Builds indexes before replying, without blocking writers. On an
//! empty or missing collection, a single log entry creates the indexes (and the collection).

mod in_transaction;

use super::{index_spec, listing, target};
use index_spec::Conflict;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawValue, fields};
use quire_compat::stable_api::{Api, not_stable};
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, Index, IndexId, IndexSpec, IndexState, Namespace,
};
use quire_errors::{Code, CommandError, Result};
use quire_execution::index_build::{self, IndexBuildGuard};
use quire_execution::{CommitDeadline, plan_collection};
use quire_groups::commit_quorums::CommitQuorum;
use quire_query::interruption::checkpoint;
use quire_request::command::{Audit, Authorization, DataUse, PrivilegeAction, Resource};
use quire_request::reply::Reply;
use quire_server_state::virtual_collections::time_series::series_of;
use quire_server_state::{Command, Context, Handler};
use quire_time_series::system_buckets;
use std::sync::Arc;

pub const COMMAND: Command = Command::new(
    "createIndexes",
    "Creates indexes on a collection",
    Authorization::On(Resource::Collection, &[PrivilegeAction::CreateIndex]),
    Audit::CreateIndexes,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.on_collection()
.in_transactions()
.in_api(Api::V1.with_nested_check(stable_indexes));

/// Rejects index specifications that `apiStrict` does not allow.
fn stable_indexes(body: RawDoc<'_>) -> Result<()> {
    let indexes = body.get("indexes").and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
    let mut indexes = indexes.iter().filter_map(|index| index.value().as_document());
    indexes.try_for_each(check_stable_index)
}

/// Rejects an index specification that uses features outside the Stable API.
pub fn check_stable_index(index: RawDoc<'_>) -> Result<()> {
    for option in index.iter().map(|option| option.key()) {
        if ["background", "bucketSize", "sparse", "storageEngine"].contains(&option) {
            return Err(not_stable(&format!("createIndexes.indexes.{option}")));
        }
    }
    let key = index.get("key").and_then(RawValue::as_document).unwrap_or(RawDoc::EMPTY);
    if key.iter().any(|field| field.value().as_str() == Some("text")) {
        return Err(CommandError::new(
            Code::APIStrictError,
            "text indexes cannot be created with apiStrict: true",
        ));
    }
    Ok(())
}

const INDEXES_MAX: usize = 64;

enum Plan<'a> {
    /// The collection's indexes changed after they were compared with the request.
    Outdated,
    /// All requested indexes already exist, so there is nothing to build.
    Nothing {
        count: usize,
        created: bool,
    },
    /// The collection is empty, so the catalog change alone creates the indexes.
    Created {
        before: usize,
        after: usize,
        created: bool,
    },
    /// Another operation is already building some of the requested indexes, so this request must
    /// wait.
    Wait {
        collection: CollectionId,
        indexes: Vec<IndexId>,
    },
    Build {
        before: usize,
        after: usize,
        build: IndexBuildGuard<'a>,
    },
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let namespace = context.namespace()?;
    let series = series_of(context, &namespace)?;
    let namespace = series.as_ref().map_or(namespace, |series| series.namespace.clone());
    let (specs, quorum) = read(context, &namespace, series.as_deref())?;
    quire_execution::check_writable(&namespace)?;
    let sequencer = context.catalog_writer(&namespace, &[PrivilegeAction::CreateIndex])?;
    let redacted = |error| context.redact_error(&namespace, error);
    if let Some(transaction) = context.transaction {
        return in_transaction::create(context, transaction.open(), &namespace, &specs).await;
    }
    let server = context.server;
    // A request with more indexes cannot succeed, and `setIndexCommitQuorum` searches the names in quadratic time.
    let names = specs.iter().take(INDEXES_MAX).map(|spec| spec.name.clone()).collect();
    let quorum = server.commit_quorums().begin(&namespace, names, quorum);
    loop {
        // Read the notification counter before the catalog, to avoid missing the end of a build.
        let generation = server.index_builds().changed().generation();
        match plan(context, &namespace, &specs).await? {
            Plan::Outdated => context.operation.check()?,
            Plan::Nothing { count, created } => return Ok(nothing_to_do(count, created)),
            Plan::Created { before, after, created } => {
                quorum.wait(context.server.replica_set().map(Arc::as_ref)).await?;
                return Ok(built(before, after, created));
            }
            Plan::Wait { collection, indexes } => {
                let watch = context.operation.as_ref();
                match server.index_builds().register(collection, indexes, watch) {
                    Some(build) => {
                        index_build::adopt(sequencer, server.index_builds(), build)
                            .await
                            .map_err(redacted)?;
                    }
                    None => server.index_builds().changed().changed_since(generation).await,
                }
            }
            Plan::Build { before, after, build } => {
                index_build::build(sequencer, build).await.map_err(redacted)?;
                quorum.wait(context.server.replica_set().map(Arc::as_ref)).await?;
                return Ok(built(before, after, false));
            }
        }
    }
}

fn read(
    context: &Context<'_>,
    namespace: &Namespace,
    series: Option<&Collection>,
) -> Result<(Vec<IndexSpec>, Option<CommitQuorum>)> {
    let mut arguments = context.arguments()?;
    let raw_spec = arguments.array("indexes")?;
    // `commitQuorum` does not apply to unreplicated databases.
    let is_unreplicated = context.server.groups().is_unreplicated(namespace.database());
    let quorum = arguments.take("commitQuorum").filter(|_| !is_unreplicated);
    let drop_unknown = arguments.flag("ignoreUnknownIndexOptions")?;
    arguments.finish()?;
    let quorum = CommitQuorum::read(context.server.replica_set().map(Arc::as_ref), quorum)?;
    if raw_spec.is_empty() {
        return Err(CommandError::bad_value("Must specify at least one index to create"));
    }
    let constants = context.constants(None, quire_query::ValueOrder::BYTES)?;
    let inherited = crate::crud::order_of_collection(context, namespace);
    let mut specs: Vec<IndexSpec> = Vec::new();
    for (n, element) in raw_spec.iter().enumerate() {
        checkpoint()?;
        let raw_spec = document(n, element.value())?;
        let own = match series.and_then(Collection::time_series) {
            Some(series) => Some(system_buckets::to_time_series_spec(series, raw_spec)?),
            None => normalise_clustered_spec(context, namespace, raw_spec)?,
        };
        let raw_spec = own.as_ref().map_or(raw_spec, DocBuf::as_raw);
        let known = drop_unknown.then(|| index_spec::strip_unknown_options(raw_spec));
        let raw_spec = known.as_ref().map_or(raw_spec, DocBuf::as_raw);
        let spec = index_spec::parse(raw_spec, &inherited, &constants)?;
        // The conflict check is quadratic, so skip it for a list that will be rejected as too long.
        if specs.len() <= INDEXES_MAX {
            check_request_conflicts(&specs, &spec)?;
        }
        specs.push(spec);
    }
    Ok((specs, quorum))
}

/// Converts the specification of a clustered index, as `listIndexes` reports it, to a plain `_id`
/// index. Returns `None` if there is no `clustered` option.
fn normalise_clustered_spec(
    context: &Context<'_>,
    namespace: &Namespace,
    raw_spec: RawDoc<'_>,
) -> Result<Option<DocBuf>> {
    let Some(option) = raw_spec.get("clustered") else { return Ok(None) };
    if !index_spec::is_true(option) {
        return Err(CommandError::location(
            6_492_800,
            "'clustered: false' is not a valid index option",
        ));
    }
    let catalog = context.group().documents.catalog();
    let there = catalog.find(namespace);
    let is_clustered = there.is_some_and(|there| there.option("clusteredIndex").is_some());
    let key = raw_spec.get("key").and_then(RawValue::as_document);
    if !is_clustered || !key.is_some_and(index_spec::is_on_id) {
        return Err(CommandError::location(
            6_243_700,
            "The 'clustered' option is only valid for the cluster key of a clustered collection",
        ));
    }
    let mut plain = DocBuilder::new();
    for option in raw_spec.iter().filter(|option| !["clustered", "unique"].contains(&option.key()))
    {
        plain.append_element(option);
    }
    Ok(Some(plain.finish()))
}

fn document(n: usize, value: RawValue<'_>) -> Result<RawDoc<'_>> {
    value
        .as_document()
        .ok_or_else(|| fields::wrong_type(&format!("createIndexes.indexes.{n}"), value, "object"))
}

/// Rejects an index that conflicts with an earlier one in the same request.
fn check_request_conflicts(specs: &[IndexSpec], spec: &IndexSpec) -> Result<()> {
    let same_name = specs.iter().find(|other| other.name == spec.name);
    match same_name {
        Some(other) if other.document != spec.document => Err(CommandError::new(
            Code::IndexKeySpecsConflict,
            format!("The index name '{}' is used for two different indexes", spec.name),
        )),
        Some(_) => Err(CommandError::new(
            Code::IndexAlreadyExists,
            format!("Identical index already exists: {}", spec.name),
        )),
        None => match specs.iter().find(|other| index_spec::are_redundant(other, spec)) {
            Some(other) => Err(CommandError::new(
                Code::IndexOptionsConflict,
                format!("Index already exists with a different name: {}", other.name),
            )),
            None => Ok(()),
        },
    }
}

async fn plan<'a>(
    context: &'a Context<'_>,
    namespace: &Namespace,
    specs: &[IndexSpec],
) -> Result<Plan<'a>> {
    // The comparison parses partial filters, so it must not run under the sequencer's lock.
    let seen = context.group().documents.catalog().find(namespace).cloned();
    let compared = seen.as_ref().map(|seen| (seen, missing_indexes(seen, specs)));

    context
        .catalog_writer(namespace, &[PrivilegeAction::CreateIndex])?
        .change_catalog_by_contents(&CommitDeadline::unlimited(), |catalog, is_empty| {
            if catalog.find(namespace).is_none() {
                return plan_with_collection(context, catalog, namespace, specs);
            }
            let collection = target::existing(catalog, namespace, String::new)?;
            match &compared {
                Some((seen, missing)) if has_same_indexes(seen, collection) => plan_for(
                    context,
                    catalog,
                    collection,
                    missing.clone()?,
                    is_empty(collection.id),
                ),
                _ => Ok((Vec::new(), Plan::Outdated)),
            }
        })
        .await
}

/// Returns whether two catalog entries have the same indexes, apart from their multikey flags. Specifications are
/// immutable, and `before` keeps its own alive, so equal addresses mean equal specifications.
fn has_same_indexes(before: &Collection, after: &Collection) -> bool {
    let identity = |index: &Arc<Index>| (index.id, index.state, Arc::as_ptr(&index.spec));
    before.indexes.iter().map(identity).eq(after.indexes.iter().map(identity))
}

/// Plans the atomic creation of a collection and its indexes.
fn plan_with_collection<'a>(
    context: &Context<'_>,
    catalog: &Catalog,
    namespace: &Namespace,
    specs: &[IndexSpec],
) -> Result<(Vec<Effect>, Plan<'a>)> {
    let (creation, alone) = plan_collection(catalog, context.server.as_ref(), namespace)?;
    let collection = target::existing(&alone, namespace, String::new)?;
    let wanted = missing_indexes(collection, specs)?.wanted;
    let before = listing::index_count(collection);
    if wanted.is_empty() {
        return Ok((vec![creation], Plan::Nothing { count: before, created: true }));
    }
    let after = count_with(collection, &wanted)?;
    let indexes = create_effects(&alone, collection.id, &wanted)?;
    let effects =
        [creation].into_iter().chain(create_ready_indexes(collection.id, indexes)).collect();
    Ok((effects, Plan::Created { before, after, created: true }))
}

/// Returns the catalog changes that create indexes and mark them ready without an index build.
fn create_ready_indexes(
    collection: CollectionId,
    indexes: Vec<(IndexId, Effect)>,
) -> impl Iterator<Item = Effect> {
    indexes
        .into_iter()
        .flat_map(move |(index, creation)| [creation, Effect::IndexReady { collection, index }])
}

fn plan_for<'a>(
    context: &'a Context<'_>,
    catalog: &Catalog,
    collection: &Arc<Collection>,
    missing: MissingIndexes<'_>,
    is_empty: bool,
) -> Result<(Vec<Effect>, Plan<'a>)> {
    let MissingIndexes { wanted, unfinished } = missing;
    let before = listing::index_count(collection);
    if !unfinished.is_empty() {
        return Ok((Vec::new(), Plan::Wait { collection: collection.id, indexes: unfinished }));
    }
    if wanted.is_empty() {
        return Ok((Vec::new(), Plan::Nothing { count: before, created: false }));
    }
    let after = count_with(collection, &wanted)?;
    let effects = create_effects(catalog, collection.id, &wanted)?;
    if is_empty {
        let effects = create_ready_indexes(collection.id, effects).collect();
        return Ok((effects, Plan::Created { before, after, created: false }));
    }
    let ids = effects.iter().map(|(id, _)| *id).collect();
    // Register the index build before the index appears in the catalog, so that no other operation
    // starts building the same index.
    let watch = context.operation.as_ref();
    let Some(build) = context.server.index_builds().register(collection.id, ids, watch) else {
        return Err(CommandError::internal(
            "cannot start the index build: another build is already registered with the same \
             index id",
        ));
    };
    let effects = effects.into_iter().map(|(_, effect)| effect).collect();
    Ok((effects, Plan::Build { before, after, build }))
}

#[derive(Clone)]
struct MissingIndexes<'s> {
    /// The requested indexes that do not exist.
    wanted: Vec<&'s IndexSpec>,
    /// The requested indexes that exist but are not fully built.
    unfinished: Vec<IndexId>,
}

/// Compares the requested indexes with the collection's. Fails if any of them conflict.
fn missing_indexes<'s>(
    collection: &Collection,
    specs: &'s [IndexSpec],
) -> Result<MissingIndexes<'s>> {
    let (mut wanted, mut unfinished) = (Vec::new(), Vec::new());
    for spec in specs {
        index_spec::check_for(collection, spec)?;
        let conflict = index_spec::compare(collection.visible_indexes(), spec);
        // An interrupted comparison has no valid result.
        checkpoint()?;

        match conflict {
            Some(Conflict::Same(index)) if index.state == IndexState::Ready => {}
            Some(Conflict::Same(index)) => unfinished.push(index.id),
            Some(Conflict::Rejected(error)) => return Err(error),
            None => wanted.push(spec),
        }
    }
    Ok(MissingIndexes { wanted, unfinished })
}

/// Returns a collection's index count after adding new indexes, or an error if the count would
/// exceed 64.
fn count_with(collection: &Collection, wanted: &[&IndexSpec]) -> Result<usize> {
    let after = listing::index_count(collection).saturating_add(wanted.len());
    match wanted.first().filter(|_| after > INDEXES_MAX) {
        None => Ok(after),
        Some(spec) => Err(CommandError::new(
            Code::CannotCreateIndex,
            format!(
                "add index fails, too many indexes for {} key:{}",
                collection.namespace,
                quire_bson::shell_text(spec.key())
            ),
        )),
    }
}

pub fn create_effects(
    catalog: &Catalog,
    collection: CollectionId,
    specs: &[&IndexSpec],
) -> Result<Vec<(IndexId, Effect)>> {
    let mut next = catalog.next_ids().index.0;
    let mut effects = Vec::with_capacity(specs.len());
    for spec in specs {
        let id = IndexId(next);
        next = next.checked_add(1).ok_or_else(|| {
            CommandError::internal(
                "cannot create the index: the server has used all available index ids",
            )
        })?;
        effects.push((id, Effect::CreateIndex { collection, id, spec: spec.document.clone() }));
    }
    Ok(effects)
}

fn nothing_to_do(count: usize, created: bool) -> Reply {
    let mut reply = built(count, count, created);
    reply.builder().append_str("note", "all indexes already exist");
    reply
}

fn built(before: usize, after: usize, created: bool) -> Reply {
    let count = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
    Reply::with(|reply| {
        reply.append_i32("numIndexesBefore", count(before));
        reply.append_i32("numIndexesAfter", count(after));
        reply.append_bool("createdCollectionAutomatically", created);
    })
}
