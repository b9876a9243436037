//! Parses the oplog entries given to `applyOps`.
//!
//! Timestamps, terms and session fields are ignored, since each operation becomes a new write.

use super::views::ViewOperation;
use quire_bson::{RawDoc, RawValue, fields};
use quire_documents::{Namespace, check_database};
use quire_errors::{Code, CommandError, Result};
use quire_oplog::oplog_entry::{OplogEntry, OplogEntryKind};
use quire_request::arguments::is_true;
use quire_server_state::virtual_collections::views;

/// Maximum nesting depth of `applyOps`.
const DEPTH_MAX: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowOperationKind {
    Insert,
    Update,
    Delete,
}

/// An `applyOps` operation on one document.
pub(super) struct RowOperation<'a> {
    pub(super) kind: RowOperationKind,
    pub(super) namespace: Namespace,
    pub(super) uuid: Option<[u8; 16]>,
    pub(super) id: RawValue<'a>,
    pub(super) o: RawDoc<'a>,
    pub(super) upserts: bool,
}

/// An `applyOps` operation on a collection or a database.
pub(super) struct CatalogOperation<'a> {
    pub(super) database: &'a str,
    pub(super) uuid: Option<[u8; 16]>,
    pub(super) o: RawDoc<'a>,
}

pub(super) enum AppliedOperation<'a> {
    Row(RowOperation<'a>),
    Command(CatalogOperation<'a>),
    View(ViewOperation),
}

impl<'a> AppliedOperation<'a> {
    /// Parses the operations, flattening nested `applyOps` and skipping no-ops.
    pub(super) fn read_all(operations: RawDoc<'a>) -> Result<Vec<AppliedOperation<'a>>> {
        let mut all = Vec::new();
        collect(operations, 0, &mut all)?;
        Ok(all)
    }
}

fn collect<'a>(
    operations: RawDoc<'a>,
    depth: usize,
    all: &mut Vec<AppliedOperation<'a>>,
) -> Result<()> {
    if depth > DEPTH_MAX {
        return Err(CommandError::failed_to_parse("Too many nested applyOps"));
    }
    for (n, element) in operations.iter_interruptibly().enumerate() {
        let entry = element.value().as_document().map(OplogEntry::new).ok_or_else(|| {
            fields::wrong_type(&format!("applyOps.applyOps.{n}"), element.value(), "object")
        })?;
        let kind = match entry.kind()? {
            OplogEntryKind::NoOp => continue,
            OplogEntryKind::Insert => RowOperationKind::Insert,
            OplogEntryKind::Update => RowOperationKind::Update,
            OplogEntryKind::Delete => RowOperationKind::Delete,
            OplogEntryKind::Command => {
                match entry.object()?.get("applyOps") {
                    Some(RawValue::Array(inner)) => collect(inner, depth + 1, all)?,
                    _ if is_on_internal_collection(entry.object()?) => {}
                    _ => all.push(AppliedOperation::Command(change(entry)?)),
                }
                continue;
            }
            OplogEntryKind::Unknown(other) => {
                return Err(CommandError::bad_value(format!(
                    "Enumeration value '{other}' for field 'OplogEntry.op' is not a valid value."
                )));
            }
        };
        let row = row(entry, kind)?;
        match (row.namespace.database(), row.namespace.collection()) {
            // Skip `admin.system.keys`, which holds mongod's keys for signing cluster times. Quire
            // does not sign cluster times.
            ("admin", "system.keys") => {}
            (_, views::NAME) => all.extend(ViewOperation::of(&row)?.map(AppliedOperation::View)),
            _ => all.push(AppliedOperation::Row(row)),
        }
    }
    Ok(())
}

/// Returns whether a command creates or drops `system.views` or `system.keys`. Quire stores
/// neither, and the oplog drops each view separately, so such commands can be skipped.
fn is_on_internal_collection(command: RawDoc<'_>) -> bool {
    command.nth(0).is_some_and(|first| {
        matches!(first.key(), "create" | "drop")
            && matches!(first.value().as_str(), Some(views::NAME | "system.keys"))
    })
}

fn row(entry: OplogEntry<'_>, kind: RowOperationKind) -> Result<RowOperation<'_>> {
    let name = entry.namespace()?;
    let namespace = Namespace::parse(name).map_err(|_| invalid_ns(name))?;
    let o = entry.object()?;
    let names_id = if kind == RowOperationKind::Update { entry.update_key()? } else { o };
    let id = names_id.get("_id").ok_or_else(|| {
        CommandError::new(
            Code::NoSuchKey,
            format!("Failed to apply an operation on {namespace} due to missing _id"),
        )
    })?;
    let upserts = entry.get("b").is_some_and(is_true);
    Ok(RowOperation { kind, namespace, uuid: entry.collection_uuid()?, id, o, upserts })
}

fn change(entry: OplogEntry<'_>) -> Result<CatalogOperation<'_>> {
    let name = entry.namespace()?;
    let database = name.split_once('.').map_or(name, |(database, _)| database);
    // Commands rely on the dispatcher's validation of their database, and may copy its name many times.
    check_database(database).map_err(|_| invalid_ns(name))?;
    Ok(CatalogOperation { database, uuid: entry.collection_uuid()?, o: entry.object()? })
}

fn invalid_ns(name: &str) -> CommandError {
    CommandError::invalid_namespace(format!("invalid ns: {name}"))
}
