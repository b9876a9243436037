//! The on-disk encoding of a collection's catalog entry.
//!
//! Format 2 adds the stacks of copy-on-write layers that named snapshots create. `len` is a varint,
//! `text` is length-prefixed, and `doc` is BSON.
//!
//! | field | encoding |
//! |---|---|
//! | format | u8: 1, 2 or 3 |
//! | id, database, name, uuid | u32, `text`, `text`, 16 bytes |
//! | layout, version | u8, u64 |
//! | options | `doc` |
//! | number of indexes | `len` |
//! | each index: id, state, storage, multikey, specification | u32, u8, u8, u32, `doc` |
//! | format 2: number of stacks; each: is an index, id, layer ids | `len`; flag, u32, `len` and u32s |
//! | format 3: as format 2, then the search indexes | `doc` |
//! | format 4: as format 3, then the bound on a document's size | u32 |
//!
//! A separate record holds the next free collection and index ids: a format byte and two u32.

use super::{
    Catalog, Collection, DerivedCache, Index, IndexState, IndexStorage, IndexUses, Layout,
    NamedSnapshot, NextIds,
};
use crate::layers::{KeyLayer, Layers};
use crate::{CollectionId, Namespace};
use quire_keys::IndexSpec;
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};
use std::collections::BTreeMap;
use std::sync::Arc;

const FORMAT: u8 = 1;
const FORMAT_WITH_LAYERS: u8 = 2;
const FORMAT_WITH_SEARCH: u8 = 3;
const FORMAT_WITH_DOCUMENT_BOUND: u8 = 4;

/// The first fields of a collection's record.
struct Header {
    format: u8,
    id: CollectionId,
    namespace: Namespace,
}

impl Header {
    fn read(input: &mut BinaryReader<'_>) -> Result<Header, MalformedRecord> {
        let format = input.u8()?;
        if !(FORMAT..=FORMAT_WITH_DOCUMENT_BOUND).contains(&format) {
            return Err(MalformedRecord::Format(format));
        }
        Ok(Header { format, id: input.collection()?, namespace: input.namespace()? })
    }
}

