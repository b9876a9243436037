//! Tests of transaction locking and commit at the concurrency control level.

use super::{NOW, Primary, delete, insert, key, names, record_id, replace};
use crate::catalog_check::check_catalog_change;
use crate::concurrency::{
    BatchMode, BatchRejection, CurrentRow, EntrySizes, Lookup, RowChange, Transaction,
    TransactionId,
};
use quire_bson::{DocBuf, Document, doc};
use quire_documents::{
    Direction, Effect, IndexId, Layout, Namespace, Range, ReadView, RowLogging, SessionKey,
    StatementResult, UncommittedState,
};
use quire_errors::Code;
use std::ops::ControlFlow;

const SESSION: SessionKey = SessionKey { id: [1; 16], user: [2; 32] };

impl Primary {
    fn with_rows() -> Primary {
        let mut primary = Primary::new();
        let rows = vec![insert(doc! { "_id": 1, "n": 0 }), insert(doc! { "_id": 2, "n": 0 })];
        let parts = vec![("a", rows), ("b", vec![insert(doc! { "_id": 1, "u": "x" })])];
        primary.write(BatchMode::Atomic, parts);
        primary.apply();
        primary
    }

    /// Creates the empty collection `db.collated`. It has a collation, so its rows are keyed by
    /// insertion timestamp instead of by `_id`.
    fn with_collated() -> Primary {
        let mut primary = Primary::new();
        let options = doc! { "collation": {
            "locale": "en", "caseLevel": false, "caseFirst": "off", "strength": 2, "numericOrdering": false,
            "alternate": "non-ignorable", "maxVariable": "punct", "normalization": false, "backwards": false,
        } };
        let ids = primary.documents.catalog().next_ids();
        primary.plan(vec![Effect::CreateCollection {
            id: ids.collection,
            namespace: Namespace::new("db", "collated").unwrap(),
            uuid: [8; 16],
            options: DocBuf::from(&options),
            layout: Layout::ByRecordId,
            id_index: ids.index,
        }]);
        primary.apply();
        primary
    }

    pub(super) fn begin(&mut self) -> Transaction {
        self.catch_up();
        let state = UncommittedState::over(&self.documents.view()).unwrap();
        self.control.begin_transaction(state, (SESSION, 3), RowLogging::REPLICATED)
    }

    /// Applies a row change within the transaction, then acquires the transaction's write locks.
    pub(super) fn write_in(
        &mut self,
        transaction: &mut Transaction,
        name: &str,
        change: RowChange,
    ) -> Result<&'static str, BatchRejection> {
        let collection = transaction.catalog().find_by_name("db", name).unwrap().clone();
        let verdicts = transaction.write(&collection, vec![change]).unwrap();
        self.catch_up();
        self.control.acquire_locks(&self.documents.live(), transaction)?;
        transaction.look_up_locked_values(&self.documents.live())?;
        Ok(names(&verdicts)[0])
    }

    fn set_in(
        &mut self,
        transaction: &mut Transaction,
        id: i32,
        n: i32,
    ) -> Result<&'static str, BatchRejection> {
        let seen = row_in(transaction, "a", id).unwrap();
        self.write_in(transaction, "a", update(id, seen, doc! { "_id": id, "n": n }))
    }

    pub(super) fn commit(&mut self, transaction: &mut Transaction) -> Result<(), BatchRejection> {
        self.catch_up();
        let entry = self.control.commit(&self.documents.live(), transaction, NOW)?;
        self.control.note_proposed(&entry);
        self.proposed.push(entry);
        Ok(())
    }

    fn doc(&mut self, name: &str, id: i32) -> Option<Document> {
        self.row(name, id).map(|row| row.doc.as_raw().to_document())
    }
}

fn row_in(transaction: &mut Transaction, name: &str, id: i32) -> Option<CurrentRow> {
    let collection = transaction.catalog().find_by_name("db", name).unwrap().clone();
    let row_key = transaction.locate(&collection, &key(id)).unwrap().row_key?;
    transaction.look_up(collection.id, &row_key).unwrap().row
}

