//! Tests of documents with too many unique keys to look up under the sequencer's lock.

use super::{NOW, Primary, delete, insert, names, replace};
use crate::concurrency::key_limits::UNIQUE_KEYS_MAX;
use crate::concurrency::lookup_budget::LookupBudget;
use crate::concurrency::{
    ApplyCost, BatchMode, BatchRejection, ChangeVerdict, PreparedWrites, RowChange, TransactionId,
    UNIQUE_KEYS_TARGET, WriteBatch,
};
use quire_bson::{DocBuf, Document, doc};
use quire_documents::{Collection, Effect, RowLogging};
use quire_errors::Code;
use quire_log::StateMachine;

const MANY: i32 = UNIQUE_KEYS_TARGET as i32 + 1;

/// Returns a primary whose unique index is already multikey, so that writes leave the catalog unchanged.
fn multikey_primary() -> Primary {
    let mut primary = Primary::new();
    primary.write_to_b(insert(doc! { "_id": 0, "u": ["a", "b"] }));
    primary.apply();
    primary
}

/// Returns a document with the values from `first` to `first + MANY - 1`.
fn many(id: i32, first: i32) -> Document {
    doc! { "_id": id, "u": Vec::from_iter(first..first + MANY) }
}

impl Primary {
    fn prepare<'c>(
        &self,
        collection: &'c Collection,
        changes: Vec<RowChange>,
    ) -> PreparedWrites<'c> {
        let (live, read_at) = (self.documents.live(), self.documents.applied().timestamp);
        let (logging, cost) = (RowLogging::REPLICATED, ApplyCost::UNLIMITED);
        PreparedWrites::new(&live, read_at, collection, changes, logging, cost).unwrap()
    }

    /// Performs the steps of a key reservation up to the submission.
    fn reserve(
        &mut self,
        writes: &mut PreparedWrites<'_>,
    ) -> Result<TransactionId, BatchRejection> {
        self.catch_up();
        let reservation = self.control.begin_reservation();
        let (owner, keys) = (reservation.owner, writes.keys_to_reserve().unwrap());
        self.control.reserve_keys(
            &reservation,
            (writes.collection.id, keys.row_key),
            &keys.values,
        )?;

        self.apply();
        writes.set_reserved(reservation, Some(&self.documents.live()))?;
        Ok(owner)
    }

    fn submit(&mut self, writes: PreparedWrites<'_>) -> Result<Vec<ChangeVerdict>, BatchRejection> {
        self.catch_up();
        let batch = WriteBatch { writes: &mut [writes], mode: BatchMode::Unordered, record: None };
        let admitted = self.control.admit(&self.documents.live(), batch, NOW)?;
        if let Some(entry) = admitted.entry {
            self.control.note_proposed(&entry);
            self.proposed.push(entry);
        }
        Ok(admitted.verdicts)
    }

    /// Each lookup under the lock reads the clock.
    fn forbid_locked_lookups(&mut self) {
        self.control.lookups = LookupBudget::new(|| panic!("a key was looked up under the lock"));
    }

    fn write_to_b(&mut self, change: RowChange) -> &'static str {
        self.write(BatchMode::Ordered, vec![("b", vec![change])])[0]
    }
}

#[test]
fn reserved_keys_need_no_lookup_under_the_lock() {
    // The last value is free, or its owner is pending or applied.
    for (last_taken, is_applied) in [(false, false), (true, false), (true, true)] {
        let mut primary = multikey_primary();
        let collection = primary.collection("b");
        let value = if last_taken { MANY - 1 } else { -1 };
        primary.write_to_b(insert(doc! { "_id": 1, "u": value }));
        if is_applied {
            primary.apply();
        }

        let mut writes = primary.prepare(&collection, vec![insert(many(2, 0))]);
        primary.reserve(&mut writes).unwrap();
        primary.write_to_b(insert(many(3, MANY)));
        primary.apply();

        primary.forbid_locked_lookups();
        let verdicts = primary.submit(writes).unwrap();
        assert_eq!(names(&verdicts), [if last_taken { "duplicate" } else { "accepted" }]);
    }
}

