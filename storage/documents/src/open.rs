//! Opening a store: what format it has, and what is in it.
//!
//! Looks before it touches: a store of a newer format is left exactly as it was found.

use crate::CollectionId;
use crate::catalog::{Catalog, Collection, NextIds, SavedState};
use crate::codec::{Malformed, ShapeReader, ShapeWriter};
use crate::counts::CollectionCounts;
use crate::engine_keys::{key_range, space};
use crate::snapshot_mark::read_mark;
use crate::staged::StagedEntries;
use quire_engine::{Batch, Direction, Durability, Engine, EngineError, KeyRange, Read};
use quire_keys::{Key, KeySpace, Range};
use quire_log::{AppliedPosition, Completeness, LogIndex, Term, Timestamp};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

/// The version of the on-disk format, recorded in the first key of the store. No lower version was released.
pub(crate) const FORMAT_VERSION: u32 = 3;

/// Why a store cannot be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "the store has format {found}, this version reads up to {FORMAT_VERSION}: open it with the \
         version that wrote it"
    )]
    Newer { found: u32 },
    #[error("the store is damaged: {what}: {why}")]
    Damaged { what: String, why: Malformed },
    #[error("the store is not empty and has no format version: is it a store of this server?")]
    Foreign,
    #[error(transparent)]
    Engine(#[from] EngineError),
}

/// What a store holds besides rows and index entries.
#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) catalog: Catalog,
    pub(crate) counts: BTreeMap<CollectionId, CollectionCounts>,
    pub(crate) store_state: StoreState,
}

/// Where the state stands.
#[derive(Clone, Default)]
pub(crate) struct StoreState {
    pub(crate) applied: AppliedPosition,
    pub(crate) completeness: Completeness,
    /// Effects were left out of what is here.
    pub(crate) no_data: bool,
    /// The payload of the last configuration entry.
    pub(crate) configuration: Option<Arc<[u8]>>,
    /// The last entries, where their effects wait for the end of a transaction.
    pub(crate) staged: Option<StagedEntries>,
}

impl Stored {
    pub(crate) fn load(reader: &dyn Read) -> Result<Stored, OpenError> {
        match read_mark(reader)? {
            Completeness::Partial => Ok(Stored::arriving()),
            completeness => Stored::load_as(reader, completeness),
        }
    }

    /// What is to be seen of a store while a copy arrives, whatever lies there already.
    pub(crate) fn arriving() -> Stored {
        let store_state =
            StoreState { completeness: Completeness::Partial, ..StoreState::default() };
        Stored { store_state, ..Stored::default() }
    }

    /// What lies in the store, whatever its mark says.
    pub(crate) fn load_as(
        reader: &dyn Read,
        completeness: Completeness,
    ) -> Result<Stored, OpenError> {
        let configuration = reader.get(space(KeySpace::Meta), &Key::Configuration.encode())?;
        let no_data = reader.get(space(KeySpace::Meta), &Key::NoData.encode())?.is_some();
        Ok(Stored {
            catalog: load_catalog(reader)?,
            counts: load_counts(reader)?,
            store_state: StoreState {
                applied: read_applied(reader)?,
                completeness,
                no_data,
                configuration: configuration.map(Arc::from),
                staged: StagedEntries::load(reader)?,
            },
        })
    }
}

/// Makes sure that this version can read a store; an empty one gets a format.
pub(crate) fn check_format(engine: &dyn Engine) -> Result<(), OpenError> {
    let meta = space(KeySpace::Meta);
    let key = Key::FormatVersion.encode();
    if let Some(bytes) = engine.get(meta, &key)? {
        let mut input = ShapeReader::new(&bytes);
        let found = input.u32().map_err(|why| damaged("the format version", why))?;
        return match found {
            FORMAT_VERSION => Ok(()),
            ..FORMAT_VERSION => Err(damaged("the format version", Malformed::Number)),
            _ => Err(OpenError::Newer { found }),
        };
    }
    let mut empty = true;
    for key_space in KeySpace::ALL {
        engine.scan(space(key_space), KeyRange::ALL, Direction::Forward, &mut |_, _| {
            empty = false;
            ControlFlow::Break(())
        })?;
    }
    if !empty {
        return Err(OpenError::Foreign);
    }
    let mut out = ShapeWriter::default();
    out.u32(FORMAT_VERSION);
    let mut batch = Batch::new();
    batch.put(meta, &key, &out.finish());
    // Unsynced is enough: whatever becomes durable later stands behind this in the same order.
    engine.write(&batch, Durability::Unsynced)?;
    Ok(())
}

