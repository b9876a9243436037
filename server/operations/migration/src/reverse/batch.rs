//! Collects the writes in Quire's log entries into a batch for MongoDB.

use super::documents::DocumentWrites;
use super::measurements::MeasurementWrites;
use super::principals::ChangedPrincipal;
use crate::error::fatal;
use crate::principals::{PrincipalType, principal_id};
use quire_bson::{DocBuf, RawDoc};
use quire_documents::{CollectionName, Effect, Effects, Namespace, UpdatedRow};
use quire_errors::Result;
use std::collections::{BTreeMap, BTreeSet};

/// The writes that have been read from Quire's log but not yet sent to MongoDB.
#[derive(Default)]
pub(super) struct ReverseBatch {
    pub(super) documents: BTreeMap<Namespace, DocumentWrites>,
    pub(super) measurements: BTreeMap<Namespace, MeasurementWrites>,
    pub(super) principals: BTreeSet<ChangedPrincipal>,
    /// The approximate total size of the changed documents.
    pub(super) bytes: usize,
}

impl ReverseBatch {
    pub(super) fn add_principal(&mut self, kind: PrincipalType, write: LoggedWrite<'_>) {
        if let Some(id) = principal_id(write.key()) {
            self.principals.insert(ChangedPrincipal { kind, id });
        }
    }

    pub(super) fn add_write(
        &mut self,
        collection: &CollectionName,
        logged: LoggedEffect<'_>,
        write: LoggedWrite<'_>,
    ) -> Result<()> {
        self.bytes += logged.effect().encoded_bytes() + logged.effect().omitted_bytes();

        let namespace = collection.namespace.clone();
        match &collection.series_fields {
            Some((time_field, meta_field)) => self
                .measurements
                .entry(namespace)
                .or_insert_with(|| MeasurementWrites::new(time_field.clone(), meta_field.clone()))
                .add(logged.pre_image(), write),
            None => self.documents.entry(namespace).or_default().add(write),
        }
    }
}

/// One change in Quire's log, with access to the names and pre-images stored in its log entry.
#[derive(Clone, Copy)]
pub(super) struct LoggedEffect<'a> {
    pub(super) entry: &'a Effects,
    index: usize,
}

impl<'a> LoggedEffect<'a> {
    pub(super) fn all_in(entry: &'a Effects) -> impl Iterator<Item = LoggedEffect<'a>> {
        (0..entry.effects.len()).map(move |index| LoggedEffect { entry, index })
    }

    pub(super) fn effect(self) -> &'a Effect {
        &self.entry.effects[self.index]
    }

    /// Returns the document or collection options before the change, if the log entry has them.
    pub(super) fn pre_image(self) -> Option<RawDoc<'a>> {
        self.entry.image_before(self.index)
    }

    /// Returns the name that the affected collection had when the change was logged.
    pub(super) fn collection(self) -> Result<&'a CollectionName> {
        let name = self.effect().collection().and_then(|id| self.entry.names.collection(id));
        name.ok_or_else(|| fatal("a log entry does not name its collection"))
    }

    /// Returns the change as a document write, or `None` if it is another kind of change.
    pub(super) fn as_write(self) -> Option<LoggedWrite<'a>> {
        Some(match self.effect() {
            Effect::InsertRow { doc, .. } => LoggedWrite::Insert(doc.as_raw()),
            Effect::ReplaceRow { doc, .. }
            | Effect::UpdateRow { row: UpdatedRow::Full { doc, .. }, .. } => {
                LoggedWrite::Replace(doc.as_raw())
            }
            Effect::UpdateRow { difference, row: UpdatedRow::Patched { id, .. }, .. } => {
                LoggedWrite::Patch { id: id.as_raw(), diff: difference.as_raw() }
            }
            Effect::DeleteRow { id, .. } => {
                LoggedWrite::Delete { id: id.as_ref().map_or(RawDoc::EMPTY, DocBuf::as_raw) }
            }
            _ => return None,
        })
    }
}

/// A write to one document, as Quire's log records it.
#[derive(Clone, Copy)]
pub(super) enum LoggedWrite<'a> {
    Insert(RawDoc<'a>),
    Replace(RawDoc<'a>),
    Patch { id: RawDoc<'a>, diff: RawDoc<'a> },
    Delete { id: RawDoc<'a> },
}

impl<'a> LoggedWrite<'a> {
    /// Returns a document whose `_id` field identifies the target of the write.
    pub(super) fn key(self) -> RawDoc<'a> {
        match self {
            LoggedWrite::Insert(doc) | LoggedWrite::Replace(doc) => doc,
            LoggedWrite::Patch { id, .. } | LoggedWrite::Delete { id } => id,
        }
    }

    pub(super) fn is_insert(self) -> bool {
        matches!(self, LoggedWrite::Insert(_))
    }
}
