//! Tests of concurrency control without a replica, lock or runtime. Each test applies entries
//! explicitly.

mod many_keys;
mod transactions;

use super::{
    Admitted, BatchMode, BatchRejection, ChangeVerdict, ConcurrencyControl, CurrentRow, IdLocation,
    Lookup, PlannedEntry, PreparedWrites, Progress, RowChange, StatementRecord, WriteBatch,
};
use quire_bson::{DocBuf, Document, RawValue, doc};
use quire_documents::{
    Collection, CollectionId, Documents, Effect, Effects, Layout, Namespace, RowLogging,
    SessionKey, StatementResult, id_row_key,
};
use quire_engine::MemoryEngine;
use quire_keys::KeySpace;
use quire_log::{Entry, EntryKind, StateMachine, Term, Timestamp};
use std::sync::Arc;

const NOW: i64 = 1_000_000;

struct Primary {
    documents: Documents,
    control: ConcurrencyControl,
    epoch: u64,
    proposed: Vec<PlannedEntry>,
}

impl Primary {
    fn new() -> Primary {
        let engine = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
        let documents = Documents::open(engine).unwrap();
        let control = ConcurrencyControl::new(Progress::default());
        let mut primary = Primary { documents, control, epoch: 0, proposed: Vec::new() };
        let capped = doc! { "capped": true, "size": 100_000, "max": 2 };
        primary.create("a", &doc! {});
        primary.create("b", &doc! {});
        primary.create("capped", &capped);
        let collection = primary.collection("b").id;
        let id = primary.documents.catalog().next_ids().index;
        let spec = doc! { "v": 2, "name": "u_1", "key": { "u": 1 }, "unique": true };
        let spec = DocBuf::from(&spec);
        primary.plan(vec![
            Effect::CreateIndex { collection, id, spec },
            Effect::IndexReady { collection, index: id },
        ]);
        primary.apply();
        primary
    }

    fn create(&mut self, name: &str, options: &Document) {
        let ids = self.documents.catalog().next_ids();
        self.plan(vec![Effect::CreateCollection {
            id: ids.collection,
            namespace: Namespace::new("db", name).unwrap(),
            uuid: [7; 16],
            options: DocBuf::from(options),
            layout: Layout::ByRecordId,
            id_index: ids.index,
        }]);
        self.apply();
    }

    fn plan(&mut self, effects: Vec<Effect>) {
        self.catch_up();
        let entry = self.control.plan(&self.documents.catalog(), effects, NOW);
        self.control.note_proposed(&entry);
        self.proposed.push(entry);
    }

    fn catch_up(&mut self) {
        let applied = self.documents.applied().timestamp;
        self.control.catch_up(Progress { generation: 0, epoch: self.epoch, applied });
    }

    /// Commits and applies all proposed entries.
    fn apply(&mut self) {
        for entry in std::mem::take(&mut self.proposed) {
            entry.parts.iter().for_each(|(time, part)| self.apply_one(*time, part));
            self.apply_one(entry.timestamp, &entry.effects);
        }
    }

    fn apply_one(&self, timestamp: Timestamp, effects: &Effects) {
        let (index, kind) = (self.documents.applied().index.next(), EntryKind::Effects);
        let entry = Entry { index, term: Term(1), timestamp, kind, payload: effects.encode() };
        self.documents.apply(&[entry]).unwrap();
    }

    fn lose(&mut self) {
        self.proposed.clear();
        self.epoch += 1;
    }

    fn collection(&self, name: &str) -> Arc<Collection> {
        self.documents.catalog().find_by_name("db", name).unwrap().clone()
    }

    fn row(&mut self, name: &str, id: i32) -> Option<CurrentRow> {
        self.catch_up();
        let (collection, live) = (self.collection(name), self.documents.live());
        let pending = self.control.pending_id(collection.id_index()?.id, &key(id));
        let stored = || IdLocation::applied(&live, &collection, &key(id)).unwrap();
        let (collection, row_key) = (collection.id, pending.unwrap_or_else(stored).row_key?);
        let pending = self.control.pending_row(collection, &row_key);
        let read_at = self.control.progress().applied;
        let applied = || Lookup::applied(&live, read_at, collection, &row_key);
        pending.unwrap_or_else(|| applied().unwrap()).row
    }

