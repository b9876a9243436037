//! What an entry of the log does to the documents.
//!
//! Owns the list of effects. The leader has evaluated the command and checked every constraint
//! before it proposes an effect, so applying one needs no decision: it names ids, final documents
//! and revisions, never filters or operators. Effects are only ever added at the end of the format;
//! a node that meets one it does not know stalls instead of guessing.
//!
//! A transaction is one entry: its effects in the order in which its statements made them, in as many
//! collections as they are, each with a revision of its own, and behind them the
//! [`Effect::RecordStatements`] of its session, whose one result is
//! [`crate::StatementResult::Committed`]. [`Effects::commits`] tells such an entry from one that a command
//! wrote. One that was not committed leaves nothing in the log.
//!
//! One that is too large for an entry is cut into parts, which follow each other in the log with nothing
//! between them. Each ends with an [`Effect::StagePart`] and waits in the state, where nobody sees it. The
//! entry behind the last one commits: all parts take effect with its [`Effect::PublishParts`]. If anything
//! else comes next, such as the term of another leader, the transaction was lost on its way, and its parts
//! are dropped. Nobody has to decide that, or to remember it.
//!
//! ```text
//!  log    │ 7: part, rows a b │ 8: part, rows c d │ 9: commit │      │ 7: part │ 8: a term begins │
//!  state  │ 7 waits           │ 7, 8 wait         │ a b c d   │      │ 7 waits │ as before        │
//! ```

mod decode;
mod document;
mod encode;
mod forked;
mod names;
mod part;
#[cfg(test)]
mod tests;
mod updating;

use crate::session::{SessionKey, Statements, is_commit};
use crate::{CollectionId, IndexId, Layout, Namespace, NextIds};
use quire_bson::{DocBuf, RawDoc};
use quire_log::Timestamp;
use std::sync::Arc;

pub use crate::codec::Malformed;
pub use document::SharedDoc;
pub use forked::ForkedCollection;
pub use names::{CollectionName, EntryNames};
pub use part::TransactionPart;
pub use updating::{LeftOutFrom, RowDifference, UpdatedRow, id_alone};

/// The payload of an entry of kind [`quire_log::EntryKind::Effects`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// The leader's clock when it planned, milliseconds since the epoch. Shown in the oplog.
    pub wall_millis: i64,
    /// For the oplog's readers.
    pub names: EntryNames,
    pub effects: Vec<Effect>,
}

impl Effects {
    /// The session and number of the transaction that the entry commits, if it is one's.
    pub fn commits(&self) -> Option<(&SessionKey, i64)> {
        match self.effects.last()? {
            Effect::RecordStatements { session, number, statements, .. } => {
                is_commit(statements).then_some((session, *number))
            }
            _ => None,
        }
    }

    /// Where the entry stands in a transaction that takes several, if it is a part of one.
    pub fn part(&self) -> Option<&TransactionPart> {
        match self.effects.last()? {
            Effect::StagePart(part) => Some(part),
            _ => None,
        }
    }

    /// The document of the [`Effect::KeepImage`] that precedes the effect at `position`.
    pub fn image_before(&self, position: usize) -> Option<RawDoc<'_>> {
        match self.effects.get(position.checked_sub(1)?)? {
            Effect::KeepImage { doc, .. } => Some(doc.as_raw()),
            _ => None,
        }
    }

    /// Whether the entry is about saved states. It writes no rows then, for what is saved is what was stored before.
    pub fn changes_states(&self) -> bool {
        let writes_no_rows = |effect: &Effect| {
            effect.changes_catalog() || matches!(effect, Effect::DropDatabase { .. })
        };
        self.effects.last().is_some_and(Effect::changes_states)
            && self.effects.iter().all(writes_no_rows)
    }

    /// How many entries right before this one take effect with it, if it commits a transaction that takes
    /// several.
    pub fn published_parts(&self) -> Option<u32> {
        match self.effects.first()? {
            Effect::PublishParts { parts } => Some(*parts),
            _ => None,
        }
    }
}

/// What an effect tells of the row that it takes away, so that a collection without more indexes need
/// not look at it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PriorRow {
    /// The length of its document.
    pub bytes: usize,
    pub arrival: Timestamp,
}

