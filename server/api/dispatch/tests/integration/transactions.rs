//! Client-level tests of multi-document transactions.

mod monitoring;

use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, block_on, first_batch, lsid};
use quire_memory::{MemoryBudget, MemoryCharge, MemoryUser, Tenant};
use quire_query::Workspace;
use std::sync::Arc;
use std::time::Duration;

const TRANSIENT: &str = "TransientTransactionError";

/// A test session whose first statement starts a transaction.
struct Session {
    rig: Rig,
    id: u8,
    number: i64,
    is_started: bool,
}

impl Session {
    fn new(rig: &Rig, id: u8) -> Session {
        Session { rig: rig.connect(), id, number: 1, is_started: false }
    }

    fn statement(&mut self, mut command: Document) -> Document {
        command.insert("lsid", lsid(self.id));
        command.insert("txnNumber", self.number);
        command.insert("autocommit", false);
        if !std::mem::replace(&mut self.is_started, true) {
            command.insert("startTransaction", true);
        }
        command
    }

    fn run(&mut self, command: Document) -> Document {
        let command = self.statement(command);
        self.rig.run("db", command)
    }

    #[track_caller]
    fn ok(&mut self, command: Document) -> Document {
        let command = self.statement(command);
        self.rig.ok("db", command)
    }

    #[track_caller]
    fn rejected(&mut self, command: Document) -> (i32, bool) {
        error_of(&self.run(command))
    }

    fn end(&self, name: &str) -> Document {
        let mut command = doc! { name: 1, "lsid": lsid(self.id), "txnNumber": self.number };
        command.insert("autocommit", false);
        self.rig.run("admin", command)
    }

    #[track_caller]
    fn commit(&self) {
        let reply = self.end("commitTransaction");
        assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
    }

    #[track_caller]
    fn abort(&self) {
        let reply = self.end("abortTransaction");
        assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
    }

    fn next(&mut self) {
        (self.number, self.is_started) = (self.number + 1, false);
    }
}

#[track_caller]
fn error_of(reply: &Document) -> (i32, bool) {
    let code = reply.get_i32("code").unwrap_or_else(|_| panic!("no failure in {reply}"));
    let labels = reply.get_array("errorLabels").cloned().unwrap_or_default();
    (code, labels.contains(&Bson::from(TRANSIENT)))
}

fn rig() -> Rig {
    let rig = Rig::primary();
    rig.ok("db", doc! { "insert": "c", "documents": [{ "_id": 1, "n": 0 }, { "_id": 2, "n": 0 }] });
    rig.ok("db", doc! { "create": "d" });
    rig
}

fn increment(id: i32) -> Document {
    doc! { "update": "c", "updates": [{ "q": { "_id": id }, "u": { "$inc": { "n": 1 } } }] }
}

fn insert(collection: &str, id: i32) -> Document {
    doc! { "insert": collection, "documents": [{ "_id": id, "n": 0 }] }
}

fn all(collection: &str) -> Document {
    doc! { "find": collection, "sort": { "_id": 1 } }
}

#[test]
fn commit_runs_after_client_disconnect() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    rig.server.operations().on_disconnect(&session.rig.client);
    assert_eq!(
        session.rejected(increment(2)).0,
        279,
        "statements of a disconnected client are interrupted"
    );
    session.commit();
    rig.ok("db", increment(1));
    assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": 2 });
}

