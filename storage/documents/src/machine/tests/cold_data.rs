//! Tests that applying an entry has a bounded cost and does not depend on object storage.

use super::named_snapshots::{drop_snapshot, save, then};
use super::time_series::{delete_measurement, measured, series};
use super::*;
use crate::{EvictionSafety, PriorVersion, RESIDENT_SPACES, indexed_fields};
use proptest::prelude::*;
use quire_bson::DateTime;
use quire_engine::{CacheMiss, EngineResult, EngineStats, EntryVisitor, check_may_wait};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

/// An engine whose rows and index entries are in a bucket that can become unreachable.
struct OutageEngine {
    stored: Arc<MemoryEngine>,
    /// The number of reads of those key spaces that succeed before the outage starts.
    cached_reads: AtomicU32,
    /// A planted defect: each write reads a row.
    reads_on_write: bool,
}

impl OutageEngine {
    fn open(stored: Arc<MemoryEngine>, reads_on_write: bool) -> (Arc<OutageEngine>, Documents) {
        let cached_reads = AtomicU32::new(u32::MAX);
        let engine = Arc::new(OutageEngine { stored, cached_reads, reads_on_write });
        (engine.clone(), Documents::open(engine).unwrap())
    }

    fn with_outage_after<T>(&self, cached_reads: u32, work: impl FnOnce() -> T) -> T {
        self.cached_reads.store(cached_reads, SeqCst);
        let result = work();
        self.cached_reads.store(u32::MAX, SeqCst);
        result
    }

    fn reader(&self, space: Space) -> EngineResult<&MemoryEngine> {
        if !RESIDENT_SPACES.contains(&space) {
            if self.cached_reads.load(SeqCst) == 0 {
                check_may_wait(&[CacheMiss::of_key(space, &[])])?;
                return Err(EngineError::Unavailable("outage".to_owned()));
            }
            self.cached_reads.fetch_sub(1, SeqCst);
        }
        Ok(&self.stored)
    }
}

impl Read for OutageEngine {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        self.reader(space)?.get_with(space, key, visit)
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        self.reader(space)?.get_many(space, keys, visit)
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.reader(space)?.scan(space, range, direction, visit)
    }
}

impl Engine for OutageEngine {
    fn snapshot(&self) -> Arc<dyn Read> {
        self.stored.snapshot()
    }

    fn write(&self, batch: &Batch, durability: Durability) -> EngineResult<()> {
        if self.reads_on_write {
            self.stored.get(Space(KeySpace::Rows.number()), b"row")?;
        }
        self.stored.write(batch, durability)
    }

    fn flush(&self) -> EngineResult<()> {
        self.stored.flush()
    }

    fn get_durable(&self, space: Space, key: &[u8]) -> EngineResult<Option<Vec<u8>>> {
        self.stored.get_durable(space, key)
    }

    fn approximate_bytes(&self, space: Space, range: KeyRange<'_>) -> u64 {
        self.stored.approximate_bytes(space, range)
    }

    fn compact(&self, space: Space, range: KeyRange<'_>) -> EngineResult<()> {
        self.stored.compact(space, range)
    }

    fn verify_checksums(&self) -> EngineResult<()> {
        self.stored.verify_checksums()
    }

    fn stats(&self) -> EngineStats {
        self.stored.stats()
    }
}

/// Adds the old row to an update or a delete, as a leader with a bucket does.
fn self_contained(leader: &Documents, effect: Effect) -> Vec<Effect> {
    let view = leader.view();
    let mut effects = Vec::new();
    if let Some((id, row_key)) = effect.changed_row() {
        let collection = view.catalog().collection(id).unwrap();
        let mut log = |old: crate::Row<'_>| {
            let row = PriorRow { bytes: old.doc.as_bytes().len(), inserted_at: old.inserted_at };
            let indexed = indexed_fields(collection, &Arc::new(old.doc.into())).into();
            effects.push(Effect::PriorVersion(PriorVersion { row, indexed }));
        };
        view.get_row(id, row_key, &mut log).unwrap();
    }
    effects.push(effect);
    effects
}

fn merge_all(documents: &Documents) {
    while documents.merge_deferred_changes().unwrap() {}
    assert!(!documents.has_deferred_changes());
}

