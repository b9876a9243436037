mod cold_data;
mod named_snapshots;
mod staging;
mod time_series;

use super::step::Step;
use crate::{
    CollectionId, Direction, Documents, Effect, Effects, IndexEntryBatch, IndexId, Layout,
    Namespace, OpenError, PriorRow, Range, ReadView, UpdatedRow,
};
use quire_bson::{DocBuf, Document, difference, doc};
use quire_engine::{
    Batch, BatchOperation, Durability, Engine, EngineCall, EngineError, EngineFault,
    FailedCallEffect as Done, FaultyEngine, KeyRange, MemoryEngine, Read, Space,
};
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, FatalKind, LogIndex, StateMachine, Term, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;

const COLLECTION: CollectionId = CollectionId(1);
const INDEX: IndexId = IndexId(20);

pub(crate) fn memory() -> Arc<MemoryEngine> {
    Arc::new(MemoryEngine::new(KeySpace::ALL.len()))
}

fn buf(doc: Document) -> DocBuf {
    DocBuf::from(&doc)
}

fn entry(index: u64, effects: Vec<Effect>) -> Entry {
    let payload = Effects { wall_millis: 0, effects, ..Effects::default() }.encode();
    Entry {
        index: LogIndex(index),
        term: Term(1),
        timestamp: Timestamp(index * 100),
        kind: EntryKind::Effects,
        payload,
    }
}

fn create(id: CollectionId, name: &str, layout: Layout) -> Effect {
    Effect::CreateCollection {
        id,
        namespace: Namespace::new("db", name).unwrap(),
        uuid: [0; 16],
        options: DocBuf::new(),
        layout,
        id_index: IndexId(id.0),
    }
}

fn create_index(spec: Document) -> Effect {
    Effect::CreateIndex { collection: COLLECTION, id: INDEX, spec: buf(spec) }
}

fn ready() -> Effect {
    Effect::IndexReady { collection: COLLECTION, index: INDEX }
}

fn insert(revision: u64, doc: Document) -> Effect {
    let revision = Timestamp(revision);
    Effect::InsertRow { collection: COLLECTION, revision, doc: buf(doc).into(), partial: vec![] }
}

fn replace(revision: u64, doc: Document) -> Effect {
    let doc = buf(doc);
    let row_key = id_key(&doc);
    let revision = Timestamp(revision);
    Effect::ReplaceRow {
        collection: COLLECTION,
        row_key,
        revision,
        doc: doc.into(),
        partial: vec![],
        before: None,
    }
}

fn patch((seen, before): (u64, Document), revision: u64, after: Document) -> Effect {
    let (before, after) = (buf(before), buf(after));
    let id = crate::id_document(after.as_raw()).unwrap();
    Effect::UpdateRow {
        collection: COLLECTION,
        row_key: id_key(&after),
        revision: Timestamp(revision),
        difference: difference::between(before.as_raw(), after.as_raw()),
        partial: vec![],
        row: UpdatedRow::Patched {
            seen: Timestamp(seen),
            bytes: after.as_bytes().len(),
            id,
            result: None,
        },
    }
}

fn delete(id: i32) -> Effect {
    let row_key = id_key(&buf(doc! { "_id": id }));
    Effect::DeleteRow {
        collection: COLLECTION,
        row_key,
        revision: Timestamp(0),
        id: None,
        before: None,
    }
}

fn id_key(doc: &DocBuf) -> Vec<u8> {
    crate::id_row_key(doc.as_raw().get("_id").unwrap())
}

fn applied(effects: Vec<Effect>) -> (Arc<MemoryEngine>, Documents) {
    let engine = memory();
    let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
    let entries: Vec<_> = (1..).zip(effects).map(|(n, effect)| entry(n, vec![effect])).collect();
    documents.apply(&entries).unwrap();
    (engine, documents)
}

fn rows(view: &ReadView) -> Vec<Document> {
    let mut found = Vec::new();
    view.scan_rows(COLLECTION, &Range::ALL, Direction::Forward, &mut |_, row| {
        found.push(row.doc.to_document());
        ControlFlow::Continue(())
    })
    .unwrap();
    found
}

/// Returns the `_id`s in index order.
fn ids(view: &ReadView) -> Vec<i32> {
    let catalog = view.catalog();
    let index = catalog.collection(COLLECTION).unwrap().index(INDEX).unwrap();
    let mut keys = Vec::new();
    view.scan_index(index, &Range::ALL, Direction::Forward, &mut |entry| {
        keys.push(entry.row_key.to_vec());
        ControlFlow::Continue(())
    })
    .unwrap();
    let mut ids = Vec::new();
    for key in keys {
        let known = view.get_row(COLLECTION, &key, &mut |row| {
            ids.push(row.doc.to_document().get_i32("_id").unwrap());
        });
        assert!(known.unwrap(), "dangling index entry");
    }
    ids
}