    /// Checks a write batch for conflicts without proposing it to the Raft log.
    fn admit(
        &mut self,
        mode: BatchMode,
        record: Option<StatementRecord>,
        parts: Vec<(&str, Vec<RowChange>)>,
    ) -> Result<Admitted, BatchRejection> {
        let named = parts.into_iter().map(|(name, changes)| (self.collection(name), changes));
        let named: Vec<(Arc<Collection>, Vec<RowChange>)> = named.collect();
        let (live, read_at) = (self.documents.live(), self.documents.applied().timestamp);
        let mut writes: Vec<PreparedWrites<'_>> = named
            .iter()
            .map(|(collection, changes)| {
                PreparedWrites::new(
                    &live,
                    read_at,
                    collection,
                    changes.clone(),
                    RowLogging::REPLICATED,
                    super::ApplyCost::UNLIMITED,
                )
                .unwrap()
            })
            .collect();
        self.catch_up();
        loop {
            let batch = WriteBatch { writes: &mut writes.clone(), mode, record: record.clone() };
            let snapshot = batch.needs_snapshot();
            let read = if snapshot { self.documents.view() } else { self.documents.live() };
            let admitted = self.control.admit(&read, batch, NOW)?;
            if admitted.unprepared_evictions.is_empty() {
                return Ok(admitted);
            }
            writes[0].prepare_evictions(admitted.unprepared_evictions).unwrap();
        }
    }

    fn write(&mut self, mode: BatchMode, parts: Vec<(&str, Vec<RowChange>)>) -> Vec<&'static str> {
        let Admitted { verdicts, entry, .. } = self.admit(mode, None, parts).unwrap();
        if let Some(entry) = entry {
            self.control.note_proposed(&entry);
            self.proposed.push(entry);
        }
        names(&verdicts)
    }
}

fn names(verdicts: &[ChangeVerdict]) -> Vec<&'static str> {
    let name = |verdict: &ChangeVerdict| match verdict {
        ChangeVerdict::Accepted => "accepted",
        ChangeVerdict::Stale => "stale",
        ChangeVerdict::Duplicate(_) => "duplicate",
        ChangeVerdict::Unindexable(_) => "unindexable",
        ChangeVerdict::Skipped => "skipped",
        ChangeVerdict::Deferred => "deferred",
    };
    verdicts.iter().map(name).collect()
}

fn key(id: i32) -> Vec<u8> {
    id_row_key(RawValue::Int32(id))
}

fn record_id(row: &CurrentRow) -> Vec<u8> {
    row.inserted_at.0.to_be_bytes().to_vec()
}

fn delete(seen: CurrentRow) -> RowChange {
    RowChange::Delete { row_key: record_id(&seen), seen }
}

fn insert(doc: Document) -> RowChange {
    RowChange::Insert { doc: Arc::new(DocBuf::from(&doc)), partial: Vec::new() }
}

fn replace(id: i32, seen: CurrentRow, doc: Document) -> RowChange {
    assert_eq!(doc.get_i32("_id").ok(), Some(id));
    let (row_key, doc) = (record_id(&seen), Arc::new(DocBuf::from(&doc)));
    RowChange::Replace { row_key, seen, doc, partial: Vec::new() }
}

