//! The `config.system.sessions` collection, which holds the sessions of all members.
//!
//! The primary creates it and its TTL index on demand, and writes session changes in batches.

use super::{SessionChanges, SessionEntry, SessionUpkeep};
use quire_bson::{DocBuf, RawValue, doc};
use quire_documents::{Catalog, Collection, Effect, Layout, Namespace, SessionKey};
use quire_errors::{CommandError, Result};
use quire_execution::index_build::{self, IndexBuildGuard};
use quire_execution::{
    BatchRejection, CurrentRow, NewCollection, RowChange, create_collection, local_failure,
};
use quire_request::lsid::full_lsid;
use std::sync::Arc;

const DATABASE: &str = "config";
const COLLECTION: &str = "system.sessions";

const INDEX: &str = "lsidTTLIndex";

/// Sessions written per log entry.
const BATCH: usize = 1000;

pub fn namespace() -> Result<Namespace> {
    quire_request::namespaces::namespace(DATABASE, COLLECTION)
}

pub(super) async fn write(upkeep: &SessionUpkeep<'_>, changes: &SessionChanges) -> Result<()> {
    for used in changes.used.chunks(BATCH) {
        let put = |collection: &Collection| puts(upkeep, collection, used);
        write_batch(upkeep, &put).await?;
    }
    for ended in changes.ended.chunks(BATCH) {
        let delete = |collection: &Collection| deletes(upkeep, collection, ended);
        write_batch(upkeep, &delete).await?;
    }
    Ok(())
}

/// Returns a session's last use as stored in the collection.
pub(super) fn last_use(upkeep: &SessionUpkeep<'_>, key: &SessionKey) -> Result<Option<i64>> {
    let view = upkeep.groups.metadata().documents.live();
    let Some(collection) = view.catalog().find_by_name(DATABASE, COLLECTION) else {
        return Ok(None);
    };
    let mut found = None;
    let id = collection.id_key(RawValue::Document(id_of(key).as_raw()));
    view.get_by_id(collection, &id, &mut |row| {
        if let Some(RawValue::DateTime(millis)) = row.doc.get("lastUse") {
            found = Some(millis);
        }
    })
    .map_err(local_failure)?;
    Ok(found)
}

fn id_of(key: &SessionKey) -> DocBuf {
    DocBuf::from(&full_lsid(key))
}

/// Returns the row key and the latest version of a session's document.
fn current(
    upkeep: &SessionUpkeep<'_>,
    collection: &Collection,
    key: &SessionKey,
) -> Result<Option<(Vec<u8>, CurrentRow)>> {
    let sequencer = &upkeep.groups.metadata().sequencer;
    sequencer.current_by_id(collection, RawValue::Document(id_of(key).as_raw()))
}

/// Builds an upsert for each session that is not stored yet, or whose stored `lastUse` is out of
/// date.
fn puts(
    upkeep: &SessionUpkeep<'_>,
    collection: &Collection,
    used: &[SessionEntry],
) -> Result<Vec<RowChange>> {
    let mut changes = Vec::with_capacity(used.len());
    for session in used {
        let (doc, partial) = (Arc::new(session.document()), Vec::new());
        match current(upkeep, collection, &session.key)? {
            Some((_, seen)) if last_use_in(&seen.doc) >= Some(session.last_use_millis) => {}
            Some((row_key, seen)) => {
                changes.push(RowChange::Replace { row_key, seen, doc, partial })
            }
            None => changes.push(RowChange::Insert { doc, partial }),
        }
    }
    Ok(changes)
}

fn last_use_in(doc: &DocBuf) -> Option<i64> {
    match doc.as_raw().get("lastUse") {
        Some(RawValue::DateTime(millis)) => Some(millis),
        _ => None,
    }
}

fn deletes(
    upkeep: &SessionUpkeep<'_>,
    collection: &Collection,
    ended: &[SessionKey],
) -> Result<Vec<RowChange>> {
    let mut changes = Vec::new();
    for key in ended {
        if let Some((row_key, seen)) = current(upkeep, collection, key)? {
            changes.push(RowChange::Delete { row_key, seen });
        }
    }
    Ok(changes)
}