fn load_catalog(reader: &dyn Read) -> Result<Catalog, OpenError> {
    let ids = match reader.get(space(KeySpace::Meta), &Key::Counters.encode())? {
        Some(bytes) => NextIds::decode(&bytes).map_err(|why| damaged("the next ids", why))?,
        None => NextIds::default(),
    };
    let mut collections = Vec::new();
    for (key, value) in scan_meta(reader, &Key::all_collections())? {
        let what = format!("the catalogue record {key:02x?}");
        let collection = Collection::decode(&value).map_err(|why| damaged(&what, why))?;
        if Key::decode(KeySpace::Meta, &key)
            != Some(Key::Collection { collection: collection.id.0 })
        {
            return Err(damaged(&what, Malformed::Number));
        }
        collections.push(collection);
    }
    Ok(Catalog::from_records(ids, collections, load_states(reader)?))
}

fn load_states(reader: &dyn Read) -> Result<BTreeMap<Arc<str>, Arc<SavedState>>, OpenError> {
    let mut states = BTreeMap::new();
    for (key, value) in scan_meta(reader, &Key::all_states())? {
        let what = format!("the saved state {key:02x?}");
        let Some(Key::SavedState { name }) = Key::decode(KeySpace::Meta, &key) else {
            return Err(damaged(&what, Malformed::Short));
        };
        let name = std::str::from_utf8(name).map_err(|_| damaged(&what, Malformed::Text))?;
        let state = SavedState::decode(&value).map_err(|why| damaged(&what, why))?;
        states.insert(name.into(), Arc::new(state));
    }
    Ok(states)
}

fn load_counts(reader: &dyn Read) -> Result<BTreeMap<CollectionId, CollectionCounts>, OpenError> {
    let mut all = BTreeMap::new();
    for (key, value) in scan_meta(reader, &Key::all_counts())? {
        let counts = CollectionCounts::decode(&value)
            .map_err(|why| damaged("a collection's counts", why))?;
        if let Some(Key::Counts { collection }) = Key::decode(KeySpace::Meta, &key) {
            all.insert(CollectionId(collection), counts);
        }
    }
    Ok(all)
}

/// A key and its value.
type Pair = (Vec<u8>, Vec<u8>);

fn scan_meta(reader: &dyn Read, range: &Range) -> Result<Vec<Pair>, EngineError> {
    let mut found = Vec::new();
    let meta = space(KeySpace::Meta);
    reader.scan(meta, key_range(range), Direction::Forward, &mut |key, value| {
        found.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

/// The position that the state seen by `reader` stands at.
pub(crate) fn read_applied(reader: &dyn Read) -> Result<AppliedPosition, EngineError> {
    match reader.get(space(KeySpace::Meta), &Key::Applied.encode())? {
        Some(bytes) => decode_applied(&bytes),
        None => Ok(AppliedPosition::default()),
    }
}

/// Has a batch say which position the state stands at.
pub(crate) fn put_applied(batch: &mut Batch, applied: AppliedPosition) {
    let write = |out: &mut ShapeWriter| {
        out.u64(applied.index.0);
        out.u64(applied.term.0);
        out.u64(applied.timestamp.0);
    };
    let key = |out: &mut Vec<u8>| Key::Applied.encode_into(out);
    batch.put_with(space(KeySpace::Meta), key, |out| ShapeWriter::append(out, write));
}

pub(crate) fn decode_applied(bytes: &[u8]) -> Result<AppliedPosition, EngineError> {
    let read = || {
        let mut input = ShapeReader::new(bytes);
        let index = LogIndex(input.u64()?);
        let term = Term(input.u64()?);
        let timestamp = Timestamp(input.u64()?);
        input.end()?;
        Ok(AppliedPosition { index, term, timestamp })
    };
    read().map_err(|why: Malformed| EngineError::Corruption(format!("the applied position: {why}")))
}

fn damaged(what: &str, why: Malformed) -> OpenError {
    OpenError::Damaged { what: what.to_owned(), why }
}
