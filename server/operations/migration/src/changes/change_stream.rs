//! Reads and parses the cluster-wide change stream of a sharded MongoDB cluster.
//!
//! Drops and renames cannot be replayed from the stream: each shard reports its own part of them,
//! and documents that the cluster moves internally are not reported. The affected collections are
//! copied again instead.
//!
//! The parsing functions return `None` for an event that is malformed or unsupported, which stops
//! the migration.

use super::{
    CatalogChange, Changes, Commit, DocumentChange, Parser, SYSTEM_VIEWS, Write, as_timestamp,
    to_log_timestamp,
};
use crate::definition::logical_namespace;
use crate::document::documents_in;
use crate::error::{fatal, malformed};
use crate::remote::{Remote, RemoteCursor};
use quire_bson::{DocBuf, RawDoc, RawValue, Timestamp, doc};
use quire_documents::{Namespace, id_row_key};
use quire_errors::{CommandError, Result};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);

/// The change events that affect no documents, collection options or finished indexes.
const IGNORED_EVENTS: &[&str] = &[
    "startIndexBuild",
    "abortIndexBuild",
    "shardCollection",
    "refineCollectionShardKey",
    "migrateLastChunkFromShard",
    "reshardBegin",
    "reshardBlockingWrites",
    "reshardDoneCatchUp",
    "endOfTransaction",
];

/// Opens a change stream for all of the cluster's changes after the timestamp `after`.
pub(super) async fn open(source: &Remote, after: Timestamp) -> Result<RemoteCursor> {
    let options = doc! {
        "allChangesForCluster": true,
        "startAtOperationTime": timestamp_from_bits(to_log_timestamp(after).next().0),
        "showExpandedEvents": true,
        "showSystemEvents": true,
        "showRawUpdateDescription": true,
    };
    let command = doc! { "aggregate": 1, "pipeline": [{ "$changeStream": options }], "cursor": {} };
    source.open_cursor("admin", DocBuf::from(&command)).await
}

/// Periodically writes a no-op on every shard and the config server, to keep the stream's lag low.
///
/// `mongos` holds back an event until all of their oplogs have passed its timestamp, and an idle
/// oplog advances only every ten seconds. Errors are ignored, because they only increase the lag.
pub(super) async fn advance_idle_shards(source: Remote) {
    loop {
        if let Ok(time) = source.append_oplog_note().await {
            // `appendOplogNote` does not reach the config server. A read with a newer
            // `afterClusterTime` makes that server write a no-op too.
            let concern = doc! { "level": "majority", "afterClusterTime": time };
            let find = doc! { "find": "version", "readConcern": concern };
            let _ = source.run_for_time("config", find).await;
        }

        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
    }
}

