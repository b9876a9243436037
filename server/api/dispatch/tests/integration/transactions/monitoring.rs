//! Tests for transaction metrics, `currentOp` output and limits.

use super::{Session, all, error_of, increment, lsid, rig};
use quire_bson::{Bson, Document, doc};
use quire_in_process::{Rig, block_on, first_batch};
use quire_memory::Tenant;
use std::time::Duration;

fn status(rig: &Rig) -> Document {
    rig.ok("admin", doc! { "serverStatus": 1 })
}

#[test]
fn server_status_counts_transactions() {
    let rig = rig();
    let expected = |counts: [i64; 9]| {
        let names = [
            "retriedCommandsCount",
            "retriedStatementsCount",
            "transactionsCollectionWriteCount",
            "currentActive",
            "currentInactive",
            "currentOpen",
            "totalAborted",
            "totalCommitted",
            "totalStarted",
        ];
        let mut expected: Document =
            names.into_iter().zip(counts).map(|(name, n)| (name.to_owned(), n.into())).collect();
        expected.extend(doc! {
            "totalPrepared": 0_i64, "totalPreparedThenCommitted": 0_i64,
            "totalPreparedThenAborted": 0_i64, "currentPrepared": 0_i64,
        });
        expected
    };
    let shown = |rig: &Rig| status(rig).get_document("transactions").unwrap().clone();
    assert_eq!(shown(&rig), expected([0; 9]));
    let [mut writer, mut reader, mut aborted, mut open] =
        [1, 2, 3, 4].map(|id| Session::new(&rig, id));
    writer.ok(increment(1));
    writer.commit();
    reader.ok(all("c"));
    reader.commit();
    aborted.ok(increment(1));
    aborted.abort();
    open.ok(increment(1));
    let mut numbered = increment(2);
    numbered.extend(doc! { "lsid": lsid(5), "txnNumber": 1_i64 });
    for _ in 0..2 {
        rig.ok("db", numbered.clone());
    }
    assert_eq!(shown(&rig), expected([1, 1, 2, 0, 1, 1, 1, 2, 4]));
    let latencies = status(&rig).get_document("opLatencies").unwrap().clone();
    let of_transactions = latencies.get_document("transactions").unwrap();
    assert_eq!(of_transactions.get_i64("ops").unwrap(), 3, "only finished transactions count");
    assert!(of_transactions.get_i64("latency").unwrap() > 0);
}

#[test]
fn write_conflicts_are_counted() {
    let rig = rig();
    let (mut first, mut second) = (Session::new(&rig, 1), Session::new(&rig, 2));
    first.ok(increment(1));
    assert_eq!(second.rejected(increment(1)), (112, true));
    let status = status(&rig);
    let metrics = status.get_document("metrics").unwrap();
    let counted = metrics.get_document("operation").unwrap();
    assert_eq!(counted.get_i64("writeConflicts").unwrap(), 1);
}

/// Checks the fields of a transaction in `currentOp`, and that its times are consistent.
fn check_times(transaction: &Document) {
    let names = [
        "parameters",
        "readTimestamp",
        "startWallClockTime",
        "timeOpenMicros",
        "timeActiveMicros",
        "timeInactiveMicros",
        "expiryTime",
    ];
    assert_eq!(transaction.keys().collect::<Vec<_>>(), names);
    assert!(transaction.get_timestamp("readTimestamp").unwrap().time > 0);
    let [open, active, inactive] =
        [names[3], names[4], names[5]].map(|name| transaction.get_i64(name).unwrap());
    assert!(active > 0 && inactive >= 0 && open == active + inactive, "{transaction}");
}

fn running(rig: &Rig, conditions: Document) -> Vec<Document> {
    let mut request = doc! { "currentOp": 1 };
    request.extend(conditions);
    let shown = rig.ok("admin", request);
    let shown = shown.get_array("inprog").unwrap();
    shown.iter().map(|one| one.as_document().unwrap().clone()).collect()
}

#[test]
fn current_op_shows_inactive_transaction_details() {
    let rig = rig();
    let mut session = Session::new(&rig, 1);
    let concern = doc! { "level": "snapshot" };
    let mut find = all("c");
    find.insert("readConcern", &concern);
    session.ok(find);
    session.ok(increment(1));
    let shown = running(&rig, doc! { "active": false });
    assert_eq!(shown.len(), 1, "{shown:?}");
    let shown = &shown[0];
    assert_eq!(shown.get_str("type").unwrap(), "idleSession");
    assert_eq!(shown.get_str("desc").unwrap(), "inactive transaction");
    assert_eq!(shown.get_i64("connectionId").unwrap(), session.rig.client.id);
    for name in ["host", "client", "lsid", "locks", "lockStats", "waitingForLock"] {
        assert!(shown.contains_key(name), "{name} in {shown}");
    }
    let transaction = shown.get_document("transaction").unwrap();
    let parameters = doc! { "txnNumber": 1_i64, "autocommit": false, "readConcern": concern };
    assert_eq!(transaction.get_document("parameters").unwrap(), &parameters);
    check_times(transaction);
    session.commit();
    assert!(running(&rig, doc! { "active": false }).is_empty());
}