fn assert_corrupt(documents: &Documents, entry: Entry) {
    let before = (documents.applied(), documents.state_hash().unwrap());
    let error = documents.apply(std::slice::from_ref(&entry)).unwrap_err();
    assert_eq!(error.kind, FatalKind::Corruption, "{error}");
    assert!(error.reason.starts_with(&format!("entry {}: ", entry.index)), "{error}");
    assert_eq!((documents.applied(), documents.state_hash().unwrap()), before);
}

fn assert_valid(documents: &Documents) {
    let view = documents.view();
    for collection in view.catalog().collections() {
        let report = view.validate(collection, None).unwrap();
        assert!(report.is_valid(), "{report:?}");
    }
}

#[test]
fn rows_are_inserted_replaced_and_deleted() {
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        insert(1, doc! { "_id": 2, "a": "two" }),
        insert(2, doc! { "_id": 1, "a": "one" }),
        insert(3, doc! { "_id": 3 }),
        replace(4, doc! { "_id": 2, "a": "zwei", "b": 1 }),
        delete(3),
    ]);
    let view = documents.view();
    let left = [doc! { "_id": 1, "a": "one" }, doc! { "_id": 2, "a": "zwei", "b": 1 }];
    assert_eq!(rows(&view), left);
    let counts = view.counts(COLLECTION).unwrap();
    let bytes: usize = left.into_iter().map(|doc| buf(doc).as_bytes().len()).sum();
    assert_eq!((counts.documents, counts.bytes), (2, bytes as u64));
    let mut revision = None;
    let key = id_key(&buf(doc! { "_id": 2 }));
    view.get_row(COLLECTION, &key, &mut |row| revision = Some(row.revision)).unwrap();
    assert_eq!(revision, Some(Timestamp(4)));
    assert_valid(&documents);
}

#[test]
fn diff_requires_matching_row_revision() {
    let (first, second) = (doc! { "_id": 1, "a": 10, "b": 1 }, doc! { "_id": 1, "a": 20, "b": 1 });
    let third = doc! { "_id": 1, "a": 20, "b": 1, "c": [1] };
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1 }, "name": "a" }),
        ready(),
        insert(1, first.clone()),
        patch((1, first.clone()), 2, second.clone()),
    ]);
    // A diff applied twice, or to a missing row, is corruption.
    let elsewhere = doc! { "_id": 2 };
    let misplaced =
        [patch((1, first), 2, second.clone()), patch((1, elsewhere.clone()), 3, elsewhere)];
    for effect in misplaced {
        assert_corrupt(&documents, entry(6, vec![effect]));
    }
    assert_eq!(rows(&documents.view()), std::slice::from_ref(&second));
    // When one log entry has two diffs for a document, the second applies to the result of the
    // first.
    let fourth = doc! { "_id": 1, "a": 30 };
    let both = vec![patch((2, second), 4, third.clone()), patch((4, third), 5, fourth.clone())];
    documents.apply(&[entry(6, both)]).unwrap();
    assert_eq!((rows(&documents.view()), ids(&documents.view())), (vec![fourth], vec![1]));
    assert_valid(&documents);
}

/// A cached proposal is reused only if the log entry's payload has the same memory address, not
/// merely equal content.
#[test]
fn own_proposal_is_not_decoded_again() {
    let (_, documents) = applied(vec![create(COLLECTION, "c", Layout::ById)]);
    // The cached changes deliberately differ from the entry's payload, to reveal which of the two
    // is applied.
    let kept = |id: i32| {
        let effects = vec![insert(1, doc! { "_id": id })];
        Effects { effects, ..Effects::default() }
    };
    let own = entry(2, vec![insert(1, doc! { "_id": 1 })]);
    documents.cache_proposed(own.timestamp, own.payload.clone(), kept(-1));
    documents.apply(&[own]).unwrap();
    let another = entry(3, vec![insert(2, doc! { "_id": 2 })]);
    let same_bytes = another.payload.to_vec().into();
    documents.cache_proposed(another.timestamp, same_bytes, kept(-2));
    documents.apply(&[another]).unwrap();
    assert_eq!(rows(&documents.view()), [doc! { "_id": -1 }, doc! { "_id": 2 }]);
}