#[test]
fn confirmed_row_is_validated_without_a_lookup() {
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum OtherWrite {
        Never,
        AppliedBefore,
        PendingBefore,
        AppliedAfter,
    }
    use OtherWrite::{AppliedAfter, AppliedBefore, Never, PendingBefore};

    for other in [Never, AppliedBefore, PendingBefore, AppliedAfter] {
        let mut primary = Primary::new();
        for id in [1, 2] {
            primary.write(BatchMode::Ordered, vec![("a", vec![insert(doc! { "_id": id })])]);
        }
        primary.apply();

        // A scan finds the row after a change of leader, so its last write is not tracked.
        let row = primary.row("a", 1).unwrap();
        let scanned = CurrentRow::found(row.revision, row.inserted_at, row.doc);
        let applied = primary.documents.applied().timestamp;
        primary.control = ConcurrencyControl::new(Progress { generation: 0, epoch: 0, applied });

        let write_other = |primary: &mut Primary| {
            let change = replace(1, scanned.clone(), doc! { "_id": 1, "other": true });
            assert_eq!(primary.write(BatchMode::Ordered, vec![("a", vec![change])]), ["accepted"]);
            if other != PendingBefore {
                primary.apply();
            }
        };
        if matches!(other, AppliedBefore | PendingBefore) {
            write_other(&mut primary);
        }

        let (collection, live) = (primary.collection("a"), primary.documents.live());
        let read_at = primary.documents.applied().timestamp;
        let (changes, cost) = (vec![delete(scanned.clone())], super::ApplyCost::UNLIMITED);
        let mut writes =
            PreparedWrites::new(&live, read_at, &collection, changes, RowLogging::REPLICATED, cost)
                .unwrap();
        writes.changes[0].confirm_seen_row(&live, read_at, &collection).unwrap();

        if other == AppliedAfter {
            write_other(&mut primary);
        }

        // This store has the same catalog but no rows, so a lookup would reject the change.
        let empty = Primary::new();
        let store = if other == Never { &empty.documents } else { &primary.documents }.live();
        let batch = WriteBatch { writes: &mut [writes], mode: BatchMode::Ordered, record: None };
        primary.catch_up();
        let admitted = primary.control.admit(&store, batch, NOW).unwrap();

        let expected = if other == Never { "accepted" } else { "stale" };
        assert_eq!(names(&admitted.verdicts), [expected], "{other:?}");
    }
}

#[test]
fn key_cost_of_measurement_counts_its_longer_row_key() {
    let mut primary = Primary::new();
    primary.create("series", &doc! { "timeseries": { "timeField": "at" } });
    let (collection, id) =
        (primary.collection("series").id, primary.documents.catalog().next_ids());
    let spec = DocBuf::from(&doc! { "v": 2, "name": "x", "key": { "x": 1 } });
    primary.plan(vec![Effect::CreateIndex { collection, id: id.index, spec }]);
    primary.apply();
    let doc = doc! { "at": quire_bson::DateTime::from_millis(1), "x": [1, 2, 3] };
    let admitted =
        primary.admit(BatchMode::Ordered, None, vec![("series", vec![insert(doc.clone())])]);
    let (series, doc) = (primary.collection("series"), DocBuf::from(&doc));
    let row_key = series.row_key(doc.as_raw(), Timestamp(1));
    let mut generator = quire_documents::KeyGenerator::new(doc.as_raw(), row_key.len());
    generator.keys(series.index(id.index).unwrap()).unwrap();
    assert_eq!(admitted.unwrap().entry.unwrap().key_cost, generator.cost());
}

/// Returns a primary with the collection `log`, which holds four documents and has a collated index on `a`.
fn with_collated_log() -> Primary {
    let mut primary = Primary::new();
    primary.create("log", &doc! { "capped": true, "size": 1_i64 << 40, "max": 4 });
    let collection = primary.collection("log").id;
    let id = primary.documents.catalog().next_ids().index;
    let collation = doc! {
        "locale": "en", "caseLevel": false, "caseFirst": "off", "strength": 1, "numericOrdering": false,
        "alternate": "non-ignorable", "maxVariable": "punct", "normalization": false, "backwards": false,
    };
    let spec =
        DocBuf::from(&doc! { "v": 2, "name": "a", "key": { "a": 1 }, "collation": collation });
    primary.plan(vec![
        Effect::CreateIndex { collection, id, spec },
        Effect::IndexReady { collection, index: id },
    ]);
    primary.apply();
    primary
}

/// A document whose collated key is too expensive to generate under the lock.
fn expensive(id: i32) -> RowChange {
    insert(doc! { "_id": id, "a": "\u{1}".repeat(10_000) })
}