fn update(id: i32, seen: CurrentRow, doc: Document) -> RowChange {
    let doc = std::sync::Arc::new(DocBuf::from(&doc));
    assert_eq!(doc.as_raw().to_document().get_i32("_id").ok(), Some(id));
    RowChange::Update {
        row_key: record_id(&seen),
        seen,
        doc,
        partial: Vec::new(),
        replaced_paths: None,
    }
}

fn code<T>(outcome: Result<T, BatchRejection>) -> Code {
    match outcome {
        Err(BatchRejection::Error(error)) => error.code(),
        Err(other) => panic!("{other:?}"),
        Ok(_) => panic!("expected an error"),
    }
}

fn lock_holder<T>(outcome: Result<T, BatchRejection>) -> TransactionId {
    match outcome {
        Err(BatchRejection::Locked { by, .. }) => by,
        Err(other) => panic!("{other:?}"),
        Ok(_) => panic!("expected a lock conflict"),
    }
}

#[test]
fn transaction_reads_own_writes_and_commits_atomically() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    assert_eq!(primary.set_in(&mut transaction, 1, 1).unwrap(), "accepted");
    assert_eq!(primary.set_in(&mut transaction, 1, 2).unwrap(), "accepted");
    let new = insert(doc! { "_id": 9, "u": "z" });
    assert_eq!(primary.write_in(&mut transaction, "b", new).unwrap(), "accepted");
    let own = row_in(&mut transaction, "a", 1).unwrap().doc.as_raw().to_document();
    assert_eq!(own, doc! { "_id": 1, "n": 2 });
    assert!(row_in(&mut transaction, "b", 9).is_some());
    assert_eq!(primary.doc("a", 1), Some(doc! { "_id": 1, "n": 0 }));
    assert!(primary.proposed.is_empty());

    primary.commit(&mut transaction).unwrap();
    assert_eq!(primary.proposed.len(), 1);
    let effects = &primary.proposed[0].effects;
    assert_eq!(effects.commits(), Some((&SESSION, 3)));
    assert_eq!(primary.doc("a", 1), Some(own.clone()), "writers must see the pending commit");
    primary.apply();
    assert_eq!((primary.doc("a", 1), primary.row("b", 9).is_some()), (Some(own), true));
    let header = primary.documents.view().session_header(&SESSION).unwrap().unwrap();
    assert!(header.is_transaction() && header.txn_number == 3);
}

#[test]
fn lookups_and_scans_see_own_writes() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let numbers = |transaction: &mut Transaction| {
        let (view, mut numbers) = (transaction.view().unwrap(), Vec::new());
        let collection = view.catalog().find_by_name("db", "a").unwrap().id;
        view.scan_rows(collection, &Range::ALL, Direction::Forward, &mut |_, row| {
            numbers.push(row.doc.to_document().get_i32("n").unwrap());
            ControlFlow::Continue(())
        })
        .unwrap();
        numbers
    };
    for n in 1..200 {
        assert_eq!(primary.set_in(&mut transaction, 1, n).unwrap(), "accepted");
        assert_eq!(primary.set_in(&mut transaction, 2, -n).unwrap(), "accepted");
        let first = row_in(&mut transaction, "a", 1).unwrap().doc.as_raw().to_document();
        assert_eq!(first, doc! { "_id": 1, "n": n });
        if n % 70 == 0 {
            assert_eq!(numbers(&mut transaction), [n, -n]);
        }
    }
    let seen = row_in(&mut transaction, "a", 1).unwrap();
    let gone = delete(seen);
    assert_eq!(primary.write_in(&mut transaction, "a", gone).unwrap(), "accepted");
    assert!(row_in(&mut transaction, "a", 1).is_none());
    assert_eq!(numbers(&mut transaction), [-199]);
    primary.commit(&mut transaction).unwrap();
    primary.apply();
    assert_eq!(
        (primary.doc("a", 1), primary.doc("a", 2)),
        (None, Some(doc! { "_id": 2, "n": -199 }))
    );
}

#[test]
fn unread_writes_are_committed() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    for id in [1, 2] {
        assert_eq!(primary.set_in(&mut transaction, id, 5).unwrap(), "accepted");
    }
    transaction.release_rows();
    assert!(transaction.has_locks());
    primary.commit(&mut transaction).unwrap();
    assert!(!transaction.has_locks() && !primary.control.has_locks(transaction.id()));
    primary.apply();
    let both = [1, 2].map(|id| primary.doc("a", id));
    assert_eq!(both, [1, 2].map(|id| Some(doc! { "_id": id, "n": 5 })));
}