/// The cached document deliberately differs from the result of the diff, to show which one is
/// stored.
#[test]
fn proposer_does_not_reapply_diff() {
    let (before, after) = (doc! { "_id": 1, "n": 1 }, doc! { "_id": 1, "n": 2 });
    let (_, documents) =
        applied(vec![create(COLLECTION, "c", Layout::ById), insert(1, before.clone())]);
    let mut update = patch((1, before.clone()), 2, after);
    let own = entry(3, vec![update.clone()]);
    let Effect::UpdateRow { row: UpdatedRow::Patched { result, .. }, .. } = &mut update else {
        panic!("{update:?}")
    };
    let known = doc! { "_id": 1, "n": -2 };
    let prior = crate::PriorRow { bytes: buf(before).as_bytes().len(), inserted_at: Timestamp(1) };
    *result = Some((buf(known.clone()).into(), prior));
    let effects = Effects { effects: vec![update], ..Effects::default() };
    documents.cache_proposed(own.timestamp, own.payload.clone(), effects);
    documents.apply(&[own]).unwrap();
    assert_eq!(rows(&documents.view()), [known]);
}

/// A small diff can rewrite a document of several megabytes, so one `apply` call may need several
/// write batches. If a later batch fails, the retry must not repeat the earlier ones.
#[test]
fn multi_batch_apply_is_exactly_once() {
    for done in [Done::Nothing, Done::Complete] {
        let engine = Arc::new(FaultyEngine::new(memory()));
        let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
        let large = |n: i32| doc! { "_id": 1, "n": n, "text": "x".repeat(7 << 20) };
        let first = vec![create(COLLECTION, "c", Layout::ById), insert(1, large(1))];
        documents.apply(&[entry(1, first)]).unwrap();
        let change = |n: i32| {
            let at = n.unsigned_abs().into();
            entry(at, vec![patch((at - 1, large(n - 1)), at, large(n))])
        };
        let entries: Vec<Entry> = (2..9).map(change).collect();
        assert!(entries.iter().all(|entry| entry.payload.len() < 200));
        let error = EngineError::NoSpace("full".to_owned());
        engine.fail(EngineFault { effect: done, ..EngineFault::once(EngineCall::Write, 2, error) });
        documents.apply(&entries).unwrap_err();
        assert!(documents.applied().index < LogIndex(8));
        documents.apply(&entries).unwrap();
        assert_eq!(documents.applied().index, LogIndex(8));
        assert_eq!(rows(&documents.view()), [large(8)]);
        assert_valid(&documents);
    }
}

#[test]
fn index_entries_track_row_changes() {
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": -1 }, "name": "a" }),
        ready(),
        insert(1, doc! { "_id": 1, "a": 10 }),
        insert(2, doc! { "_id": 2, "a": 20 }),
        insert(3, doc! { "_id": 3, "a": 30 }),
        replace(4, doc! { "_id": 1, "a": 25 }),
        delete(2),
    ]);
    assert_eq!(ids(&documents.view()), [3, 1]);
    assert_valid(&documents);
}

#[test]
fn single_key_entries_record_value_types() {
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1, "b": 1 }, "name": "a" }),
        ready(),
        insert(1, doc! { "_id": 1, "a": 10 }),
        insert(2, doc! { "_id": 2_i64, "a": 20, "b": null }),
        insert(3, doc! { "_id": 3, "a": 30 }),
        replace(4, doc! { "_id": 1, "a": 10.0 }),
        // If an indexed field is an array, the document's index entries store no BSON type
        // information.
        replace(5, doc! { "_id": 3, "a": [30] }),
    ]);
    let view = documents.view();
    let index = view.catalog().collection(COLLECTION).unwrap().index(INDEX).unwrap();
    let mut types = Vec::new();
    view.scan_index(index, &Range::ALL, Direction::Forward, &mut |entry| {
        types.push(entry.types.to_vec());
        ControlFlow::Continue(())
    })
    .unwrap();
    let missing = quire_keys::MISSING_TYPE;
    assert_eq!(types, [vec![0x01, missing, 0x10], vec![0x10, 0x0A, 0x12], vec![]]);
    assert_valid(&documents);
}

#[test]
fn batch_sees_its_own_earlier_effects() {
    let engine = memory();
    let documents = Documents::open(engine as _).unwrap();
    let all = vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1 }, "name": "a" }),
        ready(),
        insert(1, doc! { "_id": 1, "a": 10 }),
        replace(2, doc! { "_id": 1, "a": [11, 12] }),
        insert(3, doc! { "_id": 2, "a": 5 }),
        delete(2),
        insert(4, doc! { "_id": 2, "a": 6 }),
    ];
    documents.apply(&[entry(1, all)]).unwrap();
    let view = documents.view();
    assert_eq!(ids(&view), [2, 1, 1]);
    assert!(view.catalog().collection(COLLECTION).unwrap().index(INDEX).unwrap().is_multikey());
    assert_valid(&documents);
}

