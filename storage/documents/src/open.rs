//! Opening a store: checks its format version and loads its metadata. A store of a newer format is
//! left untouched.

use crate::catalog::{Catalog, NamedSnapshot, NextIds};
use crate::counts::CollectionCounts;
use crate::engine_keys::{key_range, space};
use crate::snapshot_mark::read_mark;
use crate::staged::StagedEntries;
use crate::time_series::{BlockLayers, deferred};
use crate::{CollectionId, FormatVersion};
use quire_allocator::MemoryAccount;
use quire_engine::{Batch, Direction, Durability, Engine, EngineError, KeyRange, Read};
use quire_keys::{Key, KeySpace, Range};
use quire_log::{AppliedPosition, Completeness, LogIndex, Term, Timestamp};
use quire_records::codec::{BinaryReader, BinaryWriter, MalformedRecord};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

/// The version with which a store is created, under its first key. Lower ones were never released.
pub const FORMAT_VERSION: u32 = FormatVersion::FIRST.0 as u32;

#[derive(Clone, Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "the data directory has format version {found}, but this server supports up to \
         {}; open it with the Quire version that wrote it", FormatVersion::newest().0
    )]
    Newer { found: u32 },
    #[error(
        "the data directory has format version {found}, which this server no longer reads (it \
         uses version {FORMAT_VERSION}); run mongodump against the Quire version that wrote it, \
         and restore the dump into an empty directory"
    )]
    Older { found: u32 },
    #[error("the data directory is corrupt: {what}: {why}")]
    Corrupt { what: String, why: MalformedRecord },
    #[error(
        "the data directory is not empty and has no format version; check that it belongs to Quire"
    )]
    Foreign,
    #[error(transparent)]
    Engine(#[from] EngineError),
}

/// The metadata of a store: everything except rows, index entries and sessions.
#[derive(Default)]
pub(crate) struct StoreMetadata {
    pub(crate) catalog: Catalog,
    pub(crate) deferred_layers: BlockLayers,
    pub(crate) counts: BTreeMap<CollectionId, CollectionCounts>,
    pub(crate) store_state: StoreState,
}

/// A store's replication metadata: the applied log position, the configuration, and whether the
/// data is complete.
#[derive(Clone, Default)]
pub(crate) struct StoreState {
    pub(crate) format: FormatVersion,
    pub(crate) applied: AppliedPosition,
    pub(crate) completeness: Completeness,
    /// True if this member skipped the writes in some log entries, as an arbiter does, so that its
    /// data is incomplete.
    pub(crate) no_data: bool,
    /// True once [`crate::Effect::RequireSelfContainedEntries`] has been applied.
    pub(crate) requires_self_contained_entries: bool,
    /// The payload of the last configuration entry.
    pub(crate) configuration: Option<Arc<[u8]>>,
    /// The log entries stored so far for a large transaction that spans several entries and has not
    /// committed yet.
    pub(crate) staged: Option<StagedEntries>,
}

impl StoreMetadata {
    pub(crate) fn load(reader: &dyn Read) -> Result<StoreMetadata, OpenError> {
        match read_mark(reader)? {
            Completeness::Partial => Ok(StoreMetadata::while_installing()),
            completeness => StoreMetadata::load_as(reader, completeness),
        }
    }

    /// Returns the empty state that a store exposes while a Raft snapshot is being installed.
    pub(crate) fn while_installing() -> StoreMetadata {
        let store_state =
            StoreState { completeness: Completeness::Partial, ..StoreState::default() };
        StoreMetadata { store_state, ..StoreMetadata::default() }
    }

    /// Loads the store's metadata, ignoring any marker of an unfinished Raft snapshot install.
    pub(crate) fn load_as(
        reader: &dyn Read,
        completeness: Completeness,
    ) -> Result<StoreMetadata, OpenError> {
        let format = match reader
            .get(space(KeySpace::Meta), &Key::FinalisedFormat.encode())?
            .as_deref()
        {
            None => FormatVersion::FIRST,
            Some(&[found]) if FormatVersion(found) <= FormatVersion::newest() => {
                FormatVersion(found)
            }
            Some(&[found]) => return Err(OpenError::Newer { found: found.into() }),
            Some(_) => return Err(corrupt("finalised format version", MalformedRecord::Number)),
        };
        let configuration = reader.get(space(KeySpace::Meta), &Key::Configuration.encode())?;
        let no_data = reader.get(space(KeySpace::Meta), &Key::NoData.encode())?.is_some();
        let requires_self_contained_entries =
            reader.get(space(KeySpace::Meta), &Key::SelfContainedEntries.encode())?.is_some();
        let catalog = load_catalog(reader)?;
        Ok(StoreMetadata {
            deferred_layers: deferred::find_layers(reader, catalog.column_block_layers())?,
            catalog,
            counts: load_counts(reader)?,
            store_state: StoreState {
                format,
                applied: read_applied(reader)?,
                completeness,
                no_data,
                requires_self_contained_entries,
                configuration: configuration.map(Arc::from),
                staged: StagedEntries::load(reader)?,
            },
        })
    }
}

