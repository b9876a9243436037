//! Tests of creating, restoring, forking and dropping named snapshots.

use super::time_series::{delete_measurement, measured, series};
use super::*;
use crate::{ForkedCollection, NextIds};
use std::sync::atomic::{AtomicU64, Ordering};

const STATE: &str = "clean";

pub(super) fn save(documents: &Documents) -> Effect {
    let free = documents.catalog().next_ids();
    Effect::CreateSnapshot { name: STATE.into(), collections: vec![COLLECTION], free }
}

pub(super) fn drop_snapshot() -> Effect {
    Effect::DropSnapshot { name: STATE.into() }
}

fn fork(documents: &Documents, name: &str) -> Effect {
    let NextIds { collection, index } = documents.catalog().next_ids();
    Effect::ForkCollection(ForkedCollection {
        snapshot: STATE.into(),
        from: COLLECTION,
        id: collection,
        namespace: Namespace::new("db", name).unwrap(),
        uuid: [9; 16],
        id_index: index,
    })
}

pub(super) fn then(documents: &Documents, effects: Vec<Effect>) {
    documents.apply(&[entry(documents.applied().index.0 + 1, effects)]).unwrap();
}

fn filled() -> (Arc<MemoryEngine>, Documents) {
    applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1 }, "name": "a" }),
        ready(),
        insert(1, doc! { "_id": 1, "a": 30 }),
        insert(2, doc! { "_id": 2, "a": 20 }),
        insert(3, doc! { "_id": 3, "a": 10 }),
    ])
}

fn seen(documents: &Documents, name: &str) -> (Vec<i32>, Vec<i32>) {
    let view = documents.view();
    let collection = view.catalog().find_by_name("db", name).unwrap().clone();
    let report = view.validate(&collection, None).unwrap();
    assert!(report.is_valid(), "{name}: {report:?}");
    assert_eq!(report.counts, view.counts(collection.id).unwrap());
    let id_of = |row_key: &[u8]| {
        let mut id = 0;
        let mut see = |row: crate::Row<'_>| id = row.doc.to_document().get_i32("_id").unwrap();
        assert!(view.get_row(collection.id, row_key, &mut see).unwrap());
        id
    };
    let (mut rows, mut entries) = (Vec::new(), Vec::new());
    view.scan_rows(collection.id, &Range::ALL, Direction::Forward, &mut |row_key, _| {
        rows.push(id_of(row_key));
        ControlFlow::Continue(())
    })
    .unwrap();
    let index = collection.index_by_name("a").unwrap();
    view.scan_index(index, &Range::ALL, Direction::Forward, &mut |entry| {
        entries.push(id_of(entry.row_key));
        ControlFlow::Continue(())
    })
    .unwrap();
    (rows, entries)
}

#[test]
fn snapshot_fork_and_source_are_independent() {
    let (engine, documents) = filled();
    then(&documents, vec![save(&documents)]);
    then(&documents, vec![delete(1), insert(700, doc! { "_id": 4, "a": 5 })]);
    then(&documents, vec![replace(800, doc! { "_id": 2, "a": 99 })]);
    assert_eq!(seen(&documents, "c"), (vec![2, 3, 4], vec![4, 3, 2]));
    then(&documents, vec![fork(&documents, "f")]);
    assert_eq!(seen(&documents, "f"), (vec![1, 2, 3], vec![3, 2, 1]));

    let id = documents.catalog().find_by_name("db", "f").unwrap().id;
    let row_key = id_key(&buf(doc! { "_id": 3 }));
    let (revision, before) = (Timestamp(900), None);
    let gone = Effect::DeleteRow { collection: id, row_key, revision, id: None, before };
    then(&documents, vec![gone]);
    assert_eq!(seen(&documents, "f"), (vec![1, 2], vec![2, 1]));
    assert_eq!(seen(&documents, "c"), (vec![2, 3, 4], vec![4, 3, 2]));

    let again = Documents::open(Arc::clone(&engine) as _).unwrap();
    assert_eq!(seen(&again, "f"), (vec![1, 2], vec![2, 1]));
    assert_eq!(*again.catalog(), *documents.catalog());
    then(&again, vec![fork(&again, "g")]);
    assert_eq!(seen(&again, "g"), (vec![1, 2, 3], vec![3, 2, 1]));
}

