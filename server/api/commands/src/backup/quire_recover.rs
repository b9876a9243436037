//! `quireRecover`: copies a collection or database as of a past time into the running server.
//!
//! 1. The whole backup is restored into a temporary store on this server.
//! 2. The requested collections are copied from there into temporary collections, by ordinary
//!    replicated inserts.
//! 3. One log entry gives all temporary collections their final names, and creates the views.
//!
//! The last step is atomic, so a failure leaves no partial result under the requested name. A
//! background task drops abandoned temporary collections.

use super::{BACKUP_ACTION, append_point, command_error, service, wait_for};
use quire_backup::{
    BackupError, BackupResult, BackupService, RestorePoint, RestoreTarget, ScratchStore,
};
use quire_bson::{DocBuf, RawValue, doc};
use quire_documents::{
    Catalog, Collection, CollectionId, Direction, IndexState, Namespace, Range, check_database,
};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, race};
use quire_execution::{CollectionShape, Replacement, Watch, local_failure};
use quire_privileges::AccessTarget;
use quire_query::abort::AbortShield;
use quire_request::command::PrivilegeAction::{self, CreateCollection, CreateIndex, Find, Insert};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, RequiredPrivileges, Resource,
};
use quire_request::host::{BlockingWork, Host};
use quire_request::namespaces::namespace;
use quire_request::reply::Reply;
use quire_security::audit::AuditEvent;
use quire_server_state::{Command, Context, Handler};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub const COMMAND: Command = Command::new(
    "quireRecover",
    "Restores a collection or database from the backup under a new name",
    Authorization::ByRequest(
        Resource::Named,
        &[Find, CreateCollection, CreateIndex, Insert],
        required_privileges,
    ),
    Audit::Command,
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

/// The privilege actions that the user needs on each collection that the command creates.
const DESTINATION_ACTIONS: &[PrivilegeAction] = &[CreateCollection, CreateIndex, Insert];

/// The approximate size of the batches in which recovered documents are inserted.
const BATCH_BYTES: usize = 1 << 20;

/// How long to wait for log archiving to catch up if the requested time is very recent.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(15);

fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    required.add(AccessTarget::Cluster, &[BACKUP_ACTION]);

    let mut require_on_field = |field: &str, actions: &'static [PrivilegeAction]| {
        let Some(text) = access.body().get(field).and_then(RawValue::as_str) else { return };
        let name = Name::split(text);
        let target = match name.collection {
            Some(collection) => AccessTarget::collection(name.database, collection),
            None => AccessTarget::database(name.database),
        };
        required.add(target, actions);
    };
    require_on_field("quireRecover", &[Find]);
    require_on_field("as", DESTINATION_ACTIONS);
    Ok(())
}

/// The name of a whole database or of one collection: `database` or `database.collection`.
#[derive(Clone, Copy)]
struct Name<'a> {
    database: &'a str,
    collection: Option<&'a str>,
}