#[test]
fn expensive_eviction_is_prepared_without_the_lock() {
    let mut primary = with_collated_log();
    primary.write(BatchMode::Ordered, vec![("log", (0..4).map(expensive).collect())]);
    primary.apply();

    let (log, view) = (primary.collection("log"), primary.documents.view());
    let (changes, cost) = (vec![insert(doc! { "_id": 4 })], super::ApplyCost::UNLIMITED);
    let read_at = primary.documents.applied().timestamp;
    let mut writes =
        PreparedWrites::new(&view, read_at, &log, changes, RowLogging::REPLICATED, cost).unwrap();
    let attempt = |primary: &mut Primary, writes: &PreparedWrites<'_>| {
        let writes = &mut [writes.clone()];
        let batch = WriteBatch { writes, mode: BatchMode::Ordered, record: None };
        primary.control.admit(&view, batch, NOW).unwrap()
    };

    let refused = attempt(&mut primary, &writes);
    assert_eq!(names(&refused.verdicts), ["skipped"]);
    assert!(refused.entry.is_none());
    assert!(primary.row("log", 4).is_none(), "a refused batch must leave no pending write");

    // Another writer evicts the prepared document first.
    writes.prepare_evictions(refused.unprepared_evictions).unwrap();
    primary.write(BatchMode::Ordered, vec![("log", vec![insert(doc! { "_id": 5 })])]);
    let refused_again = attempt(&mut primary, &writes);
    assert_eq!(refused_again.unprepared_evictions.len(), 1);

    writes.prepare_evictions(refused_again.unprepared_evictions).unwrap();
    let admitted = attempt(&mut primary, &writes);
    assert_eq!(names(&admitted.verdicts), ["accepted"]);
    assert!(admitted.entry.unwrap().key_cost > 40_000);
    assert!(primary.row("log", 1).is_none());
}

#[test]
fn batch_evicts_its_own_expensive_rows_and_releases_their_ids() {
    let mut primary = with_collated_log();
    primary.write(BatchMode::Ordered, vec![("log", (0..10).map(expensive).collect())]);
    assert_eq!(primary.write(BatchMode::Ordered, vec![("log", vec![expensive(0)])]), ["accepted"]);
    primary.apply();

    let stored = (0..10).filter(|id| primary.row("log", *id).is_some());
    assert_eq!(Vec::from_iter(stored), [0, 7, 8, 9]);
}

#[test]
fn inserts_with_expensive_keys_evict_as_much_as_they_add() {
    let mut primary = with_collated_log();

    // Two documents are below the target for one entry's keys, and three are above it.
    let words = Vec::from_iter((0..3_000).map(|word| format!("{word:x>100}")));
    for first in (0..12).step_by(3) {
        let batch = (first..first + 3).map(|id| insert(doc! { "_id": id, "a": &words })).collect();
        assert_eq!(primary.write(BatchMode::Ordered, vec![("log", batch)]), ["accepted"; 3]);
        primary.apply();

        let stored = (0..12).filter(|id| primary.row("log", *id).is_some());
        assert_eq!(Vec::from_iter(stored), Vec::from_iter((first - 1).max(0)..first + 3));
    }
}

#[test]
fn eviction_releases_only_its_own_values_of_a_partial_index() {
    // Each bit decides whether the writes before one insert are applied or pending.
    for applied in 0..32 {
        let mut primary = Primary::new();
        let collection = primary.collection("capped").id;
        let id = primary.documents.catalog().next_ids().index;
        let filter = doc! { "member": true };
        let spec = doc! { "v": 2, "name": "u", "key": { "u": 1 }, "unique": true, "partialFilterExpression": filter };
        primary.plan(vec![
            Effect::CreateIndex { collection, id, spec: DocBuf::from(&spec) },
            Effect::IndexReady { collection, index: id },
        ]);

        // The collection holds two rows, so row 1 owns the value until row 4 evicts it.
        for number in 0..6 {
            if number == 0 || applied >> (number - 1) & 1 == 1 {
                primary.apply();
            }
            let is_member = number % 2 == 1;
            let doc = Arc::new(DocBuf::from(&doc! { "_id": number, "u": 1, "member": is_member }));
            let change =
                RowChange::Insert { doc, partial: Vec::from_iter(is_member.then_some(id)) };
            let verdicts = primary.write(BatchMode::Ordered, vec![("capped", vec![change])]);
            assert_eq!(
                verdicts,
                [if number == 3 { "duplicate" } else { "accepted" }],
                "{applied:b}"
            );
        }
    }
}