#[test]
fn writes_are_private_until_commit() {
    let rig = rig();
    let before = rig.stored("db", "c");
    let mut session = Session::new(&rig, 1);
    session.ok(insert("c", 3));
    session.ok(increment(1));
    session.ok(doc! { "update": "c", "updates": [{ "q": {}, "u": { "$inc": { "n": 10 } }, "multi": true }] });
    session.ok(doc! { "delete": "c", "deletes": [{ "q": { "n": 10, "_id": 2 }, "limit": 1 }] });
    let found = session.ok(doc! {
        "findAndModify": "c", "query": { "_id": 3 }, "update": { "$set": { "m": 1 } }, "new": true,
    });
    let third = doc! { "_id": 3, "n": 10, "m": 1 };
    assert_eq!(found.get_document("value").unwrap(), &third);
    session.ok(insert("d", 1));
    let expected = [doc! { "_id": 1, "n": 11 }, third];
    assert_eq!(first_batch(&session.ok(all("c"))), expected);
    assert_eq!(
        first_batch(&session.ok(doc! { "find": "c", "filter": { "_id": 1 } })),
        expected[..1]
    );
    let joined = vec![
        doc! { "$lookup": { "from": "d", "localField": "_id", "foreignField": "_id", "as": "d" } },
    ];
    let joined = session.ok(doc! { "aggregate": "c", "pipeline": joined, "cursor": {} });
    let of_first = first_batch(&joined)[0].get_array("d").unwrap().len();
    assert_eq!(of_first, 1);
    let values = session.ok(doc! { "distinct": "c", "key": "n" });
    assert_eq!(values.get_array("values").unwrap(), &[Bson::Int32(10), Bson::Int32(11)]);
    // Drivers implement `countDocuments` with this `$match` and `$group` pipeline.
    let count = vec![doc! { "$match": {} }, doc! { "$group": { "_id": 1, "n": { "$sum": 1 } } }];
    let counted = session.ok(doc! { "aggregate": "c", "pipeline": count, "cursor": {} });
    assert_eq!(first_batch(&counted), [doc! { "_id": 1, "n": 2 }]);
    assert_eq!(rig.stored("db", "c"), before);
    session.commit();
    assert_eq!(rig.stored("db", "c"), expected);
    assert_eq!(rig.stored("db", "d").len(), 1);
}

#[test]
fn natural_order_follows_insertion_order() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    for id in [7, 5, 9, 6] {
        session.ok(insert("d", id));
    }
    session.ok(doc! { "delete": "d", "deletes": [{ "q": { "_id": 5 }, "limit": 1 }] });
    session.ok(insert("d", 5));
    let ids = |reply: &Document| {
        let found = first_batch(reply);
        found.iter().map(|one| one.get_i32("_id").unwrap()).collect::<Vec<_>>()
    };
    let expected = [7, 9, 6, 5];
    assert_eq!(ids(&session.ok(doc! { "find": "d" })), expected);
    session.commit();
    assert_eq!(ids(&rig.ok("db", doc! { "find": "d" })), expected);
}

#[test]
fn abort_discards_writes() {
    let rig = rig();
    let before = rig.stored("db", "c");
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    session.abort();
    assert_eq!(rig.stored("db", "c"), before);
    assert_eq!(error_of(&session.end("abortTransaction")), (251, true));
    assert_eq!(error_of(&session.end("commitTransaction")), (251, true));
    session.next();
    session.ok(increment(1));
    session.commit();
    assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": 1 });
}

#[test]
fn repeated_commit_is_idempotent() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    for _ in 0..3 {
        session.commit();
    }
    assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": 1 });
    assert_eq!(error_of(&session.end("abortTransaction")).0, 256);
    assert_eq!(session.rejected(increment(1)).0, 256);
    let listed = first_batch(&rig.ok("config", doc! { "find": "transactions" }));
    assert_eq!(listed[0].get_str("state").ok(), Some("committed"));
}

#[test]
fn commit_succeeds_despite_write_concern_error() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    let mut commit = doc! { "commitTransaction": 1, "writeConcern": { "w": 2 } };
    commit.extend(doc! { "lsid": lsid(1), "txnNumber": 1_i64, "autocommit": false });
    for _ in 0..2 {
        let reply = rig.ok("admin", commit.clone());
        let error = reply.get_document("writeConcernError").unwrap();
        assert_eq!(error.get_i32("code").unwrap(), 100, "one member cannot satisfy w: 2: {reply}");
        assert!(!reply.contains_key("errorLabels"), "the error must have no labels: {reply}");
    }
    assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": 1 });
}

