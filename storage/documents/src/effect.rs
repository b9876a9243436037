//! Effects: the document and catalog changes that a log entry contains.
//!
//! The leader evaluates a command and checks all constraints before proposing it, so an effect
//! holds only ids, final documents and write timestamps (revisions), never filters or operators.
//! The format is append-only; a member that meets an unknown effect stops applying.
//!
//! A transaction is one entry: its effects in statement order, each with its own timestamp,
//! followed by an [`Effect::RecordStatements`] with the result
//! [`crate::StatementResult::Committed`]. An aborted transaction leaves nothing in the log.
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
mod index_entries;
mod layer_contents;
mod names;
mod part;
mod prior_version;
mod row_update;
#[cfg(test)]
mod tests;

use crate::session::{SessionKey, Statements, is_commit};
use crate::{CollectionId, IndexId, Layout, Namespace, NextIds};
use quire_bson::{DocBuf, RawDoc};
use quire_log::Timestamp;
use std::sync::Arc;

pub use document::SharedDoc;
pub use fork::ForkedCollection;
pub use index_entries::IndexEntryBatch;
pub use layer_contents::LayerContents;
pub(crate) use layer_contents::LayerEntries;
pub use names::{CollectionName, EntryNames};
pub use part::TransactionPart;
pub use prior_version::{PriorVersion, indexed_fields};
pub use quire_records::codec::MalformedRecord;
pub use row_update::{RowDifference, RowLogging, UpdatedRow, has_same_id, id_document};

/// The payload of a log entry that changes documents or the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// The leader's wall clock time, in milliseconds since the Unix epoch. Reported in the oplog.
    pub wall_millis: i64,
    /// The work of applying the entry that its size does not show: the [cost](crate::KeyGenerator::cost) of its
    /// index keys, and the bytes of the documents that it patches. Zero if it is negligible.
    ///
    /// It selects the thread that applies the entry and the CPU time that counts as a stall, and affects no data.
    pub computation_cost: usize,
    /// The names for the collection and index ids in `effects`. Only oplog readers need them.
    pub names: EntryNames,
    pub effects: Vec<Effect>,
}

impl Effects {
    pub(crate) fn raised_format(&self) -> Option<crate::FormatVersion> {
        if let [Effect::RaiseFormat(version)] = self.effects[..] { Some(version) } else { None }
    }

    /// Returns the session and transaction number, if this entry commits a transaction.
    pub fn commits(&self) -> Option<(&SessionKey, i64)> {
        match self.effects.last()? {
            Effect::RecordStatements { session, txn_number, statements, .. } => {
                is_commit(statements).then_some((session, *txn_number))
            }
            _ => None,
        }
    }

    /// Returns the entry's position within its transaction, if the transaction spans several log
    /// entries.
    pub fn part(&self) -> Option<&TransactionPart> {
        match self.effects.last()? {
            Effect::StagePart(part) => Some(part),
            _ => None,
        }
    }

