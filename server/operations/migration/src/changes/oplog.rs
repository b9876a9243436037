//! Reads and parses the oplog of a MongoDB replica set.
//!
//! The parsing functions return `None` for an entry that is malformed or unsupported. That stops
//! the migration, because skipping the entry could silently lose a write.

use super::{CatalogChange, Changes, Commit, Parser, SYSTEM_VIEWS, Write, as_timestamp};
use crate::definition::{logical_namespace, portable_index_spec};
use crate::error::{fatal, malformed};
use crate::remote::{Remote, RemoteCursor};
use quire_bson::{DocBuf, Document, RawDoc, RawValue, Timestamp, doc};
use quire_documents::{Namespace, id_document};
use quire_errors::{CommandError, Result};
use quire_oplog::oplog_entry::{OplogEntry, OplogEntryKind};
use std::sync::Arc;

/// The oplog commands that Quire need not replay. It builds an index only at `commitIndexBuild`.
const IGNORED_COMMANDS: &[&str] = &["startIndexBuild", "abortIndexBuild", "dbCheck"];

/// Whether a read of the oplog sees only majority-committed entries, or all of the primary's.
#[derive(Clone, Copy)]
pub(crate) enum OplogReadConcern {
    Majority,
    Local,
}

impl OplogReadConcern {
    fn to_document(self) -> Document {
        match self {
            OplogReadConcern::Majority => doc! { "level": "majority" },
            OplogReadConcern::Local => doc! { "level": "local" },
        }
    }
}

/// Opens a tailable cursor on the oplog. It includes the entry at `start`, so that the parser can
/// confirm that the oplog still reaches back that far.
pub(super) async fn open(
    source: &Remote,
    start: Timestamp,
    read_concern: OplogReadConcern,
) -> Result<RemoteCursor> {
    let find = doc! {
        "find": "oplog.rs",
        "filter": { "ts": { "$gte": start } },
        "tailable": true,
        "awaitData": true,
        "readConcern": read_concern.to_document(),
    };
    source.open_cursor("local", DocBuf::from(&find)).await
}

/// Returns the timestamp of the last oplog entry that is not in the middle of a transaction.
pub(crate) async fn latest_oplog_time(
    source: &Remote,
    read_concern: OplogReadConcern,
) -> Result<Timestamp> {
    let find = doc! {
        "find": "oplog.rs",
        "filter": { "$nor": [{ "op": "c", "o.partialTxn": true }] },
        "sort": { "$natural": -1 },
        "limit": 1,
        "projection": { "ts": 1 },
        "readConcern": read_concern.to_document(),
    };
    let entries = source.fetch_all("local", find).await?;

    let time = entries.first().and_then(|entry| as_timestamp(entry.as_raw().get("ts")?));
    time.ok_or_else(|| malformed("oplog"))
}

