//! Parses a cluster-wide change stream of a sharded cluster.
//!
//! Each shard reports its own part of a catalog change, and documents that the cluster moves
//! internally are not reported. A drop or rename is therefore not replayed: the affected names are
//! read from the source again.

use super::{CatalogChange, Commit, DocumentChange, Parser, Write, log_time, timestamp};
use crate::definition::{Definition, index_spec, logical_name};
use crate::error::{fatal, malformed};
use crate::remote::{Remote, RemoteCursor, documents_in};
use quire_bson::{DocBuf, RawDoc, RawValue, Timestamp, doc};
use quire_documents::{Namespace, id_row_key};
use quire_errors::Result;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// Events that change neither documents nor definitions.
const WITHOUT_EFFECT: &[&str] = &[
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

pub(super) async fn open(source: &Remote, after: Timestamp) -> Result<RemoteCursor> {
    let options = doc! {
        "allChangesForCluster": true, "startAtOperationTime": from_bits(log_time(after).next().0),
        "showExpandedEvents": true, "showSystemEvents": true, "showRawUpdateDescription": true,
    };
    let command = doc! { "aggregate": 1, "pipeline": [{ "$changeStream": options }], "cursor": {} };
    source.open("admin", DocBuf::from(&command)).await
}

/// `mongos` holds back an event until every shard and the config server have passed its time, which
/// an idle one does only every ten seconds. This task advances them; a failure only adds lag.
pub(super) async fn tick(source: Remote) {
    loop {
        if let Ok(time) = source.write_note().await {
            // The config server writes a no-op in order to serve this read.
            let concern = doc! { "level": "majority", "afterClusterTime": time };
            let _ = source.run("config", doc! { "find": "version", "readConcern": concern }).await;
        }
        tokio::time::sleep(TICK_INTERVAL).await;
    }
}

fn from_bits(bits: u64) -> Timestamp {
    let time = quire_log::Timestamp(bits);
    Timestamp { time: time.seconds(), increment: time.increment() }
}

impl Parser {
    pub(super) fn read_events(&mut self, events: &[RawDoc<'_>], token: Option<&str>) -> Result<()> {
        for &event in events {
            let time = event
                .get("clusterTime")
                .and_then(timestamp)
                .ok_or_else(|| malformed("change event"))?;
            self.close_before(time);
            self.time = time;
            self.read_event(event).ok_or_else(|| {
                let kind =
                    event.get("operationType").and_then(RawValue::as_str).unwrap_or_default();
                fatal(format!(
                    "unsupported change event '{kind}' at {time}; resume with --recopy '*'"
                ))
            })?;
        }
        // A resume token starts with a type byte and a time. More events may have that time.
        let bits = token.and_then(|it| u64::from_str_radix(it.get(2..18)?, 16).ok());
        let bits = bits.ok_or_else(|| malformed("resume token"))?;
        self.close_before(from_bits(bits));
        let passed = from_bits(bits.saturating_sub(1));
        if passed > self.time {
            self.time = passed;
            self.commits.push(Commit { time: passed, changes: Default::default() });
        }
        Ok(())
    }

    /// All events of a transaction have the same time, even across shards.
    fn close_before(&mut self, time: Timestamp) {
        if let Some(mut changes) = self.open.take_if(|_| self.time < time) {
            order_moves(&mut changes.documents);
            self.commits.push(Commit { time: self.time, changes });
        }
    }

    fn read_event(&mut self, event: RawDoc<'_>) -> Option<()> {
        let changes = self.open.get_or_insert_default();
        let kind = event.get("operationType")?.as_str()?;
        if let Some(RawValue::DateTime(millis)) = event.get("wallTime") {
            self.wall_millis = Some(millis);
        }
        if WITHOUT_EFFECT.contains(&kind) {
            return Some(());
        }
        let part = |name| event.get(name).and_then(RawValue::as_document);
        let namespace = name_in(part("ns")?)?;
        let (description, uuid) = (part("operationDescription"), event.get("collectionUUID"));
        let change = match kind {
            "dropDatabase" => CatalogChange::InvalidateDatabase,
            "drop" if namespace.collection() == "system.views" => CatalogChange::InvalidateViews,
            "rename" => {
                changes.catalog.push((name_in(part("to")?)?, CatalogChange::Invalidate));
                CatalogChange::Invalidate
            }
            _ if !self.filter.selects(&namespace) => return Some(()),
            "insert" | "replace" | "update" | "delete" => {
                let write = match kind {
                    "insert" => Write::Insert(Arc::new(part("fullDocument")?.into())),
                    "replace" => Write::Replace(Arc::new(part("fullDocument")?.into())),
                    "update" => Write::Patch(part("rawUpdateDescription")?.into()),
                    _ => Write::Delete,
                };
                return changes.push_write(namespace, part("documentKey")?, write);
            }
            "create" | "modify" | "drop" if uuid.is_none() => {
                changes.push_view(namespace, description);
                return Some(());
            }
            "drop" | "reshardCollection" => CatalogChange::Invalidate,
            "create" => {
                let (options, uuid) = (description?.to_document(), uuid.map(RawValue::to_bson));
                CatalogChange::Create(Box::new(Definition::new(namespace.clone(), options, uuid)))
            }
            "modify" => CatalogChange::Modify(description?.to_document()),
            "createIndexes" => CatalogChange::CreateIndexes(
                documents_in(&description?.to_document(), "indexes")
                    .cloned()
                    .map(index_spec)
                    .collect(),
            ),
            "dropIndexes" => {
                for index in documents_in(&description?.to_document(), "indexes") {
                    let name = index.get_str("name").ok()?.to_owned();
                    changes.catalog.push((namespace.clone(), CatalogChange::DropIndex(name)));
                }
                return Some(());
            }
            _ => return None,
        };
        changes.catalog.push((namespace, change));
        Some(())
    }
}

fn name_in(ns: RawDoc<'_>) -> Option<Namespace> {
    let collection = ns.get("coll").and_then(RawValue::as_str).unwrap_or("system.views");
    logical_name(ns.get("db")?.as_str()?, collection).ok()
}

/// An update of a shard key is a delete on one shard and an insert on another, and the stream can
/// report them in either order. Moves the new shard's changes behind the delete.
fn order_moves(changes: &mut Vec<DocumentChange>) {
    let identity = |it: &DocumentChange| (it.namespace.clone(), id_row_key(it.id()));
    let (mut inserted, mut moved) = (HashMap::new(), HashMap::new());
    for change in changes.iter() {
        match change.write {
            Write::Insert(_) => _ = inserted.insert(identity(change), change.key.clone()),
            Write::Delete => moved.extend(
                inserted.remove_entry(&identity(change)).filter(|(_, key)| *key != change.key),
            ),
            Write::Replace(_) | Write::Patch(_) => {}
        }
    }
    if !moved.is_empty() {
        let late: Vec<_> =
            changes.extract_if(.., |it| moved.get(&identity(it)) == Some(&it.key)).collect();
        changes.extend(late);
    }
}