fn measurement_keys(documents: &Documents, direction: Direction) -> Vec<Vec<u8>> {
    let mut keys = Vec::new();
    let mut visit = |found: &crate::Measurements<'_>| {
        let visited = found.visit_rows(None, direction, |key, _| {
            keys.push(key.to_vec());
            ControlFlow::Continue(())
        });
        visited.map(ControlFlow::Continue).unwrap()
    };
    let mut pass = |_: &[u8]| ControlFlow::Continue(());
    documents
        .view()
        .scan_measurements(COLLECTION, (None, direction), &mut visit, &mut pass)
        .unwrap();
    keys
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "could wait for object storage")]
fn planted_read_during_apply_is_caught() {
    let (_, documents) = OutageEngine::open(memory(), true);
    then(&documents, vec![create(COLLECTION, "c", Layout::ById)]);
}

#[test]
fn eviction_is_allowed_once_a_crash_cannot_replay_earlier_entries() {
    let (engine, documents) = applied(vec![create(COLLECTION, "c", Layout::ById)]);
    engine.flush().unwrap();
    assert_eq!(EvictionSafety::of(&*engine).unwrap(), EvictionSafety::Unsafe);

    then(&documents, vec![Effect::RequireSelfContainedEntries]);
    assert!(documents.requires_self_contained_entries());
    assert_eq!(EvictionSafety::of(&*engine).unwrap(), EvictionSafety::SafeAfterFlush);

    engine.flush().unwrap();
    assert_eq!(EvictionSafety::of(&*engine).unwrap(), EvictionSafety::Safe);
    let restarted = Documents::open(Arc::new(engine.after_crash(0))).unwrap();
    assert!(restarted.requires_self_contained_entries());
}

#[test]
fn restore_without_a_bucket_revokes_the_requirement() {
    let (engine, documents) = applied(vec![Effect::RequireSelfContainedEntries]);
    documents.detach_from_replica_set().unwrap();
    assert!(!Documents::open(engine).unwrap().requires_self_contained_entries());
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "could wait for object storage")]
fn entry_that_needs_a_row_is_caught_once_eviction_is_allowed() {
    let (_, documents) =
        applied(vec![create(COLLECTION, "c", Layout::ById), insert(1, doc! { "_id": 1 })]);
    then(&documents, vec![Effect::RequireSelfContainedEntries]);
    then(&documents, vec![delete(1)]);
}

#[test]
fn indexed_rows_change_during_an_outage() {
    let keys = [
        doc! { "a.b": 1, "c": -1 },
        doc! { "$**": 1 },
        doc! { "c": "hashed" },
        doc! { "p": "2d" },
        doc! { "c": 1, "x": "text" },
        doc! { "$**": "text" },
    ];
    for key in keys {
        let version = |id: i32, n: i32| doc! { "_id": id, "x": format!("Häuser {n}"), "language": "german", "a": [{ "b": n }, { "b": 0 }], "c": n, "p": [n, n] };
        let setup = vec![
            create(COLLECTION, "c", Layout::ById),
            create_index(doc! { "key": key, "name": "index" }),
            ready(),
            insert(1, version(1, 1)),
            insert(2, version(2, 2)),
        ];
        let (_, reference) = applied(setup.clone());
        let (engine, cold) = OutageEngine::open(applied(setup).0, false);

        for effect in [replace(3, version(1, 3)), delete(2)] {
            engine.with_outage_after(0, || then(&cold, self_contained(&reference, effect.clone())));
            then(&reference, vec![effect]);
            assert_eq!(cold.state_hash().unwrap(), reference.state_hash().unwrap());
        }
    }
}

#[test]
fn layers_are_merged_during_an_outage() {
    let (_, leader) = series(20);
    let (engine, cold) = OutageEngine::open(series(20).0, false);
    let replicate = |effects: Vec<Effect>| {
        engine.with_outage_after(0, || then(&cold, effects.clone()));
        then(&leader, effects);
        assert_eq!(cold.state_hash().unwrap(), leader.state_hash().unwrap());
    };
    let contents = || Effect::LayerContents(leader.layer_contents(true));

    replicate(vec![contents(), save(&leader)]);
    for n in 1..=10 {
        replicate(vec![measured(20 + n)]);
        replicate(self_contained(&leader, delete_measurement(n as u64)));
        replicate(vec![contents(), drop_snapshot(), save(&leader)]);
    }

    assert!(cold.catalog().collection(COLLECTION).unwrap().depth() <= 3);
    assert_eq!(ids(&cold.view()), Vec::from_iter((11..=30).rev()));
    merge_all(&cold);
    assert_eq!(cold.state_hash().unwrap(), leader.state_hash().unwrap());
}