#[test]
fn atomic_batch_spans_collections_in_one_entry() {
    let mut primary = Primary::new();
    primary.write(BatchMode::Ordered, vec![("b", vec![insert(doc! { "_id": 1, "u": "x" })])]);
    let parts = |u| {
        let second = vec![insert(doc! { "_id": 2, "u": "y" }), insert(doc! { "_id": 3, "u": u })];
        vec![("a", vec![insert(doc! { "_id": 1 })]), ("b", second)]
    };
    let verdicts = primary.write(BatchMode::Atomic, parts("x"));
    assert_eq!(verdicts, ["skipped", "skipped", "duplicate"]);
    assert!(primary.row("a", 1).is_none() && primary.row("b", 2).is_none());
    assert_eq!(primary.proposed.len(), 1, "the failed batch must not be proposed");

    // The failed batch must have left no pending row or unique index value behind, so a corrected
    // batch succeeds.
    assert_eq!(primary.write(BatchMode::Atomic, parts("z")), ["accepted"; 3]);
    let entry = primary.proposed.last().unwrap();
    let of = |effect: &Effect| effect.collection().unwrap();
    let collections: Vec<CollectionId> = entry.effects.effects.iter().map(of).collect();
    let (a, b) = (primary.collection("a").id, primary.collection("b").id);
    assert_eq!(collections, [a, b, b]);
    assert_eq!(entry.effects.names.collections().len(), 2);
    primary.apply();
    assert!(primary.row("a", 1).is_some() && primary.row("b", 3).is_some());
}

#[test]
fn batch_mode_controls_changes_after_failure() {
    let mut primary = Primary::new();
    primary.write(BatchMode::Ordered, vec![("a", vec![insert(doc! { "_id": 1 })])]);
    let parts = |from: i32| {
        let first = vec![insert(doc! { "_id": from }), insert(doc! { "_id": 1 })];
        vec![("a", first), ("b", vec![insert(doc! { "_id": from, "u": from })])]
    };
    let verdicts = primary.write(BatchMode::Ordered, parts(2));
    assert_eq!(verdicts, ["accepted", "duplicate", "skipped"]);
    let verdicts = primary.write(BatchMode::Unordered, parts(3));
    assert_eq!(verdicts, ["accepted", "duplicate", "accepted"]);
    primary.apply();
    assert!(primary.row("a", 2).is_some() && primary.row("b", 2).is_none());
}

#[test]
fn withdrawn_entry_leaves_no_pending_state() {
    let mut primary = Primary::new();
    let parts = || vec![("b", vec![insert(doc! { "_id": 1, "u": "x" })])];
    assert!(primary.admit(BatchMode::Ordered, None, parts()).unwrap().entry.is_some());
    assert!(primary.row("b", 1).is_some());
    primary.control.withdraw();
    assert!(primary.row("b", 1).is_none());
    assert_eq!(primary.write(BatchMode::Ordered, parts()), ["accepted"]);
    primary.apply();
}

#[test]
fn change_based_on_lost_write_is_stale() {
    let mut primary = Primary::new();
    primary.write(BatchMode::Ordered, vec![("a", vec![insert(doc! { "_id": 1, "n": 0 })])]);
    primary.apply();
    let seen = primary.row("a", 1).unwrap();
    let change = replace(1, seen, doc! { "_id": 1, "n": 1 });
    assert_eq!(primary.write(BatchMode::Ordered, vec![("a", vec![change])]), ["accepted"]);
    let lost = primary.row("a", 1).unwrap();
    primary.lose();
    let now = primary.row("a", 1).unwrap().doc.as_raw().to_document();
    assert_eq!(now, doc! { "_id": 1, "n": 0 });
    assert!(
        primary.control.position_of(lost.revision).is_none(),
        "a lost write must have no log position"
    );
    let change = replace(1, lost, doc! { "_id": 1, "n": 2 });
    assert_eq!(primary.write(BatchMode::Ordered, vec![("a", vec![change])]), ["stale"]);
    let seen = primary.row("a", 1).unwrap();
    let change = replace(1, seen, doc! { "_id": 1, "n": 2 });
    assert_eq!(primary.write(BatchMode::Ordered, vec![("a", vec![change])]), ["accepted"]);
    primary.apply();
}