#[test]
fn creations_must_fit_into_an_oplog_entry_with_a_document() {
    let rig = rig();
    let create =
        |name, bytes| doc! { "create": name, "validator": { "$comment": "x".repeat(bytes) } };
    let insert = doc! { "insert": "c", "documents": [{ "text": "x".repeat(16_777_000) }] };

    let mut session = Session::new(&rig, 1);
    session.ok(create("small", 100));
    session.ok(insert.clone());
    session.commit();

    for (first, second) in [
        (create("a", 100_000), insert.clone()),
        (insert, create("a", 100_000)),
        (create("a", 9_000_000), create("b", 9_000_000)),
    ] {
        session.next();
        session.ok(first);
        let reply = session.run(second).to_string();
        assert!(reply.contains("create them before the transaction"), "{reply}");
    }
}

#[test]
fn transaction_reads_from_snapshot() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    let seen = first_batch(&session.ok(all("c")));
    rig.ok("db", increment(2));
    rig.ok("db", insert("c", 7));
    assert_eq!(first_batch(&session.ok(all("c"))), seen);
    assert_eq!(session.rejected(increment(2)), (112, true), "a concurrent write must conflict");
    assert_eq!(session.rejected(all("c")), (251, true), "the conflict must abort the transaction");
}

#[test]
fn second_transaction_fails_on_write_conflict() {
    let rig = rig();
    let (mut first, mut second) = (Session::new(&rig, 1), Session::new(&rig, 2));
    first.ok(increment(1));
    second.ok(increment(2));
    assert_eq!(second.rejected(increment(1)), (112, true));
    first.ok(increment(2));
    first.commit();
    let n = |document: &Document| document.get_i32("n").unwrap();
    assert_eq!(rig.stored("db", "c").iter().map(n).collect::<Vec<_>>(), [1, 1]);
}

#[test]
fn plain_write_waits_for_row_lock() {
    for commits in [true, false] {
        let rig = rig();
        let mut session = Session::new(&rig, 1);
        session.ok(increment(1));
        let mut hurried = increment(1);
        hurried.insert("maxTimeMS", 20);
        assert_eq!(rig.rejected("db", hurried).0, 50);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| rig.connect().ok("db", increment(1)));
            rig.connect().ok("db", increment(2));
            std::thread::sleep(Duration::from_millis(30));
            assert!(!waiting.is_finished());
            if commits {
                session.commit()
            } else {
                session.abort()
            }
            assert_eq!(waiting.join().unwrap().get_i32("nModified").unwrap(), 1);
        });
        let n = if commits { 2 } else { 1 };
        assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": n });
    }
}

#[test]
fn write_error_aborts_transaction_even_unordered() {
    let rig = rig();
    for ordered in [true, false] {
        let mut session = Session::new(&rig, if ordered { 1 } else { 2 });
        session.ok(increment(1));
        let documents = vec![doc! { "_id": 5 }, doc! { "_id": 1 }, doc! { "_id": 6 }];
        let reply = session.run(doc! { "insert": "c", "documents": documents, "ordered": ordered });
        let errors = reply.get_array("writeErrors").unwrap();
        assert_eq!((errors.len(), reply.get_i32("n").unwrap()), (1, 1), "{reply}");
        assert_eq!(errors[0].as_document().unwrap().get_i32("code").unwrap(), 11000);
        assert_eq!(error_of(&session.end("commitTransaction")), (251, true));
    }
    assert_eq!(rig.stored("db", "c").len(), 2);
}

#[test]
fn transaction_is_limited_to_quarter_of_memory() {
    let memory = Arc::new(MemoryBudget::new(256 << 20));
    let rig = Rig::primary_with(Workspace { memory: memory.clone(), ..Workspace::default() });
    rig.ok("db", doc! { "create": "d" });
    let mut session = Session::new(&rig, 1);
    let large = |id: i32| {
        let text = "x".repeat(15 << 20);
        doc! { "insert": "d", "documents": [{ "_id": id, "text": text }] }
    };
    (0..4).for_each(|id| _ = session.ok(large(id)));
    session.commit();
    assert_eq!(rig.stored("db", "d").len(), 4);
    session.next();
    (4..8).for_each(|id| _ = session.ok(large(id)));
    let reply = session.run(large(8));
    let error = reply.get_array("writeErrors").unwrap()[0].as_document().unwrap();
    assert_eq!(error.get_i32("code").unwrap(), 257);
    assert_eq!(error_of(&session.end("commitTransaction")), (251, true));
    let taken = memory.shares().find(|share| share.user == MemoryUser::Transactions);
    assert_eq!(taken.map(|share| share.bytes), Some(0));
}

