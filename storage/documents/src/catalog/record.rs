//! The on-disk encoding of a collection's catalog entry.
//!
//! | field | encoding |
//! |---|---|
//! | format | u8: 1; 2 with an insertion-order index; 3 with layer stacks |
//! | id, database, name, uuid | u32, `text`, `text`, 16 bytes |
//! | layout, version | u8, u64 |
//! | options | `doc` |
//! | number of indexes | `len` |
//! | each index: id, state, storage, multikey, specification | u32, u8, u8, u32, `doc` |
//! | format 3: whether the next two rows are present | flag |
//! | format 2: start of the insertion-order index, whether unindexed rows exist | u64, flag |
//! | if they do: their first and last key | `bytes`, `bytes` |
//! | format 3: number of stacks; each: is an index, id, layer ids | `len`; flag, u32, `len` and u32s |
//!
//! The record of the next free ids is a format byte and two u32.

use super::{
    Arrivals, Catalog, Collection, Derived, Index, IndexPlace, IndexState, IndexUses, Layout,
    NextIds, SavedState,
};
use crate::codec::{Malformed, ShapeReader, ShapeWriter};
use crate::layers::{KeyLayer, Layers};
use quire_keys::IndexSpec;
use std::collections::BTreeMap;
use std::sync::Arc;

const FORMAT: u8 = 1;
const FORMAT_WITH_ARRIVALS: u8 = 2;
const FORMAT_WITH_LAYERS: u8 = 3;

impl Collection {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = ShapeWriter::with_capacity(256);
        out.u8(match &self.arrivals {
            _ if !self.layers.is_empty() => FORMAT_WITH_LAYERS,
            Some(_) => FORMAT_WITH_ARRIVALS,
            None => FORMAT,
        });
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
            out.u8(place_tag(index.place));
            out.u32(index.multikey);
            out.doc(&index.spec.document);
        }
        if !self.layers.is_empty() {
            out.flag(self.arrivals.is_some());
        }
        if let Some(arrivals) = &self.arrivals {
            write_arrivals(&mut out, arrivals);
        }
        if !self.layers.is_empty() {
            write_layers(&mut out, &self.layers);
        }
        out.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Collection, Malformed> {
        let mut input = ShapeReader::new(bytes);
        let format = input.u8()?;
        if ![FORMAT, FORMAT_WITH_ARRIVALS, FORMAT_WITH_LAYERS].contains(&format) {
            return Err(Malformed::Format(format));
        }
        let id = input.collection()?;
        let mut collection = Collection {
            id,
            namespace: input.namespace()?,
            uuid: input.array()?,
            layout: Layout::from_tag(input.u8()?)?,
            version: input.u64()?,
            arrivals: None,
            layers: Layers::new(),
            options: input.doc()?,
            indexes: Vec::new(),
            derived: Derived::default(),
            lasting: Derived::default(),
        };
        for _ in 0..input.count(15)? {
            let index = Index {
                id: input.index()?,
                collection: id,
                state: state_from(input.u8()?)?,
                place: place_from(input.u8()?)?,
                multikey: input.u32()?,
                spec: Arc::new(read_spec(&mut input)?),
                uses: IndexUses::of_stored(),
            };
            collection.indexes.push(Arc::new(index));
        }
        let has_layers = format == FORMAT_WITH_LAYERS;
        if format == FORMAT_WITH_ARRIVALS || has_layers && input.flag()? {
            collection.arrivals = Some(read_arrivals(&mut input)?);
        }
        if has_layers {
            collection.layers = read_layers(&mut input)?;
        }
        input.end()?;
        Ok(collection)
    }
}

impl NextIds {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut out = ShapeWriter::with_capacity(9);
        out.u8(FORMAT);
        out.collection(self.collection);
        out.index(self.index);
        out.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<NextIds, Malformed> {
        let mut input = ShapeReader::new(bytes);
        check_format(&mut input)?;
        let ids = NextIds { collection: input.collection()?, index: input.index()? };
        input.end()?;
        Ok(ids)
    }
}

impl Catalog {
    /// Rebuilds a catalog from its stored records.
    pub(crate) fn from_records(
        ids: NextIds,
        collections: Vec<Collection>,
        saved: BTreeMap<Arc<str>, Arc<SavedState>>,
    ) -> Catalog {
        let mut catalog = Catalog { ids, saved, ..Catalog::default() };
        for collection in collections {
            catalog.insert(Arc::new(collection));
        }
        catalog.find_layers();
        catalog
    }
}

fn check_format(input: &mut ShapeReader<'_>) -> Result<(), Malformed> {
    match input.u8()? {
        FORMAT => Ok(()),
        unknown => Err(Malformed::Format(unknown)),
    }
}

fn write_arrivals(out: &mut ShapeWriter, Arrivals { since, unnoted }: &Arrivals) {
    out.revision(*since);
    out.flag(unnoted.is_some());
    if let Some((first, last)) = unnoted {
        out.bytes(first);
        out.bytes(last);
    }
}

fn read_arrivals(input: &mut ShapeReader<'_>) -> Result<Arrivals, Malformed> {
    let since = input.revision()?;
    let unnoted = match input.flag()? {
        true => Some((input.bytes()?.to_vec(), input.bytes()?.to_vec())),
        false => None,
    };
    Ok(Arrivals { since, unnoted })
}

fn write_layers(out: &mut ShapeWriter, layers: &Layers) {
    out.len(layers.len());
    for (own, all) in layers {
        out.flag(matches!(own, KeyLayer::Entries(_)));
        out.u32(own.id());
        out.len(all.len());
        all.iter().for_each(|layer| out.u32(layer.id()));
    }
}

fn read_layers(input: &mut ShapeReader<'_>) -> Result<Layers, Malformed> {
    let mut layers = Layers::new();
    for _ in 0..input.count(6)? {
        let is_index = input.flag()?;
        let id = input.u32()?;
        let own = if is_index { KeyLayer::Entries(id) } else { KeyLayer::Rows(id) };
        let count = input.count(4)?;
        let all = (0..count).map(|_| input.u32().map(|id| own.with_id(id)));
        layers.insert(own, all.collect::<Result<_, Malformed>>()?);
    }
    Ok(layers)
}

/// Reads an index specification. The `_id` index is a special case, because it has options that its
/// document omits.
fn read_spec(input: &mut ShapeReader<'_>) -> Result<IndexSpec, Malformed> {
    let document = input.doc()?;
    let on_id = IndexSpec::on_id();
    if document == on_id.document {
        return Ok(on_id);
    }
    IndexSpec::parse(document).map_err(|_| Malformed::IndexSpec)
}

fn state_tag(state: IndexState) -> u8 {
    match state {
        IndexState::Building => 0,
        IndexState::Ready => 1,
    }
}

fn state_from(tag: u8) -> Result<IndexState, Malformed> {
    match tag {
        0 => Ok(IndexState::Building),
        1 => Ok(IndexState::Ready),
        unknown => Err(Malformed::Tag(unknown)),
    }
}

fn place_tag(place: IndexPlace) -> u8 {
    match place {
        IndexPlace::Rows => 0,
        IndexPlace::Entries => 1,
        IndexPlace::Nowhere => 2,
    }
}

fn place_from(tag: u8) -> Result<IndexPlace, Malformed> {
    match tag {
        0 => Ok(IndexPlace::Rows),
        1 => Ok(IndexPlace::Entries),
        2 => Ok(IndexPlace::Nowhere),
        unknown => Err(Malformed::Tag(unknown)),
    }
}