#[test]
fn reservation_sees_a_pending_release() {
    let mut primary = multikey_primary();
    let collection = primary.collection("b");
    primary.write_to_b(insert(many(1, 0)));
    primary.apply();
    let row = primary.row("b", 1).unwrap();
    primary.write_to_b(delete(row));

    let mut writes = primary.prepare(&collection, vec![insert(many(1, 0))]);
    primary.reserve(&mut writes).unwrap();
    assert_eq!(names(&primary.submit(writes).unwrap()), ["accepted"]);
}

#[test]
fn reserved_keys_block_all_other_writers() {
    let mut primary = multikey_primary();
    let collection = primary.collection("b");
    let mut writes = primary.prepare(&collection, vec![insert(many(1, 0))]);
    let owner = primary.reserve(&mut writes).unwrap();
    let is_blocked =
        |rejection| matches!(rejection, BatchRejection::Locked { by, .. } if by == owner);

    for rival in [doc! { "_id": 2, "u": 7 }, doc! { "_id": 1, "u": -1 }] {
        let plain = primary.prepare(&collection, vec![insert(rival.clone())]);
        assert!(is_blocked(primary.submit(plain).unwrap_err()));

        let mut transaction = primary.begin();
        primary.write_in(&mut transaction, "b", insert(rival)).unwrap_err();
    }
    let mut overlapping = primary.prepare(&collection, vec![insert(many(2, MANY - 1))]);
    assert!(is_blocked(primary.reserve(&mut overlapping).unwrap_err()));

    primary.control.end_transaction(owner);
    assert_eq!(primary.write_to_b(insert(doc! { "_id": 1, "u": 7 })), "accepted");
}

#[test]
fn reservation_does_not_block_the_owner_of_a_key() {
    let mut primary = multikey_primary();
    let collection = primary.collection("b");
    primary.write_to_b(insert(doc! { "_id": 1, "u": 7 }));
    let mut writes = primary.prepare(&collection, vec![insert(many(2, 0))]);
    primary.reserve(&mut writes).unwrap();

    let update = replace(1, primary.row("b", 1).unwrap(), doc! { "_id": 1, "u": 7, "n": 1 });
    let mut transaction = primary.begin();
    primary.write_in(&mut transaction, "b", update).unwrap();
    primary.commit(&mut transaction).unwrap();
    assert_eq!(names(&primary.submit(writes).unwrap()), ["duplicate"]);
}

#[test]
fn change_of_leader_invalidates_a_reservation() {
    for loses_writes in [false, true] {
        let mut primary = multikey_primary();
        let collection = primary.collection("b");
        let mut writes = primary.prepare(&collection, vec![insert(many(1, 0))]);
        primary.reserve(&mut writes).unwrap();

        if loses_writes {
            primary.lose();
        } else {
            let mut other_leader = multikey_primary();
            other_leader.write_to_b(insert(doc! { "_id": 2, "u": 7 }));
            primary.proposed.append(&mut other_leader.proposed);
            primary.apply();
        }
        assert_eq!(primary.collection("b").version, collection.version);
        assert!(matches!(primary.submit(writes), Err(BatchRejection::CatalogChanged)));
    }
}

#[test]
fn batch_ends_before_and_after_a_document_with_many_keys() {
    let primary = Primary::new();
    let collection = primary.collection("b");
    let small = |id: i32| insert(doc! { "_id": id, "u": -id });
    let prepared_count = |changes| primary.prepare(&collection, changes).changes.len();

    assert_eq!(prepared_count(vec![small(1), small(2), insert(many(3, 0)), small(4)]), 2);
    assert_eq!(prepared_count(vec![insert(many(3, 0)), small(4)]), 1);
    assert_eq!(prepared_count((0..MANY).map(small).collect()), UNIQUE_KEYS_TARGET / 2);
}

