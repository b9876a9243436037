use super::{BlockLayers, ColumnBlockReader, DecodedBlockCache, StoredKeys, compress_batch};
use crate::layers::KeyLayer;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use quire_bson::{DateTime, DocBuf, doc};
use quire_engine::{
    Batch, Direction, Durability, Engine, EngineResult, EntryVisitor, KeyRange, MemoryEngine, Read,
    Space,
};
use quire_keys::KeySpace;
use quire_log::Timestamp;
use quire_records::Row;
use quire_time_series::column_block::{ColumnBlock, is_block};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

const ROWS: Space = Space(KeySpace::Rows.number());
const SERIES: u32 = 7;

fn packed() -> BlockLayers {
    BlockLayers::from([KeyLayer::Rows(SERIES)])
}

fn key(id: u32, n: u16) -> Vec<u8> {
    [&id.to_be_bytes()[..], &n.to_be_bytes()].concat()
}

fn round_trip(entries: &[(Vec<u8>, Vec<u8>)]) -> Entries {
    let borrowed: Vec<(&[u8], &[u8])> =
        entries.iter().map(|(key, value)| (key.as_slice(), value.as_slice())).collect();
    let pack = ColumnBlock::decode(&ColumnBlock::encode(&borrowed)).unwrap();
    assert!(entries.iter().all(|(key, value)| pack.find(key) == Some(value.as_slice())));
    pack.iter().map(|(key, value)| (key.to_vec(), value.to_vec())).collect()
}

fn measurements(values: impl IntoIterator<Item = f64>) -> Entries {
    let measured = values.into_iter().zip(0_u16..).map(|(value, n)| {
        let at = DateTime::from_millis(1_766_000_000_000 + i64::from(n) * 1000);
        let doc = doc! {"_id": i32::from(n), "at": at, "of": {"no": 1}, "x": {"y": [value]}};
        let (doc, revision) = (DocBuf::from(&doc), Timestamp(u64::from(n) + 1));
        let mut row = Vec::new();
        Row { revision, inserted_at: revision, doc: doc.as_raw() }.encode_into(&mut row);
        (key(SERIES, n), row)
    });
    measured.collect()
}

/// An empty store that must not be scanned backwards.
struct ForwardOnly;

impl Read for ForwardOnly {
    fn get_with(&self, _: Space, _: &[u8], _: &mut dyn FnMut(&[u8])) -> EngineResult<bool> {
        Ok(false)
    }

    fn get_many(
        &self,
        _: Space,
        _: &[&[u8]],
        _: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        Ok(())
    }

    fn scan(
        &self,
        _: Space,
        _: KeyRange<'_>,
        direction: Direction,
        _: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        assert_eq!(direction, Direction::Forward);
        Ok(())
    }
}

#[test]
fn new_series_is_not_scanned_backwards() {
    let mut batch = Batch::new();
    for (key, row) in measurements((0..200).map(f64::from)) {
        batch.put(ROWS, &key, &row);
    }
    assert_eq!(
        compress_batch(batch, &packed(), &mut packed(), &ForwardOnly, false).unwrap().len(),
        1
    );
}

/// A write to consecutive keys. `DeleteAll` ends the batch, because collection ids are never
/// reused.
#[derive(Clone, Debug)]
enum Change {
    Put(u16, u16, u8),
    Delete(u16, u16),
    DeleteAll,
}

fn changes() -> impl Strategy<Value = Vec<Change>> {
    let one = prop_oneof![
        8 => (0_u16..500, 1_u16..200, 0_u8..4).prop_map(|(n, count, length)| Change::Put(n, count, length)),
        4 => (0_u16..500, 1_u16..200).prop_map(|(n, count)| Change::Delete(n, count)),
        4 => (0_u16..500, 0_u8..4).prop_map(|(n, length)| Change::Put(n, 1, length)),
        4 => (0_u16..500).prop_map(|n| Change::Delete(n, 1)),
        1 => Just(Change::DeleteAll),
    ];
    vec(one, 1..6)
}