#[test]
fn transaction_estimates_its_entry_size() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    for (id, text) in [(1, "x".repeat(1000)), (2, "x".repeat(10_000))] {
        // The first update grows the document. The second changes only `n`, so only its diff is
        // logged.
        for n in 1..=2 {
            let seen = row_in(&mut transaction, "a", id).unwrap();
            let change = update(id, seen, doc! { "_id": id, "n": n, "text": text.as_str() });
            assert_eq!(primary.write_in(&mut transaction, "a", change).unwrap(), "accepted");
        }
    }
    let estimate = transaction.pending_bytes();
    primary.commit(&mut transaction).unwrap();
    let effects = primary.proposed[0].effects.effects.iter();
    let rows = effects.filter(|effect| effect.row_revision().is_some());
    let bytes: usize = rows.map(|effect| effect.encoded_bytes() + effect.omitted_bytes()).sum();
    assert!(estimate.abs_diff(bytes) < 100, "estimated {estimate} bytes, actual {bytes}");
}

#[test]
fn commit_entry_logs_the_cost_of_patched_documents() {
    const TEXT_BYTES: usize = 100_000;
    const PATCHES: usize = 3;

    for unsplit_bytes_max in [usize::MAX, 0] {
        let mut primary = Primary::with_rows();
        primary.control.set_entry_sizes(EntrySizes { unsplit_bytes_max, part_bytes: 1 });

        // The first update grows the document, and the others are logged as diffs.
        let mut transaction = primary.begin();
        for n in 0..=PATCHES as i32 {
            let seen = row_in(&mut transaction, "a", 1).unwrap();
            let change = update(1, seen, doc! { "_id": 1, "n": n, "text": "x".repeat(TEXT_BYTES) });
            assert_eq!(primary.write_in(&mut transaction, "a", change).unwrap(), "accepted");
        }
        primary.commit(&mut transaction).unwrap();

        let logged = primary.proposed.last().unwrap().effects.computation_cost;
        assert!(logged >= PATCHES * TEXT_BYTES, "logged {logged}, split at {unsplit_bytes_max}");
    }
}

#[test]
fn split_transaction_is_pending_until_last_entry() {
    let mut primary = Primary::with_rows();
    primary.control.set_entry_sizes(EntrySizes { unsplit_bytes_max: 0, part_bytes: 1 });
    let mut transaction = primary.begin();
    for n in 1..=2 {
        assert_eq!(primary.set_in(&mut transaction, 1, n).unwrap(), "accepted");
    }
    let new = insert(doc! { "_id": 9, "u": "z" });
    assert_eq!(primary.write_in(&mut transaction, "b", new).unwrap(), "accepted");
    primary.commit(&mut transaction).unwrap();
    let entry = primary.proposed.pop().unwrap();
    assert_eq!(entry.effects.commits(), Some((&SESSION, 3)));
    assert_eq!((entry.parts.len(), entry.effects.published_parts()), (3, Some(3)));
    let positions = entry.parts.iter().map(|(_, part)| part.part().unwrap());
    let positions: Vec<_> = positions.map(|part| (part.effects_before, part.commit)).collect();
    assert_eq!(positions, [0, 1, 2].map(|before| (before, entry.timestamp)));

    let after = doc! { "_id": 1, "n": 2 };
    for (time, part) in &entry.parts {
        let first_row = entry.parts[0].1.effects[0].row_revision().unwrap();
        assert!(*time < first_row, "part timestamps must precede row timestamps");
        primary.apply_one(*time, part);
        assert_eq!(primary.doc("a", 1), Some(after.clone()), "writers must see the pending commit");
        let (view, collection) = (primary.documents.view(), primary.collection("a").id);
        let row_key = record_id(&primary.row("a", 1).unwrap());
        let old = Lookup::applied(&view, *time, collection, &row_key).unwrap().row.unwrap();
        assert_eq!(old.doc.as_raw().to_document(), doc! { "_id": 1, "n": 0 });
    }
    // The next writer sees all the changes of the committed transaction.
    let seen = primary.row("a", 1).unwrap();
    let change = replace(1, seen, doc! { "_id": 1, "n": 3 });
    assert_eq!(primary.write(BatchMode::Ordered, vec![("a", vec![change])]), ["accepted"]);
    primary.apply_one(entry.timestamp, &entry.effects);
    primary.apply();
    assert_eq!(primary.doc("a", 1), Some(doc! { "_id": 1, "n": 3 }));
    assert!(primary.row("b", 9).is_some());
}