#[test]
fn drop_removes_all_collection_keys() {
    for last in [
        Effect::DropCollection { id: COLLECTION },
        Effect::RenameCollection {
            id: CollectionId(2),
            to: Namespace::new("db", "c").unwrap(),
            drop_target: Some(COLLECTION),
        },
    ] {
        let (engine, documents) = applied(vec![
            create(COLLECTION, "c", Layout::ById),
            create(CollectionId(2), "other", Layout::View),
            create_index(doc! { "key": { "a": 1 }, "name": "a" }),
            insert(1, doc! { "_id": 1, "a": 10 }),
            last,
        ]);
        for space in [KeySpace::Rows, KeySpace::Index] {
            assert_eq!(dump(engine.as_ref(), space), [], "{space:?}");
        }
        assert!(documents.catalog().collection(COLLECTION).is_none());
        let meta = dump(engine.as_ref(), KeySpace::Meta);
        assert!(meta.iter().all(|(key, _)| !key.ends_with(&[0, 0, 0, 1])), "{meta:?}");
    }
}

fn ranges_to_drop(engine: &MemoryEngine, documents: &Documents) -> usize {
    let counts = documents.counts.lock();
    let mut step = Step::new(engine, documents.catalog(), &counts, 0);
    step.apply(&Effect::DropCollection { id: COLLECTION }).unwrap();
    let batch = step.finish(documents.applied()).batch;
    let ranges =
        batch.iter().filter(|(_, change)| matches!(change, BatchOperation::DeleteRange { .. }));
    ranges.count()
}

#[test]
fn counts_are_written_only_when_changed() {
    let (engine, documents) =
        applied(vec![create(COLLECTION, "c", Layout::ById), insert(1, doc! { "_id": 1, "a": 10 })]);
    let metadata_writes = |effect: Effect| {
        let counts = documents.counts.lock();
        let mut step = Step::new(&*engine, documents.catalog(), &counts, 0);
        step.apply(&effect).unwrap();
        let batch = step.finish(documents.applied()).batch;
        let meta = crate::engine_keys::space(KeySpace::Meta);
        batch.iter().filter(|(space, _)| *space == meta).count()
    };
    assert_eq!(metadata_writes(replace(2, doc! { "_id": 1, "a": 11 })), 1);
    assert_eq!(metadata_writes(replace(2, doc! { "_id": 1, "a": "longer" })), 2);
    assert_eq!(metadata_writes(insert(2, doc! { "_id": 2 })), 2);
}

#[test]
fn dropping_empty_collection_needs_no_range_delete() {
    let (engine, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1 }, "name": "a" }),
        ready(),
        insert(1, doc! { "_id": 1, "a": 10 }),
    ]);
    assert_eq!(ranges_to_drop(&engine, &documents), 2, "rows and entries");
    documents.apply(&[entry(5, vec![delete(1)])]).unwrap();
    assert_eq!(ranges_to_drop(&engine, &documents), 0);
    for space in [KeySpace::Rows, KeySpace::Index] {
        assert_eq!(dump(engine.as_ref(), space), [], "{space:?}");
    }
}

#[test]
fn view_is_isolated_from_later_changes() {
    let (_, documents) =
        applied(vec![create(COLLECTION, "c", Layout::ById), insert(1, doc! { "_id": 1 })]);
    let before = documents.view();
    documents.apply(&[entry(3, vec![Effect::DropCollection { id: COLLECTION }])]).unwrap();
    assert_eq!(rows(&before), [doc! { "_id": 1 }]);
    assert_eq!(before.applied().unwrap().index, LogIndex(2));
    assert!(before.catalog().collection(COLLECTION).is_some());
    let after = documents.view();
    assert_eq!(after.applied().unwrap(), documents.applied());
    assert!(after.catalog().collection(COLLECTION).is_none() && rows(&after).is_empty());
}

#[test]
fn writers_index_the_rows_that_a_build_leaves_out() {
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        insert(1, doc! { "_id": 1, "a": 10 }),
        insert(2, doc! { "_id": 2, "a": 20 }),
        insert(3, doc! { "_id": 3, "a": 30 }),
        create_index(doc! { "key": { "a": 1 }, "name": "a" }),
        // This write leaves the indexed field unchanged, but must still create the index entry,
        // because the index build has not reached this document yet.
        replace(4, doc! { "_id": 1, "a": 10, "b": 1 }),
        delete(2),
        insert(5, doc! { "_id": 4, "a": 5 }),
    ]);
    let (view, key) = (documents.view(), id_key(&buf(doc! { "_id": 3 })));
    let collection = view.catalog().collection(COLLECTION).unwrap();
    let mut entries = IndexEntryBatch::default();
    view.get_row(COLLECTION, &key, &mut |row| {
        let keys = crate::keys_of(collection.index(INDEX).unwrap(), row.doc).unwrap();
        entries.push_row(&keys, &key);
    })
    .unwrap();
    let built = Effect::IndexEntries { collection: COLLECTION, index: INDEX, entries };
    documents.apply(&[entry(9, vec![built, ready()])]).unwrap();
    assert_eq!(ids(&documents.view()), [4, 1, 3]);
    assert_valid(&documents);
}

