//! Conformance tests for whole-store operations: checkpoints, size estimates, compaction,
//! verification and statistics.

use super::{Durability, EngineFixture, FIRST, SECOND, everything, put};
use crate::{Batch, KeyRange};

pub(super) fn size_estimates_track_data(bed: &mut impl EngineFixture) {
    let engine = bed.open();
    let first_half = KeyRange::between(&[0], &[100]);
    assert_eq!(engine.approximate_bytes(FIRST, KeyRange::ALL), 0);
    for key in 0..100_u8 {
        let value: Vec<u8> =
            (0..1000_u32).map(|n| (n.wrapping_mul(2_654_435_761) >> (key % 17)) as u8).collect();
        put(&*engine, FIRST, &[key], &value, Durability::Unsynced);
    }
    assert!(engine.approximate_bytes(FIRST, first_half) > 10_000, "memtable data must be counted");
    engine.flush().unwrap();
    assert!(engine.approximate_bytes(FIRST, KeyRange::ALL) > 10_000);
    assert!(engine.approximate_bytes(FIRST, first_half) > 10_000);
    assert_eq!(engine.approximate_bytes(FIRST, KeyRange::between(&[100], &[200])), 0);
    assert_eq!(engine.approximate_bytes(FIRST, KeyRange::between(&[50], &[50])), 0);
    assert_eq!(engine.approximate_bytes(SECOND, KeyRange::ALL), 0);
}

pub(super) fn compaction_preserves_contents(bed: &mut impl EngineFixture) {
    let engine = bed.open();
    for key in 0..100_u8 {
        put(&*engine, FIRST, &[key], &[key; 500], Durability::Unsynced);
    }
    engine.flush().unwrap();
    let mut batch = Batch::new();
    batch.delete_range(FIRST, &[10], &[60]);
    engine.write(&batch, Durability::Unsynced).unwrap();
    let (before, snapshot) = (everything(&*engine), engine.snapshot());
    for range in [KeyRange::between(&[5], &[80]), KeyRange::ALL, KeyRange::between(&[9], &[9])] {
        engine.compact(FIRST, range).unwrap();
        assert_eq!(everything(&*engine), before);
    }
    assert_eq!(snapshot.get(FIRST, &[7]).unwrap(), Some(vec![7; 500]));
}

pub(super) fn intact_store_passes_verification(bed: &mut impl EngineFixture) {
    let engine = bed.open();
    for key in 0..100_u8 {
        put(&*engine, FIRST, &[key], &[key; 50], Durability::Synced);
    }
    engine.flush().unwrap();
    engine.verify_checksums().unwrap();
    put(&*engine, FIRST, b"after", b"", Durability::Synced);
    engine.verify_checksums().unwrap();
}

pub(super) fn stats_include_engine_name(bed: &mut impl EngineFixture) {
    let engine = bed.open();
    put(&*engine, FIRST, b"key", &[1; 1000], Durability::Unsynced);
    let stats = engine.stats();
    assert!(!stats.name.is_empty());
    assert!(stats.memtable_bytes >= 1000);
    assert!(!stats.write_stalled);
}