#[test]
fn write_to_locked_row_conflicts_or_waits() {
    let mut primary = Primary::with_rows();
    let (mut first, mut second) = (primary.begin(), primary.begin());
    primary.set_in(&mut first, 1, 1).unwrap();
    assert_eq!(code(primary.set_in(&mut second, 1, 2)), Code::WriteConflict);
    let seen = primary.row("a", 1).unwrap();
    let plain = || vec![("a", vec![replace(1, seen.clone(), doc! { "_id": 1, "n": 7 })])];
    let by = lock_holder(primary.admit(BatchMode::Ordered, None, plain()));
    assert_eq!(by, first.id());
    primary.control.end_transaction(first.id());
    assert!(!primary.control.has_locks(by));
    assert_eq!(primary.write(BatchMode::Ordered, plain()), ["accepted"]);
}

#[test]
fn row_modified_after_transaction_start_conflicts() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let seen = primary.row("a", 1).unwrap();
    let change = replace(1, seen, doc! { "_id": 1, "n": 7 });
    primary.write(BatchMode::Ordered, vec![("a", vec![change])]);
    assert_eq!(code(primary.set_in(&mut transaction, 1, 1)), Code::WriteConflict, "pending");
    let mut transaction = primary.begin();
    primary.apply();
    assert_eq!(code(primary.set_in(&mut transaction, 1, 1)), Code::WriteConflict, "applied");
    let mut transaction = primary.begin();
    assert_eq!(primary.set_in(&mut transaction, 1, 8).unwrap(), "accepted");
    primary.commit(&mut transaction).unwrap();
    primary.apply();
    assert_eq!(primary.doc("a", 1), Some(doc! { "_id": 1, "n": 8 }));
}

#[test]
fn unique_values_are_locked_like_rows() {
    let mut primary = Primary::with_rows();
    let (mut first, mut second) = (primary.begin(), primary.begin());
    let new = |id: i32, u: &str| insert(doc! { "_id": id, "u": u });
    assert_eq!(primary.write_in(&mut first, "b", new(2, "x")).unwrap(), "duplicate");
    let mut first = {
        primary.control.end_transaction(first.id());
        primary.begin()
    };
    primary.write_in(&mut first, "b", new(2, "y")).unwrap();
    assert_eq!(code(primary.write_in(&mut second, "b", new(3, "y"))), Code::WriteConflict);
    let plain = || vec![("b", vec![new(4, "y")])];
    lock_holder(primary.admit(BatchMode::Ordered, None, plain()));
    primary.commit(&mut first).unwrap();
    assert_eq!(primary.write(BatchMode::Ordered, plain()), ["duplicate"]);
}

#[test]
fn commit_looks_up_its_rows_only_without_its_locks() {
    for has_locks in [true, false] {
        let mut primary = Primary::with_rows();
        let mut transaction = primary.begin();
        primary.set_in(&mut transaction, 1, 5).unwrap();
        if !has_locks {
            primary.control.end_transaction(transaction.id());
        }

        // Make the table of recent writes inconclusive, as many other writes would.
        let later = primary.control.next_timestamp(NOW);
        primary.control.pending.note_external_writes(later);

        // This store has the same catalog but no rows, so a lookup would reject the change.
        let empty = Primary::new().documents.live();
        assert_eq!(primary.control.commit(&empty, &mut transaction, NOW).is_ok(), has_locks);
    }
}