impl Collection {
    fn oldest_sufficient_format(&self) -> u8 {
        if self.document_bytes_bound != Collection::INITIAL_DOCUMENT_BYTES_BOUND {
            FORMAT_WITH_DOCUMENT_BOUND
        } else if !self.search_indexes.as_raw().is_empty() {
            FORMAT_WITH_SEARCH
        } else if !self.layers.is_empty() {
            FORMAT_WITH_LAYERS
        } else {
            FORMAT
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = BinaryWriter::with_capacity(256);
        let format = self.oldest_sufficient_format();
        out.u8(format);
        out.collection(self.id);
        out.namespace(&self.namespace);
        out.raw(&self.uuid);
        out.u8(self.layout.tag());
        out.u64(self.version);
        out.doc(&self.options);
        out.len(self.indexes.len());
        for index in &self.indexes {
            out.index(index.id);
            out.u8(state_tag(index.state));
            out.u8(storage_tag(index.storage));
            out.u32(index.multikey);
            out.doc(&index.spec.document);
        }
        if format >= FORMAT_WITH_LAYERS {
            write_layers(&mut out, &self.layers);
        }
        if format >= FORMAT_WITH_SEARCH {
            out.doc(&self.search_indexes);
        }
        if format >= FORMAT_WITH_DOCUMENT_BOUND {
            out.u32(self.document_bytes_bound);
        }
        out.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Collection, MalformedRecord> {
        let mut input = BinaryReader::new(bytes);
        let Header { format, id, namespace } = Header::read(&mut input)?;
        let mut collection = Collection {
            id,
            namespace,
            uuid: input.array()?,
            layout: Layout::from_tag(input.u8()?)?,
            version: input.u64()?,
            layers: Layers::new(),
            options: Arc::new(input.doc()?),
            indexes: Vec::new(),
            search_indexes: Default::default(),
            document_bytes_bound: Collection::INITIAL_DOCUMENT_BYTES_BOUND,
            derived: DerivedCache::default(),
            local_state: DerivedCache::default(),
        };
        for _ in 0..input.count(15)? {
            let index = Index {
                id: input.index()?,
                collection: id,
                state: state_from(input.u8()?)?,
                storage: storage_from(input.u8()?)?,
                multikey: input.u32()?,
                spec: Arc::new(read_spec(&mut input)?),
                uses: IndexUses::for_loaded_index(),
            };
            collection.indexes.push(Arc::new(index));
        }
        if format >= FORMAT_WITH_LAYERS {
            collection.layers = read_layers(&mut input)?;
        }
        if format >= FORMAT_WITH_SEARCH {
            collection.search_indexes = Arc::new(input.doc()?);
        }
        if format >= FORMAT_WITH_DOCUMENT_BOUND {
            collection.document_bytes_bound = input.u32()?;
        }
        input.end()?;
        Ok(collection)
    }
}

impl NextIds {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut out = BinaryWriter::with_capacity(9);
        out.u8(FORMAT);
        out.collection(self.collection);
        out.index(self.index);
        out.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<NextIds, MalformedRecord> {
        let mut input = BinaryReader::new(bytes);
        check_format(&mut input)?;
        let ids = NextIds { collection: input.collection()?, index: input.index()? };
        input.end()?;
        Ok(ids)
    }
}

impl Catalog {
    /// Starts to load a stored catalog. Call `load_collection` for each record, and then `rebuild_layer_map`.
    pub(crate) fn without_collections(
        ids: NextIds,
        snapshots: BTreeMap<Arc<str>, Arc<NamedSnapshot>>,
    ) -> Catalog {
        Catalog { ids, snapshots, ..Catalog::default() }
    }

    /// Adds a stored collection, whose memory counts for its database. Returns its id.
    pub(crate) fn load_collection(
        &mut self,
        record: &[u8],
    ) -> Result<CollectionId, MalformedRecord> {
        let header = Header::read(&mut BinaryReader::new(record))?;
        self.accounts.of_database(header.namespace.database()).enter(|| {
            self.insert(Arc::new(Collection::decode(record)?));
            Ok(header.id)
        })
    }
}

fn check_format(input: &mut BinaryReader<'_>) -> Result<(), MalformedRecord> {
    match input.u8()? {
        FORMAT => Ok(()),
        unknown => Err(MalformedRecord::Format(unknown)),
    }
}

fn write_layers(out: &mut BinaryWriter, layers: &Layers) {
    out.len(layers.len());
    for (own, all) in layers {
        out.flag(matches!(own, KeyLayer::Entries(_)));
        out.u32(own.id());
        out.len(all.len());
        all.iter().for_each(|layer| out.u32(layer.id()));
    }
}

fn read_layers(input: &mut BinaryReader<'_>) -> Result<Layers, MalformedRecord> {
    let mut layers = Layers::new();
    for _ in 0..input.count(6)? {
        let is_index = input.flag()?;
        let id = input.u32()?;
        let own = if is_index { KeyLayer::Entries(id) } else { KeyLayer::Rows(id) };
        let count = input.count(4)?;
        let all = (0..count).map(|_| input.u32().map(|id| own.with_id(id)));
        layers.insert(own, all.collect::<Result<_, MalformedRecord>>()?);
    }
    Ok(layers)
}

/// Reads a stored index specification. The `_id` index is a special case, because it has implicit
/// options that the stored specification omits.
fn read_spec(input: &mut BinaryReader<'_>) -> Result<IndexSpec, MalformedRecord> {
    let document = input.doc()?;
    let on_id = IndexSpec::on_id();
    if document == on_id.document {
        return Ok(on_id);
    }
    IndexSpec::parse(document).map_err(|_| MalformedRecord::IndexSpec)
}

fn state_tag(state: IndexState) -> u8 {
    match state {
        IndexState::Building => 0,
        IndexState::Ready => 1,
    }
}

fn state_from(tag: u8) -> Result<IndexState, MalformedRecord> {
    match tag {
        0 => Ok(IndexState::Building),
        1 => Ok(IndexState::Ready),
        unknown => Err(MalformedRecord::Tag(unknown)),
    }
}

fn storage_tag(storage: IndexStorage) -> u8 {
    match storage {
        IndexStorage::Rows => 0,
        IndexStorage::Entries => 1,
        IndexStorage::NotStored => 2,
    }
}

fn storage_from(tag: u8) -> Result<IndexStorage, MalformedRecord> {
    match tag {
        0 => Ok(IndexStorage::Rows),
        1 => Ok(IndexStorage::Entries),
        2 => Ok(IndexStorage::NotStored),
        unknown => Err(MalformedRecord::Tag(unknown)),
    }
}
