//! Parses the oplog of a replica set.

use super::{CatalogChange, Changes, Commit, Parser, Write, timestamp};
use crate::definition::{Definition, index_spec, logical_name};
use crate::error::{fatal, malformed};
use crate::remote::{Remote, RemoteCursor, documents_in};
use quire_bson::{DocBuf, RawDoc, RawValue, Timestamp, doc};
use quire_documents::{Namespace, id_document};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// Commands that change neither documents nor definitions. An index arrives with its
/// `commitIndexBuild`.
const WITHOUT_EFFECT: &[&str] = &["startIndexBuild", "abortIndexBuild", "dbCheck"];

pub(super) async fn open(
    source: &Remote,
    after: Timestamp,
    read_concern: &str,
) -> Result<RemoteCursor> {
    let find = doc! {
        "find": "oplog.rs", "filter": { "ts": { "$gte": after } },
        "tailable": true, "awaitData": true, "readConcern": { "level": read_concern },
    };
    source.open("local", DocBuf::from(&find)).await
}

/// Returns the time of the last entry that is not in the middle of a transaction.
pub(crate) async fn latest_entry(source: &Remote, read_concern: &str) -> Result<Timestamp> {
    let find = doc! {
        "find": "oplog.rs", "filter": { "$nor": [{ "op": "c", "o.partialTxn": true }] },
        "sort": { "$natural": -1 }, "limit": 1, "projection": { "ts": 1 },
        "readConcern": { "level": read_concern },
    };
    let found = source.all("local", find).await?;
    found.first().and_then(|it| timestamp(it.as_raw().get("ts")?)).ok_or_else(|| malformed("oplog"))
}

impl Parser {
    pub(super) fn read_entries(&mut self, entries: &[RawDoc<'_>]) -> Result<()> {
        for &entry in entries {
            let time =
                entry.get("ts").and_then(timestamp).ok_or_else(|| malformed("oplog entry"))?;
            if std::mem::replace(&mut self.has_resumed, true) {
                self.read_entry(entry, time).ok_or_else(|| not_understood(entry, time))?;
            } else if time != self.time {
                return Err(fatal(format!(
                    "the source's oplog no longer contains {}; enlarge it, then resume with \
                     --recopy '*'",
                    self.time
                )));
            }
        }
        Ok(())
    }

    fn read_entry(&mut self, entry: RawDoc<'_>, time: Timestamp) -> Option<()> {
        let is_command = entry.get("op")?.as_str()? == "c";
        let command = entry.get("o").and_then(RawValue::as_document).filter(|_| is_command);
        let has = |name| command.is_some_and(|command| command.get(name).is_some());
        // The entries of an unprepared transaction are adjacent. Only shards prepare transactions.
        if has("prepare")
            || self.open.is_some()
                && timestamp(entry.get("prevOpTime")?.as_document()?.get("ts")?)? != self.time
        {
            return None;
        }
        let mut changes = self.open.take().unwrap_or_default();
        self.read_operation(entry, &mut changes)?;
        match has("partialTxn") {
            true => self.open = Some(changes),
            false => self.commits.push(Commit { time, changes }),
        }
        self.time = time;
        if let Some(RawValue::DateTime(millis)) = entry.get("wall") {
            self.wall_millis = Some(millis);
        }
        Some(())
    }

    fn read_operation(&self, entry: RawDoc<'_>, changes: &mut Changes) -> Option<()> {
        let kind = entry.get("op")?.as_str()?;
        if kind == "n" {
            return Some(());
        }
        let (database, collection) = entry.get("ns")?.as_str()?.split_once('.')?;
        let o = entry.get("o")?.as_document()?;
        if kind == "c" {
            return self.read_command(entry, database, o, changes);
        }
        if !self.filter.selects_database(database) {
            return Some(());
        }
        if collection == "system.views" {
            let view = Namespace::parse(o.get("_id")?.as_str()?).ok()?;
            changes.push_view(view, (kind != "d").then_some(o));
            return Some(());
        }
        let namespace = logical_name(database, collection).ok()?;
        if !self.filter.selects(&namespace) {
            return Some(());
        }
        let (key, write) = match kind {
            "i" => (o, Write::Insert(Arc::new(o.into()))),
            "u" if o.get("_id").is_some() => (o, Write::Replace(Arc::new(o.into()))),
            "u" => (entry.get("o2")?.as_document()?, Write::Patch(o.into())),
            "d" => (o, Write::Delete),
            _ => return None,
        };
        changes.push_write(namespace, id_document(key)?.as_raw(), write)
    }

    fn read_command(
        &self,
        entry: RawDoc<'_>,
        database: &str,
        o: RawDoc<'_>,
        changes: &mut Changes,
    ) -> Option<()> {
        let (name, target) = o.nth(0).map(|first| (first.key(), first.value()))?;
        let full_name = |value: RawValue<'_>| {
            let (database, collection) = value.as_str()?.split_once('.')?;
            logical_name(database, collection).ok()
        };
        let namespace = match name {
            "applyOps" => {
                let mut operations = target.as_array()?.iter();
                return operations
                    .try_for_each(|it| self.read_operation(it.value().as_document()?, changes));
            }
            "renameCollection" => full_name(target)?,
            "dropDatabase" => Namespace::new(database, "system.views").ok()?,
            _ if WITHOUT_EFFECT.contains(&name) => return Some(()),
            _ => logical_name(database, target.as_str()?).ok()?,
        };
        let mut arguments = o.to_document();
        arguments.remove(name);
        let change = match name {
            "dropDatabase" => CatalogChange::InvalidateDatabase,
            "drop" if namespace.collection() == "system.views" => CatalogChange::InvalidateViews,
            "renameCollection" => CatalogChange::Rename(full_name(o.get("to")?)?),
            _ if !self.filter.selects(&namespace) => return Some(()),
            "create" => {
                let uuid = entry.get("ui").map(RawValue::to_bson);
                CatalogChange::Create(Box::new(Definition::new(namespace.clone(), arguments, uuid)))
            }
            "drop" => CatalogChange::Drop,
            "collMod" => CatalogChange::Modify(arguments),
            "createIndexes" => CatalogChange::CreateIndexes(vec![index_spec(arguments)]),
            "commitIndexBuild" => CatalogChange::CreateIndexes(
                documents_in(&arguments, "indexes").cloned().map(index_spec).collect(),
            ),
            "dropIndexes" | "deleteIndexes" => {
                CatalogChange::DropIndex(o.get("index")?.as_str()?.to_owned())
            }
            _ => return None,
        };
        changes.catalog.push((namespace, change));
        Some(())
    }
}

/// Does not quote the entry, which may contain user data.
fn not_understood(entry: RawDoc<'_>, time: Timestamp) -> CommandError {
    let text = |name| entry.get(name).and_then(RawValue::as_str).unwrap_or_default();
    let first = entry.get("o").and_then(|o| o.as_document()?.nth(0)).map_or("", |it| it.key());
    fatal(format!(
        "unsupported oplog entry at {time} (op '{}', ns '{}', first field '{first}'); resume with \
         --exclude for its collection, or with --recopy '*'",
        text("op"),
        text("ns")
    ))
}