#[test]
fn column_blocks_are_snapshotted_and_forked() {
    let (engine, documents) = series(300);
    then(&documents, vec![save(&documents)]);
    then(&documents, (100..200).map(delete_measurement).collect());
    then(&documents, (301..=400).map(measured).collect());
    then(&documents, vec![fork(&documents, "f")]);
    let backwards = |ids: &[i32]| ids.iter().rev().copied().collect::<Vec<_>>();
    let all: Vec<i32> = (1..=300).collect();
    let now: Vec<i32> = (1..100).chain(200..=400).collect();
    for documents in [&documents, &Documents::open(Arc::clone(&engine) as _).unwrap()] {
        assert_eq!(seen(documents, "f"), (all.clone(), backwards(&all)));
        assert_eq!(seen(documents, "c"), (now.clone(), backwards(&now)));
    }
    then(&documents, vec![Effect::DropCollection { id: COLLECTION }]);
    assert_eq!(seen(&documents, "f"), (all.clone(), backwards(&all)));
    let again = Documents::open(engine as _).unwrap();
    assert_eq!(*again.catalog(), *documents.catalog());
}

#[test]
fn dropping_last_reference_deletes_layers() {
    let (engine, documents) = filled();
    then(&documents, vec![save(&documents)]);
    then(&documents, vec![insert(700, doc! { "_id": 4, "a": 5 })]);
    let restored = vec![Effect::DropCollection { id: COLLECTION }, fork(&documents, "c")];
    then(&documents, restored);
    assert_eq!(seen(&documents, "c"), (vec![1, 2, 3], vec![3, 2, 1]));
    let id = documents.catalog().find_by_name("db", "c").unwrap().id;
    then(&documents, vec![Effect::DropCollection { id }]);
    assert_eq!(dump(engine.as_ref(), KeySpace::Rows).len(), 3, "the snapshot must retain its rows");
    then(&documents, vec![drop_snapshot()]);
    for space in [KeySpace::Rows, KeySpace::Index] {
        assert_eq!(dump(engine.as_ref(), space), [], "{space:?}");
    }
    assert!(documents.catalog().layers().is_none(), "no layers may remain");
}

#[test]
fn snapshot_result_is_independent_of_batching() {
    let (_, one_by_one) = filled();
    let (_, at_once) = filled();
    let first = one_by_one.applied().index.0 + 1;
    let effects = [
        vec![insert(700, doc! { "_id": 4, "a": 5 })],
        vec![save(&one_by_one)],
        vec![delete(2)],
        vec![fork_after_save(&one_by_one)],
        vec![delete(3)],
    ];
    let entries: Vec<Entry> = (first..).zip(effects).map(|(n, all)| entry(n, all)).collect();
    entries.iter().for_each(|entry| one_by_one.apply(std::slice::from_ref(entry)).unwrap());
    at_once.apply(&entries).unwrap();
    assert_eq!(seen(&one_by_one, "f"), (vec![1, 2, 3, 4], vec![4, 3, 2, 1]));
    assert_eq!(one_by_one.state_hash().unwrap(), at_once.state_hash().unwrap());
}

/// Forks the test collection from a snapshot created in the same log entry, skipping the three ids
/// that the snapshot allocates.
fn fork_after_save(documents: &Documents) -> Effect {
    let Effect::ForkCollection(forked) = fork(documents, "f") else {
        panic!("expected a fork effect")
    };
    Effect::ForkCollection(ForkedCollection {
        id: CollectionId(forked.id.0 + 1),
        id_index: IndexId(forked.id_index.0 + 2),
        ..forked
    })
}

#[test]
fn snapshot_captures_collection_dropped_in_same_entry() {
    let (_, documents) = filled();
    let dropped = Effect::DropCollection { id: COLLECTION };
    then(&documents, vec![save(&documents), dropped, fork_after_save(&documents)]);
    assert_eq!(seen(&documents, "f"), (vec![1, 2, 3], vec![3, 2, 1]));
}

#[test]
fn snapshot_of_unwritten_layer_adds_no_depth() {
    let (_, documents) = filled();
    for _ in 0..5 {
        then(&documents, vec![save(&documents)]);
        then(&documents, vec![drop_snapshot()]);
    }
    assert_eq!(documents.catalog().collection(COLLECTION).unwrap().depth(), 2);
}