/// Writes one batch of session changes. Ignores write conflicts, because the competing write is at
/// least as recent.
async fn write_batch(
    upkeep: &SessionUpkeep<'_>,
    plan: &(dyn Fn(&Collection) -> Result<Vec<RowChange>> + Sync),
) -> Result<()> {
    let sequencer = &upkeep.groups.metadata().sequencer;
    loop {
        let collection = set_up(upkeep).await?;
        let changes = plan(&collection)?;
        if changes.is_empty() {
            return Ok(());
        }
        match sequencer.sequence_all(&collection, changes).await {
            Ok(_) => return Ok(()),
            Err(BatchRejection::CatalogChanged) => {}
            Err(BatchRejection::CatalogBusy { generation }) => {
                sequencer.applied_signal().changed_since(generation).await;
            }
            Err(BatchRejection::Locked { by, .. }) => sequencer.wait_for_transaction(by).await,
            Err(BatchRejection::Error(error)) => return Err(error),
        }
    }
}

/// Returns the collection, first creating it and its TTL index, or updating the index to the
/// current session timeout.
async fn set_up(upkeep: &SessionUpkeep<'_>) -> Result<Arc<Collection>> {
    let namespace = namespace()?;
    loop {
        let catalog = upkeep.groups.metadata().documents.catalog();
        let Some(collection) = catalog.find(&namespace) else {
            let new = NewCollection {
                namespace: namespace.clone(),
                options: DocBuf::new(),
                layout: Layout::ByRecordId,
            };
            create_collection(&upkeep.groups.metadata().sequencer, upkeep.identities, &new).await?;
            continue;
        };
        if !collection.has_binary_id_keys() || collection.capped().is_some() {
            return Err(CommandError::invalid_options(format!(
                "cannot store sessions: {namespace} exists with incompatible options; drop it \
                     so that it is recreated"
            )));
        }
        if expires_after(collection) == Some(wanted_seconds(upkeep)) {
            return Ok(collection.clone());
        }
        let plan = |catalog: &Catalog| plan_index(upkeep, catalog, &namespace);
        if let Some(build) = upkeep.groups.metadata().sequencer.change_catalog(plan).await? {
            index_build::build(&upkeep.groups.metadata().sequencer, build).await?;
        }
    }
}

fn wanted_seconds(upkeep: &SessionUpkeep<'_>) -> i64 {
    i64::from(upkeep.parameters.session_timeout_minutes()).saturating_mul(60)
}

fn expires_after(collection: &Collection) -> Option<i64> {
    collection.index_by_name(INDEX)?.spec.expire_after_seconds
}

/// Plans the creation or update of the TTL index, if it is still needed.
fn plan_index<'a>(
    upkeep: &'a SessionUpkeep<'_>,
    catalog: &Catalog,
    namespace: &Namespace,
) -> Result<(Vec<Effect>, Option<IndexBuildGuard<'a>>)> {
    let Some(collection) = catalog.find(namespace) else { return Ok((Vec::new(), None)) };
    let seconds = wanted_seconds(upkeep);
    if expires_after(collection) == Some(seconds) {
        return Ok((Vec::new(), None));
    }
    let spec = DocBuf::from(&doc! {
        "v": 2,
        "key": { "lastUse": 1 },
        "name": INDEX,
        "expireAfterSeconds": i32::try_from(seconds).unwrap_or(i32::MAX),
    });
    let id = collection.id;
    if let Some(index) = collection.index_by_name(INDEX) {
        let modify = Effect::ModifyIndex { collection: id, index: index.id, spec };
        return Ok((vec![modify], None));
    }
    let index = catalog.next_ids().index;
    let Some(build) = upkeep.index_builds.register(id, vec![index], upkeep.watch.as_ref()) else {
        return Err(CommandError::internal(
            "the new TTL index on the sessions collection is already being built by another \
             operation",
        ));
    };
    Ok((vec![Effect::CreateIndex { collection: id, id: index, spec }], Some(build)))
}