#[test]
fn bulk_write_runs_in_transaction() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    let ops = vec![
        doc! { "insert": 0, "document": { "_id": 5 } },
        doc! { "update": 0, "filter": { "_id": 1 }, "updateMods": { "$set": { "n": 5 } } },
        doc! { "delete": 1, "filter": {}, "multi": true },
    ];
    let bulk = doc! { "bulkWrite": 1, "ops": &ops, "nsInfo": [{ "ns": "db.c" }, { "ns": "db.d" }] };
    let command = session.statement(bulk.clone());
    let reply = rig.ok("admin", command);
    assert_eq!(reply.get_i32("nInserted").unwrap(), 1);
    assert_eq!(rig.stored("db", "c").len(), 2);
    session.commit();
    assert_eq!(rig.stored("db", "c").len(), 3);
    session.next();
    let command = session.statement(bulk);
    let reply = rig.run("admin", command);
    assert_eq!(reply.get_i32("nErrors").unwrap(), 1, "{reply}");
    assert_eq!(error_of(&session.end("commitTransaction")), (251, true));
}

#[test]
fn cursor_is_bound_to_its_transaction() {
    let rig = rig();
    rig.ok("db", insert("c", 3));
    let mut session = Session::new(&rig, 1);
    let open = |reply: Document| reply.get_document("cursor").unwrap().get_i64("id").unwrap();
    let few = || doc! { "find": "c", "batchSize": 1 };
    let (own, second) = (open(session.ok(few())), open(session.ok(few())));
    let more = |id: i64| doc! { "getMore": id, "collection": "c" };
    let rest = session.ok(more(own));
    assert_eq!(rest.get_document("cursor").unwrap().get_array("nextBatch").unwrap().len(), 2);
    let mut outside = more(second);
    outside.insert("lsid", lsid(1));
    assert_eq!(rig.rejected("db", outside).0, 50740);
    let mut plain = few();
    plain.insert("lsid", lsid(1));
    let plain = open(rig.ok("db", plain));
    assert_eq!(session.rejected(more(plain)).0, 50739);
    rig.server.expire_idle();
    assert_eq!(
        rig.server.cursors().counts().open,
        1,
        "the aborted transaction's cursor must be closed"
    );
}

#[test]
fn creates_collections_and_indexes_in_transaction() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(doc! { "create": "new" });
    let index = doc! { "key": { "n": 1 }, "name": "n_1", "unique": true };
    let indexes = |on: &str| doc! { "createIndexes": on, "indexes": [&index] };
    let made = session.ok(indexes("new"));
    assert_eq!(made.get_i32("numIndexesAfter").unwrap(), 2);
    session.ok(insert("new", 1));
    session.ok(insert("implicit", 1));
    let names = |rig: &Rig| {
        let listed = first_batch(&rig.ok("db", doc! { "listCollections": 1, "nameOnly": true }));
        listed.iter().map(|one| one.get_str("name").unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(names(&rig).len(), 2);
    rig.ok("db", doc! { "create": "meanwhile" });
    session.commit();
    assert_eq!(names(&rig).len(), 5);
    assert_eq!(rig.rejected("db", insert("new", 2)).0, 11000, "the unique index must exist");
    for on in ["c", "d"] {
        session.next();
        assert_eq!(session.rejected(indexes(on)), (263, false));
    }
    session.next();
    assert_eq!(session.rejected(doc! { "create": "c" }), (48, false));
    session.next();
    session.ok(doc! { "create": "raced" });
    rig.ok("db", doc! { "create": "raced" });
    assert_eq!(error_of(&session.end("commitTransaction")), (112, true));
}

#[test]
fn index_becomes_multikey_within_transaction() {
    let rig = rig();
    let index = doc! { "key": { "n": 1 }, "name": "n_1" };
    rig.ok("db", doc! { "createIndexes": "c", "indexes": [index] });
    let mut session = Session::new(&rig, 1);
    let array = doc! { "q": { "_id": 1 }, "u": { "$set": { "n": [0, 5] } } };
    session.ok(doc! { "update": "c", "updates": [array] });
    // The filter matches because one array element satisfies `$gt` and another satisfies `$lt`.
    let between = doc! { "find": "c", "filter": { "n": { "$gt": 1, "$lt": 3 } } };
    assert_eq!(first_batch(&session.ok(between)), [doc! { "_id": 1, "n": [0, 5] }]);
}

#[test]
fn unique_index_on_emptied_collection_is_enforced() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(insert("new", 1));
    session.ok(doc! { "delete": "new", "deletes": [{ "q": { "_id": 1 }, "limit": 1 }] });
    let index = doc! { "key": { "n": 1 }, "name": "n_1", "unique": true };
    session.ok(doc! { "createIndexes": "new", "indexes": [index] });
    session.ok(insert("new", 2));
    let reply = session.run(insert("new", 3));
    let error = reply.get_array("writeErrors").unwrap()[0].as_document().unwrap();
    assert_eq!(error.get_i32("code").unwrap(), 11000);
}