#[test]
fn invalid_snapshot_effects_change_nothing() {
    let (_, documents) = filled();
    let next = documents.applied().index.0 + 1;
    let free = NextIds::default();
    let used = Effect::CreateSnapshot { name: STATE.into(), collections: vec![COLLECTION], free };
    let free = documents.catalog().next_ids();
    let unknown =
        Effect::CreateSnapshot { name: STATE.into(), collections: vec![CollectionId(77)], free };
    let among_others = vec![save(&documents), Effect::Noop { note: DocBuf::new() }];
    let after_rows = vec![insert(700, doc! { "_id": 4, "a": 5 }), delete(4), save(&documents)];
    let alone = [used, unknown, fork(&documents, "f"), drop_snapshot()].map(|effect| vec![effect]);
    for effects in alone.into_iter().chain([among_others, after_rows]) {
        super::assert_corrupt(&documents, entry(next, effects));
    }
    assert_eq!(documents.catalog().named_snapshots().count(), 0);
    assert_eq!(seen(&documents, "c"), (vec![1, 2, 3], vec![3, 2, 1]));
}

/// Reads by a dropped collection's id must find nothing, even if a named snapshot keeps the data.
/// Change streams use such ids.
#[test]
fn dropped_collection_id_cannot_read_snapshot_data() {
    let (_, documents) = filled();
    then(&documents, vec![save(&documents)]);
    then(&documents, vec![Effect::DropCollection { id: COLLECTION }]);
    let (view, row_key) = (documents.view(), id_key(&buf(doc! { "_id": 1 })));
    assert!(!view.get_row(COLLECTION, &row_key, &mut |_| ()).unwrap());
    assert!(!documents.live().get_row(COLLECTION, &row_key, &mut |_| ()).unwrap());
    let mut rows = 0;
    view.scan_rows(COLLECTION, &Range::ALL, Direction::Forward, &mut |_, _| {
        rows += 1;
        ControlFlow::Continue(())
    })
    .unwrap();
    assert_eq!(rows, 0);
    then(&documents, vec![fork(&documents, "f")]);
    assert_eq!(seen(&documents, "f"), (vec![1, 2, 3], vec![3, 2, 1]));
}

#[test]
fn forks_do_not_inherit_local_state() {
    let (_, documents) = filled();
    let local_value = |name: &str| {
        let catalog = documents.catalog();
        catalog.find_by_name("db", name).unwrap().local_state.value::<AtomicU64>()
    };
    local_value("c").store(1, Ordering::Relaxed);
    then(&documents, vec![save(&documents)]);
    then(&documents, vec![fork(&documents, "f")]);
    assert_eq!(["c", "f"].map(|name| local_value(name).load(Ordering::Relaxed)), [1, 0]);
}

#[test]
fn only_replaced_snapshots_are_merged() {
    let (engine, documents) = filled();
    then(&documents, vec![save(&documents)]);
    then(&documents, vec![fork(&documents, "f")]);
    for id in 4..40 {
        then(
            &documents,
            vec![delete(id - 1), insert(id as u64 * 1000, doc! { "_id": id, "a": 0 })],
        );
        then(&documents, vec![drop_snapshot(), save(&documents)]);
        assert!(documents.catalog().collection(COLLECTION).unwrap().depth() <= 3);
        assert_eq!(seen(&documents, "c"), (vec![1, 2, id], vec![id, 2, 1]));
    }
    assert_eq!(seen(&documents, "f"), (vec![1, 2, 3], vec![3, 2, 1]));
    let id = documents.catalog().find_by_name("db", "f").unwrap().id;
    then(&documents, vec![Effect::DropCollection { id }, drop_snapshot()]);
    assert_eq!(dump(engine.as_ref(), KeySpace::Rows).len(), 3, "no deletion marker is left");
    let reopened = Documents::open(engine as _).unwrap();
    assert_eq!(*reopened.catalog(), *documents.catalog());
    assert_eq!(seen(&reopened, "c"), (vec![1, 2, 39], vec![39, 2, 1]));
}

#[test]
fn column_block_layers_are_merged() {
    let (_, documents) = series(300);
    then(&documents, vec![save(&documents)]);
    then(&documents, (100..200).map(delete_measurement).collect());
    then(&documents, (301..=900).map(measured).collect());
    then(&documents, vec![drop_snapshot(), save(&documents)]);
    assert_eq!(documents.catalog().collection(COLLECTION).unwrap().depth(), 2);
    assert_eq!(seen(&documents, "c").0, (1..100).chain(200..=900).collect::<Vec<_>>());
}
