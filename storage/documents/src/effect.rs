//! Effects: the changes that a log entry makes to rows and the catalog.
//!
//! The leader evaluates a command and checks all constraints before proposing, so an effect holds
//! only ids, final documents and revisions, never filters or operators. The format is append-only;
//! a member that meets an unknown effect stops applying.
//!
//! A transaction is one entry: its effects in statement order, each with its own revision, followed
//! by an [`Effect::RecordStatements`] with the result [`crate::StatementResult::Committed`]. An
//! aborted transaction leaves nothing in the log.
//!
//! A transaction too large for one entry is split into consecutive entries. Each ends with
//! [`Effect::StagePart`] and is staged invisibly, until the next entry commits them all with
//! [`Effect::PublishParts`]. If any other entry follows instead, such as the start of a new term,
//! the staged parts are dropped.
//!
//! ```text
//!  log    │ 7: part, rows a b │ 8: part, rows c d │ 9: commit │      │ 7: part  │ 8: new term │
//!  state  │ 7 staged          │ 7, 8 staged       │ a b c d   │      │ 7 staged │ 7 dropped   │
//! ```

mod decode;
mod document;
mod encode;
mod fork;
mod names;
mod part;
mod row_update;
#[cfg(test)]
mod tests;

use crate::session::{SessionKey, Statements, is_commit};
use crate::{CollectionId, IndexId, Layout, Namespace, NextIds};
use quire_bson::{DocBuf, RawDoc};
use quire_log::Timestamp;
use std::sync::Arc;

pub use crate::codec::MalformedRecord;
pub use document::SharedDoc;
pub use fork::ForkedCollection;
pub use names::{CollectionName, EntryNames};
pub use part::TransactionPart;
pub use row_update::{DiffOnlyThreshold, RowDifference, UpdatedRow, id_document};

/// The payload of an entry of kind [`quire_log::EntryKind::Effects`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// The leader's wall clock time, in milliseconds since the Unix epoch. Reported in the oplog.
    pub wall_millis: i64,
    /// Collection names, for oplog readers.
    pub names: EntryNames,
    pub effects: Vec<Effect>,
}

impl Effects {
    /// Returns the session and transaction number, if this entry commits a transaction.
    pub fn commits(&self) -> Option<(&SessionKey, i64)> {
        match self.effects.last()? {
            Effect::RecordStatements { session, txn_number, statements, .. } => {
                is_commit(statements).then_some((session, *txn_number))
            }
            _ => None,
        }
    }

    /// Returns the part header, if this entry is part of a multi-entry transaction.
    pub fn part(&self) -> Option<&TransactionPart> {
        match self.effects.last()? {
            Effect::StagePart(part) => Some(part),
            _ => None,
        }
    }

    /// Returns the pre-image logged for the effect at `position`, if any.
    pub fn image_before(&self, position: usize) -> Option<RawDoc<'_>> {
        match self.effects.get(position.checked_sub(1)?)? {
            Effect::PreImage { doc, .. } => Some(doc.as_raw()),
            _ => None,
        }
    }

    /// Returns whether the entry creates, forks or drops a named snapshot. Such an entry writes no
    /// rows, since a snapshot captures only data stored before it.
    pub fn changes_snapshots(&self) -> bool {
        let writes_no_rows = |effect: &Effect| {
            effect.changes_catalog() || matches!(effect, Effect::DropDatabase { .. })
        };
        self.effects.last().is_some_and(Effect::changes_snapshots)
            && self.effects.iter().all(writes_no_rows)
    }

    /// Returns the number of preceding entries that this entry commits, if it ends a multi-entry
    /// transaction.
    pub fn published_parts(&self) -> Option<u32> {
        match self.effects.first()? {
            Effect::PublishParts { parts } => Some(*parts),
            _ => None,
        }
    }
}

/// Metadata of the row that an effect replaces or deletes. It saves reading that row in a
/// collection without secondary indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PriorRow {
    /// The size of the previous document.
    pub bytes: usize,
    pub inserted_at: Timestamp,
}

