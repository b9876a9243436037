//! The collection names and index specifications recorded in a log entry for oplog readers.
//!
//! Logged changes refer to collections and indexes by id, which a later reader could not resolve
//! after a rename or drop. Applying an entry ignores the names.

use super::MalformedRecord;
use crate::{Catalog, Collection, CollectionId, Effect, IndexId, Namespace, TimeSeries};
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
    fn of(collection: &Collection) -> CollectionName {
        let series_fields = collection
            .time_series()
            .map(|series| (series.time_field.to_owned(), series.meta_field.map(str::to_owned)));
        let is_view = collection.is_view() || series_fields.is_some();
        CollectionName {
            id: collection.id,
            uuid: if is_view { NO_UUID } else { collection.uuid },
            namespace: collection.namespace.clone(),
            series_fields,
        }
    }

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
    /// Sorted by id, because the entry that drops a database can name hundreds of thousands.
    collections: Vec<CollectionName>,
    /// The specifications of the indexes that the log entry drops or finishes building.
    pub indexes: Vec<(IndexId, DocBuf)>,
}

/// Minimum encoded size of a collection name: id, UUID and two lengths.
const COLLECTION_BYTES_MIN: usize = 22;
const INDEX_BYTES_MIN: usize = 9;

impl EntryNames {
    /// Keeps the first name of each collection.
    pub fn new(
        mut collections: Vec<CollectionName>,
        indexes: Vec<(IndexId, DocBuf)>,
    ) -> EntryNames {
        collections.sort_by_key(|name| name.id);
        collections.dedup_by_key(|name| name.id);
        EntryNames { collections, indexes }
    }

    pub fn of(effects: &[Effect], catalog: &Catalog) -> EntryNames {
        let ids =
            effects.iter().flat_map(|effect| [effect.collection(), effect.other_collection()]);
        let collections = distinct(ids.flatten())
            .into_iter()
            .filter_map(|id| Some(CollectionName::of(catalog.collection(id)?)));

        let mut indexes = Vec::new();
        for effect in effects {
            if let Effect::DropIndex { collection, index }
            | Effect::IndexReady { collection, index } = effect
                && let Some(index) = catalog.collection(*collection).and_then(|c| c.index(*index))
            {
                indexes.push((index.id, index.spec.document.clone()));
            }
        }
        EntryNames { collections: collections.collect(), indexes }
    }

    /// Adds the names of the collections that the given changes create, since other log entries of
    /// the same transaction may refer to them.
    #[must_use]
    pub fn with_created(mut self, effects: &[Effect]) -> EntryNames {
        for effect in effects {
            if let Effect::CreateCollection { id, uuid, namespace, .. } = effect {
                let (id, uuid, namespace) = (*id, *uuid, namespace.clone());
                self.collections.push(CollectionName { id, uuid, namespace, series_fields: None });
            }
        }
        EntryNames::new(self.collections, self.indexes)
    }

    pub fn subset_for(&self, effects: &[Effect]) -> EntryNames {
        let ids = distinct(effects.iter().filter_map(Effect::collection));
        let collections = ids.into_iter().filter_map(|id| self.collection(id).cloned());
        EntryNames { collections: collections.collect(), indexes: Vec::new() }
    }

    /// Returns the names of the collections that the log entry refers to, excluding those that it creates.
    pub fn collections(&self) -> &[CollectionName] {
        &self.collections
    }

    pub fn collection(&self, id: CollectionId) -> Option<&CollectionName> {
        let position = self.collections.binary_search_by_key(&id, |name| name.id).ok()?;
        self.collections.get(position)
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
        Ok(EntryNames::new(collections, indexes))
    }
}

/// Returns the distinct ids in ascending order.
fn distinct(ids: impl Iterator<Item = CollectionId>) -> Vec<CollectionId> {
    let mut distinct = Vec::from_iter(ids);
    distinct.sort_unstable();
    distinct.dedup();
    distinct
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

#[cfg(test)]
mod tests {
    use super::{CollectionName, EntryNames};
    use crate::{CollectionId, Effect, Namespace};

    #[test]
    fn lookup_finds_the_first_name_in_any_order() {
        let ids = [9, 3, 3, 7, 9, 1, 4, 7].map(CollectionId);
        let all = Vec::from_iter(ids.iter().zip(1..).map(|(&id, position)| CollectionName {
            id,
            uuid: [position; 16],
            namespace: Namespace::new("db", "items").unwrap(),
            series_fields: None,
        }));
        let names = EntryNames::new(all.clone(), Vec::new());
        let subset = names.subset_for(&ids.map(|id| Effect::DropCollection { id })[..5]);

        for id in (0..11).map(CollectionId) {
            assert_eq!(names.collection(id), all.iter().find(|name| name.id == id));
            assert_eq!(subset.collection(id).is_some(), ids[..5].contains(&id));
        }
        assert_eq!(subset.collections().len(), 3);
    }
}