#[test]
fn transaction_looks_up_many_keys_after_locking_them() {
    for (last_taken, is_applied) in [(false, true), (true, false), (true, true)] {
        let mut primary = multikey_primary();
        let mut transaction = primary.begin();
        primary.write_to_b(insert(many(1, if last_taken { MANY - 1 } else { MANY })));
        if is_applied {
            primary.apply();
        }

        primary.forbid_locked_lookups();
        match primary.write_in(&mut transaction, "b", insert(many(2, 0))) {
            Ok(_) if !last_taken => primary.commit(&mut transaction).unwrap(),
            Err(BatchRejection::Error(error)) if last_taken => {
                assert_eq!(error.code(), Code::WriteConflict);
                assert!(!is_applied || primary.commit(&mut transaction).is_err());
            }
            other => panic!("{other:?} with a taken value: {last_taken}"),
        }
    }
}

#[test]
fn transaction_moves_many_keys_between_its_rows() {
    let mut primary = multikey_primary();
    primary.write_to_b(insert(many(1, 0)));
    primary.apply();

    let mut transaction = primary.begin();
    let emptied = replace(1, primary.row("b", 1).unwrap(), doc! { "_id": 1, "u": -1 });
    assert_eq!(primary.write_in(&mut transaction, "b", emptied).unwrap(), "accepted");
    assert_eq!(primary.write_in(&mut transaction, "b", insert(many(2, 0))).unwrap(), "accepted");
    primary.commit(&mut transaction).unwrap();
}

#[test]
fn transaction_adds_limited_keys_to_an_unfinished_unique_index() {
    let mut primary = Primary::new();
    let (collection, id) =
        (primary.collection("a").id, primary.documents.catalog().next_ids().index);
    let spec = DocBuf::from(&doc! { "v": 2, "name": "u", "key": { "u": 1 }, "unique": true });
    primary.plan(vec![Effect::CreateIndex { collection, id, spec }]);
    primary.apply();

    let (mut transaction, collection) = (primary.begin(), primary.collection("a"));
    let mut write = |id: i32| {
        let values = Vec::from_iter(id * 70_000..(id + 1) * 70_000);
        transaction.write(&collection, vec![insert(doc! { "_id": id, "u": values })])
    };
    assert_eq!(names(&write(0).unwrap()), ["accepted"]);
    assert_eq!(names(&write(1).unwrap()), ["accepted"]);
    assert_eq!(write(2).unwrap_err().code(), Code::TransactionTooLargeForCache);
}

#[test]
fn document_above_the_limit_releases_its_keys_without_listing_them() {
    let mut primary = multikey_primary();
    let (collection, index) =
        (primary.collection("a").id, primary.documents.catalog().next_ids().index);
    let mut spec = doc! { "v": 2, "name": "u", "key": { "u": 1 } };
    primary.plan(vec![
        Effect::CreateIndex { collection, id: index, spec: DocBuf::from(&spec) },
        Effect::IndexReady { collection, index },
    ]);
    primary.apply();

    let values = Vec::from_iter(0..=UNIQUE_KEYS_MAX as i32);
    primary.write(BatchMode::Ordered, vec![("a", vec![insert(doc! { "_id": 1, "u": values })])]);
    spec.insert("prepareUnique", true);
    primary.plan(vec![Effect::ModifyIndex { collection, index, spec: DocBuf::from(&spec) }]);
    primary.apply();

    let shrunk = replace(1, primary.row("a", 1).unwrap(), doc! { "_id": 1, "u": [5] });
    let rivals = [insert(doc! { "_id": 2, "u": 5 }), insert(doc! { "_id": 3, "u": 6 })];
    let verdicts = primary.write(BatchMode::Unordered, vec![("a", vec![shrunk])]);
    assert_eq!(verdicts, ["accepted"]);

    let stored = primary.collection("a");
    let key_of_rival = primary.prepare(&stored, vec![rivals[1].clone()]).changes[0].held[1].clone();
    assert_eq!(key_of_rival.0, index);
    assert!(primary.control.pending.last_holder(index, &key_of_rival.1).is_none());

    let verdicts = primary.write(BatchMode::Unordered, vec![("a", rivals.into())]);
    assert_eq!(verdicts, ["duplicate", "accepted"]);
}