/// One change in a log entry. `partial` lists the partial indexes whose filter the new document
/// matches, because the storage layer does not evaluate filters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Inserts a new row.
    InsertRow {
        collection: CollectionId,
        revision: Timestamp,
        doc: SharedDoc,
        partial: Vec<IndexId>,
    },
    /// Replaces the document of an existing row. Without `before`, applying reads the old row.
    ReplaceRow {
        collection: CollectionId,
        row_key: Vec<u8>,
        revision: Timestamp,
        doc: SharedDoc,
        partial: Vec<IndexId>,
        before: Option<PriorRow>,
    },
    /// Updates an existing row. `difference` is the change in MongoDB's `$v: 2` oplog delta format.
    UpdateRow {
        collection: CollectionId,
        row_key: Vec<u8>,
        revision: Timestamp,
        difference: DocBuf,
        partial: Vec<IndexId>,
        row: UpdatedRow,
    },
    /// A row that is gone. Row keys do not tell `_id`s apart that are equal, such as `1` and `1.0`,
    /// so the document's own goes with it, alone in a document, for the oplog's readers.
    DeleteRow {
        collection: CollectionId,
        row_key: Vec<u8>,
        revision: Timestamp,
        id: Option<DocBuf>,
        before: Option<PriorRow>,
    },
    /// The pre-image for the next effect, or for `collMod` the request and the previous options.
    /// Changes no data; it exists in the log for change streams.
    PreImage {
        collection: CollectionId,
        doc: SharedDoc,
    },
    /// Creates the insertion-order index of a collection keyed by `_id`, before the first
    /// out-of-order insert. `earlier` lists the existing rows to index, with their insertion
    /// timestamps; the optional key range covers those left unindexed. Repeated with the same
    /// `since`, it backfills the end of that range.
    IndexInsertionOrder {
        collection: CollectionId,
        since: Timestamp,
        earlier: Vec<(Vec<u8>, Timestamp)>,
        unindexed: Option<(Vec<u8>, Vec<u8>)>,
    },
    /// Creates a collection or view. `id_index` is the id of its `_id` index, unused for views.
    CreateCollection {
        id: CollectionId,
        namespace: Namespace,
        uuid: [u8; 16],
        options: DocBuf,
        layout: Layout,
        id_index: IndexId,
    },
    DropCollection {
        id: CollectionId,
    },
    /// Marks that a database was dropped, after its collections. Only for oplog readers.
    DropDatabase {
        name: Arc<str>,
    },
    /// Renames a collection. `drop_target` is the existing collection of that name, which is
    /// dropped.
    RenameCollection {
        id: CollectionId,
        to: Namespace,
        drop_target: Option<CollectionId>,
    },
    /// Replaces all options of a collection.
    ModifyCollection {
        id: CollectionId,
        options: DocBuf,
    },
    /// Starts an index build: writes maintain the index, but queries do not use it yet.
    CreateIndex {
        collection: CollectionId,
        id: IndexId,
        spec: DocBuf,
    },
    /// One batch of a background index build. Indexes the rows that still have the revision the
    /// builder read; any other row was indexed by the write that changed it.
    IndexRows {
        collection: CollectionId,
        index: IndexId,
        rows: Vec<(Vec<u8>, Timestamp)>,
    },
    /// Completes an index build.
    IndexReady {
        collection: CollectionId,
        index: IndexId,
    },
    DropIndex {
        collection: CollectionId,
        index: IndexId,
    },
    /// Replaces an index specification, except for its name and key pattern.
    ModifyIndex {
        collection: CollectionId,
        index: IndexId,
        spec: DocBuf,
    },
    /// Records statement results for retryable writes, in the same entry as the writes. A higher
    /// transaction number replaces the session's previous record.
    RecordStatements {
        session: SessionKey,
        txn_number: i64,
        /// The revision of the last write.
        revision: Timestamp,
        statements: Vec<Statements>,
    },
    /// Marks the preceding effects of this entry as part of a multi-entry transaction, staged until
    /// commit.
    StagePart(TransactionPart),
    /// Commits a multi-entry transaction by applying the preceding `parts` entries. Must be the
    /// first effect of its entry.
    PublishParts {
        parts: u32,
    },
    /// Removes a session record, unless it was written after `revision`.
    RemoveSession {
        session: SessionKey,
        revision: Timestamp,
    },
    /// Creates a named snapshot of collections. The name must be unused. Later writes go to new
    /// layers with ids starting at `free`.
    CreateSnapshot {
        name: Arc<str>,
        collections: Vec<CollectionId>,
        free: NextIds,
    },
    /// Creates a collection as a copy-on-write fork of one in a named snapshot.
    ForkCollection(ForkedCollection),
    /// Drops a named snapshot.
    DropSnapshot {
        name: Arc<str>,
    },
    /// Changes nothing. Provides a log position to wait for, or an oplog note.
    Noop {
        note: DocBuf,
    },
}