impl Parser {
    /// Parses a batch of change events into commits. `resume_token` marks the end of the batch.
    pub(super) fn parse_events(
        &mut self,
        events: &[RawDoc<'_>],
        resume_token: Option<&str>,
    ) -> Result<()> {
        for &event in events {
            let time = event
                .get("clusterTime")
                .and_then(as_timestamp)
                .ok_or_else(|| malformed("change event"))?;

            self.close_transaction_before(time);
            self.time = time;
            self.parse_event(event).ok_or_else(|| unsupported_event(event, time))?;
        }

        let token_bits =
            resume_token.and_then(token_timestamp_bits).ok_or_else(|| malformed("resume token"))?;
        self.close_transaction_before(timestamp_from_bits(token_bits));

        // Advance the position with an empty commit, even if the cluster is idle. Stop just before
        // the resume token's timestamp, because more events with that timestamp may follow.
        let complete_through = timestamp_from_bits(token_bits.saturating_sub(1));
        if complete_through > self.time {
            debug_assert!(self.open_transaction.is_none());
            self.time = complete_through;
            self.parsed.commits.push(Commit { time: self.time, changes: Changes::default() });
        }
        Ok(())
    }

    /// Emits the buffered events as a commit if they are older than `time`. All events of a
    /// transaction have the same timestamp, even across shards, so a later one marks its end.
    fn close_transaction_before(&mut self, time: Timestamp) {
        if time <= self.time {
            return;
        }

        let Some(mut changes) = self.open_transaction.take() else { return };
        order_shard_moves(&mut changes.documents);
        self.parsed.commits.push(Commit { time: self.time, changes });
    }

    /// Adds an event to the open transaction, unless it affects nothing that is migrated.
    fn parse_event(&mut self, event: RawDoc<'_>) -> Option<()> {
        let changes = self.open_transaction.get_or_insert_default();
        let kind = event.get("operationType")?.as_str()?;
        if let Some(RawValue::DateTime(millis)) = event.get("wallTime") {
            self.parsed.wall_millis = Some(millis);
        }
        if IGNORED_EVENTS.contains(&kind) {
            return Some(());
        }

        let namespace = namespace_in(event, "ns")?;
        match kind {
            "dropDatabase" => changes.push_catalog(namespace, CatalogChange::InvalidateDatabase),
            "drop" if namespace.collection() == SYSTEM_VIEWS => {
                changes.push_catalog(namespace, CatalogChange::InvalidateViews);
            }
            "rename" => {
                changes.push_catalog(namespace_in(event, "to")?, CatalogChange::Invalidate);
                changes.push_catalog(namespace, CatalogChange::Invalidate);
            }
            _ if !self.filter.selects(&namespace) => {}
            "insert" | "replace" | "update" | "delete" => {
                let key = subdocument(event, "documentKey")?;
                changes.push_write(namespace, key, parse_write(event, kind)?)?;
            }
            _ => parse_catalog_event(event, kind, namespace, changes)?,
        }
        Some(())
    }
}

fn parse_write(event: RawDoc<'_>, kind: &str) -> Option<Write> {
    Some(match kind {
        "insert" => Write::Insert(Arc::new(subdocument(event, "fullDocument")?.into())),
        "replace" => Write::Replace(Arc::new(subdocument(event, "fullDocument")?.into())),
        "update" => Write::Patch(subdocument(event, "rawUpdateDescription")?.into()),
        "delete" => Write::Delete,
        _ => return None,
    })
}

/// Adds a DDL event for a single collection or view to `changes`.
fn parse_catalog_event(
    event: RawDoc<'_>,
    kind: &str,
    namespace: Namespace,
    changes: &mut Changes,
) -> Option<()> {
    let description = subdocument(event, "operationDescription");
    let uuid = event.get("collectionUUID");

    match kind {
        // An event without a collection UUID concerns a view.
        "create" | "modify" | "drop" if uuid.is_none() => changes.push_view(namespace, description),
        "drop" | "reshardCollection" => changes.push_catalog(namespace, CatalogChange::Invalidate),
        "create" => {
            let change = CatalogChange::create(&namespace, description?.to_document(), uuid);
            changes.push_catalog(namespace, change);
        }
        "modify" => {
            changes.push_catalog(namespace, CatalogChange::Modify(description?.to_document()));
        }
        "createIndexes" => {
            let change = CatalogChange::create_indexes(&description?.to_document());
            changes.push_catalog(namespace, change);
        }
        "dropIndexes" => {
            for index in documents_in(&description?.to_document(), "indexes") {
                let name = index.get_str("name").ok()?.to_owned();
                changes.push_catalog(namespace.clone(), CatalogChange::DropIndex(name));
            }
        }
        _ => return None,
    }
    Some(())
}

/// A document's namespace and encoded `_id`, which stay the same when it moves to another shard.
#[derive(PartialEq, Eq, Hash)]
struct DocumentIdentity {
    namespace: Namespace,
    id_key: Vec<u8>,
}

impl DocumentIdentity {
    fn of(change: &DocumentChange) -> DocumentIdentity {
        DocumentIdentity { namespace: change.namespace.clone(), id_key: id_row_key(change.id()) }
    }
}

/// Reorders a transaction's writes so that a document that changes shards is deleted first.
///
/// MongoDB reports a shard key update as a delete on one shard and an insert on another, in either
/// order. In Quire both affect the same document, so inserting first would duplicate its `_id`.
fn order_shard_moves(changes: &mut Vec<DocumentChange>) {
    // Find the documents that are inserted with one shard key and then deleted with another.
    let mut inserted_keys = HashMap::new();
    let mut destination_keys = HashMap::new();
    for change in changes.iter() {
        match change.write {
            Write::Insert(_) => {
                inserted_keys.insert(DocumentIdentity::of(change), change.key.clone());
            }
            Write::Delete => {
                let identity = DocumentIdentity::of(change);
                let inserted_key = inserted_keys.remove(&identity);
                if let Some(key) = inserted_key.filter(|key| *key != change.key) {
                    destination_keys.insert(identity, key);
                }
            }
            Write::Replace(_) | Write::Patch(_) => {}
        }
    }
    if destination_keys.is_empty() {
        return;
    }

    // Postpone the writes on each moved document's new shard to the end of the transaction.
    let is_on_new_shard = |change: &mut DocumentChange| {
        destination_keys.get(&DocumentIdentity::of(change)) == Some(&change.key)
    };
    let postponed: Vec<_> = changes.extract_if(.., is_on_new_shard).collect();
    changes.extend(postponed);
}

/// Parses an event's `{db, coll}` field. An event for a whole database has no `coll`, and gets
/// `system.views` as a placeholder.
fn namespace_in(event: RawDoc<'_>, field: &str) -> Option<Namespace> {
    let names = subdocument(event, field)?;
    let collection = names.get("coll").and_then(RawValue::as_str).unwrap_or(SYSTEM_VIEWS);
    logical_namespace(names.get("db")?.as_str()?, collection).ok()
}

fn subdocument<'a>(event: RawDoc<'a>, field: &str) -> Option<RawDoc<'a>> {
    event.get(field)?.as_document()
}

/// Extracts the 64-bit timestamp that follows the first byte of a hexadecimal resume token.
fn token_timestamp_bits(token: &str) -> Option<u64> {
    u64::from_str_radix(token.get(2..18)?, 16).ok()
}

fn timestamp_from_bits(bits: u64) -> Timestamp {
    let time = quire_log::Timestamp(bits);
    Timestamp { time: time.seconds(), increment: time.increment() }
}

fn unsupported_event(event: RawDoc<'_>, time: Timestamp) -> CommandError {
    let kind = event.get("operationType").and_then(RawValue::as_str).unwrap_or_default();
    fatal(format!("unsupported change event '{kind}' at {time}; resume with --recopy '*'"))
}
