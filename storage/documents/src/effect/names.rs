//! The collection names and index specifications recorded in a log entry for oplog readers.
//!
//! Logged changes refer to collections and indexes by id, which a later reader could not resolve
//! after a rename or drop. Applying an entry ignores the names.

use super::MalformedRecord;
use crate::{Catalog, CollectionId, Effect, IndexId, Namespace, TimeSeries};
use quire_bson::DocBuf;
use quire_records::codec::{BinaryReader, BinaryWriter};

/// The placeholder UUID logged for views. Time series collections use it too, because MongoDB's
/// oplog shows them as views.
const NO_UUID: [u8; 16] = [0; 16];

/// A collection's id, UUID and name at the time a log entry was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CollectionName {
    pub id: CollectionId,
    /// The collection's UUID; all zeros for a view or time series.
    pub uuid: [u8; 16],
    pub namespace: Namespace,
    /// The time field and the meta field of a time series.
    pub series_fields: Option<(String, Option<String>)>,
}

impl CollectionName {
    pub fn time_series(&self) -> Option<TimeSeries<'_>> {
        let (time_field, meta_field) = self.series_fields.as_ref()?;
        Some(TimeSeries { time_field, meta_field: meta_field.as_deref() })
    }

    pub fn visible_uuid(&self) -> Option<&[u8; 16]> {
        Some(&self.uuid).filter(|uuid| **uuid != NO_UUID)
    }
}

/// The names of the collections and indexes that one log entry refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryNames {
    /// The names of the collections that the log entry refers to, excluding those that it creates.
    pub collections: Vec<CollectionName>,
    /// The specifications of the indexes that the log entry drops or finishes building.
    pub indexes: Vec<(IndexId, DocBuf)>,
}

/// Minimum encoded size of a collection name: id, UUID and two lengths.
const COLLECTION_BYTES_MIN: usize = 22;
const INDEX_BYTES_MIN: usize = 9;

impl EntryNames {
    pub fn of(effects: &[Effect], catalog: &Catalog) -> EntryNames {
        let mut names = EntryNames::default();
        for effect in effects {
            for id in [effect.collection(), effect.other_collection()].into_iter().flatten() {
                names.add(catalog, id);
            }
            if let Effect::DropIndex { collection, index }
            | Effect::IndexReady { collection, index } = effect
                && let Some(index) = catalog.collection(*collection).and_then(|c| c.index(*index))
            {
                names.indexes.push((index.id, index.spec.document.clone()));
            }
        }
        names
    }

    fn add(&mut self, catalog: &Catalog, id: CollectionId) {
        // A linear search suffices: an entry touches few collections, usually one.
        if self.collection(id).is_some() {
            return;
        }
        if let Some(known) = catalog.collection(id) {
            let series_fields = known
                .time_series()
                .map(|series| (series.time_field.to_owned(), series.meta_field.map(str::to_owned)));
            let is_view = known.is_view() || series_fields.is_some();
            let uuid = if is_view { NO_UUID } else { known.uuid };
            let namespace = known.namespace.clone();
            self.collections.push(CollectionName { id, uuid, namespace, series_fields });
        }
    }

    /// Adds the names of the collections that the given changes create, since other log entries of
    /// the same transaction may refer to them.
    pub fn add_created(&mut self, effects: &[Effect]) {
        for effect in effects {
            if let Effect::CreateCollection { id, uuid, namespace, .. } = effect
                && self.collection(*id).is_none()
            {
                let (id, uuid, namespace) = (*id, *uuid, namespace.clone());
                self.collections.push(CollectionName { id, uuid, namespace, series_fields: None });
            }
        }
    }

    pub fn subset_for(&self, effects: &[Effect]) -> EntryNames {
        let mut names = EntryNames::default();
        for id in effects.iter().filter_map(Effect::collection) {
            if names.collection(id).is_none() {
                names.collections.extend(self.collection(id).cloned());
            }
        }
        names
    }

    pub fn collection(&self, id: CollectionId) -> Option<&CollectionName> {
        self.collections.iter().find(|known| known.id == id)
    }

    pub fn index(&self, id: IndexId) -> Option<&DocBuf> {
        self.indexes.iter().find(|(known, _)| *known == id).map(|(_, spec)| spec)
    }

    pub(super) fn encoded_bytes(&self) -> usize {
        let collection = |known: &CollectionName| {
            let text = known.namespace.database().len() + known.namespace.collection().len();
            let fields = known.time_series().map_or(0, |series| {
                series.time_field.len() + series.meta_field.map_or(0, str::len) + 4
            });
            COLLECTION_BYTES_MIN + text + fields
        };
        let index = |(_, spec): &(IndexId, DocBuf)| 4 + spec.as_bytes().len();
        let collections: usize = self.collections.iter().map(collection).sum();
        2 + collections + self.indexes.iter().map(index).sum::<usize>()
    }

    pub(super) fn write(&self, out: &mut BinaryWriter) {
        out.len(self.collections.len());
        for CollectionName { id, uuid, namespace, series_fields } in &self.collections {
            out.collection(*id);
            out.raw(uuid);
            out.namespace(namespace);
            if *uuid == NO_UUID {
                write_series_fields(out, series_fields.as_ref());
            }
        }
        out.len(self.indexes.len());
        for (id, spec) in &self.indexes {
            out.index(*id);
            out.doc(spec);
        }
    }

    pub(super) fn read(input: &mut BinaryReader<'_>) -> Result<EntryNames, MalformedRecord> {
        let count = input.count(COLLECTION_BYTES_MIN)?;
        let collection = |input: &mut BinaryReader<'_>| {
            let (id, uuid) = (input.collection()?, input.array()?);
            let namespace = input.namespace()?;
            let series_fields = if uuid == NO_UUID { read_series_fields(input)? } else { None };
            Ok(CollectionName { id, uuid, namespace, series_fields })
        };
        let collections =
            (0..count).map(|_| collection(input)).collect::<Result<Vec<_>, MalformedRecord>>()?;
        let count = input.count(INDEX_BYTES_MIN)?;
        let index = |input: &mut BinaryReader<'_>| Ok((input.index()?, input.doc()?));
        let indexes =
            (0..count).map(|_| index(input)).collect::<Result<Vec<_>, MalformedRecord>>()?;
        Ok(EntryNames { collections, indexes })
    }
}

fn write_series_fields(out: &mut BinaryWriter, fields: Option<&(String, Option<String>)>) {
    out.flag(fields.is_some());
    let Some((time_field, meta_field)) = fields else { return };
    out.text(time_field);
    out.flag(meta_field.is_some());
    if let Some(meta_field) = meta_field {
        out.text(meta_field);
    }
}

fn read_series_fields(
    input: &mut BinaryReader<'_>,
) -> Result<Option<(String, Option<String>)>, MalformedRecord> {
    if !input.flag()? {
        return Ok(None);
    }
    let time_field = input.text()?.to_owned();
    let meta_field = if input.flag()? { Some(input.text()?.to_owned()) } else { None };
    Ok(Some((time_field, meta_field)))
}