#[test]
fn first_commit_of_a_new_primary_does_not_look_up_its_rows() {
    let mut primary = Primary::with_rows();
    primary.lose();
    let mut transaction = primary.begin();
    primary.set_in(&mut transaction, 1, 5).unwrap();

    let empty = Primary::new().documents.live();
    assert!(primary.control.commit(&empty, &mut transaction, NOW).is_ok());
}

#[test]
fn commit_rejects_a_change_that_ignores_an_own_write() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let outdated = row_in(&mut transaction, "a", 1).unwrap();
    primary.set_in(&mut transaction, 1, 5).unwrap();

    primary
        .write_in(&mut transaction, "a", update(1, outdated, doc! { "_id": 1, "n": 6 }))
        .unwrap();
    assert!(primary.commit(&mut transaction).is_err());
}

#[test]
fn commit_without_its_locks_checks_unique_values() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let new = |id: i32| insert(doc! { "_id": id, "u": "y" });
    primary.write_in(&mut transaction, "b", new(2)).unwrap();

    primary.control.end_transaction(transaction.id());
    assert_eq!(primary.write(BatchMode::Ordered, vec![("b", vec![new(3)])]), ["accepted"]);
    assert!(primary.commit(&mut transaction).is_err());
}

#[test]
fn transaction_reuses_released_unique_values() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let remove = |transaction: &mut Transaction, id: i32| {
        let seen = row_in(transaction, "b", id).unwrap();
        delete(seen)
    };
    for round in 0..3 {
        let gone = remove(&mut transaction, 1);
        assert_eq!(primary.write_in(&mut transaction, "b", gone).unwrap(), "accepted");
        let other = insert(doc! { "_id": 2, "u": "x", "round": round });
        assert_eq!(primary.write_in(&mut transaction, "b", other).unwrap(), "accepted");
        let gone = remove(&mut transaction, 2);
        assert_eq!(primary.write_in(&mut transaction, "b", gone).unwrap(), "accepted");
        let again = insert(doc! { "_id": 1, "u": "x", "round": round });
        assert_eq!(primary.write_in(&mut transaction, "b", again).unwrap(), "accepted");
    }
    primary.commit(&mut transaction).unwrap();
    primary.apply();
    assert_eq!(primary.doc("b", 1), Some(doc! { "_id": 1, "u": "x", "round": 2 }));
    assert!(primary.row("b", 2).is_none());
    let taken = vec![("b", vec![insert(doc! { "_id": 3, "u": "x" })])];
    assert_eq!(primary.write(BatchMode::Ordered, taken), ["duplicate"]);
}

#[test]
fn transaction_does_not_retain_old_documents() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let [first, second] = [1, 2].map(|id| row_in(&mut transaction, "a", id).unwrap());
    let seen = [&first, &second].map(|row| std::sync::Arc::downgrade(&row.doc));
    let gone = RowChange::Delete { row_key: key(1), seen: first };
    assert_eq!(primary.write_in(&mut transaction, "a", gone).unwrap(), "accepted");
    let longer = update(2, second, doc! { "_id": 2, "n": 0, "text": "longer" });
    assert_eq!(primary.write_in(&mut transaction, "a", longer).unwrap(), "accepted");
    assert!(seen.iter().all(|doc| doc.upgrade().is_none()));
    primary.commit(&mut transaction).unwrap();
    let Some(Effect::DeleteRow { id: Some(id), .. }) = primary.proposed[0].effects.effects.first()
    else {
        panic!("the delete effect must carry the document's _id");
    };
    assert_eq!(id.as_raw().to_document(), doc! { "_id": 1 });
    primary.apply();
    let counts = primary.documents.view().counts(primary.collection("a").id).unwrap();
    let left = primary.row("a", 2).unwrap().doc.as_bytes().len() as u64;
    assert_eq!((counts.documents, counts.bytes), (1, left));
}

#[test]
fn write_skew_is_allowed() {
    let mut primary = Primary::with_rows();
    let (mut first, mut second) = (primary.begin(), primary.begin());
    primary.set_in(&mut first, 1, 1).unwrap();
    primary.set_in(&mut second, 2, 1).unwrap();
    primary.commit(&mut first).unwrap();
    primary.commit(&mut second).unwrap();
    primary.apply();
    let both = (primary.doc("a", 1), primary.doc("a", 2));
    assert_eq!(both, (Some(doc! { "_id": 1, "n": 1 }), Some(doc! { "_id": 2, "n": 1 })));
}