    /// Returns the pre-image (previous document) logged for the entry's change at `position`, if
    /// any.
    pub fn image_before(&self, position: usize) -> Option<RawDoc<'_>> {
        match self.effects.get(position.checked_sub(1)?)? {
            Effect::PreImage { doc, .. } => Some(doc.as_raw()),
            _ => None,
        }
    }

    /// Returns whether the log entry creates or drops a named snapshot, or copies collections from
    /// one. Such an entry must write no documents, since a snapshot captures only the data stored
    /// by earlier entries.
    pub fn changes_snapshots(&self) -> bool {
        let writes_no_rows = |effect: &Effect| {
            effect.changes_catalog()
                || matches!(effect, Effect::DropDatabase { .. } | Effect::LayerContents(_))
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

/// The size and insertion time of the document that a write replaces or deletes. Logging them
/// avoids reading that document on apply, if the collection has no secondary indexes. A write that
/// changes the bytes of `_id`, as from `1` to `1.0`, must not log them, because the `_id` index
/// records the type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PriorRow {
    pub bytes: usize,
    pub inserted_at: Timestamp,
}

/// One change in a log entry. `partial` lists the partial indexes whose filter the new document
/// matches, because the storage layer does not evaluate filters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    InsertRow {
        collection: CollectionId,
        revision: Timestamp,
        doc: SharedDoc,
        partial: Vec<IndexId>,
    },
    /// Replaces the document of an existing row. If `before` is `None`, the old row is read from
    /// storage when the entry is applied.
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
    /// Deletes a row. `id` is its `_id`, wrapped in a document, for oplog readers and for removing
    /// the entry in the `_id` index.
    DeleteRow {
        collection: CollectionId,
        row_key: Vec<u8>,
        revision: Timestamp,
        id: Option<DocBuf>,
        before: Option<PriorRow>,
    },
    /// The old version of the row that the entry's next row change replaces or deletes, so that the
    /// row need not be read. Changes no data.
    PriorVersion(PriorVersion),
    /// The next change's pre-image, or a `collMod` request and the old options. Used only by change
    /// streams; changes no data.
    PreImage {
        collection: CollectionId,
        doc: SharedDoc,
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
    /// Records that a database was dropped, after its collections were. It changes no data and is
    /// logged only for oplog readers.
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
    /// Replaces [`crate::Collection::search_indexes`].
    SetSearchIndexes {
        id: CollectionId,
        indexes: DocBuf,
    },
    /// Starts an index build: writes maintain the index, but queries do not use it yet.
    CreateIndex {
        collection: CollectionId,
        id: IndexId,
        spec: DocBuf,
    },
    /// One step of an index build. The entries are stored without reading their rows, so the leader
    /// must leave out those that an earlier change in the log has made obsolete.
    IndexEntries {
        collection: CollectionId,
        index: IndexId,
        entries: IndexEntryBatch,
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
        /// The timestamp of the last write made by `statements`.
        revision: Timestamp,
        statements: Vec<Statements>,
    },
    /// Marks this entry's changes as part of a transaction that spans several log entries. They
    /// stay invisible until it commits.
    StagePart(TransactionPart),
    /// Commits a multi-entry transaction by applying its earlier log entries. Must be the first
    /// change in its entry.
    PublishParts {
        parts: u32,
    },
    /// Removes a session's retryable-write record, unless the record was written after the
    /// timestamp `revision`.
    RemoveSession {
        session: SessionKey,
        revision: Timestamp,
    },
    /// Makes the entry's changes to named snapshots use these contents instead of the stored ones. A
    /// layer that is not listed counts as large. Must be the first change in its entry.
    LayerContents(LayerContents),
    /// Creates a named snapshot; the name must be unused. Freezes the collections' data, so later
    /// writes go to new key ranges with ids starting at `free`.
    CreateSnapshot {
        name: Arc<str>,
        collections: Vec<CollectionId>,
        free: NextIds,
    },
    /// Creates a collection as a copy-on-write copy of a collection in a named snapshot.
    ForkCollection(ForkedCollection),
    DropSnapshot {
        name: Arc<str>,
    },
    /// Finalises an upgrade. Its own entry already has the new version.
    RaiseFormat(crate::FormatVersion),
    /// Obliges this and all later leaders to log [`RowLogging::SelfContained`] rows and [`Effect::LayerContents`], so
    /// that members may evict data to object storage. It cannot be revoked.
    RequireSelfContainedEntries,
    /// A no-op, used to obtain a log position to wait for or to record a note in the oplog.
    Noop {
        note: DocBuf,
    },
}