impl<'a> Name<'a> {
    /// Splits a name at its first dot, without validating it.
    fn split(text: &'a str) -> Name<'a> {
        match text.split_once('.') {
            Some((database, collection)) => Name { database, collection: Some(collection) },
            None => Name { database: text, collection: None },
        }
    }

    fn parse(text: &'a str) -> Result<Name<'a>> {
        let name = Name::split(text);
        check_database(name.database)
            .map_err(|error| CommandError::invalid_namespace(error.to_string()))?;
        if let Some(collection) = name.collection {
            namespace(name.database, collection)?;
        }
        Ok(name)
    }

    fn is_system(self) -> bool {
        ["admin", "config", "local"].contains(&self.database)
            || self.collection.is_some_and(|collection| collection.starts_with("system."))
    }

    /// Looks up the named collection, or all collections and views of the named database.
    fn find(self, catalog: &Catalog) -> Vec<Arc<Collection>> {
        match self.collection {
            Some(name) => catalog.find_by_name(self.database, name).cloned().into_iter().collect(),
            None => catalog.collections_of(self.database).cloned().collect(),
        }
    }

    /// Fails with `NamespaceExists` if the named collection or database exists.
    fn check_unused(self, catalog: &Catalog) -> Result<()> {
        let collections = self.find(catalog);
        let Some(existing) = collections.last() else { return Ok(()) };

        let message = format!("{} already exists; 'as' must be a new name", existing.namespace);
        Err(CommandError::new(Code::NamespaceExists, message))
    }
}

/// The validated arguments of `{quireRecover: <source>, as: <destination>, at: <time>}`.
struct RecoverRequest<'a> {
    source: Name<'a>,
    destination: Name<'a>,
    time: RestoreTarget,
}

impl<'a> RecoverRequest<'a> {
    fn parse(context: &Context<'a>) -> Result<RecoverRequest<'a>> {
        let mut arguments = context.arguments()?;
        let value = context.target();
        let source_text = value.as_str().ok_or_else(|| arguments.wrong_target(value, "string"))?;
        let source = Name::parse(source_text)?;
        let destination = Name::parse(arguments.str("as")?)?;

        let time = match arguments.take("at").ok_or_else(|| arguments.missing("at"))? {
            RawValue::DateTime(millis) => RestoreTarget::Millis(millis),
            RawValue::Timestamp { time, increment } => {
                RestoreTarget::ClusterTime(quire_log::Timestamp::new(time, increment))
            }
            RawValue::String(text) => text.parse().map_err(CommandError::bad_value)?,
            other => return Err(arguments.wrong_type("at", other, "[date, timestamp, string]")),
        };
        arguments.finish()?;

        if source.collection.is_some() != destination.collection.is_some() {
            return Err(CommandError::invalid_namespace(
                "'quireRecover' and 'as' must both have the form 'database' or \
                 'database.collection'",
            ));
        }
        if destination.is_system() {
            return Err(CommandError::invalid_namespace(
                "'as' must not be a system database or collection",
            ));
        }
        Ok(RecoverRequest { source, destination, time })
    }
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let request = RecoverRequest::parse(context)?;
    request.destination.check_unused(&context.newest_catalog())?;

    let past = restore(context, request.time).await?;
    let sources = select_sources(context, &past, request.source)?;

    // The restore can take a long time, so check again that the destination does not exist.
    request.destination.check_unused(&context.newest_catalog())?;
    let documents = recover_collections(context, &past, &sources, request.destination).await?;

    Ok(Reply::with(|reply| {
        append_point(reply, "restored", past.point);
        reply.append_i64("collections", sources.len() as i64);
        reply.append_i64("documents", documents);
    }))
}

/// A temporary store with the database as of a past time. Closing the store deletes files, so
/// dropping this value closes it on a blocking thread rather than on the async runtime.
struct PastState {
    /// The restored store. It is `None` only while this value is being dropped.
    store: Option<Arc<ScratchStore>>,
    point: RestorePoint,
    host: Arc<dyn Host>,
}

impl PastState {
    fn store(&self) -> Result<Arc<ScratchStore>> {
        self.store.clone().ok_or_else(|| CommandError::internal("the temporary store is closed"))
    }
}

impl Drop for PastState {
    fn drop(&mut self) {
        let store = self.store.take();
        drop(self.host.spawn_blocking(BlockingWork::Short, Box::new(move || drop(store))));
    }
}

/// Restores the backup as of `time` into a temporary store. Waits until no other `quireRecover`
/// command has such a store.
async fn restore(context: &Context<'_>, time: RestoreTarget) -> Result<PastState> {
    let service = service(context)?.clone();
    wait_until_archived(context, &service, time).await?;
    let permit = wait_for(context, || service.scratch_permit()).await?;

    let operation = context.operation.clone();
    let host = context.server.host().clone();
    let restoring = context.server.host().run_blocking(BlockingWork::Long, move || {
        let restored = service.restore_temporarily(permit, time, &mut |_, _| {
            check_disk_space(&*host)?;
            operation.check().map_err(|_| BackupError::Interrupted)
        })?;
        Ok(PastState { store: Some(Arc::new(restored.store)), point: restored.point, host })
    });

    // Reply as soon as the command is killed or times out, even if a download is hanging.
    let interruption = wait_for(context, || None);
    match race(restoring, interruption).await {
        Either::First(joined) => {
            let outcome = joined?;
            context.operation.check()?;
            outcome.map_err(command_error)
        }
        Either::Second(interrupted) => interrupted,
    }
}

/// Waits briefly until the backup covers `time`, since log archiving lags behind the writes. If the
/// time is in the future or the wait times out, returns anyway and lets the restore report the
/// error.
async fn wait_until_archived(
    context: &Context<'_>,
    service: &BackupService,
    time: RestoreTarget,
) -> Result<()> {
    let started = Instant::now();
    let is_future =
        matches!(time, RestoreTarget::Millis(millis) if millis > context.server.now_millis());
    let is_archived =
        || service.status().summary.ranges.last().is_some_and(|latest| !time.is_after(latest.to));

    let is_done = || is_future || is_archived() || started.elapsed() > ARCHIVE_TIMEOUT;
    wait_for(context, || is_done().then_some(())).await
}

/// Fails if the disk is nearly full, so that a temporary restore cannot stop the server's own
/// writes.
fn check_disk_space(host: &dyn Host) -> BackupResult<()> {
    if host.disk().is_some_and(|disk| disk.spare_bytes() == 0) {
        return Err(BackupError::local(
            "the disk has no room for a temporary copy of the data; run 'quired restore' on \
             another disk instead",
        ));
    }
    Ok(())
}

/// Returns the collections and views to recover from the restored store. Fails if there are none.
fn select_sources(
    context: &Context<'_>,
    past: &PastState,
    name: Name<'_>,
) -> Result<Vec<Arc<Collection>>> {
    let mut sources = name.find(&past.store()?.documents.catalog());
    sources.retain(|source| match name.collection {
        // A view refers to other collections by name, so it is recovered only with its database.
        Some(_) => !source.is_view(),
        None if source.namespace.is_system() => source.namespace.collection() == "system.js",
        None => source.option("temp").is_none(),
    });

    if sources.is_empty() {
        let kind = if name.collection.is_some() { "collection" } else { "database" };
        let message =
            format!("there was no {kind} named {} at {}", context.target_name()?, past.point);
        return Err(CommandError::new(Code::NamespaceNotFound, message));
    }
    Ok(sources)
}

/// Copies collections and views from the restored store, and atomically makes them visible under
/// `destination`. Returns the number of copied documents.
async fn recover_collections(
    context: &Context<'_>,
    past: &PastState,
    sources: &[Arc<Collection>],
    destination: Name<'_>,
) -> Result<i64> {
    debug_assert!(!sources.is_empty());
    let mut names = Vec::new();
    let mut temporaries = Vec::new();
    let mut views = Vec::new();
    let mut documents = 0;

    for source in sources {
        // Authorise each collection, since a privilege on a database excludes its system
        // collections.
        context.require_on(&source.namespace, &[Find])?;
        let collection = destination.collection.unwrap_or(source.namespace.collection());
        let name = namespace(destination.database, collection)?;
        context.require_on(&name, DESTINATION_ACTIONS)?;

        if source.is_view() {
            views.push((name.clone(), DocBuf::clone(&source.options)));
        } else {
            let copy = copy_collection(context, past, source, &name).await?;
            temporaries.push(copy.temporary);
            documents += copy.documents;
        }
        names.push(name);
    }

    let sequencer = context.catalog_writer(&names[0], DESTINATION_ACTIONS)?;
    Replacement::complete_all(sequencer, context.server.as_ref(), &temporaries, &views).await?;

    // The collections exist, so their audit events must follow.
    let _shield = AbortShield::raise();
    for name in &names {
        let param = doc! { "ns": name.to_string() };
        let event = AuditEvent { kind: "createCollection", param, result: 0 };
        context.server.security().audit(Some(&context.operation.client), event);
    }
    Ok(documents)
}

/// A temporary collection that has been filled but not yet renamed, and its number of documents.
struct CollectionCopy<'a> {
    temporary: Replacement<'a>,
    documents: i64,
}

/// Copies a collection from the restored store into a new temporary collection, keeping its
/// options, its indexes and the natural order of its documents.
async fn copy_collection<'a>(
    context: &Context<'a>,
    past: &PastState,
    source: &Collection,
    destination: &Namespace,
) -> Result<CollectionCopy<'a>> {
    // Bypass schema validation, because documents can be older than the collection's validator.
    let constants = context.constants(None, source.order())?;
    let mut writer = context.writer(destination, DESTINATION_ACTIONS, &constants, false)?;
    writer.bypass_validation = true;

    let server = context.server.as_ref();
    let shape = shape_of(source);
    let temporary =
        Replacement::begin(writer.sequencer, server, server.temporaries(), destination, |_| {
            Ok(shape.clone())
        })
        .await?;
    Watch::wrote(context.operation.as_ref());

    let mut documents = 0;
    let mut next_start = Some(Bound::Unbounded);
    while let Some(start) = next_start {
        context.operation.check()?;
        let store = past.store()?;
        let id = source.id;
        let read = move || read_batch(&store, id, start);
        let batch = server.host().run_blocking(BlockingWork::Long, read).await??;

        let raw_documents: Vec<_> = batch.documents.iter().map(DocBuf::as_raw).collect();
        temporary.insert(writer, &raw_documents, true).await?;
        documents += batch.documents.len() as i64;
        next_start = batch.resume_after.map(Bound::Excluded);
    }
    Ok(CollectionCopy { temporary, documents })
}