#[test]
fn partial_index_holds_only_listed_documents() {
    let wanted = |effect: Effect| match effect {
        Effect::InsertRow { collection, revision, doc, .. } => {
            Effect::InsertRow { collection, revision, doc, partial: vec![INDEX] }
        }
        Effect::ReplaceRow { collection, row_key, revision, doc, before, .. } => {
            let partial = vec![INDEX];
            Effect::ReplaceRow { collection, row_key, revision, doc, partial, before }
        }
        other => other,
    };
    let filter = doc! { "key": { "a": 1 }, "name": "a", "partialFilterExpression": { "p": 1 } };
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(filter),
        ready(),
        insert(1, doc! { "_id": 1, "a": 10 }),
        wanted(insert(2, doc! { "_id": 2, "a": 20, "p": 1 })),
        wanted(insert(3, doc! { "_id": 3, "a": 30, "p": 1 })),
        wanted(insert(4, doc! { "_id": 4, "a": 40, "p": 1 })),
        // One row enters the partial index and one leaves it, both with unchanged keys; a third is
        // deleted.
        wanted(replace(5, doc! { "_id": 1, "a": 10, "p": 1 })),
        replace(6, doc! { "_id": 2, "a": 20 }),
        delete(3),
    ]);
    let view = documents.view();
    assert_eq!(ids(&view), [1, 4]);
    let collection = view.catalog().collection(COLLECTION).unwrap();
    let has_p = |_: &crate::Index, doc: quire_bson::RawDoc<'_>| doc.get("p").is_some();
    assert!(view.validate(collection, Some(&has_p)).unwrap().is_valid());
    // Validation against a different partial filter reports one extra and one missing index entry.
    let other = |_: &crate::Index, doc: quire_bson::RawDoc<'_>| match doc.get("_id") {
        Some(quire_bson::RawValue::Int32(id)) => id == 2 || id == 4,
        _ => false,
    };
    let report = view.validate(collection, Some(&other)).unwrap();
    let found = |text: &str| report.findings.iter().any(|(_, finding)| finding.contains(text));
    assert!(
        report.errors == 2
            && found("missing index entry")
            && found("does not match the partial filter"),
        "{report:?}"
    );
}

#[test]
fn capped_rows_are_in_insertion_order() {
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ByRecordId),
        insert(1, doc! { "_id": 9 }),
        insert(2, doc! { "_id": 1 }),
        insert(3, doc! { "_id": 5 }),
        Effect::DeleteRow {
            collection: COLLECTION,
            row_key: 1_u64.to_be_bytes().to_vec(),
            revision: Timestamp(4),
            id: None,
            before: None,
        },
    ]);
    let view = documents.view();
    assert_eq!(rows(&view), [doc! { "_id": 1 }, doc! { "_id": 5 }]);
    let catalog = view.catalog();
    let on_id = catalog.collection(COLLECTION).unwrap().id_index().unwrap();
    let key = id_key(&buf(doc! { "_id": 5 }));
    let holder = 3_u64.to_be_bytes().to_vec();
    assert_eq!(view.find_row_with_key(on_id, &key, None).unwrap(), Some(holder.clone()));
    assert_eq!(view.find_row_with_key(on_id, &key, Some(&holder)).unwrap(), None);
    assert_eq!(
        view.find_row_with_key(on_id, &id_key(&buf(doc! { "_id": 9 })), None).unwrap(),
        None
    );
    assert_valid(&documents);
}

#[test]
fn rows_serve_as_id_index() {
    let (_, documents) =
        applied(vec![create(COLLECTION, "c", Layout::ById), insert(1, doc! { "_id": 7 })]);
    let view = documents.live();
    let catalog = view.catalog();
    let on_id = catalog.collection(COLLECTION).unwrap().id_index().unwrap();
    let key = id_key(&buf(doc! { "_id": 7.0 }));
    assert_eq!(view.find_row_with_key(on_id, &key, None).unwrap(), Some(key.clone()));
    assert_eq!(view.find_row_with_key(on_id, &key, Some(&key)).unwrap(), None);
    let mut seen = 0;
    view.scan_index(on_id, &Range::of_prefix(&key), Direction::Backward, &mut |entry| {
        assert_eq!((entry.fields, entry.row_key), (key.as_slice(), key.as_slice()));
        seen += 1;
        ControlFlow::Continue(())
    })
    .unwrap();
    assert_eq!(seen, 1);
}