#[test]
fn live_view_sees_changes_that_are_deferred_later() {
    let (engine, documents) = OutageEngine::open(series(20).0, false);
    let live = documents.live();
    let delete = self_contained(&documents, delete_measurement(5));
    engine.with_outage_after(0, || then(&documents, delete));

    assert!(documents.has_deferred_changes());
    assert_eq!(ids(&live), Vec::from_iter((1..=20).rev().filter(|id| *id != 5)));
}

#[test]
fn dropping_a_series_deletes_its_blocks_and_deferred_changes() {
    let (engine, documents) = OutageEngine::open(series(20).0, false);
    let deletes =
        (1..=20).flat_map(|n| self_contained(&documents, delete_measurement(n))).collect();
    engine.with_outage_after(0, || then(&documents, deletes));

    then(&documents, vec![Effect::DropCollection { id: COLLECTION }]);
    merge_all(&documents);

    assert_eq!(dump(&engine.stored, KeySpace::Rows), []);
    assert!(dump(&engine.stored, KeySpace::Meta).len() < 10);
}

#[test]
fn backfill_rewrites_a_bounded_number_of_blocks() {
    const SERIES: i32 = 40;
    let measurement = |series: i32, millis: i32, words: u32| {
        let id = series * 100 + millis;
        let noise = (0..words).map(|n| crc32c::crc32c(&(n * 7919 + id as u32).to_le_bytes()));
        let noise: String = noise.map(|word| format!("{word:08x}")).collect();
        let at = DateTime::from_millis(millis.into());
        insert(id as u64, doc! { "_id": id, "at": at, "of": series, "noise": noise })
    };
    let (_, documents) = series(0);
    for series in 1..=SERIES {
        then(&documents, (0..16).map(|n| measurement(series, 2 * n, 500)).collect());
    }
    let loaded_bytes = documents.written_bytes();

    then(&documents, (1..=SERIES).map(|series| measurement(series, 15, 0)).collect());

    assert!(documents.written_bytes() - loaded_bytes < loaded_bytes / 5);
    assert_eq!(rows(&documents.view()).len(), 17 * SERIES as usize);
    let hash = documents.state_hash().unwrap();
    merge_all(&documents);
    assert_eq!(documents.state_hash().unwrap(), hash);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each step inserts or deletes some measurements. The outage starts in the middle of it.
    #[test]
    fn deferred_changes_are_transparent(
        steps in prop::collection::vec((1..150, 1..30, 0_u32..6, 0..3, any::<bool>()), 1..10),
    ) {
        let (_, reference) = series(100);
        let (engine, mut cold) = OutageEngine::open(series(100).0, false);
        let mut present: BTreeSet<i32> = (1..=100).collect();

        for (first, count, cached_reads, merges, restarts) in steps {
            let toggled: BTreeSet<i32> = (first..first + count).collect();
            let toggle = |n: &i32| match present.contains(n) {
                true => self_contained(&reference, delete_measurement(*n as u64)),
                false => vec![measured(*n)],
            };
            let effects: Vec<Effect> = toggled.iter().flat_map(toggle).collect();
            present = &present ^ &toggled;

            then(&reference, effects.clone());
            engine.with_outage_after(cached_reads, || then(&cold, effects));
            for _ in 0..merges {
                engine.with_outage_after(cached_reads, || cold.merge_deferred_changes()).unwrap();
            }
            if restarts {
                cold = Documents::open(engine.clone()).unwrap();
            }

            prop_assert_eq!(ids(&cold.live()), Vec::from_iter(present.iter().rev().copied()));
            prop_assert_eq!(cold.state_hash().unwrap(), reference.state_hash().unwrap());
            for direction in [Direction::Forward, Direction::Backward] {
                let expected = measurement_keys(&reference, direction);
                prop_assert_eq!(measurement_keys(&cold, direction), expected);
            }
        }

        let backup = cold.export_base(1 << 10).unwrap();
        let restored = Documents::open(memory()).unwrap();
        restored.begin_install().unwrap();
        for chunk in backup {
            restored.load_base_chunk(&crate::BaseChunk::decode(&chunk.unwrap()).unwrap()).unwrap();
        }
        restored.finish_base(cold.applied()).unwrap();

        merge_all(&restored);
        prop_assert_eq!(restored.state_hash().unwrap(), reference.state_hash().unwrap());
        assert_valid(&restored);
    }
}