fn batch(changes: &[Change]) -> Batch {
    let mut batch = Batch::new();
    for change in changes {
        match *change {
            Change::Put(first, count, length) => {
                for n in first..first + count {
                    let value =
                        [&[1][..], &n.to_le_bytes(), &vec![0; usize::from(length)]].concat();
                    batch.put(ROWS, &key(SERIES, n), &value);
                }
            }
            Change::Delete(first, count) => {
                (first..first + count).for_each(|n| batch.delete(ROWS, &key(SERIES, n)));
            }
            Change::DeleteAll => {
                batch.delete_range(ROWS, &key(SERIES, 0), &key(SERIES + 1, 0));
                return batch;
            }
        }
    }
    batch
}

fn read(reader: &dyn Read, range: KeyRange<'_>, direction: Direction, wanted: usize) -> Entries {
    let mut found = Vec::new();
    reader
        .scan(ROWS, range, direction, &mut |key, value| {
            found.push((key.to_vec(), value.to_vec()));
            if found.len() >= wanted { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
        .unwrap();
    found
}

fn looked_up(reader: &dyn Read, keys: &[&[u8]]) -> Vec<Option<Vec<u8>>> {
    let mut found = Vec::new();
    let mut keep = |n: usize, value: Option<&[u8]>| {
        assert_eq!(n, found.len());
        found.push(value.map(<[u8]>::to_vec));
    };
    reader.get_many(ROWS, keys, &mut keep).unwrap();
    assert!(keys.iter().zip(&found).all(|(key, value)| reader.get(ROWS, key).unwrap() == *value));
    found
}

proptest! {
    #[test]
    fn blocks_round_trip(
        entries in btree_map(vec(any::<u8>(), 4..8), vec(any::<u8>(), 0..6), 1..60),
        values in vec(prop_oneof![any::<f64>(), (-5000_i32..5000).prop_map(|x| f64::from(x) / 100.0)], 1..60),
    ) {
        let entries: Entries = entries.into_iter().collect();
        prop_assert_eq!(round_trip(&entries), entries);
        let measured = measurements(values);
        prop_assert_eq!(round_trip(&measured), measured);
    }

    #[test]
    fn block_reads_match_flat_store(
        batches in vec(changes(), 1..8),
        ends in ((0_u16..700, any::<bool>()), (0_u16..700, any::<bool>())),
        wanted in 1_usize..400,
    ) {
        let (plain, engine) = (MemoryEngine::new(4), Arc::new(MemoryEngine::new(4)));
        let mut others = Batch::new();
        for id in [SERIES - 1, SERIES + 1] {
            (0..3).for_each(|n| others.put(ROWS, &key(id, n), &[1]));
        }
        plain.write(&others, Durability::Unsynced).unwrap();
        engine.write(&others, Durability::Unsynced).unwrap();
        let recent = Arc::<DecodedBlockCache>::default();
        let reader = |stored| ColumnBlockReader::new(stored, Arc::new(packed()), Arc::new(packed()), Arc::clone(&recent));
        let bound = |(n, is_within): (u16, bool)| match is_within {
            true => Bound::Included(key(SERIES, n)),
            false => Bound::Excluded(key(SERIES, n)),
        };
        let (lower, upper) = (bound(ends.0), bound(ends.1));
        let range = KeyRange {
            lower: lower.as_ref().map(Vec::as_slice),
            upper: upper.as_ref().map(Vec::as_slice),
        };
        let all: Vec<Vec<u8>> = (0..700).map(|n| key(SERIES, n)).collect();
        let all: Vec<&[u8]> = all.iter().map(Vec::as_slice).collect();
        for changes in &batches {
            let batch = batch(changes);
            plain.write(&batch, Durability::Unsynced).unwrap();
            let batch = compress_batch(batch, &packed(), &mut packed(), &*engine, false).unwrap();
            engine.write(&batch, Durability::Unsynced).unwrap();
            for stored in [StoredKeys::Snapshot(engine.snapshot()), StoredKeys::Live(engine.clone())] {
                let reader = reader(stored);
                for direction in [Direction::Forward, Direction::Backward] {
                    let read = |from: &dyn Read| {
                        let whole = read(from, KeyRange::ALL, direction, usize::MAX);
                        (whole, read(from, range, direction, wanted))
                    };
                    prop_assert_eq!(read(&reader), read(&plain));
                }
                prop_assert_eq!(looked_up(&reader, &all), looked_up(&plain, &all));
            }
        }
    }
}

#[test]
fn sensor_data_compresses_tenfold() {
    let engine = MemoryEngine::new(4);
    let measured = measurements((0..5000).map(|n| f64::from(2000 + n * 7 % 90) / 100.0));
    let plain: usize = measured.iter().map(|(key, value)| key.len() + value.len()).sum();
    for (key, value) in &measured {
        let mut batch = Batch::new();
        batch.put(ROWS, key, value);
        let batch = compress_batch(batch, &packed(), &mut packed(), &engine, false).unwrap();
        engine.write(&batch, Durability::Unsynced).unwrap();
    }
    let stored = read(&engine, KeyRange::ALL, Direction::Forward, usize::MAX);
    assert!(stored.iter().any(|(_, value)| is_block(value)));
    let packed: usize = stored.iter().map(|(key, value)| key.len() + value.len()).sum();
    assert!(packed * 5 < plain, "{packed} of {plain} bytes");
    let closed: Vec<_> = stored.iter().filter(|(_, value)| is_block(value)).collect();
    let entries: usize =
        closed.iter().map(|(_, value)| ColumnBlock::decode(value).unwrap().iter().count()).sum();
    let bytes: usize = closed.iter().map(|(key, value)| key.len() + value.len()).sum();
    assert!(bytes * 10 < plain * entries / measured.len(), "{bytes} for {entries}");
}

#[test]
fn series_stays_in_few_values_for_any_batch_size() {
    let measured = measurements((0..6000).map(f64::from));
    for batch_size in [1, 3, 20, 100] {
        let (engine, mut values, mut writes) = (MemoryEngine::new(4), 0, 0);
        for rows in measured.chunks(batch_size) {
            let mut batch = Batch::new();
            rows.iter().for_each(|(key, value)| batch.put(ROWS, key, value));
            let batch = compress_batch(batch, &packed(), &mut packed(), &engine, false).unwrap();
            engine.write(&batch, Durability::Unsynced).unwrap();
            writes += batch.len();
            values += read(&engine, KeyRange::ALL, Direction::Forward, usize::MAX).len();
        }
        let mean = values * batch_size / measured.len();
        assert!(mean < 50, "{mean} stored values with batches of {batch_size}");
        assert!(batch_size < 20 || writes < 1000, "{writes} writes with batches of {batch_size}");
    }
}

#[test]
fn projection_decodes_only_needed_fields() {
    let entries = measurements((0..70).map(|n| f64::from(n) / 10.0));
    let borrowed: Vec<(&[u8], &[u8])> =
        entries.iter().map(|(key, value)| (key.as_slice(), value.as_slice())).collect();
    let stored = ColumnBlock::encode(&borrowed);
    let block = ColumnBlock::decode_fields(&stored, Some(&|name| name == b"x")).unwrap();
    assert_eq!(block.iter().count(), entries.len());
    for ((key, value), (n, whole)) in block.iter().zip((0..).zip(&entries)) {
        let expected = DocBuf::from(&doc! {"x": {"y": [f64::from(n) / 10.0]}});
        assert_eq!((key, Row::decode(value).unwrap().doc), (&whole.0[..], expected.as_raw()));
    }
}

#[test]
fn corrupt_blocks_are_rejected() {
    let entries = measurements((0..70).map(f64::from));
    let borrowed: Vec<(&[u8], &[u8])> =
        entries.iter().map(|(key, value)| (key.as_slice(), value.as_slice())).collect();
    let whole = ColumnBlock::encode(&borrowed);
    for end in 0..whole.len() {
        assert!(ColumnBlock::decode(&whole[..end]).is_err(), "cut at {end}");
    }
    for offset in 0..whole.len() {
        let mut corrupted = whole.clone();
        corrupted[offset] ^= 0xFF;
        // A corrupted block that still decodes must not cause a panic.
        _ = ColumnBlock::decode_fields(&corrupted, Some(&|name| name == b"x"));
        if let Ok(pack) = ColumnBlock::decode(&corrupted) {
            pack.iter().for_each(|(key, _)| _ = pack.find(key));
        }
    }
}
