//! Tests that scans seek past tombstones and still find every key.

use crate::{Batch, Direction, Durability, Engine, KeyRange, Read, Space};
use crate::{MemoryFileSystem, RocksEngine, RocksOptions};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const SPACE: Space = Space(0);
const DIRECTIONS: [Direction; 2] = [Direction::Forward, Direction::Backward];

thread_local! {
    static STEPS: Cell<u32> = const { Cell::new(0) };
}

fn engine() -> RocksEngine {
    let memory_files = Some(MemoryFileSystem::new().unwrap());
    let options = RocksOptions::data("/data", &["index"]);
    let on_long_read = || STEPS.set(STEPS.get() + 1);
    RocksEngine::open(RocksOptions { on_long_read, memory_files, page_bytes: 0, ..options })
        .unwrap()
}

fn write(engine: &RocksEngine, puts: &[u32], deletes: &[u32]) {
    let mut batch = Batch::new();
    deletes.iter().for_each(|key| batch.delete(SPACE, &key.to_be_bytes()));
    puts.iter().for_each(|key| batch.put(SPACE, &key.to_be_bytes(), &[]));
    engine.write(&batch, Durability::Unsynced).unwrap();
}

fn first(reader: &dyn Read, (from, to): (u32, u32), direction: Direction, n: usize) -> Vec<u32> {
    let (from, to, mut found) = (from.to_be_bytes(), to.to_be_bytes(), Vec::new());
    let mut visit = |key: &[u8], _: &[u8]| {
        found.push(u32::from_be_bytes(key.try_into().unwrap()));
        if found.len() < n { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    reader.scan(SPACE, KeyRange::between(&from, &to), direction, &mut visit).unwrap();
    found
}

/// Returns the number of tombstones and invisible versions that iterators have stepped over.
fn skipped_entries(engine: &RocksEngine) -> u64 {
    let statistics = engine.store.db.property_value("rocksdb.options-statistics").unwrap().unwrap();
    let count = |line: &str| line.strip_prefix("rocksdb.number.iter.skip COUNT : ")?.parse().ok();
    statistics.lines().find_map(count).unwrap()
}

fn random() -> impl FnMut(u32) -> u32 {
    let mut state = 1_u32;
    move |bound| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (state >> 8) % bound
    }
}

#[test]
fn queue_skips_bounded_number_of_tombstones_per_job() {
    const JOBS: u32 = 4000;
    for direction in DIRECTIONS {
        for (priorities, waiting, is_late) in [(1, 0, false), (1, 50, true), (4, 50, false)] {
            let (engine, mut below) = (engine(), random());
            let mut key = |job: u32| {
                let key = 1 + below(priorities) * 1_000_000 + job;
                if direction == Direction::Forward { key } else { u32::MAX - key }
            };
            write(&engine, &(0..waiting).map(&mut key).collect::<Vec<_>>(), &[]);
            for job in waiting..waiting + JOBS {
                // A late scan reads a snapshot that is one write behind.
                let late = is_late.then(|| engine.snapshot());
                write(&engine, &[key(job)], &[]);
                let head = first(late.as_deref().unwrap_or(&engine), (0, u32::MAX), direction, 4);
                write(&engine, &[], &head[..1]);
            }
            // Stepping over all tombstones would skip about `JOBS` entries per job.
            let skipped = skipped_entries(&engine) / u64::from(JOBS);
            assert!((1..300).contains(&skipped), "{direction:?} {priorities} {waiting}: {skipped}");
        }
    }
}

#[test]
fn scans_match_model_in_every_snapshot() {
    const KEYS: u32 = 1500;
    let (engine, mut below) = (engine(), random());
    let mut live = BTreeSet::new();
    let mut snapshots: Vec<(Arc<dyn Read>, BTreeSet<u32>)> = Vec::new();
    write(&engine, &[], &(0..KEYS).collect::<Vec<_>>());
    for round in 0..1000 {
        let puts: Vec<u32> = (0..below(3)).map(|_| below(KEYS)).collect();
        let deletes: Vec<u32> = live.iter().copied().filter(|_| below(8) == 0).collect();
        write(&engine, &puts, &deletes);
        live.retain(|key| !deletes.contains(key));
        live.extend(puts);
        snapshots.push((engine.snapshot(), live.clone()));
        if round % 400 == 399 {
            engine.flush().unwrap();
        }
        for age in [0, below(4), below(200)] {
            let Some((reader, model)) = snapshots.iter().rev().nth(age as usize) else { continue };
            let (from, n) = (below(KEYS), 1 + below(12) as usize);
            let to = from + below(KEYS);
            let forward: Vec<u32> = model.range(from..to).copied().take(n).collect();
            let backward: Vec<u32> = model.range(from..to).rev().copied().take(n).collect();
            let found = DIRECTIONS.map(|direction| first(&**reader, (from, to), direction, n));
            assert_eq!(found, [forward, backward], "round {round}");
        }
    }
}

#[test]
fn concurrent_put_into_probed_range_is_found() {
    const KEYS: u32 = 2000;
    let (engine, is_done) = (engine(), AtomicBool::new(false));
    write(&engine, &[7], &(0..KEYS).collect::<Vec<_>>());
    std::thread::scope(|scope| {
        for direction in DIRECTIONS {
            let (engine, is_done) = (&engine, &is_done);
            scope.spawn(move || {
                while !is_done.load(Ordering::Relaxed) {
                    assert_eq!(first(engine, (0, KEYS), direction, 2).len(), 1);
                }
            });
        }
        // Exactly one key is live in every state.
        let (mut below, mut live) = (random(), 7);
        for _ in 0..3000 {
            let next = below(KEYS);
            write(&engine, &[next], &[live]);
            live = next;
            std::thread::sleep(std::time::Duration::from_micros(20));
        }
        is_done.store(true, Ordering::Relaxed);
    });
}

#[test]
fn long_runs_are_crossed_in_steps_without_missing_a_key() {
    let step = super::STEP_ENTRIES as u32;
    // Some runs end exactly where a step does.
    let gaps = [8 * step, 1, 5000].into_iter().chain(step - 1..step + 5);
    let mut live = vec![2 * step];
    for gap in gaps {
        live.push(live.last().unwrap() + gap);
    }
    let end = live.last().unwrap() + 2 * step;
    let others: Vec<u32> = (0..end).filter(|key| !live.contains(key)).collect();

    for direction in DIRECTIONS {
        let engine = engine();
        let steps_of = |reader: &dyn Read| {
            let mut found = first(reader, (0, end), direction, usize::MAX);
            found.sort_unstable();
            assert_eq!(found, live, "{direction:?}");
            STEPS.take()
        };

        write(&engine, &live, &[]);
        let old = engine.snapshot();
        write(&engine, &others, &[]);
        for _ in 0..2 * step {
            write(&engine, &live[..1], &[]);
        }
        assert!(steps_of(&*old) >= 16, "newer versions");

        let _keeps_tombstones = engine.snapshot();
        write(&engine, &[], &others);
        engine.flush().unwrap();
        assert!(steps_of(&engine) >= 16, "tombstones");
        assert_eq!(steps_of(&engine), 0, "the runs are known");
    }
}