#[test]
fn get_rows_preserves_request_order() {
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        insert(1, doc! { "_id": 1 }),
        insert(2, doc! { "_id": 2 }),
    ]);
    let keys = [2, 3, 1].map(|id| id_key(&buf(doc! { "_id": id })));
    let keys = keys.each_ref().map(Vec::as_slice);
    let mut found = Vec::new();
    let view = documents.view();
    view.get_rows(COLLECTION, &keys, &mut |n, row| found.push((n, row.map(|r| r.revision))))
        .unwrap();
    assert_eq!(found, [(0, Some(Timestamp(2))), (1, None), (2, Some(Timestamp(1)))]);
}

#[test]
fn mismatched_effects_report_corruption() {
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1, "b": 1 }, "name": "a" }),
    ]);
    let (other, partial) = (CollectionId(9), vec![]);
    let doc = buf(doc! { "_id": 1 }).into();
    for effect in [
        Effect::InsertRow { collection: other, revision: Timestamp(1), doc, partial },
        insert(1, doc! { "_id": 1, "a": [1], "b": [2] }),
        insert(1, doc! { "_id": "x".repeat(200_000), "a": (0..90_000).collect::<Vec<i32>>() }),
        replace(1, doc! { "_id": 1 }),
        delete(1),
        create(COLLECTION, "c", Layout::ById),
        Effect::DropCollection { id: other },
    ] {
        assert_corrupt(&documents, entry(3, vec![insert(1, doc! { "_id": 7 }), effect]));
    }
    assert_valid(&documents);
}

#[test]
fn build_batch_after_drop_is_ignored() {
    let chunk = || Effect::IndexEntries {
        collection: COLLECTION,
        index: INDEX,
        entries: IndexEntryBatch::default(),
    };
    let dropped = Effect::DropCollection { id: COLLECTION };
    applied(vec![create(COLLECTION, "c", Layout::ById), chunk(), dropped, chunk()]);
}

#[test]
fn delete_cost_is_bounded_during_index_builds() {
    let doc = doc! { "_id": 1, "a": "x".repeat(20_000), "b": (0..1_000).collect::<Vec<i32>>() };
    let building = (0..10).map(|n| Effect::CreateIndex {
        collection: COLLECTION,
        id: IndexId(20 + n),
        spec: buf(doc! { "key": { "a": 1, "b": 1, format!("c{n}"): 1 }, "name": n.to_string() }),
    });
    let stored = [create(COLLECTION, "c", Layout::ById), insert(1, doc)];
    let (engine, documents) = applied(stored.into_iter().chain(building).collect());
    let counts = documents.counts.lock().clone();
    let mut step = Step::new(&*engine, documents.catalog(), &counts, 0);
    step.apply(&delete(1)).unwrap();
    assert!(step.bytes() <= crate::KEY_COST_MAX, "{}", step.bytes());
}

#[test]
fn out_of_order_or_malformed_entry_fails() {
    let (_, documents) = applied(vec![create(COLLECTION, "c", Layout::ById)]);
    let gap = documents.apply(&[entry(3, vec![])]).unwrap_err();
    assert_eq!(gap.reason, "entry 3 does not follow entry 1");
    assert!(documents.apply(&[entry(1, vec![])]).is_err());
    let mut unreadable = entry(2, vec![]);
    unreadable.payload = [&[99], &unreadable.payload[1..]].concat().into();
    assert!(documents.apply(&[unreadable]).unwrap_err().reason.contains("entry 2"));
    assert_eq!(documents.applied().index, LogIndex(1));
}

#[test]
fn entries_without_effects_advance_position() {
    let (_, documents) = applied(vec![]);
    let mut start = entry(1, vec![]);
    start.kind = EntryKind::TermStart;
    start.payload.clear();
    documents.apply(&[start]).unwrap();
    assert_eq!(documents.applied().index, LogIndex(1));
    assert_eq!(documents.view().applied().unwrap(), documents.applied());
}

#[test]
fn retry_after_failed_write_applies_once() {
    for done in [Done::Nothing, Done::Complete] {
        let engine = Arc::new(FaultyEngine::new(memory()));
        let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
        let entries = [
            entry(
                1,
                vec![
                    create(COLLECTION, "c", Layout::ById),
                    insert(1, doc! { "_id": 1 }),
                    insert(1, doc! { "_id": 3, "a": "long enough for the sum not to be zero" }),
                ],
            ),
            entry(2, vec![replace(2, doc! { "_id": 1, "a": "longer" })]),
            entry(3, vec![insert(3, doc! { "_id": 2 })]),
        ];
        documents.apply(&entries[..1]).unwrap();
        engine.fail(EngineFault {
            call: EngineCall::Write,
            nth: 1,
            persistent: false,
            error: EngineError::NoSpace("full".to_owned()),
            effect: done,
        });
        assert_eq!(documents.apply(&entries[1..2]).unwrap_err().kind, FatalKind::NoSpace);
        assert_eq!(documents.applied().index, LogIndex(1));
        documents.apply(&entries[1..]).unwrap();
        assert_eq!(documents.applied().index, LogIndex(3));
        assert_valid(&documents);
    }
}