#[test]
fn ddl_waits_for_open_transactions() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| rig.connect().ok("db", doc! { "drop": "c" }));
        std::thread::sleep(Duration::from_millis(30));
        assert!(!waiting.is_finished());
        session.ok(increment(2));
        session.commit();
        waiting.join().unwrap();
    });
    assert!(rig.stored("db", "c").is_empty());
    let (mut reader, mut writer) = (Session::new(&rig, 2), Session::new(&rig, 3));
    reader.ok(all("d"));
    writer.ok(all("d"));
    rig.ok("db", doc! { "drop": "d" });
    reader.ok(all("d"));
    assert_eq!(writer.rejected(insert("d", 1)), (112, true));
}

#[test]
fn pending_ddl_blocks_new_transactions() {
    let rig = rig();
    let (mut open, mut late) = (Session::new(&rig, 1), Session::new(&rig, 2));
    open.ok(increment(1));
    let outcome = std::thread::scope(|scope| {
        let altering = scope.spawn(|| rig.connect().ok("db", doc! { "drop": "c" }));
        // Run new transactions until one fails, which shows that the concurrent `drop` has started
        // waiting for the open transaction.
        while !altering.is_finished() && late.run(increment(2)).get("code").is_none() {
            late.end("abortTransaction");
            late.next();
        }
        late.next();
        let outcome = late.run(increment(2));
        open.end("commitTransaction");
        altering.join().unwrap();
        outcome
    });
    assert_eq!(error_of(&outcome), (24, true));
    assert!(rig.stored("db", "c").is_empty());
}

#[test]
fn transaction_expires_after_lifetime_limit() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    rig.host.advance(Duration::from_secs(59));
    rig.server.transactions().expire_transactions();
    session.ok(increment(1));
    rig.host.advance(Duration::from_secs(2));
    rig.server.transactions().expire_transactions();
    rig.ok("db", increment(1));
    assert_eq!(error_of(&session.end("commitTransaction")), (251, true));
    let status = rig.ok("admin", doc! { "serverStatus": 1 });
    let counted = status.get_document("transactions").unwrap();
    let counts = ["totalStarted", "totalAborted", "totalCommitted", "currentOpen"]
        .map(|name| counted.get_i64(name).unwrap());
    assert_eq!(counts, [1, 1, 0, 0]);
}

#[test]
fn memory_shortage_is_transient_error() {
    let memory = Arc::new(MemoryBudget::new(1 << 20));
    let rig = Rig::primary_with(Workspace { memory: memory.clone(), ..Workspace::default() })
        .with_documents([doc! {"_id": 1, "n": 0}]);

    // Exhaust the database's share.
    let mut others =
        Tenant::of_database("db").enter(|| MemoryCharge::new(&memory, MemoryUser::Stages));
    while others.try_hold(others.bytes() + 64) {}
    let mut session = Session::new(&rig, 1);
    assert_eq!(session.rejected(increment(1)), (112, true));
    drop(others);
    session.next();
    session.ok(increment(1));
    session.commit();
}

