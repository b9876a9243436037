use super::{KeyLayer, LayerMap, LayeredReader, route_to_layers};
use crate::machine::tests::memory;
use proptest::collection::vec;
use proptest::prelude::*;
use quire_engine::{
    Batch, BatchOperation, Direction, Durability, Engine, KeyRange, MemoryEngine, Read,
};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

const OWN: KeyLayer = KeyLayer::Rows(3);
const LAYERS: [KeyLayer; 3] = [KeyLayer::Rows(9), KeyLayer::Rows(7), OWN];

type Change = (u8, Option<u8>);

fn changes() -> impl Strategy<Value = Vec<Change>> {
    vec((0_u8..12, proptest::option::of(any::<u8>())), 0..12)
}

fn batch(changes: &[Change]) -> Batch {
    let mut batch = Batch::new();
    for (key, value) in changes {
        match value {
            // The value must be longer than a tombstone, as real rows are.
            Some(value) => batch.put(OWN.space(), &OWN.key(&[*key]), &[*value, 1]),
            None => batch.delete(OWN.space(), &OWN.key(&[*key])),
        }
    }
    batch
}

fn map(layers: &[KeyLayer]) -> Arc<LayerMap> {
    let used = layers.iter().copied().collect();
    Arc::new(LayerMap { layers: [(OWN, layers.to_vec())].into(), used })
}

fn write(engine: &MemoryEngine, batch: &Batch) {
    engine.write(batch, Durability::Unsynced).unwrap();
}

fn read(
    reader: &dyn Read,
    (from, to): (u8, u8),
    direction: Direction,
    wanted: usize,
) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (from, to) = (OWN.key(&[from]), OWN.key(&[to]));
    let range = KeyRange { lower: Bound::Excluded(&from), upper: Bound::Included(&to) };
    let mut found = Vec::new();
    reader
        .scan(OWN.space(), range, direction, &mut |key, value| {
            found.push((key.to_vec(), value.to_vec()));
            let is_full = found.len() >= wanted;
            if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
        .unwrap();
    found
}

proptest! {
    #[test]
    fn layered_reads_match_flat_store(
        all in [changes(), changes(), changes()],
        range in (0_u8..13, 0_u8..13), wanted in 1_usize..14,
    ) {
        let (plain, layered) = (memory(), memory());
        let mut layers = Vec::new();
        for (changes, layer) in all.iter().zip(LAYERS.iter().rev()) {
            layers.insert(0, *layer);
            let (batch, map) = (batch(changes), map(&layers));
            write(&plain, &batch);
            let stored = (&*layered as &dyn Read, false);
            write(&layered, &route_to_layers(batch, (Some(&map), Some(&map)), stored).unwrap());
        }
        let layered = LayeredReader::new(layered, map(&layers));
        for direction in [Direction::Forward, Direction::Backward] {
            let read = |reader: &dyn Read| read(reader, range, direction, wanted);
            prop_assert_eq!(read(&layered), read(plain.as_ref()));
        }
        let keys: Vec<Vec<u8>> = (0..12).map(|key| OWN.key(&[key])).collect();
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let many = |reader: &dyn Read| {
            let mut found = Vec::new();
            let mut keep = |n, value: Option<&[u8]>| found.push((n, value.map(<[u8]>::to_vec)));
            reader.get_many(OWN.space(), &keys, &mut keep).unwrap();
            found
        };
        prop_assert_eq!(many(&layered), many(plain.as_ref()));
    }
}

#[test]
fn long_scan_spans_prefetch_batches() {
    let stored = memory();
    let map = map(&LAYERS);
    let mut batch = Batch::new();
    for n in 0_u16..3000 {
        let layer = LAYERS[usize::from(n % 3)];
        batch.put(OWN.space(), &layer.key(&n.to_be_bytes()), &[7; 9]);
    }
    write(&stored, &batch);
    let reader = LayeredReader::new(stored, map);
    for direction in [Direction::Forward, Direction::Backward] {
        let range = OWN.range();
        let (lower, upper) = range.bounds();
        let mut found = Vec::new();
        reader
            .scan(OWN.space(), KeyRange { lower, upper }, direction, &mut |key, _| {
                found.push(u16::from_be_bytes([key[4], key[5]]));
                ControlFlow::Continue(())
            })
            .unwrap();
        if direction == Direction::Backward {
            found.reverse();
        }
        assert!(found.iter().copied().eq(0..3000), "{direction:?}: {}", found.len());
    }
}

#[test]
fn only_unreferenced_layers_are_deleted() {
    let stored = memory();
    let mut filled = Batch::new();
    for (n, layer) in (1..).zip(LAYERS) {
        (0..n * 10).for_each(|key| filled.put(layer.space(), &layer.key(&[key]), b"row"));
    }
    write(&stored, &filled);
    let (before, after) = (map(&LAYERS), map(&LAYERS[2..]));
    for is_isolated in [true, false] {
        let layers = (Some(&before), Some(&after));
        let routed =
            route_to_layers(Batch::new(), layers, (&*stored as &dyn Read, is_isolated)).unwrap();
        let ranges = routed
            .iter()
            .filter(|(_, operation)| matches!(operation, BatchOperation::DeleteRange { .. }));
        // If `is_isolated` is true, the ten-row layer is dropped with point deletes. All other
        // layers use range deletes.
        assert_eq!((routed.len(), ranges.count()), if is_isolated { (11, 1) } else { (2, 2) });
        let copy = memory();
        write(&copy, &filled);
        write(&copy, &routed);
        let mut left = 0;
        copy.scan(OWN.space(), KeyRange::ALL, Direction::Forward, &mut |key, _| {
            assert!(key.starts_with(&OWN.id().to_be_bytes()));
            left += 1;
            ControlFlow::Continue(())
        })
        .unwrap();
        assert_eq!(left, 30);
    }
}