#[test]
fn epoch_change_aborts_transaction() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    primary.set_in(&mut transaction, 1, 1).unwrap();
    primary.lose();
    let lost = Code::InterruptedDueToReplStateChange;
    assert_eq!(code(primary.set_in(&mut transaction, 2, 1)), lost);
    assert_eq!(code(primary.commit(&mut transaction)), lost);
    assert_eq!(primary.doc("a", 1), Some(doc! { "_id": 1, "n": 0 }));
}

#[test]
fn created_collection_gets_reserved_ids() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let ids = primary.control.reserve_ids(&primary.documents.catalog(), 1).unwrap();
    let made = Effect::CreateCollection {
        id: ids.collection,
        namespace: Namespace::new("db", "made").unwrap(),
        uuid: [9; 16],
        options: DocBuf::new(),
        layout: Layout::ByRecordId,
        id_index: ids.index,
    };
    transaction.create(vec![made]).unwrap();
    assert!(transaction.has_created(ids.collection));
    let catalog = primary.control.with_reserved_ids(primary.documents.catalog());
    let next = catalog.next_ids();
    assert!(next.collection > ids.collection && next.index > ids.index);
    let row = insert(doc! { "_id": 1 });
    assert_eq!(primary.write_in(&mut transaction, "made", row).unwrap(), "accepted");
    assert!(primary.documents.catalog().find_by_name("db", "made").is_none());
    primary.commit(&mut transaction).unwrap();
    primary.apply();
    assert_eq!(primary.doc("made", 1), Some(doc! { "_id": 1 }));
}

#[test]
fn index_ids_end_before_those_of_the_local_database() {
    let mut primary = Primary::with_rows();
    let catalog = primary.documents.catalog();
    primary.control.start_index_ids_at(IndexId(IndexId::FIRST_LOCAL.0 - 3));

    assert!(primary.control.reserve_ids(&catalog, 64).is_err());
    primary.control.reserve_ids(&catalog, 2).unwrap();
    assert!(primary.control.reserve_ids(&catalog, 1).is_err());

    let exhausted = primary.control.with_reserved_ids(catalog);
    let create = Effect::CreateCollection {
        id: exhausted.next_ids().collection,
        namespace: Namespace::new("db", "new").unwrap(),
        uuid: [9; 16],
        options: DocBuf::new(),
        layout: Layout::ByRecordId,
        id_index: exhausted.next_ids().index,
    };
    let error = check_catalog_change(&exhausted, &[create]).unwrap_err();
    assert_eq!(error.code(), Code::CannotCreateIndex);
}

#[test]
fn catalog_change_conflicts_with_transaction_writes() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    let id = primary.collection("a").id;
    primary.plan(vec![Effect::DropCollection { id }]);
    primary.apply();
    assert_eq!(code(primary.set_in(&mut transaction, 1, 1)), Code::WriteConflict);
    let other = insert(doc! { "_id": 5, "u": "w" });
    let mut transaction = primary.begin();
    assert_eq!(primary.write_in(&mut transaction, "b", other).unwrap(), "accepted");
    let id = primary.collection("b").id;
    let drop = [Effect::DropCollection { id }];
    let rejected = primary.control.check_collections_unlocked(&drop);
    assert_eq!(lock_holder(rejected), transaction.id());
}

#[test]
fn commit_replaces_provisional_row_keys() {
    let mut primary = Primary::with_collated();
    let mut transaction = primary.begin();
    let first = insert(doc! { "_id": "a", "n": 0 });
    assert_eq!(primary.write_in(&mut transaction, "collated", first).unwrap(), "accepted");
    let same = insert(doc! { "_id": "A" });
    assert_eq!(primary.write_in(&mut transaction, "collated", same).unwrap(), "duplicate");
    primary.control.end_transaction(transaction.id());
    let mut transaction = primary.begin();
    for n in 0..3 {
        let change = match only_row(&transaction.view().unwrap(), &transaction) {
            None => insert(doc! { "_id": "a", "n": n }),
            Some((row_key, seen)) => {
                let doc = std::sync::Arc::new(DocBuf::from(&doc! { "_id": "a", "n": n }));
                RowChange::Update { row_key, seen, doc, partial: Vec::new(), replaced_paths: None }
            }
        };
        assert_eq!(primary.write_in(&mut transaction, "collated", change).unwrap(), "accepted");
    }
    primary.commit(&mut transaction).unwrap();
    primary.apply();
    let (row_key, row) = only_row(&primary.documents.view(), &transaction).unwrap();
    assert_eq!(row.doc.as_raw().to_document(), doc! { "_id": "a", "n": 2 });
    assert_eq!(row_key, row.inserted_at.0.to_be_bytes());
}