#[test]
fn step_down_aborts_transactions() {
    let rig = rig();
    let (mut open, mut committed) = (Session::new(&rig, 1), Session::new(&rig, 2));
    open.ok(increment(1));
    committed.ok(increment(2));
    committed.commit();
    rig.step_down();
    assert_eq!(error_of(&open.end("commitTransaction")).0, 10107);
    rig.server.transactions().expire_transactions();
    assert_eq!(
        rig.server
            .transactions()
            .checkouts()
            .transactions
            .open
            .load(std::sync::atomic::Ordering::Relaxed),
        0
    );
}

#[test]
fn newer_txn_number_supersedes_open_transaction() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    session.next();
    session.ok(increment(1));
    let mut older = Session { rig: rig.connect(), id: 1, number: 1, is_started: true };
    assert_eq!(older.rejected(increment(1)).0, 225);
    let mut again = Session { rig: rig.connect(), id: 1, number: 2, is_started: false };
    assert_eq!(again.rejected(increment(1)).0, 117);
    let mut unknown = Session { rig: rig.connect(), id: 1, number: 9, is_started: true };
    assert_eq!(unknown.rejected(increment(1)), (251, true));
    session.commit();
    let mut retryable = increment(1);
    retryable.insert("lsid", lsid(1));
    retryable.insert("txnNumber", 2_i64);
    assert_eq!(
        rig.rejected("db", retryable.clone()).0,
        217,
        "the txnNumber was used by a transaction"
    );
    retryable.insert("txnNumber", 3_i64);
    rig.ok("db", retryable);
    assert_eq!(error_of(&session.end("commitTransaction")).0, 225);
    assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": 2 });
}

#[test]
fn ending_or_killing_session_aborts_transaction() {
    for (name, is_list) in
        [("endSessions", true), ("killSessions", true), ("killAllSessions", false)]
    {
        let rig = rig();
        let mut session = Session::new(&rig, 1);
        session.ok(increment(1));
        let sessions = if is_list { vec![lsid(1)] } else { Vec::new() };
        rig.ok("admin", doc! { name: sessions });
        rig.ok("db", increment(1));
        assert_eq!(error_of(&session.end("commitTransaction")), (251, true), "{name}");
    }
}

#[test]
fn current_op_shows_idle_transaction() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    let shown = rig.ok("admin", doc! { "currentOp": 1, "type": "idleSession" });
    let shown = shown.get_array("inprog").unwrap();
    assert_eq!(shown.len(), 1);
    let transaction = shown[0].as_document().unwrap().get_document("transaction").unwrap();
    let parameters = transaction.get_document("parameters").unwrap();
    assert_eq!(parameters.get_i64("txnNumber").unwrap(), 1);
}

#[test]
fn current_op_shows_statement_waiting_for_ddl() {
    let rig = rig();
    rig.ok("admin", doc! { "setParameter": 1, "maxTransactionLockRequestTimeoutMillis": -1 });
    let group = rig.server.groups().replicated();
    let id = group.documents.catalog().find_by_name("db", "c").unwrap().id;
    let hold = block_on(group.sequencer.hold_collection(id));
    let mut session = Session::new(&rig, 1);
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| session.ok(increment(1)));
        let request =
            doc! { "currentOp": 1, "transaction.parameters.txnNumber": 1, "active": true };
        while rig.ok("admin", request.clone()).get_array("inprog").unwrap().is_empty() {
            assert!(!waiting.is_finished());
            std::thread::sleep(Duration::from_millis(1));
        }
        drop(hold);
        waiting.join().unwrap();
    });
    session.commit();
    assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": 1 });
}