/// Checks that this server can read the store's on-disk format. Writes the current format version
/// to an empty store.
pub(crate) fn check_format(engine: &dyn Engine) -> Result<(), OpenError> {
    let meta = space(KeySpace::Meta);
    let key = Key::FormatVersion.encode();
    if let Some(bytes) = engine.get(meta, &key)? {
        let mut input = BinaryReader::new(&bytes);
        let found = input.u32().map_err(|why| corrupt("format version", why))?;
        return match found {
            FORMAT_VERSION => Ok(()),
            ..FORMAT_VERSION => Err(OpenError::Older { found }),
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

    // The format version needs no sync: writes become durable in order, so it reaches the disk
    // before any later write does.
    engine.write(&empty_store(), Durability::Unsynced)?;
    Ok(())
}

pub(crate) fn empty_store() -> Batch {
    let (mut out, mut batch) = (BinaryWriter::default(), Batch::new());
    out.u32(FORMAT_VERSION);
    batch.put(space(KeySpace::Meta), &Key::FormatVersion.encode(), &out.finish());
    batch
}

fn load_catalog(reader: &dyn Read) -> Result<Catalog, OpenError> {
    let ids = match reader.get(space(KeySpace::Meta), &Key::Counters.encode())? {
        Some(bytes) => {
            NextIds::decode(&bytes).map_err(|why| corrupt("next collection and index ids", why))?
        }
        None => NextIds::default(),
    };

    let mut catalog = Catalog::without_collections(ids, load_named_snapshots(reader)?);
    for (key, value) in scan_meta(reader, &Key::all_collections())? {
        let what = format!("catalog record {key:02x?}");
        let id = catalog.load_collection(&value).map_err(|why| corrupt(&what, why))?;
        if Key::decode(KeySpace::Meta, &key) != Some(Key::Collection { collection: id.0 }) {
            return Err(corrupt(&what, MalformedRecord::Number));
        }
    }
    catalog.rebuild_layer_map();
    Ok(catalog)
}

fn load_named_snapshots(
    reader: &dyn Read,
) -> Result<BTreeMap<Arc<str>, Arc<NamedSnapshot>>, OpenError> {
    let mut states = BTreeMap::new();
    for (key, value) in scan_meta(reader, &Key::all_named_snapshots())? {
        let what = format!("named snapshot {key:02x?}");
        let Some(Key::NamedSnapshot { name }) = Key::decode(KeySpace::Meta, &key) else {
            return Err(corrupt(&what, MalformedRecord::Truncated));
        };
        let name = std::str::from_utf8(name).map_err(|_| corrupt(&what, MalformedRecord::Text))?;
        let state = MemoryAccount::unevictable()
            .enter(|| NamedSnapshot::decode(&value))
            .map_err(|why| corrupt(&what, why))?;
        states.insert(name.into(), Arc::new(state));
    }
    Ok(states)
}

fn load_counts(reader: &dyn Read) -> Result<BTreeMap<CollectionId, CollectionCounts>, OpenError> {
    let mut all = BTreeMap::new();
    for (key, value) in scan_meta(reader, &Key::all_counts())? {
        let counts =
            CollectionCounts::decode(&value).map_err(|why| corrupt("collection counts", why))?;
        if let Some(Key::Counts { collection }) = Key::decode(KeySpace::Meta, &key) {
            all.insert(CollectionId(collection), counts);
        }
    }
    Ok(all)
}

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

pub(crate) fn read_applied(reader: &dyn Read) -> Result<AppliedPosition, EngineError> {
    match reader.get(space(KeySpace::Meta), &Key::Applied.encode())? {
        Some(bytes) => decode_applied(&bytes),
        None => Ok(AppliedPosition::default()),
    }
}

pub(crate) fn put_applied(batch: &mut Batch, applied: AppliedPosition) {
    let write = |out: &mut BinaryWriter| {
        out.u64(applied.index.0);
        out.u64(applied.term.0);
        out.u64(applied.timestamp.0);
    };
    let key = |out: &mut Vec<u8>| Key::Applied.encode_into(out);
    batch.put_with(space(KeySpace::Meta), key, |out| BinaryWriter::append(out, write));
}

pub(crate) fn decode_applied(bytes: &[u8]) -> Result<AppliedPosition, EngineError> {
    let read = || {
        let mut input = BinaryReader::new(bytes);
        let index = LogIndex(input.u64()?);
        let term = Term(input.u64()?);
        let timestamp = Timestamp(input.u64()?);
        input.end()?;
        Ok(AppliedPosition { index, term, timestamp })
    };
    read().map_err(|why: MalformedRecord| {
        EngineError::Corruption(format!("corrupt record of the last applied log position: {why}"))
    })
}

fn corrupt(what: &str, why: MalformedRecord) -> OpenError {
    OpenError::Corrupt { what: what.to_owned(), why }
}
