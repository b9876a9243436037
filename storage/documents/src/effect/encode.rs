//! Encodes effects (row and catalog changes) as the payload of a log entry.
//!
//! The table uses the encodings of [`quire_records::codec`]: `len` for a length or count, `text` for a
//! string and `doc` for a BSON document.
//!
//! | part | bytes |
//! |---|---|
//! | version | u8, always 8 |
//! | wall clock | i64 |
//! | number of collection names | `len` |
//! | each name | id, UUID, database and collection as `text` |
//! | number of index specifications | `len` |
//! | each specification | id, `doc` |
//! | number of effects | `len` |
//! | cost of the index keys, unless zero | the tag `COMPUTATION_COST`, then `len` |
//! | each effect | its type [`tag`], then its fields in the order of [`Effect`] |
//! | checksum | the CRC-32C of everything before it |
//!
//! The checksum lets followers skip validating documents that the leader has already validated.

use super::{Effect, Effects, ForkedCollection, PriorRow, TransactionPart, UpdatedRow};
use crate::FormatVersion;
use crate::session::{SessionKey, Statements, write_statements};
use crate::{CollectionId, IndexId};
use quire_bson::RawDoc;
use quire_keys::SESSION_BYTES;
use quire_log::{Bytes, Timestamp};
use quire_records::codec::BinaryWriter;

/// The type tag of each kind of logged change. A number is never reused.
pub(super) mod tag {
    pub(in crate::effect) const INSERT_ROW: u8 = 1;
    pub(in crate::effect) const REPLACE_ROW: u8 = 2;
    pub(in crate::effect) const DELETE_ROW: u8 = 3;
    pub(in crate::effect) const CREATE_COLLECTION: u8 = 4;
    pub(in crate::effect) const DROP_COLLECTION: u8 = 5;
    pub(in crate::effect) const RENAME_COLLECTION: u8 = 6;
    pub(in crate::effect) const MODIFY_COLLECTION: u8 = 7;
    pub(in crate::effect) const CREATE_INDEX: u8 = 8;
    // Tag 9 is unused.
    pub(in crate::effect) const INDEX_READY: u8 = 10;
    pub(in crate::effect) const DROP_INDEX: u8 = 11;
    pub(in crate::effect) const MODIFY_INDEX: u8 = 12;
    // Tag 13 is unused.
    pub(in crate::effect) const NOOP: u8 = 14;
    pub(in crate::effect) const RECORD_STATEMENTS: u8 = 15;
    pub(in crate::effect) const REMOVE_SESSION: u8 = 16;
    pub(in crate::effect) const UPDATE_ROW: u8 = 18;
    pub(in crate::effect) const PRE_IMAGE: u8 = 19;
    pub(in crate::effect) const DROP_DATABASE: u8 = 20;
    pub(in crate::effect) const STAGE_PART: u8 = 21;
    pub(in crate::effect) const PUBLISH_PARTS: u8 = 22;
    pub(in crate::effect) const CREATE_SNAPSHOT: u8 = 23;
    pub(in crate::effect) const FORK_COLLECTION: u8 = 24;
    pub(in crate::effect) const DROP_SNAPSHOT: u8 = 25;
    pub(in crate::effect) const INDEX_ENTRIES: u8 = 26;
    pub(in crate::effect) const SET_SEARCH_INDEXES: u8 = 27;
    pub(in crate::effect) const RAISE_FORMAT: u8 = 28;
    pub(in crate::effect) const PRIOR_VERSION: u8 = 29;
    pub(in crate::effect) const LAYER_CONTENTS: u8 = 30;
    /// Precedes the effects, and is not one of them.
    pub(in crate::effect) const COMPUTATION_COST: u8 = 31;
    pub(in crate::effect) const REQUIRE_SELF_CONTAINED_ENTRIES: u8 = 32;
}

impl Effects {
    pub fn encode(&self) -> Bytes {
        self.encode_as(FormatVersion::FIRST)
    }

    pub fn encode_as(&self, version: FormatVersion) -> Bytes {
        let bytes: usize = self.effects.iter().map(Effect::encoded_bytes).sum();
        let bytes = bytes.saturating_add(self.names.encoded_bytes());
        let mut out = BinaryWriter::with_capacity(32_usize.saturating_add(bytes));
        out.u8(self.raised_format().unwrap_or(version).to_byte());
        out.i64(self.wall_millis);
        self.names.write(&mut out);
        out.len(self.effects.len());
        if self.computation_cost > 0 {
            out.u8(tag::COMPUTATION_COST);
            out.len(self.computation_cost);
        }
        for effect in &self.effects {
            write(&mut out, effect);
        }
        out.finish_with_checksum().into()
    }

    /// Returns the total size of the updated documents for which the entry logs only a diff.
    pub fn omitted_bytes(&self) -> usize {
        self.effects.iter().map(Effect::omitted_bytes).fold(0, usize::saturating_add)
    }
}