#[test]
fn repeated_failures_apply_entries_once() {
    let engine = Arc::new(FaultyEngine::new(memory()));
    let documents = Documents::open(Arc::clone(&engine) as _).unwrap();
    let entries = [
        entry(1, vec![create(COLLECTION, "c", Layout::ById)]),
        entry(2, vec![insert(1, doc! { "_id": 1 })]),
        entry(3, vec![insert(2, doc! { "_id": 2 })]),
    ];
    documents.apply(&entries[..1]).unwrap();
    // Each attempt applies more entries than the previous one. Its write takes effect but reports
    // an error.
    for attempt in [&entries[1..2], &entries[1..]] {
        let error = EngineError::NoSpace("full".to_owned());
        let fault = EngineFault::once(EngineCall::Write, 1, error);
        engine.fail(EngineFault { effect: Done::Complete, ..fault });
        documents.apply(attempt).unwrap_err();
    }
    documents.apply(&entries[1..]).unwrap();
    assert_eq!(documents.applied().index, LogIndex(3));
    assert_eq!(documents.view().counts(COLLECTION).unwrap().documents, 2);
    assert_valid(&documents);
}

#[test]
fn durable_position_advances_on_flush() {
    let (_, documents) = applied(vec![create(COLLECTION, "c", Layout::ById)]);
    assert_eq!(documents.durable().unwrap(), LogIndex::ZERO);
    documents.flush().unwrap();
    documents.apply(&[entry(2, vec![])]).unwrap();
    assert_eq!(documents.durable().unwrap(), LogIndex(1));
}

#[test]
fn reopen_restores_state() {
    let (engine, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        create_index(doc! { "key": { "a": 1 }, "name": "a" }),
        insert(1, doc! { "_id": 1, "a": [1] }),
    ]);
    let (catalog, position) = (documents.catalog(), documents.applied());
    drop(documents);
    let again = Documents::open(engine as _).unwrap();
    assert_eq!((again.catalog(), again.applied()), (catalog, position));
    again.apply(&[entry(4, vec![insert(2, doc! { "_id": 2 })])]).unwrap();
    assert_eq!(again.view().counts(COLLECTION).unwrap().documents, 2);
}

#[test]
fn newer_or_foreign_store_is_left_untouched() {
    let newer = memory();
    put(newer.as_ref(), KeySpace::Meta, &[0], &5_u32.to_le_bytes());
    let foreign = memory();
    put(foreign.as_ref(), KeySpace::Rows, b"key", b"value");
    for engine in [newer, foreign] {
        let before = KeySpace::ALL.map(|space| dump(engine.as_ref(), space));
        let error = Documents::open(Arc::clone(&engine) as _).map(|_| ()).unwrap_err();
        assert!(matches!(error, OpenError::Newer { found: 5 } | OpenError::Foreign), "{error}");
        assert_eq!(KeySpace::ALL.map(|space| dump(engine.as_ref(), space)), before);
    }
}