#[test]
fn writers_wait_for_pending_catalog_change() {
    let mut primary = Primary::new();
    let parts = || vec![("a", vec![insert(doc! { "_id": 1 })])];
    let collection = primary.collection("b").id;
    for is_lost in [true, false] {
        primary.plan(vec![Effect::DropCollection { id: collection }]);
        let rejected = primary.admit(BatchMode::Ordered, None, parts()).unwrap_err();
        assert!(matches!(rejected, BatchRejection::CatalogBusy { .. }), "{rejected:?}");
        if is_lost {
            primary.lose()
        } else {
            primary.apply()
        }
        assert!(primary.admit(BatchMode::Ordered, None, parts()).unwrap().entry.is_some());
        primary.lose();
    }
}

#[test]
fn capped_insert_evicts_in_same_entry() {
    let mut primary = Primary::new();
    for id in 0..6 {
        let parts = vec![
            ("capped", vec![insert(doc! { "_id": id })]),
            ("a", vec![insert(doc! { "_id": id })]),
        ];
        assert_eq!(primary.write(BatchMode::Atomic, parts), ["accepted"; 2]);
        if id == 3 {
            primary.apply();
        }
    }
    primary.apply();
    let view = primary.documents.view();
    let count = |name: &str| view.counts(primary.collection(name).id).unwrap().documents;
    assert_eq!((count("capped"), count("a")), (2, 6));
}

#[test]
fn statement_is_recorded_once_within_its_epoch() {
    let mut primary = Primary::new();
    let session = SessionKey { id: [1; 16], user: [2; 32] };
    let record = |epoch| {
        let statements = vec![(4, StatementResult::Updated)];
        Some(StatementRecord { session, txn_number: 1, epoch, statements })
    };
    let parts =
        || vec![("a", vec![insert(doc! { "_id": 1 })]), ("b", vec![insert(doc! { "_id": 1 })])];
    primary.lose();
    primary.admit(BatchMode::Atomic, record(0), parts()).unwrap_err();
    let entry = primary.admit(BatchMode::Atomic, record(1), parts()).unwrap().entry.unwrap();
    let Some(Effect::RecordStatements { revision, statements, .. }) = entry.effects.effects.last()
    else {
        panic!("{entry:?}");
    };
    assert_eq!((*revision, statements.len(), statements[0].count), (entry.timestamp, 1, 1));
}

#[test]
fn admission_is_deterministic() {
    let run = || {
        let mut primary = Primary::new();
        let mut entries = Vec::new();
        for id in [5, 9, 2, 7, 2] {
            let parts = vec![
                ("a", vec![insert(doc! { "_id": id })]),
                ("b", vec![insert(doc! { "_id": id })]),
            ];
            primary.write(BatchMode::Unordered, parts);
            entries.extend(primary.proposed.last().map(|entry| entry.effects.encode()));
        }
        (entries, primary.control.last_proposed().revision)
    };
    let ((entries, last), again) = (run(), run());
    assert!(last > Timestamp::new(1000, 1));
    assert_eq!((entries, last), again);
}

#[test]
fn pending_writes_decide_whether_id_is_taken() {
    let mut primary = Primary::new();
    let write = |primary: &mut Primary, change| {
        primary.write(BatchMode::Ordered, vec![("a", vec![change])])[0]
    };
    assert_eq!(write(&mut primary, insert(doc! { "_id": 1 })), "accepted");
    assert_eq!(write(&mut primary, insert(doc! { "_id": 1.0 })), "duplicate");
    primary.apply();
    let first = primary.row("a", 1).unwrap();
    assert_eq!(write(&mut primary, replace(1, first, doc! { "_id": 1, "n": 1 })), "accepted");
    assert_eq!(write(&mut primary, insert(doc! { "_id": 1 })), "duplicate");
    let updated = primary.row("a", 1).unwrap();
    assert_eq!(write(&mut primary, delete(updated.clone())), "accepted");
    assert!(primary.row("a", 1).is_none());
    assert_eq!(write(&mut primary, insert(doc! { "_id": 1, "n": 2 })), "accepted");
    assert!(primary.row("a", 1).unwrap().inserted_at > updated.revision);
    assert_eq!(write(&mut primary, delete(updated)), "stale");
    primary.lose();
    assert_eq!(primary.row("a", 1).unwrap().doc.as_raw().to_document(), doc! { "_id": 1 });
    assert_eq!(write(&mut primary, insert(doc! { "_id": 1 })), "duplicate");
}