#[test]
fn killing_statement_aborts_transaction() {
    let rig = rig();
    rig.ok("admin", doc! { "setParameter": 1, "maxTransactionLockRequestTimeoutMillis": -1 });
    let group = rig.server.groups().replicated();
    let id = group.documents.catalog().find_by_name("db", "c").unwrap().id;
    let hold = block_on(group.sequencer.hold_collection(id));
    let mut session = Session::new(&rig, 1);
    let (operation, refused) = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| session.rejected(increment(1)));
        let begun = doc! { "transaction.timeOpenMicros": { "$gt": 0 }, "active": true };
        let operation = loop {
            if let Some(operation) = running(&rig, begun.clone()).pop() {
                break operation;
            }
            assert!(!waiting.is_finished());
            std::thread::sleep(Duration::from_millis(1));
        };
        rig.ok("admin", doc! { "killOp": 1, "op": operation.get_i32("opid").unwrap() });
        (operation, waiting.join().unwrap())
    });
    drop(hold);
    check_times(operation.get_document("transaction").unwrap());
    assert_eq!(refused, (11601, false));
    assert_eq!(error_of(&session.end("commitTransaction")), (251, true));
    assert_eq!(rig.stored("db", "c")[0], doc! { "_id": 1, "n": 0 });
}

#[test]
fn lock_timeout_on_ddl_is_transient() {
    let rig = rig();
    let group = rig.server.groups().replicated();
    let id = group.documents.catalog().find_by_name("db", "c").unwrap().id;
    let hold = block_on(group.sequencer.hold_collection(id));
    let mut session = Session::new(&rig, 1);
    assert_eq!(session.rejected(increment(1)), (24, true));
    drop(hold);
    session.next();
    session.ok(increment(1));
    session.commit();
}

#[test]
fn open_transaction_count_is_limited() {
    let rig = rig();
    let quota = &rig.server.transactions().open_quota;
    let open: Vec<_> =
        Tenant::of_database("db").enter(|| std::iter::from_fn(|| quota.try_claim_one()).collect());
    assert_eq!(open.len(), 10_000);
    let mut session = Session::new(&rig, 1);
    let reply = session.run(increment(1));
    assert_eq!(reply.get_i32("code").unwrap(), 462, "{reply}");
    let labels = reply.get_array("errorLabels").unwrap();
    for label in ["SystemOverloadedError", "RetryableError"] {
        assert!(labels.contains(&Bson::from(label)), "{reply}");
    }
    drop(open);
    session.is_started = false;
    session.ok(increment(1));
    session.commit();
}

#[test]
fn transaction_lifetime_is_configurable() {
    let rig = rig();
    let set = |name: &str, value: i32| doc! { "setParameter": 1, name: value };
    for (name, wrong) in
        [("transactionLifetimeLimitSeconds", 0), ("maxTransactionLockRequestTimeoutMillis", -2)]
    {
        assert_eq!(rig.rejected("admin", set(name, wrong)).0, 2, "{name}");
    }
    rig.ok("admin", set("transactionLifetimeLimitSeconds", 5));
    let mut session = Session::new(&rig, 1);
    session.ok(increment(1));
    rig.host.advance(Duration::from_secs(6));
    assert_eq!(session.rejected(increment(1)), (251, true));
}

#[test]
fn session_record_tracks_last_writing_commit() {
    let rig = rig();
    let records = |rig: &Rig| first_batch(&rig.ok("config", doc! { "find": "transactions" }));
    let mut session = Session::new(&rig, 1);
    session.ok(all("c"));
    session.commit();
    assert!(records(&rig).is_empty(), "a read-only transaction leaves no record");
    session.next();
    session.ok(increment(1));
    assert!(records(&rig).is_empty(), "an open transaction leaves no record");
    session.commit();
    session.next();
    session.ok(increment(1));
    session.abort();
    let records = records(&rig);
    assert_eq!(records.len(), 1);
    let record = &records[0];
    let names = ["_id", "txnNum", "lastWriteOpTime", "lastWriteDate", "state"];
    assert_eq!(record.keys().collect::<Vec<_>>(), names);
    assert_eq!(record.get_i64("txnNum").unwrap(), 2);
    assert_eq!(record.get_str("state").unwrap(), "committed");
    let filter = doc! { "o.applyOps": { "$exists": true } };
    let entry = first_batch(&rig.ok("local", doc! { "find": "oplog.rs", "filter": filter }));
    let written = record.get_document("lastWriteOpTime").unwrap();
    assert_eq!(written.get_timestamp("ts").unwrap(), entry[0].get_timestamp("ts").unwrap());
}
