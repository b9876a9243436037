//! Conformance tests for durability across clean closes and power loss.

use super::{Durability, Engine, EngineFixture, FIRST, SECOND, SPACES, everything, put};
use crate::Batch;

fn step(engine: &dyn Engine, number: u32, durability: Durability) {
    let mut batch = Batch::new();
    for space in SPACES {
        batch.put(space, b"number", &number.to_be_bytes());
        batch.put(space, &number.to_be_bytes(), &[7; 100]);
    }
    engine.write(&batch, durability).unwrap();
}

/// Returns the number of the last batch that the engine holds. Asserts that all key spaces agree on
/// that number.
fn reached(engine: &dyn Engine) -> u32 {
    let found = SPACES.map(|space| {
        let number = engine.get(space, b"number").unwrap();
        number.map_or(0, |bytes| u32::from_be_bytes(bytes.try_into().unwrap()))
    });
    assert_eq!(found, [found[0]; 3], "all key spaces must agree");
    for number in 1..=found[0] {
        assert!(engine.get(FIRST, &number.to_be_bytes()).unwrap().is_some(), "batch {number}");
    }
    assert_eq!(engine.get(SECOND, &(found[0] + 1).to_be_bytes()).unwrap(), None);
    found[0]
}

pub(super) fn clean_close_keeps_everything(fixture: &mut impl EngineFixture) {
    let engine = fixture.open();
    step(&*engine, 1, Durability::Synced);
    step(&*engine, 2, Durability::Unsynced);
    let before = everything(&*engine);
    let engine = fixture.reopen(engine);
    assert_eq!(everything(&*engine), before);
    assert_eq!(reached(&*engine), 2);
}

pub(super) fn sync_makes_earlier_batches_durable(fixture: &mut impl EngineFixture) {
    let engine = fixture.open();
    step(&*engine, 1, Durability::Unsynced);
    step(&*engine, 2, Durability::Synced);
    step(&*engine, 3, Durability::Unsynced);
    let Some(engine) = fixture.crash(engine, 1) else { return };
    assert!(reached(&*engine) >= 2);
}

pub(super) fn flush_makes_everything_durable(fixture: &mut impl EngineFixture) {
    let engine = fixture.open();
    step(&*engine, 1, Durability::Unsynced);
    step(&*engine, 2, Durability::Unsynced);
    engine.flush().unwrap();
    let Some(engine) = fixture.crash(engine, 2) else { return };
    assert_eq!(reached(&*engine), 2);
}

pub(super) fn crash_leaves_prefix_of_whole_batches(fixture: &mut impl EngineFixture) {
    for seed in 0..4 {
        let engine = fixture.open();
        for number in 1..=4 {
            step(&*engine, number, Durability::Unsynced);
        }
        engine.flush().unwrap();
        for number in 5..=20 {
            step(&*engine, number, Durability::Unsynced);
        }
        let Some(engine) = fixture.crash(engine, seed) else { return };
        assert!((4..=20).contains(&reached(&*engine)));
    }
}

pub(super) fn durable_value_survives_crash(fixture: &mut impl EngineFixture) {
    let engine = fixture.open();
    put(&*engine, FIRST, b"key", b"first", Durability::Unsynced);
    engine.flush().unwrap();
    assert_eq!(engine.get_durable(FIRST, b"key").unwrap(), Some(b"first".to_vec()));
    put(&*engine, FIRST, b"key", b"second", Durability::Synced);
    assert_eq!(engine.get_durable(FIRST, b"key").unwrap(), Some(b"second".to_vec()));
    put(&*engine, FIRST, b"key", b"third", Durability::Unsynced);
    put(&*engine, SECOND, b"key", b"third", Durability::Unsynced);
    assert_eq!(engine.get(FIRST, b"key").unwrap(), Some(b"third".to_vec()));
    let durable = engine.get_durable(FIRST, b"key").unwrap().unwrap();
    let Some(engine) = fixture.crash(engine, 0) else { return };
    let left = engine.get(FIRST, b"key").unwrap().unwrap();
    assert!(left == durable || durable == b"second", "a crash must not lose the durable value");
}

pub(super) fn store_is_writable_after_crash(fixture: &mut impl EngineFixture) {
    let engine = fixture.open();
    step(&*engine, 1, Durability::Synced);
    let Some(engine) = fixture.crash(engine, 0) else { return };
    step(&*engine, 2, Durability::Synced);
    let Some(engine) = fixture.crash(engine, 0) else { return };
    assert_eq!(reached(&*engine), 2);
}

/// A whole key space can be deleted and refilled, which Raft snapshot installation relies on.
pub(super) fn space_can_be_cleared_and_refilled(fixture: &mut impl EngineFixture) {
    let engine = fixture.open();
    let key = |n: u16| n.to_be_bytes();
    let mut batch = Batch::new();
    for n in 0..2_000 {
        batch.put(FIRST, &key(n), b"old");
        batch.put(SECOND, &key(n), b"old");
    }
    batch.put(FIRST, b"", b"old");
    engine.write(&batch, Durability::Unsynced).unwrap();
    engine.flush().unwrap();
    put(&*engine, FIRST, &key(2_000), b"old", Durability::Unsynced);
    let snapshot = engine.snapshot();
    let before = everything(&*snapshot);

    let mut batch = Batch::new();
    let end = [&key(2_000)[..], &[0]].concat();
    batch.delete_range(FIRST, b"", &end);
    batch.delete_range(SECOND, b"", &end);
    batch.put(FIRST, &key(7), b"first");
    engine.write(&batch, Durability::Unsynced).unwrap();
    engine.flush().unwrap();
    put(&*engine, SECOND, &key(8), b"second", Durability::Unsynced);
    put(&*engine, SECOND, &key(9), b"last", Durability::Synced);

    let expected = vec![
        vec![(key(7).to_vec(), b"first".to_vec())],
        vec![(key(8).to_vec(), b"second".to_vec()), (key(9).to_vec(), b"last".to_vec())],
        vec![],
    ];
    assert_eq!(everything(&*engine), expected);
    assert_eq!(everything(&*snapshot), before);
    drop(snapshot);
    if let Some(engine) = fixture.crash(engine, 1) {
        assert_eq!(everything(&*engine), expected);
        assert_eq!(engine.get(FIRST, &key(8)).unwrap(), None);
    }
}