#[test]
fn oplog_shows_transaction_as_apply_ops() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    session.ok(insert("d", 4));
    session.commit();
    let filter = doc! { "ns": "admin.$cmd", "o.applyOps": { "$exists": true } };
    let shown = first_batch(&rig.ok("local", doc! { "find": "oplog.rs", "filter": filter }));
    assert_eq!(shown.len(), 1, "{shown:?}");
    assert_eq!(shown[0].get_i64("txnNumber").unwrap(), 1);
    let operations = shown[0].get_document("o").unwrap().get_array("applyOps").unwrap();
    let outcome: Vec<(&str, &str)> = operations
        .iter()
        .map(|one| one.as_document().unwrap())
        .map(|one| (one.get_str("op").unwrap(), one.get_str("ns").unwrap()))
        .collect();
    assert_eq!(outcome, [("u", "db.c"), ("i", "db.d")]);
}

fn applied(rig: &Rig, filter: Document, sort: i32) -> Vec<Document> {
    let all = doc! { "$and": [{ "o.applyOps": { "$exists": true } }, filter] };
    let shape = doc! { "o.partialTxn": 1, "o.count": 1, "ts": 1, "prevOpTime.ts": 1 };
    first_batch(&rig.ok(
        "local",
        doc! {
            "find": "oplog.rs", "filter": all, "projection": shape, "sort": { "$natural": sort },
            "batchSize": 1000,
        },
    ))
}

#[test]
fn large_transaction_is_chained_in_oplog() {
    // Two 7 MiB documents fit in one log entry; three need several entries.
    for documents in [2, 3] {
        let rig = rig();
        let mut session = Session::new(&rig, 1);
        for id in 0..documents {
            let text = "x".repeat(7 << 20);
            session.ok(doc! { "insert": "d", "documents": [{ "_id": id, "text": text }] });
        }
        session.commit();
        let shown = applied(&rig, doc! {}, 1);
        let (last, before) = shown.split_last().unwrap();
        assert_eq!(before.len() + 1, documents as usize);
        let more = doc! { "partialTxn": true };
        assert!(before.iter().all(|one| one.get_document("o").unwrap() == &more));
        assert_eq!(last.get_document("o").unwrap(), &doc! { "count": i64::from(documents) });
        for pair in shown.windows(2) {
            let before = pair[1].get_document("prevOpTime").unwrap().get_timestamp("ts").unwrap();
            assert_eq!(before, pair[0].get_timestamp("ts").unwrap());
        }
    }
}

#[test]
fn transaction_parts_support_reverse_and_bounded_scans() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    for first in [0, 20] {
        let documents: Vec<Document> =
            (first..first + 20).map(|id| doc! { "_id": id, "text": "x".repeat(1 << 19) }).collect();
        session.ok(doc! { "insert": "d", "documents": documents });
    }
    session.commit();
    rig.ok("db", increment(1));
    let all = applied(&rig, doc! {}, 1);
    assert!(all.len() > 10, "{} operations", all.len());
    let time = |one: &Document| one.get_timestamp("ts").unwrap();
    assert!(all.windows(2).all(|pair| time(&pair[0]) < time(&pair[1])));
    let count = all.last().unwrap().get_document("o").unwrap().get_i64("count").unwrap();
    assert_eq!(count, 40);
    let mut backward = applied(&rig, doc! {}, -1);
    backward.reverse();
    assert_eq!(backward, all);
    for index in [0, 4, all.len() - 1] {
        let at = time(&all[index]);
        assert_eq!(applied(&rig, doc! { "ts": { "$gte": at } }, 1), all[index..]);
        assert_eq!(applied(&rig, doc! { "ts": { "$gt": at } }, 1), all[index + 1..]);
        assert_eq!(applied(&rig, doc! { "ts": { "$lte": at } }, 1), all[..=index]);
        let mut before = applied(&rig, doc! { "ts": { "$lte": at } }, -1);
        before.reverse();
        assert_eq!(before, all[..=index]);
    }
}