impl Parser {
    /// Parses a batch of oplog entries into commits. Fails if the oplog no longer contains the
    /// position from which the migration resumes.
    pub(super) fn parse_oplog(&mut self, entries: &[RawDoc<'_>]) -> Result<()> {
        for entry in entries.iter().copied().map(OplogEntry::new) {
            let time =
                entry.get("ts").and_then(as_timestamp).ok_or_else(|| malformed("oplog entry"))?;

            if self.has_resumed {
                self.parse_entry(entry, time).ok_or_else(|| unsupported_entry(entry, time))?;
            } else if time == self.time {
                self.has_resumed = true;
            } else {
                return Err(fatal(format!(
                    "the source's oplog no longer contains {}; enlarge it, then resume with \
                     --recopy '*'",
                    self.time
                )));
            }
        }
        Ok(())
    }

    /// Parses one oplog entry, and emits a commit unless its transaction continues in the next one.
    fn parse_entry(&mut self, entry: OplogEntry<'_>, time: Timestamp) -> Option<()> {
        let is_command = entry.kind().ok()? == OplogEntryKind::Command;
        let has_flag =
            |name| is_command && entry.object().is_ok_and(|command| command.get(name).is_some());

        // Reject prepared transactions. Only shards have them, and a sharded cluster is read
        // through a change stream instead of the oplog.
        if has_flag("prepare") {
            return None;
        }

        // A large transaction spans adjacent oplog entries, each of which links to the previous
        // one.
        if self.open_transaction.is_some() {
            let previous = entry.get("prevOpTime")?.as_document()?;
            if as_timestamp(previous.get("ts")?)? != self.time {
                return None;
            }
        }

        let mut changes = self.open_transaction.take().unwrap_or_default();
        self.parse_operation(entry, &mut changes)?;
        if has_flag("partialTxn") {
            self.open_transaction = Some(changes);
        } else {
            self.parsed.commits.push(Commit { time, changes });
        }

        self.time = time;
        if let Some(RawValue::DateTime(millis)) = entry.get("wall") {
            self.parsed.wall_millis = Some(millis);
        }
        Some(())
    }

    /// Adds an oplog operation to `changes`, unless it affects nothing that is migrated.
    fn parse_operation(&self, entry: OplogEntry<'_>, changes: &mut Changes) -> Option<()> {
        let kind = entry.kind().ok()?;
        if kind == OplogEntryKind::NoOp {
            return Some(());
        }

        let (database, collection) = entry.namespace().ok()?.split_once('.')?;
        let object = entry.object().ok()?;
        if kind == OplogEntryKind::Command {
            return self.parse_command(entry, database, changes);
        }
        if !self.filter.selects_database(database) {
            return Some(());
        }

        // MongoDB logs a change to a view as a write to `system.views`, keyed by the view's name.
        if collection == SYSTEM_VIEWS {
            let view = Namespace::parse(object.get("_id")?.as_str()?).ok()?;
            changes.push_view(view, (kind != OplogEntryKind::Delete).then_some(object));
            return Some(());
        }

        let namespace = logical_namespace(database, collection).ok()?;
        if !self.filter.selects(&namespace) {
            return Some(());
        }

        let write = parse_write(kind, object)?;
        let key = if matches!(write, Write::Patch(_)) { entry.update_key().ok()? } else { object };
        changes.push_write(namespace, id_document(key)?.as_raw(), write)
    }

    /// Adds an oplog command to `changes`: a DDL command, or the `applyOps` of a transaction.
    fn parse_command(
        &self,
        entry: OplogEntry<'_>,
        database: &str,
        changes: &mut Changes,
    ) -> Option<()> {
        let command = entry.object().ok()?;
        let first_field = command.nth(0)?;
        let target = first_field.value();

        match first_field.key() {
            "applyOps" => {
                for operation in target.as_array()? {
                    let nested = OplogEntry::new(operation.value().as_document()?);
                    self.parse_operation(nested, changes)?;
                }
            }
            // Renames are not filtered, because one can move an excluded collection to a name that
            // is migrated.
            "renameCollection" => {
                let to = parse_full_name(command.get("to")?)?;
                changes.push_catalog(parse_full_name(target)?, CatalogChange::Rename(to));
            }
            "dropDatabase" => {
                let namespace = Namespace::new(database, SYSTEM_VIEWS).ok()?;
                changes.push_catalog(namespace, CatalogChange::InvalidateDatabase);
            }
            name if IGNORED_COMMANDS.contains(&name) => {}
            name => {
                let namespace = logical_namespace(database, target.as_str()?).ok()?;
                if name == "drop" && namespace.collection() == SYSTEM_VIEWS {
                    changes.push_catalog(namespace, CatalogChange::InvalidateViews);
                } else if self.filter.selects(&namespace) {
                    let change = parse_collection_command(entry, name, &namespace)?;
                    changes.push_catalog(namespace, change);
                }
            }
        }
        Some(())
    }
}

fn parse_write(kind: OplogEntryKind<'_>, object: RawDoc<'_>) -> Option<Write> {
    match kind {
        OplogEntryKind::Insert => Some(Write::Insert(Arc::new(object.into()))),
        // An update entry that contains `_id` holds the whole new document rather than a patch.
        OplogEntryKind::Update if object.get("_id").is_some() => {
            Some(Write::Replace(Arc::new(object.into())))
        }
        OplogEntryKind::Update => Some(Write::Patch(object.into())),
        OplogEntryKind::Delete => Some(Write::Delete),
        OplogEntryKind::Command | OplogEntryKind::NoOp | OplogEntryKind::Unknown(_) => None,
    }
}

/// Parses a DDL command that affects a single collection, such as `create` or `dropIndexes`.
fn parse_collection_command(
    entry: OplogEntry<'_>,
    name: &str,
    namespace: &Namespace,
) -> Option<CatalogChange> {
    let command = entry.object().ok()?;
    let mut arguments = command.to_document();
    arguments.remove(name);

    Some(match name {
        "create" => CatalogChange::create(namespace, arguments, entry.get("ui")),
        "drop" => CatalogChange::Drop,
        "collMod" => CatalogChange::Modify(arguments),
        "createIndexes" => CatalogChange::CreateIndexes(vec![portable_index_spec(arguments)]),
        "commitIndexBuild" => CatalogChange::create_indexes(&arguments),
        "dropIndexes" | "deleteIndexes" => {
            CatalogChange::DropIndex(command.get("index")?.as_str()?.to_owned())
        }
        _ => return None,
    })
}

fn parse_full_name(name: RawValue<'_>) -> Option<Namespace> {
    let (database, collection) = name.as_str()?.split_once('.')?;
    logical_namespace(database, collection).ok()
}

/// Creates the error for an oplog entry that cannot be replayed. The message does not quote the
/// entry's values, which may be confidential.
fn unsupported_entry(entry: OplogEntry<'_>, time: Timestamp) -> CommandError {
    let kind = entry.get("op").and_then(RawValue::as_str).unwrap_or_default();
    let namespace = entry.namespace().unwrap_or_default();
    let first_field = entry.object().ok().and_then(|object| object.nth(0));
    let first_name = first_field.map_or("", |field| field.key());

    fatal(format!(
        "unsupported oplog entry at {time} (op '{kind}', ns '{namespace}', first field \
         '{first_name}'); resume with --exclude for its collection, or with --recopy '*'"
    ))
}