#[test]
fn validation_detects_each_inconsistency() {
    let row = |id: i32| id_key(&buf(doc! { "_id": id }));
    let in_collection = |key: &[u8]| [&COLLECTION.0.to_be_bytes(), key].concat();
    let in_index = |value: i32, id: i32| {
        let value = buf(doc! { "_id": value });
        [&INDEX.0.to_be_bytes()[..], &id_key(&value), &row(id)].concat()
    };
    type Damage<'d> = (&'d str, Box<dyn Fn(&MemoryEngine) + 'd>);
    let damages: [Damage<'_>; 9] = [
        ("missing index entry", Box::new(|e| remove(e, KeySpace::Index, &in_index(10, 1)))),
        ("does not match any key", Box::new(|e| put(e, KeySpace::Index, &in_index(11, 1), b""))),
        ("a missing document", Box::new(|e| put(e, KeySpace::Index, &in_index(11, 3), b""))),
        ("cannot be read", Box::new(|e| put(e, KeySpace::Rows, &in_collection(&row(3)), b"x"))),
        ("corrupt row in", Box::new(|e| put(e, KeySpace::Rows, &in_collection(&row(1)), b"x"))),
        ("corrupt entry in", Box::new(|e| put(e, KeySpace::Index, &[0, 0, 0, 20, 0xFE], b""))),
        ("counts", Box::new(|e| remove(e, KeySpace::Meta, &[0x11, 0, 0, 0, 1]))),
        ("duplicate key", Box::new(|e| put(e, KeySpace::Index, &in_index(10, 2), b""))),
        ("BSON types", Box::new(|e| put(e, KeySpace::Index, &in_index(10, 1), &[0x01, 0x10]))),
    ];
    for (finding, damage) in damages {
        let (engine, documents) = applied(vec![
            create(COLLECTION, "c", Layout::ById),
            create_index(doc! { "key": { "a": 1 }, "name": "a", "unique": true }),
            ready(),
            insert(1, doc! { "_id": 1, "a": 10 }),
            insert(2, doc! { "_id": 2, "a": 20 }),
        ]);
        assert_valid(&documents);
        damage(&engine);
        let view = documents.view();
        let collection = view.catalog().collection(COLLECTION).unwrap();
        let report = view.validate(collection, None);
        match report {
            Ok(report) => {
                let found = report.findings.iter().any(|(_, text)| text.contains(finding));
                assert!(found && !report.is_valid(), "{finding}: {report:?}");
            }
            Err(error) => panic!("{finding}: {error}"),
        }
    }
}

fn put(engine: &MemoryEngine, space: KeySpace, key: &[u8], value: &[u8]) {
    let mut batch = Batch::new();
    batch.put(Space(space.number()), key, value);
    engine.write(&batch, Durability::Synced).unwrap();
}

fn remove(engine: &MemoryEngine, space: KeySpace, key: &[u8]) {
    let mut batch = Batch::new();
    batch.delete(Space(space.number()), key);
    engine.write(&batch, Durability::Synced).unwrap();
}

fn dump(engine: &MemoryEngine, space: KeySpace) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut found = Vec::new();
    let space = Space(space.number());
    engine
        .scan(space, KeyRange::ALL, Direction::Forward, &mut |key, value| {
            found.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })
        .unwrap();
    found
}

#[test]
fn counts_use_prior_row_metadata() {
    let with_prior_row = |effect: Effect, before: &Document| {
        let (bytes, inserted_at) = (buf(before.clone()).as_bytes().len(), Timestamp(1));
        let before = Some(PriorRow { bytes, inserted_at });
        match effect {
            Effect::ReplaceRow { collection, row_key, revision, doc, partial, .. } => {
                Effect::ReplaceRow { collection, row_key, revision, doc, partial, before }
            }
            Effect::DeleteRow { collection, row_key, revision, id, .. } => {
                Effect::DeleteRow { collection, row_key, revision, id, before }
            }
            other => other,
        }
    };
    let (first, longer) = (doc! { "_id": 1 }, doc! { "_id": 1, "a": "longer" });
    let (_, documents) = applied(vec![
        create(COLLECTION, "c", Layout::ById),
        insert(1, first.clone()),
        insert(2, doc! { "_id": 2 }),
        with_prior_row(replace(3, longer.clone()), &first),
        with_prior_row(delete(2), &doc! { "_id": 2 }),
    ]);
    assert_eq!(rows(&documents.view()), [longer]);
    assert_valid(&documents);
}

#[test]
fn catalog_and_user_data_have_separate_versions() {
    let users = CollectionId(2);
    let create_users = Effect::CreateCollection {
        id: users,
        namespace: Namespace::new("admin", "system.users").unwrap(),
        uuid: [2; 16],
        options: DocBuf::new(),
        layout: Layout::ById,
        id_index: IndexId(2),
    };
    let user = |revision: u64| Effect::InsertRow {
        collection: users,
        revision: Timestamp(revision),
        doc: buf(doc! {"_id": "db.user"}).into(),
        partial: vec![],
    };
    let created = vec![create(COLLECTION, "c", Layout::ById), create_users];
    let (_, documents) = applied(created);
    // Each effect, and whether it changes the catalog and the user data.
    let cases = [
        (insert(300, doc! {"_id": 1}), false, false),
        (user(400), false, true),
        (Effect::DropCollection { id: COLLECTION }, true, false),
        (Effect::DropCollection { id: users }, true, true),
    ];
    for (index, (effect, changes_catalog, changes_users)) in (3..).zip(cases) {
        let catalog_version = documents.catalog_version();
        let user_data_version = documents.user_data_version();
        documents.apply(&[entry(index, vec![effect])]).unwrap();

        assert_eq!(documents.catalog_version() > catalog_version, changes_catalog, "{index}");
        assert_eq!(documents.user_data_version() > user_data_version, changes_users, "{index}");
    }
}