impl Effect {
    /// Returns the size of the updated document if only its diff is logged, and zero otherwise.
    pub fn omitted_bytes(&self) -> usize {
        match self {
            Effect::UpdateRow { row: UpdatedRow::Patched { bytes, .. }, .. } => *bytes,
            _ => 0,
        }
    }

    /// Estimates the encoded size, for limiting batch sizes.
    pub fn encoded_bytes(&self) -> usize {
        const FIXED: usize = 32;
        let more = match self {
            Effect::InsertRow { doc, partial, .. } => doc.as_bytes().len() + 4 * partial.len(),
            Effect::ReplaceRow { row_key, doc, partial, .. } => {
                row_key.len() + doc.as_bytes().len() + 4 * partial.len()
            }
            Effect::UpdateRow { row_key, difference, partial, row, .. } => {
                let document = match row {
                    UpdatedRow::Full { doc, .. } => doc.as_bytes(),
                    UpdatedRow::Patched { id, .. } => id.as_bytes(),
                };
                let documents = difference.as_bytes().len() + document.len();
                row_key.len() + documents + 4 * partial.len()
            }
            Effect::DeleteRow { row_key, id, .. } => {
                row_key.len() + id.as_ref().map_or(0, |id| id.as_bytes().len())
            }
            Effect::PriorVersion(prior) => prior.indexed.as_bytes().len(),
            Effect::LayerContents(contents) => contents.encoded_bytes(),
            Effect::PreImage { doc, .. } => doc.as_bytes().len(),
            Effect::DropDatabase { name } => name.len(),
            Effect::CreateCollection { options, .. } => 256 + options.as_bytes().len(),
            Effect::RenameCollection { .. } => 256,
            Effect::CreateSnapshot { name, collections, .. } => name.len() + 4 * collections.len(),
            Effect::ForkCollection(forked) => 256 + forked.snapshot.len(),
            Effect::DropSnapshot { name } => name.len(),
            Effect::ModifyCollection { options: doc, .. }
            | Effect::SetSearchIndexes { indexes: doc, .. }
            | Effect::CreateIndex { spec: doc, .. }
            | Effect::ModifyIndex { spec: doc, .. }
            | Effect::Noop { note: doc } => doc.as_bytes().len(),
            Effect::IndexEntries { entries, .. } => entries.encoded_bytes(),
            Effect::RecordStatements { statements, .. } => {
                SESSION_BYTES + statements.iter().map(Statements::encoded_bytes).sum::<usize>()
            }
            Effect::StagePart(_) => SESSION_BYTES + 5 * 8,
            Effect::RemoveSession { .. } => SESSION_BYTES,
            Effect::PublishParts { .. }
            | Effect::DropCollection { .. }
            | Effect::IndexReady { .. }
            | Effect::RaiseFormat(_)
            | Effect::RequireSelfContainedEntries
            | Effect::DropIndex { .. } => 0,
        };
        FIXED + more
    }
}