#[test]
fn provisional_row_keys_do_not_conflict() {
    let mut primary = Primary::with_collated();
    let mut both = [primary.begin(), primary.begin()];
    for (transaction, id) in both.iter_mut().zip(["a", "b"]) {
        let new = insert(doc! { "_id": id, "n": 0 });
        assert_eq!(primary.write_in(transaction, "collated", new).unwrap(), "accepted");
        let (row_key, seen) = only_row(&transaction.view().unwrap(), transaction).unwrap();
        let doc = std::sync::Arc::new(DocBuf::from(&doc! { "_id": id, "n": 1 }));
        let change =
            RowChange::Update { row_key, seen, doc, partial: Vec::new(), replaced_paths: None };
        assert_eq!(primary.write_in(transaction, "collated", change).unwrap(), "accepted");
    }
    for transaction in &mut both {
        primary.commit(transaction).unwrap();
    }
    primary.apply();
    let collection = primary.collection("collated").id;
    assert_eq!(primary.documents.view().counts(collection).unwrap().documents, 2);
}

fn only_row(view: &ReadView, transaction: &Transaction) -> Option<(Vec<u8>, CurrentRow)> {
    let collection = view.catalog().find_by_name("db", "collated").unwrap().id;
    let mut found = None;
    view.scan_rows(collection, &Range::ALL, Direction::Forward, &mut |row_key, _| {
        found = Some(row_key.to_vec());
        ControlFlow::Continue(())
    })
    .unwrap();
    let row_key = found?;
    let row = Lookup::applied(view, transaction.read_at(), collection, &row_key).unwrap().row?;
    Some((row_key, row))
}

#[test]
fn commit_is_recorded_like_retryable_write() {
    let mut primary = Primary::with_rows();
    let mut transaction = primary.begin();
    primary.set_in(&mut transaction, 1, 1).unwrap();
    primary.commit(&mut transaction).unwrap();
    let entry = primary.proposed.last().unwrap();
    let Some(Effect::RecordStatements { revision, statements, .. }) = entry.effects.effects.last()
    else {
        panic!("{entry:?}");
    };
    assert_eq!(*revision, entry.timestamp);
    assert!(matches!(statements[0].result, StatementResult::Committed));
}

#[test]
fn insert_waits_for_transaction_that_deleted_its_id() {
    let mut primary = Primary::new();
    primary.write(BatchMode::Ordered, vec![("a", vec![insert(doc! { "_id": 1, "n": 0 })])]);
    primary.apply();
    let mut transaction = primary.begin();
    let seen = row_in(&mut transaction, "a", 1).unwrap();
    primary.write_in(&mut transaction, "a", delete(seen)).unwrap();
    let other =
        primary.admit(BatchMode::Ordered, None, vec![("a", vec![insert(doc! { "_id": 1 })])]);
    assert!(matches!(other, Err(BatchRejection::Locked { .. })), "{other:?}");
    assert!(row_in(&mut transaction, "a", 1).is_none());
    let again = primary.write_in(&mut transaction, "a", insert(doc! { "_id": 1, "n": 1 }));
    assert_eq!(again.unwrap(), "accepted");
    assert_eq!(primary.set_in(&mut transaction, 1, 2).unwrap(), "accepted");
    primary.commit(&mut transaction).unwrap();
    assert_eq!(primary.doc("a", 1), Some(doc! { "_id": 1, "n": 2 }));
    primary.apply();
    assert_eq!(primary.doc("a", 1), Some(doc! { "_id": 1, "n": 2 }));
}