impl Effect {
    pub fn collection(&self) -> Option<CollectionId> {
        match self {
            Effect::InsertRow { collection, .. }
            | Effect::ReplaceRow { collection, .. }
            | Effect::UpdateRow { collection, .. }
            | Effect::DeleteRow { collection, .. }
            | Effect::PreImage { collection, .. }
            | Effect::CreateIndex { collection, .. }
            | Effect::IndexEntries { collection, .. }
            | Effect::IndexReady { collection, .. }
            | Effect::DropIndex { collection, .. }
            | Effect::ModifyIndex { collection, .. } => Some(*collection),
            Effect::CreateCollection { id, .. }
            | Effect::DropCollection { id }
            | Effect::RenameCollection { id, .. }
            | Effect::ModifyCollection { id, .. }
            | Effect::SetSearchIndexes { id, .. }
            | Effect::ForkCollection(ForkedCollection { id, .. }) => Some(*id),
            Effect::DropDatabase { .. }
            | Effect::RecordStatements { .. }
            | Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::RemoveSession { .. }
            | Effect::CreateSnapshot { .. }
            | Effect::DropSnapshot { .. }
            | Effect::PriorVersion(_)
            | Effect::LayerContents(_)
            | Effect::RaiseFormat(_)
            | Effect::RequireSelfContainedEntries
            | Effect::Noop { .. } => None,
        }
    }

    /// Returns whether this change creates, drops or forks a named snapshot. If a log entry
    /// contains such a change, its last change must be one too. The entry is applied in its own
    /// write batch.
    pub fn changes_snapshots(&self) -> bool {
        matches!(
            self,
            Effect::CreateSnapshot { .. } | Effect::ForkCollection(_) | Effect::DropSnapshot { .. }
        )
    }

    /// Returns the write's timestamp if this change inserts, modifies or deletes a document.
    pub fn row_revision(&self) -> Option<Timestamp> {
        match self {
            Effect::InsertRow { revision, .. }
            | Effect::ReplaceRow { revision, .. }
            | Effect::UpdateRow { revision, .. }
            | Effect::DeleteRow { revision, .. } => Some(*revision),
            _ => None,
        }
    }

    /// Returns the existing row that this change modifies or deletes. Index builds rely on it to
    /// discard obsolete entries.
    pub fn changed_row(&self) -> Option<(CollectionId, &[u8])> {
        match self {
            Effect::ReplaceRow { collection, row_key, .. }
            | Effect::UpdateRow { collection, row_key, .. }
            | Effect::DeleteRow { collection, row_key, .. } => Some((*collection, row_key)),
            _ => None,
        }
    }

    /// Returns whether this change appears as an operation in a transaction's oplog entry.
    pub fn is_operation(&self) -> bool {
        let makes = matches!(self, Effect::CreateCollection { .. } | Effect::CreateIndex { .. });
        makes || self.row_revision().is_some()
    }

    /// Returns the collection that a rename replaces and drops, if any.
    pub fn other_collection(&self) -> Option<CollectionId> {
        match self {
            Effect::RenameCollection { drop_target, .. } => *drop_target,
            _ => None,
        }
    }

    /// Returns whether this change frees disk space, or is a small change that accompanies a
    /// deletion or allows eviction.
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
                | Effect::PriorVersion(_)
                | Effect::LayerContents(_)
                | Effect::RequireSelfContainedEntries
        )
    }

    /// Returns whether this change modifies the catalog, which may invalidate query plans.
    pub fn changes_catalog(&self) -> bool {
        match self {
            Effect::CreateCollection { .. }
            | Effect::DropCollection { .. }
            | Effect::RenameCollection { .. }
            | Effect::ModifyCollection { .. }
            | Effect::SetSearchIndexes { .. }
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
            | Effect::IndexEntries { .. }
            | Effect::RecordStatements { .. }
            | Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::RemoveSession { .. }
            | Effect::PriorVersion(_)
            | Effect::LayerContents(_)
            | Effect::RaiseFormat(_)
            | Effect::RequireSelfContainedEntries
            | Effect::Noop { .. } => false,
        }
    }
}