fn write(out: &mut BinaryWriter, effect: &Effect) {
    match effect {
        Effect::InsertRow { collection, revision, doc, partial } => {
            head(out, tag::INSERT_ROW, *collection);
            write_document(out, *revision, doc.as_raw(), partial);
        }
        Effect::ReplaceRow { collection, row_key, revision, doc, partial, before } => {
            head(out, tag::REPLACE_ROW, *collection);
            out.bytes(row_key);
            write_document(out, *revision, doc.as_raw(), partial);
            write_optional(out, *before, write_prior);
        }
        Effect::UpdateRow { collection, row_key, revision, difference, partial, row } => {
            head(out, tag::UPDATE_ROW, *collection);
            out.bytes(row_key);
            write_document(out, *revision, difference.as_raw(), partial);
            write_updated(out, row);
        }
        Effect::DeleteRow { collection, row_key, revision, id, before } => {
            head(out, tag::DELETE_ROW, *collection);
            out.bytes(row_key);
            out.revision(*revision);
            write_optional(out, id.as_ref(), BinaryWriter::doc);
            write_optional(out, *before, write_prior);
        }
        Effect::PriorVersion(prior) => {
            out.u8(tag::PRIOR_VERSION);
            write_prior(out, prior.row);
            out.raw(prior.indexed.as_bytes());
        }
        Effect::LayerContents(contents) => {
            out.u8(tag::LAYER_CONTENTS);
            contents.write(out);
        }
        Effect::PreImage { collection, doc } => {
            head(out, tag::PRE_IMAGE, *collection);
            out.raw(doc.as_bytes());
        }
        Effect::CreateCollection { id, namespace, uuid, options, layout, id_index } => {
            head(out, tag::CREATE_COLLECTION, *id);
            out.namespace(namespace);
            out.raw(uuid);
            out.doc(options);
            out.u8(layout.tag());
            out.index(*id_index);
        }
        Effect::DropCollection { id } => head(out, tag::DROP_COLLECTION, *id),
        Effect::DropDatabase { name } => {
            out.u8(tag::DROP_DATABASE);
            out.text(name);
        }
        Effect::RenameCollection { id, to, drop_target } => {
            head(out, tag::RENAME_COLLECTION, *id);
            out.namespace(to);
            write_optional(out, *drop_target, BinaryWriter::collection);
        }
        Effect::SetSearchIndexes { id, indexes } => {
            head(out, tag::SET_SEARCH_INDEXES, *id);
            out.doc(indexes);
        }
        Effect::ModifyCollection { id, options } => {
            head(out, tag::MODIFY_COLLECTION, *id);
            out.doc(options);
        }
        Effect::CreateIndex { collection, id, spec } => {
            index_head(out, tag::CREATE_INDEX, *collection, *id);
            out.doc(spec);
        }
        Effect::IndexEntries { collection, index, entries } => {
            index_head(out, tag::INDEX_ENTRIES, *collection, *index);
            entries.write(out);
        }
        Effect::IndexReady { collection, index } => {
            index_head(out, tag::INDEX_READY, *collection, *index);
        }
        Effect::DropIndex { collection, index } => {
            index_head(out, tag::DROP_INDEX, *collection, *index);
        }
        Effect::ModifyIndex { collection, index, spec } => {
            index_head(out, tag::MODIFY_INDEX, *collection, *index);
            out.doc(spec);
        }
        Effect::RecordStatements { session, txn_number, revision, statements } => {
            session_head(out, tag::RECORD_STATEMENTS, session);
            out.i64(*txn_number);
            out.revision(*revision);
            write_statements(out, statements);
        }
        Effect::StagePart(part) => write_part(out, part),
        Effect::PublishParts { parts } => {
            out.u8(tag::PUBLISH_PARTS);
            out.u32(*parts);
        }
        Effect::RemoveSession { session, revision } => {
            session_head(out, tag::REMOVE_SESSION, session);
            out.revision(*revision);
        }
        Effect::CreateSnapshot { name, collections, free } => {
            out.u8(tag::CREATE_SNAPSHOT);
            out.text(name);
            out.len(collections.len());
            collections.iter().for_each(|id| out.collection(*id));
            out.collection(free.collection);
            out.index(free.index);
        }
        Effect::ForkCollection(ForkedCollection {
            snapshot,
            from,
            id,
            namespace,
            uuid,
            id_index,
        }) => {
            head(out, tag::FORK_COLLECTION, *id);
            out.text(snapshot);
            out.collection(*from);
            out.namespace(namespace);
            out.raw(uuid);
            out.index(*id_index);
        }
        Effect::DropSnapshot { name } => {
            out.u8(tag::DROP_SNAPSHOT);
            out.text(name);
        }
        Effect::RaiseFormat(version) => {
            out.u8(tag::RAISE_FORMAT);
            out.u32(version.0.into());
        }
        Effect::RequireSelfContainedEntries => out.u8(tag::REQUIRE_SELF_CONTAINED_ENTRIES),
        Effect::Noop { note } => {
            out.u8(tag::NOOP);
            out.doc(note);
        }
    }
}

fn head(out: &mut BinaryWriter, tag: u8, collection: CollectionId) {
    out.u8(tag);
    out.collection(collection);
}

fn index_head(out: &mut BinaryWriter, tag: u8, collection: CollectionId, index: IndexId) {
    head(out, tag, collection);
    out.index(index);
}

fn session_head(out: &mut BinaryWriter, tag: u8, session: &SessionKey) {
    out.u8(tag);
    out.raw(&session.to_bytes());
}

fn write_part(out: &mut BinaryWriter, part: &TransactionPart) {
    session_head(out, tag::STAGE_PART, &part.session);
    out.i64(part.txn_number);
    out.revision(part.commit);
    out.u64(part.effects_before);
    out.u64(part.operations_before);
    out.revision(part.time_before);
}

/// Encodes an updated document: a flag for whether it is logged in full, then either the document
/// or the data needed to rebuild it from a diff.
fn write_updated(out: &mut BinaryWriter, row: &UpdatedRow) {
    match row {
        UpdatedRow::Full { doc, before } => {
            out.flag(true);
            out.raw(doc.as_bytes());
            write_prior(out, *before);
        }
        UpdatedRow::Patched { seen, bytes, id, .. } => {
            out.flag(false);
            out.revision(*seen);
            out.len(*bytes);
            out.doc(id);
        }
    }
}

fn write_document(
    out: &mut BinaryWriter,
    revision: Timestamp,
    doc: RawDoc<'_>,
    partial: &[IndexId],
) {
    out.revision(revision);
    out.raw(doc.as_bytes());
    write_indexes(out, partial);
}

fn write_prior(out: &mut BinaryWriter, PriorRow { bytes, inserted_at }: PriorRow) {
    out.len(bytes);
    out.revision(inserted_at);
}

fn write_optional<T>(
    out: &mut BinaryWriter,
    value: Option<T>,
    write: impl FnOnce(&mut BinaryWriter, T),
) {
    out.flag(value.is_some());
    if let Some(value) = value {
        write(out, value);
    }
}

fn write_indexes(out: &mut BinaryWriter, indexes: &[IndexId]) {
    out.len(indexes.len());
    for index in indexes {
        out.index(*index);
    }
}