/// One change. `partial` names the partial indexes whose filter the new document satisfies, because
/// filters are not evaluated below the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A row that was not there before.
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
    /// A row that is there, changed in some places by an update. `difference` tells which, in the form of
    /// [`quire_bson::difference`].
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
    /// The document that the effect behind this one changes or takes away, as it was; before a change of
    /// options, the `collMod` request and the previous options. It changes nothing and stays in the log alone, for change streams that want to
    /// tell of it.
    KeepImage {
        collection: CollectionId,
        doc: SharedDoc,
    },
    /// From here on the order of arrival is noted in a collection that is keyed by `_id`, because the
    /// next row does not have the greatest key. Of the rows that are there those in `earlier` are noted
    /// as well, each with its arrival; if others are left, they have keys from the first to the last of
    /// `unnoted`. Once more, with the same `since`, it notes the last of those.
    NoteArrivals {
        collection: CollectionId,
        since: Timestamp,
        earlier: Vec<(Vec<u8>, Timestamp)>,
        unnoted: Option<(Vec<u8>, Vec<u8>)>,
    },
    /// A collection or view. `id_index` is the id of its index on `_id`; views leave it unused.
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
    /// A database is gone, with the last of its collections before this. For the oplog's readers.
    DropDatabase {
        name: Arc<str>,
    },
    /// Gives a collection another name; `drop_target` is the collection that had it.
    RenameCollection {
        id: CollectionId,
        to: Namespace,
        drop_target: Option<CollectionId>,
    },
    /// Replaces a collection's options as a whole.
    ModifyCollection {
        id: CollectionId,
        options: DocBuf,
    },
    /// An index that writers maintain from now on and readers do not use yet.
    CreateIndex {
        collection: CollectionId,
        id: IndexId,
        spec: DocBuf,
    },
    /// One chunk of a background build: indexes those rows whose revision still is the one the
    /// builder read. Any other row was indexed by the writer that changed it.
    IndexRows {
        collection: CollectionId,
        index: IndexId,
        rows: Vec<(Vec<u8>, Timestamp)>,
    },
    /// The build is complete.
    IndexReady {
        collection: CollectionId,
        index: IndexId,
    },
    DropIndex {
        collection: CollectionId,
        index: IndexId,
    },
    /// Replaces an index's specification; its name and key stay what they were.
    ModifyIndex {
        collection: CollectionId,
        index: IndexId,
        spec: DocBuf,
    },
    /// What statements of a numbered command did, from which its retries are answered. Stands in
    /// the entry of the very writes it tells of. A higher number ends the record of the one before.
    RecordStatements {
        session: SessionKey,
        number: i64,
        /// That of the last write.
        revision: Timestamp,
        statements: Vec<Statements>,
    },
    /// What stands before it in the entry is a part of a transaction, and waits for its end.
    StagePart(TransactionPart),
    /// The parts of a transaction take effect: so many entries, which are those right before this one. It is the
    /// first effect of its entry.
    PublishParts {
        parts: u32,
    },
    /// Forgets a session's record, unless it was written again after this revision.
    ForgetSession {
        session: SessionKey,
        revision: Timestamp,
    },
    /// Saves collections as they are, under a name that no saved state has. The layers that they are written in from
    /// then on get ids from `free` on.
    SaveState {
        name: Arc<str>,
        collections: Vec<CollectionId>,
        free: NextIds,
    },
    /// A collection that begins as one was saved.
    ForkCollection(ForkedCollection),
    /// Forgets a saved state.
    ForgetState {
        name: Arc<str>,
    },
    /// Nothing but a place in the log, for waiting on and for the oplog's notes.
    Noop {
        note: DocBuf,
    },
}

impl Effect {
    /// The collection the effect changes, if it is one.
    pub fn collection(&self) -> Option<CollectionId> {
        match self {
            Effect::InsertRow { collection, .. }
            | Effect::ReplaceRow { collection, .. }
            | Effect::UpdateRow { collection, .. }
            | Effect::DeleteRow { collection, .. }
            | Effect::KeepImage { collection, .. }
            | Effect::NoteArrivals { collection, .. }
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
            | Effect::ForgetSession { .. }
            | Effect::SaveState { .. }
            | Effect::ForgetState { .. }
            | Effect::Noop { .. } => None,
        }
    }

    /// Whether it is about saved states. An entry that has such an effect ends with one, and is applied apart from all
    /// others.
    pub fn changes_states(&self) -> bool {
        matches!(
            self,
            Effect::SaveState { .. } | Effect::ForkCollection(_) | Effect::ForgetState { .. }
        )
    }

    /// When a row was written, if the effect writes one.
    pub fn row_revision(&self) -> Option<Timestamp> {
        match self {
            Effect::InsertRow { revision, .. }
            | Effect::ReplaceRow { revision, .. }
            | Effect::UpdateRow { revision, .. }
            | Effect::DeleteRow { revision, .. } => Some(*revision),
            _ => None,
        }
    }

    /// Whether it is an operation in the oplog, as an effect of a transaction.
    pub fn is_operation(&self) -> bool {
        let makes = matches!(self, Effect::CreateCollection { .. } | Effect::CreateIndex { .. });
        makes || self.row_revision().is_some()
    }

    /// The second collection of an effect that has two.
    pub fn other_collection(&self) -> Option<CollectionId> {
        match self {
            Effect::RenameCollection { drop_target, .. } => *drop_target,
            _ => None,
        }
    }

    /// Whether it belongs to giving space back: what it takes is little, and gone with what it deletes.
    pub fn gives_space(&self) -> bool {
        matches!(
            self,
            Effect::DeleteRow { .. }
                | Effect::KeepImage { .. }
                | Effect::DropCollection { .. }
                | Effect::DropDatabase { .. }
                | Effect::DropIndex { .. }
                | Effect::RecordStatements { .. }
                | Effect::ForgetSession { .. }
                | Effect::ForgetState { .. }
        )
    }

    /// True when the effect changes the catalogue, so that plans made before it may not hold.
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
            | Effect::SaveState { .. }
            | Effect::ForkCollection(_)
            | Effect::ForgetState { .. } => true,
            Effect::InsertRow { .. }
            | Effect::ReplaceRow { .. }
            | Effect::UpdateRow { .. }
            | Effect::DeleteRow { .. }
            | Effect::KeepImage { .. }
            | Effect::DropDatabase { .. }
            | Effect::NoteArrivals { .. }
            | Effect::IndexRows { .. }
            | Effect::RecordStatements { .. }
            | Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::ForgetSession { .. }
            | Effect::Noop { .. } => false,
        }
    }
}