impl Effect {
    /// Returns the collection that the effect changes, if any.
    pub fn collection(&self) -> Option<CollectionId> {
        match self {
            Effect::InsertRow { collection, .. }
            | Effect::ReplaceRow { collection, .. }
            | Effect::UpdateRow { collection, .. }
            | Effect::DeleteRow { collection, .. }
            | Effect::PreImage { collection, .. }
            | Effect::IndexInsertionOrder { collection, .. }
            | Effect::CreateIndex { collection, .. }
            | Effect::IndexRows { collection, .. }
            | Effect::IndexReady { collection, .. }
            | Effect::DropIndex { collection, .. }
            | Effect::ModifyIndex { collection, .. } => Some(*collection),
            Effect::CreateCollection { id, .. }
            | Effect::DropCollection { id }
            | Effect::RenameCollection { id, .. }
            | Effect::ModifyCollection { id, .. }
            | Effect::ForkCollection(ForkedCollection { id, .. }) => Some(*id),
            Effect::DropDatabase { .. }
            | Effect::RecordStatements { .. }
            | Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::RemoveSession { .. }
            | Effect::CreateSnapshot { .. }
            | Effect::DropSnapshot { .. }
            | Effect::Noop { .. } => None,
        }
    }

    /// Returns whether the effect creates, forks or drops a named snapshot. An entry with such an
    /// effect ends with one, and is applied in its own batch.
    pub fn changes_snapshots(&self) -> bool {
        matches!(
            self,
            Effect::CreateSnapshot { .. } | Effect::ForkCollection(_) | Effect::DropSnapshot { .. }
        )
    }

    /// Returns the revision, if the effect inserts, changes or deletes a row.
    pub fn row_revision(&self) -> Option<Timestamp> {
        match self {
            Effect::InsertRow { revision, .. }
            | Effect::ReplaceRow { revision, .. }
            | Effect::UpdateRow { revision, .. }
            | Effect::DeleteRow { revision, .. } => Some(*revision),
            _ => None,
        }
    }

    /// Returns whether the effect appears as an operation in a transaction's oplog entry.
    pub fn is_operation(&self) -> bool {
        let makes = matches!(self, Effect::CreateCollection { .. } | Effect::CreateIndex { .. });
        makes || self.row_revision().is_some()
    }

    /// Returns the second collection that the effect touches: the dropped target of a rename.
    pub fn other_collection(&self) -> Option<CollectionId> {
        match self {
            Effect::RenameCollection { drop_target, .. } => *drop_target,
            _ => None,
        }
    }

    /// Returns whether the effect is part of freeing disk space, and itself needs very little.
    pub fn frees_space(&self) -> bool {
        matches!(
            self,
            Effect::DeleteRow { .. }
                | Effect::PreImage { .. }
                | Effect::DropCollection { .. }
                | Effect::DropDatabase { .. }
                | Effect::DropIndex { .. }
                | Effect::RecordStatements { .. }
                | Effect::RemoveSession { .. }
                | Effect::DropSnapshot { .. }
        )
    }

    /// Returns whether the effect changes the catalog, which may invalidate query plans.
    pub fn changes_catalog(&self) -> bool {
        match self {
            Effect::CreateCollection { .. }
            | Effect::DropCollection { .. }
            | Effect::RenameCollection { .. }
            | Effect::ModifyCollection { .. }
            | Effect::CreateIndex { .. }
            | Effect::IndexReady { .. }
            | Effect::DropIndex { .. }
            | Effect::ModifyIndex { .. }
            | Effect::CreateSnapshot { .. }
            | Effect::ForkCollection(_)
            | Effect::DropSnapshot { .. } => true,
            Effect::InsertRow { .. }
            | Effect::ReplaceRow { .. }
            | Effect::UpdateRow { .. }
            | Effect::DeleteRow { .. }
            | Effect::PreImage { .. }
            | Effect::DropDatabase { .. }
            | Effect::IndexInsertionOrder { .. }
            | Effect::IndexRows { .. }
            | Effect::RecordStatements { .. }
            | Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::RemoveSession { .. }
            | Effect::Noop { .. } => false,
        }
    }
}