#[test]
fn disallowed_command_does_not_abort_transaction() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    let out = vec![doc! { "$out": "x" }];
    let rejected = [
        ("db", doc! { "count": "c" }, 263),
        ("db", doc! { "drop": "c" }, 263),
        ("db", doc! { "listCollections": 1 }, 263),
        ("db", doc! { "explain": { "find": "c" } }, 263),
        ("admin", doc! { "ping": 1 }, 263),
        ("config", doc! { "find": "c" }, 263),
        ("local", doc! { "insert": "c", "documents": [{}] }, 263),
        ("db", doc! { "find": "system.profile" }, 263),
        ("db", doc! { "find": "system.views" }, 263),
        ("db", doc! { "delete": "system.js", "deletes": [{ "q": {}, "limit": 0 }] }, 50791),
        ("db", doc! { "findAndModify": "system.js", "query": {}, "remove": true }, 50781),
        ("db", doc! { "find": "c", "readConcern": { "level": "local" } }, 72),
        ("db", doc! { "insert": "c", "documents": [{}], "writeConcern": { "w": 1 } }, 72),
    ];
    for (database, command, code) in rejected {
        let statement = session.statement(command.clone());
        let reply = rig.run(database, statement);
        assert_eq!(error_of(&reply), (code, false), "{command} returned {reply}");
    }
    session.ok(increment(1));
    let written = doc! { "aggregate": "c", "pipeline": out, "cursor": {} };
    assert_eq!(session.rejected(written), (263, false));
    assert_eq!(
        error_of(&session.end("commitTransaction")),
        (251, true),
        "a statement that fails after starting must abort the transaction"
    );
}

#[test]
fn capped_collection_rejects_even_no_op_writes() {
    let rig = rig();
    rig.ok("db", doc! { "create": "capped", "capped": true, "size": 4096 });
    let update = doc! { "update": "capped", "updates": [{ "q": {}, "u": { "$set": { "a": 1 } } }] };
    let reply = rig.run("db", Session::new(&rig, 1).statement(update));
    let error = reply.get_array("writeErrors").unwrap()[0].as_document().unwrap();
    assert_eq!(error.get_i32("code").unwrap(), 263);
}

#[test]
fn admin_collections_support_transactions() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    rig.ok("admin", session.statement(insert("own", 1)));
    let count = || rig.ok("admin", doc! { "count": "own" }).get_i32("n").unwrap();
    assert_eq!(count(), 0);
    session.end("commitTransaction");
    assert_eq!(count(), 1);
}

#[test]
fn views_and_tailable_cursors_are_rejected() {
    let rig = rig();
    rig.ok("db", doc! { "create": "capped", "capped": true, "size": 4096 });
    rig.ok("db", insert("capped", 1));
    let rejected = [
        (doc! { "create": "view", "viewOn": "c" }, 263),
        (doc! { "find": "capped", "tailable": true }, 72),
        (doc! { "find": "c", "readOnce": true }, 263),
        (doc! { "aggregate": "c", "pipeline": [], "explain": true }, 263),
        (doc! { "aggregate": "c", "pipeline": [{ "$unionWith": "c" }], "cursor": {} }, 263),
        (doc! { "aggregate": "c", "pipeline": [{ "$changeStream": {} }], "cursor": {} }, 263),
    ];
    for (id, (command, code)) in (1..).zip(rejected) {
        assert_eq!(Session::new(&rig, id).rejected(command), (code, false));
    }
}

#[test]
fn transaction_read_concern_levels_are_validated() {
    let rig = rig();
    let table = [
        ("local", None),
        ("majority", None),
        ("snapshot", None),
        ("linearizable", Some(72)),
        ("available", Some(72)),
    ];
    for (id, (level, code)) in (1..).zip(table) {
        let mut session = Session::new(&rig, id);
        let mut find = all("c");
        find.insert("readConcern", doc! { "level": level });
        let reply = session.run(find);
        assert_eq!(reply.get_i32("code").ok(), code, "{level}: {reply}");
    }
}

#[test]
fn commit_requires_open_transaction() {
    let rig = rig();
    let bare = |command: Document| rig.rejected("admin", command).0;
    assert_eq!(bare(doc! { "commitTransaction": 1 }), 125);
    let mut retryable = doc! { "commitTransaction": 1, "lsid": lsid(1), "txnNumber": 1_i64 };
    assert_eq!(bare(retryable.clone()), 50768);
    retryable.insert("autocommit", false);
    assert_eq!(bare(retryable.clone()), 251);
    retryable.insert("startTransaction", true);
    assert_eq!(bare(retryable), 263);
}