/// Returns the options and indexes for the copy of a collection, omitting unfinished index builds.
fn shape_of(source: &Collection) -> CollectionShape {
    let ready = source.secondary_indexes().iter().filter(|index| index.state == IndexState::Ready);
    let indexes = ready.map(|index| without_prepare_unique(&index.spec.document)).collect();
    CollectionShape { indexes, ..CollectionShape::like(Some(source)) }
}

/// Removes the `prepareUnique` option from an index specification. Such an index can contain
/// duplicate keys but rejects new ones, so copying its collection could fail.
fn without_prepare_unique(spec: &DocBuf) -> DocBuf {
    let mut fields = spec.as_raw().to_document();
    fields.remove("prepareUnique");
    DocBuf::from(&fields)
}

#[derive(Default)]
struct DocumentBatch {
    documents: Vec<DocBuf>,
    /// The row key after which the next batch starts, or `None` at the end of the collection.
    resume_after: Option<Vec<u8>>,
}

/// Reads the next batch of a collection's documents from the restored store.
fn read_batch(
    store: &ScratchStore,
    collection: CollectionId,
    start: Bound<Vec<u8>>,
) -> Result<DocumentBatch> {
    let view = store.documents.view();
    let range = Range { lower: start, ..Range::ALL };

    let mut batch = DocumentBatch::default();
    let mut bytes = 0;
    view.scan_rows(collection, &range, Direction::Forward, &mut |key, row| {
        batch.documents.push(DocBuf::from(row.doc));
        bytes += row.doc.as_bytes().len();
        if bytes < BATCH_BYTES {
            return ControlFlow::Continue(());
        }
        batch.resume_after = Some(key.to_vec());
        ControlFlow::Break(())
    })
    .map_err(local_failure)?;
    Ok(batch)
}
