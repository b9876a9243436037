//! `quireRecover`: copies a collection or database as of a past time into the running server.
//!
//! The backup is restored into a temporary store. Its documents are inserted into temporary
//! collections, which one log entry then renames, so a failure leaves no partial result.

use super::{BACKUP_ACTION, append_point, command_error, service, wait_for};
use quire_backup::{BackupError, RestorePoint, RestoreTarget, ScratchStore};
use quire_bson::{DocBuf, RawValue, doc};
use quire_documents::{
    Catalog, Collection, CollectionId, Direction, IndexState, Namespace, Range, check_database,
};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::{Either, race};
use quire_execution::writes::WriteContext;
use quire_execution::{CollectionShape, Replacement, Watch, local_failure};
use quire_privileges::AccessTarget;
use quire_request::command::PrivilegeAction::{self, CreateCollection, CreateIndex, Find, Insert};
use quire_request::command::{AccessRequest, Authorization, DataUse, RequiredPrivileges, Resource};
use quire_request::host::Host;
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
    DataUse::Alters,
    Handler::Async(|context| Box::pin(run(context))),
)
.in_admin();

const TARGET_ACTIONS: &[PrivilegeAction] = &[CreateCollection, CreateIndex, Insert];
const BATCH_BYTES: usize = 1 << 20;

/// How long to wait for the archive to reach a recent time.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(15);

/// The restore stops below this much free disk space or a fifth of the disk, whichever is less.
const RESERVE_BYTES: u64 = 1 << 30;

fn required_privileges(
    access: &AccessRequest<'_>,
    required: &mut RequiredPrivileges,
) -> Result<()> {
    required.add(AccessTarget::Cluster, &[BACKUP_ACTION]);
    for (field, actions) in [("quireRecover", &[Find][..]), ("as", TARGET_ACTIONS)] {
        match access.body().get(field).and_then(RawValue::as_str).map(Name::of) {
            Some(Name { database, collection: Some(collection) }) => {
                required.add(AccessTarget::collection(database, collection), actions);
            }
            Some(Name { database, .. }) => required.add(AccessTarget::database(database), actions),
            None => {}
        }
    }
    Ok(())
}

/// A database, or one of its collections.
#[derive(Clone, Copy)]
struct Name<'a> {
    database: &'a str,
    collection: Option<&'a str>,
}

impl<'a> Name<'a> {
    fn of(text: &'a str) -> Name<'a> {
        let (database, collection) = text.split_once('.').unzip();
        Name { database: database.unwrap_or(text), collection }
    }

    fn validated(text: &'a str) -> Result<Name<'a>> {
        let name = Name::of(text);
        check_database(name.database)
            .map_err(|it| CommandError::invalid_namespace(it.to_string()))?;
        name.collection.map(|collection| namespace(name.database, collection)).transpose()?;
        Ok(name)
    }

    fn find(self, catalog: &Catalog) -> Vec<Arc<Collection>> {
        match self.collection {
            Some(name) => catalog.find_by_name(self.database, name).cloned().into_iter().collect(),
            None => catalog.collections_of(self.database).cloned().collect(),
        }
    }

    fn check_unused(self, catalog: &Catalog) -> Result<()> {
        let Some(found) = self.find(catalog).pop() else { return Ok(()) };
        let message = format!("{} already exists; 'as' must be a new name", found.namespace);
        Err(CommandError::new(Code::NamespaceExists, message))
    }
}

fn parse<'a>(context: &Context<'a>) -> Result<(Name<'a>, Name<'a>, RestoreTarget)> {
    let (mut arguments, source) = (context.arguments()?, context.target());
    let from =
        Name::validated(source.as_str().ok_or_else(|| arguments.wrong_target(source, "string"))?)?;
    let to = Name::validated(arguments.str("as")?)?;
    let target = match arguments.take("at").ok_or_else(|| arguments.missing("at"))? {
        RawValue::DateTime(millis) => RestoreTarget::Millis(millis),
        RawValue::Timestamp { time, increment } => {
            RestoreTarget::ClusterTime(quire_log::Timestamp::new(time, increment))
        }
        RawValue::String(text) => text.parse().map_err(CommandError::bad_value)?,
        other => return Err(arguments.wrong_type("at", other, "[date, timestamp, string]")),
    };
    arguments.finish()?;
    if from.collection.is_some() != to.collection.is_some() {
        return Err(CommandError::invalid_namespace(
            "'quireRecover' and 'as' must both have the form 'database' or 'database.collection'",
        ));
    }
    if ["admin", "config", "local"].contains(&to.database)
        || to.collection.is_some_and(|it| it.starts_with("system."))
    {
        return Err(CommandError::invalid_namespace(
            "'as' must not be a system database or collection",
        ));
    }
    Ok((from, to, target))
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let (from, to, target) = parse(context)?;
    to.check_unused(&context.newest_catalog())?;
    let (past, point) = restore(context, target).await?;
    let mut sources = from.find(&past.store()?.documents.catalog());
    // A view is restored only with its database, since it refers to other collections by name.
    sources.retain(|source| match from.collection {
        Some(_) => !source.is_view(),
        None if source.namespace.is_system() => source.namespace.collection() == "system.js",
        None => source.option("temp").is_none(),
    });
    let kind = if from.collection.is_some() { "collection" } else { "database" };
    if sources.is_empty() {
        let message = format!("there was no {kind} named {} at {point}", context.target_name()?);
        return Err(CommandError::new(Code::NamespaceNotFound, message));
    }
    to.check_unused(&context.newest_catalog())?;
    let server = context.server.as_ref();
    let (mut targets, mut copies, mut views, mut documents) =
        (Vec::new(), Vec::new(), Vec::new(), 0);
    for source in &sources {
        context.require_on(&source.namespace, &[Find])?;
        let name = namespace(to.database, to.collection.unwrap_or(source.namespace.collection()))?;
        context.require_on(&name, TARGET_ACTIONS)?;
        if source.is_view() {
            views.push((name.clone(), source.options.clone()));
        } else {
            copies.push(copy(context, &past, source, &name, &mut documents).await?);
        }
        targets.push(name);
    }
    let sequencer = context.catalog_writer(&targets[0], TARGET_ACTIONS)?;
    Replacement::complete_all(sequencer, server, &copies, &views).await?;
    for name in &targets {
        let param = doc! { "ns": name.to_string() };
        let event = AuditEvent { kind: "createCollection", param, result: 0 };
        server.security().audit(Some(&context.operation.client), event);
    }
    Ok(Reply::with(|b| {
        append_point(b, "restored", point);
        b.append_i64("collections", targets.len() as i64).append_i64("documents", documents);
    }))
}

/// The temporary store. Closing it deletes files, which must not happen on a runtime thread.
struct PastState {
    store: Option<Arc<ScratchStore>>,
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
        drop(self.host.spawn_blocking(Box::new(move || drop(store))));
    }
}

async fn restore(
    context: &Context<'_>,
    target: RestoreTarget,
) -> Result<(PastState, RestorePoint)> {
    let service = service(context)?.clone();
    let started = Instant::now();
    let is_future = matches!(target, RestoreTarget::Millis(at) if at > context.server.now_millis());
    let is_archived =
        || service.status().summary.ranges.last().is_some_and(|it| !target.is_after(it.to));
    wait_for(context, || {
        (is_future || is_archived() || started.elapsed() > ARCHIVE_TIMEOUT).then_some(())
    })
    .await?;
    let permit = wait_for(context, || service.scratch_permit()).await?;
    let (operation, host) = (context.operation.clone(), context.server.host().clone());
    let restoring = context.server.host().run_blocking(move || {
        let (store, point) = service.restore_temporarily(permit, target, &mut |_, _| {
            if host.disk().is_some_and(|disk| disk.free < RESERVE_BYTES.min(disk.total / 5)) {
                return Err(BackupError::local(
                    "the disk has no room for a temporary copy of the data; run 'quired restore' \
                     on another disk instead",
                ));
            }
            operation.check().map_err(|_| BackupError::Interrupted)
        })?;
        Ok((PastState { store: Some(Arc::new(store)), host }, point))
    });
    match race(restoring, wait_for(context, || None)).await {
        Either::First(restored) => context.operation.check().and(restored?.map_err(command_error)),
        Either::Second(interrupted) => interrupted,
    }
}

/// Copies a collection in its natural order. After an error, background cleanup drops the copy.
async fn copy<'a>(
    context: &Context<'a>,
    past: &PastState,
    source: &Collection,
    to: &Namespace,
    documents: &mut i64,
) -> Result<Replacement<'a>> {
    let (server, constants) = (context.server.as_ref(), context.constants(None, source.order())?);
    let writer = context.writer(to, TARGET_ACTIONS, &constants, false)?;
    // Documents may be older than the collection's validator.
    let writer = WriteContext { bypass_validation: true, ..writer };
    let ready = source.secondary_indexes().iter().filter(|index| index.state == IndexState::Ready);
    let indexes = ready.map(|index| without_prepare_unique(&index.spec.document)).collect();
    let shape = CollectionShape { indexes, ..CollectionShape::like(Some(source)) };
    let copy = Replacement::begin(writer.sequencer, server, server.temporaries(), to, |_| {
        Ok(shape.clone())
    })
    .await?;
    Watch::wrote(context.operation.as_ref());
    let mut position = Some(Bound::Unbounded);
    while let Some(lower) = position {
        context.operation.check()?;
        let (store, id) = (past.store()?, source.id);
        let (batch, last) =
            context.server.host().run_blocking(move || read_batch(&store, id, lower)).await??;
        copy.insert(writer, &batch.iter().map(DocBuf::as_raw).collect::<Vec<_>>(), true).await?;
        *documents += batch.len() as i64;
        position = last.map(Bound::Excluded);
    }
    Ok(copy)
}

/// `prepareUnique` would reject the duplicates that the index already has.
fn without_prepare_unique(spec: &DocBuf) -> DocBuf {
    let mut spec = spec.as_raw().to_document();
    spec.remove("prepareUnique");
    DocBuf::from(&spec)
}

/// Returns the next documents and, unless they are the last ones, the last row's key.
fn read_batch(
    store: &ScratchStore,
    collection: CollectionId,
    lower: Bound<Vec<u8>>,
) -> Result<(Vec<DocBuf>, Option<Vec<u8>>)> {
    let (mut batch, mut bytes, mut last) = (Vec::new(), 0, None);
    let (view, range) = (store.documents.view(), Range { lower, ..Range::ALL });
    let scanned = view.scan_rows(collection, &range, Direction::Forward, &mut |key, row| {
        batch.push(DocBuf::from(row.doc));
        bytes += row.doc.as_bytes().len();
        last = (bytes >= BATCH_BYTES).then(|| key.to_vec());
        if last.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    scanned.map_err(local_failure).map(|()| (batch, last))
}
