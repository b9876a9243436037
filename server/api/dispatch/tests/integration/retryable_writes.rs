//! Retryable writes.

use quire_bson::{Bson, Document, doc};
use quire_execution::wait::{Either, race};
use quire_in_process::{Rig, block_on, first_batch, lsid, request};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Duration;

fn retryable(command: &Document, number: i64) -> Document {
    let mut command = command.clone();
    command.insert("lsid", lsid(1));
    command.insert("txnNumber", number);
    command
}

fn strip_common_fields(mut reply: Document) -> Document {
    for name in ["$clusterTime", "operationTime"] {
        reply.remove(name);
    }
    reply
}

fn insert(ids: &[i32]) -> Document {
    let documents: Vec<Document> = ids.iter().map(|id| doc! {"_id": id}).collect();
    doc! {"insert": "c", "documents": documents}
}

fn update(statements: Vec<Document>) -> Document {
    doc! {"update": "c", "updates": statements}
}

fn increment(id: i32) -> Document {
    doc! {"q": {"_id": id}, "u": {"$inc": {"n": 1}}}
}

fn modify() -> Document {
    doc! {"findAndModify": "c", "query": {"_id": 1}, "update": {"$inc": {"n": 1}}, "new": true}
}

fn rig() -> Rig {
    let rig = Rig::primary();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "n": 0}, {"_id": 2, "n": 0}]});
    rig
}

#[test]
fn retry_returns_original_result_without_writing() {
    let found = |n: i32| doc! {"_id": 1, "n": n};
    let upsert = doc! {"q": {"_id": 7}, "u": {"$inc": {"n": 1}}, "upsert": true};
    let last = doc! {"n": 1, "updatedExisting": true};
    let table = [
        (insert(&[3, 4]), doc! {"n": 2, "retriedStmtIds": [0, 1], "ok": 1.0}),
        (
            update(vec![increment(1), increment(2)]),
            doc! {"n": 2, "nModified": 2, "retriedStmtIds": [0, 1], "ok": 1.0},
        ),
        (
            update(vec![upsert, increment(1)]),
            doc! {
                "n": 2, "upserted": [{"index": 0, "_id": 7}], "nModified": 1,
                "retriedStmtIds": [0, 1], "ok": 1.0,
            },
        ),
        (
            doc! {"delete": "c", "deletes": [{"q": {"_id": 2}, "limit": 1}]},
            doc! {"n": 1, "retriedStmtIds": [0], "ok": 1.0},
        ),
        (
            modify(),
            doc! {"lastErrorObject": last, "value": found(1), "retriedStmtId": 0, "ok": 1.0},
        ),
        (
            doc! {"findAndModify": "c", "query": {"_id": 1}, "remove": true, "fields": {"_id": 1}},
            doc! {
                "lastErrorObject": {"n": 1}, "value": {"_id": 1}, "retriedStmtId": 0, "ok": 1.0,
            },
        ),
        (
            doc! {
                "findAndModify": "c", "query": {"_id": 9}, "update": {"$set": {"n": 5}},
                "upsert": true,
            },
            doc! {
                "lastErrorObject": {"n": 1, "updatedExisting": false, "upserted": 9},
                "value": null, "retriedStmtId": 0, "ok": 1.0,
            },
        ),
    ];
    for (command, wanted) in table {
        let rig = rig();
        let first = strip_common_fields(rig.ok("db", retryable(&command, 5)));
        let after = rig.stored("db", "c");
        let retried = rig.connect();
        for _ in 0..2 {
            assert_eq!(
                strip_common_fields(retried.ok("db", retryable(&command, 5))),
                wanted,
                "{command}"
            );
        }
        assert_eq!(rig.stored("db", "c"), after, "{command}");
        let mut original = wanted;
        original.remove("retriedStmtIds");
        original.remove("retriedStmtId");
        assert_eq!(first, original, "{command}");
    }
}

#[test]
fn no_op_statements_are_reevaluated() {
    let rig = rig();
    let command = update(vec![increment(1), increment(5)]);
    let first = rig.ok("db", retryable(&command, 1));
    assert_eq!(first.get_i32("n").unwrap(), 1);
    rig.ok("db", insert(&[5]));
    let retried = rig.ok("db", retryable(&command, 1));
    assert_eq!(retried.get_i32("n").unwrap(), 2);
    assert_eq!(retried.get_array("retriedStmtIds").unwrap(), &[Bson::Int32(0)]);
    assert_eq!(rig.stored("db", "c")[2], doc! {"_id": 5, "n": 1});
    assert_eq!(rig.stored("db", "c")[0], doc! {"_id": 1, "n": 1});
}

#[test]
fn retry_resumes_at_failed_statement() {
    let rig = rig();
    let command = insert(&[10, 1, 11]);
    let first = rig.run("db", retryable(&command, 1));
    assert_eq!(first.get_i32("n").unwrap(), 1);
    rig.ok("db", doc! {"delete": "c", "deletes": [{"q": {"_id": 1}, "limit": 1}]});
    let retried = strip_common_fields(rig.ok("db", retryable(&command, 1)));
    assert_eq!(retried, doc! {"n": 3, "retriedStmtIds": [0], "ok": 1.0});
    let again = strip_common_fields(rig.ok("db", retryable(&command, 1)));
    assert_eq!(again, doc! {"n": 3, "retriedStmtIds": [0, 1, 2], "ok": 1.0});
}

#[test]
fn large_insert_is_retried_completely() {
    let rig = rig();
    let ids: Vec<i32> = (100..2600).collect();
    rig.ok("db", retryable(&insert(&ids), 1));
    let retried = rig.ok("db", retryable(&insert(&ids), 1));
    assert_eq!(retried.get_i32("n").unwrap(), 2500);
    assert_eq!(retried.get_array("retriedStmtIds").unwrap().len(), 2500);
    assert_eq!(rig.stored("db", "c").len(), 2502);
}

#[test]
fn client_statement_ids_are_honoured() {
    let rig = rig();
    let mut command = retryable(&update(vec![increment(1), increment(2)]), 1);
    command.insert("stmtIds", vec![7, 3]);
    rig.ok("db", command.clone());
    let mut other = retryable(&update(vec![increment(2)]), 1);
    other.insert("stmtId", 3);
    let retried = rig.ok("db", other);
    assert_eq!(retried.get_array("retriedStmtIds").unwrap(), &[Bson::Int32(3)]);
    let mut third = retryable(&update(vec![increment(1), increment(1)]), 1);
    third.insert("stmtId", 6);
    let third = rig.ok("db", third);
    assert_eq!(third.get_array("retriedStmtIds").unwrap(), &[Bson::Int32(7)], "statement 6 is new");
    assert_eq!(rig.stored("db", "c"), [doc! {"_id": 1, "n": 2}, doc! {"_id": 2, "n": 1}]);
}

#[test]
fn invalid_retryable_writes_are_rejected() {
    let rig = rig();
    let with = |name: &str, value: Bson| {
        let mut command = retryable(&update(vec![increment(1), increment(2)]), 3);
        command.insert(name, value);
        command
    };
    let both = {
        let mut command = with("stmtId", Bson::Int32(0));
        command.insert("stmtIds", vec![0, 1]);
        command
    };
    let many = doc! {"q": {}, "u": {"$inc": {"n": 1}}, "multi": true};
    let table = [
        (both, 72, "May not specify both stmtId and stmtIds in write command"),
        (with("stmtIds", vec![1].into()), 16, "Number of statement ids must match"),
        (with("stmtIds", Bson::Int32(1)), 14, "'stmtIds' is the wrong type 'int'"),
        (with("stmtId", Bson::from("x")), 14, "'stmtId' is the wrong type 'string'"),
        (
            retryable(&update(vec![many]), 3),
            72,
            "Cannot use (or request) retryable writes with multi=true",
        ),
        (
            retryable(&doc! {"delete": "c", "deletes": [{"q": {}, "limit": 0}]}, 3),
            72,
            "Cannot use (or request) retryable writes with limit=0",
        ),
        (retryable(&modify(), -1), 72, "Transaction number cannot be negative"),
        (retryable(&doc! {"find": "c"}, 3), 50768, "find is not a retryable write command"),
    ];
    for (command, code, text) in table {
        let (found, message) = rig.rejected("db", command.clone());
        assert_eq!(found, code, "{command}: {message}");
        assert!(message.contains(text), "{message}");
    }
    let plain = doc! {"delete": "c", "deletes": [{"q": {}, "limit": 0}]};
    assert_eq!(rig.ok("db", plain).get_i32("n").unwrap(), 2);
}

#[test]
fn multi_statement_fails_individually() {
    let rig = rig();
    let many = doc! {"q": {}, "u": {"$inc": {"n": 1}}, "multi": true};
    let mut command = retryable(&update(vec![many, increment(1)]), 1);
    command.insert("ordered", false);
    let reply = rig.run("db", command);
    let errors = reply.get_array("writeErrors").unwrap();
    assert_eq!(errors.len(), 1);
    assert_eq!(errors[0].as_document().unwrap().get_i32("index").unwrap(), 0);
    assert_eq!(reply.get_i32("nModified").unwrap(), 1);
}

#[test]
fn older_txn_number_is_rejected() {
    let rig = rig();
    rig.ok("db", retryable(&insert(&[10]), 5));
    let (code, message) = rig.rejected("db", retryable(&insert(&[11]), 4));
    assert_eq!(code, 225);
    assert_eq!(
        message,
        "Retryable write with txnNumber 4 is prohibited on session \
         01010101-0101-0101-0101-010101010101 - 47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU= -  -  \
         because a newer retryable write with txnNumber 5 has already started on this session."
    );
    // A write that changed nothing also advances the transaction number.
    rig.ok("db", retryable(&update(vec![increment(99)]), 6));
    assert_eq!(rig.rejected("db", retryable(&insert(&[11]), 5)).0, 225);
    let mut elsewhere = insert(&[11]);
    elsewhere.insert("lsid", lsid(2));
    elsewhere.insert("txnNumber", 1_i64);
    rig.ok("db", elsewhere);
}

#[test]
fn new_txn_number_executes_again() {
    let rig = rig();
    for number in 1..=3 {
        rig.ok("db", retryable(&update(vec![increment(1)]), number));
    }
    assert_eq!(rig.stored("db", "c")[0], doc! {"_id": 1, "n": 3});
}

#[test]
fn incompatible_retry_is_rejected() {
    let delete = doc! {"delete": "c", "deletes": [{"q": {"_id": 1}, "limit": 1}]};
    let remove = doc! {"findAndModify": "c", "query": {"_id": 1}, "remove": true};
    let upsert = doc! {"q": {"_id": 7}, "u": {"$inc": {"n": 1}}, "upsert": true};
    let before = {
        let mut command = modify();
        command.remove("new");
        command
    };
    let table = [
        (&delete, update(vec![increment(1)]), Err(40638)),
        (&remove, update(vec![increment(1)]), Err(40638)),
        (&delete, modify(), Err(40606)),
        (&remove, modify(), Err(40606)),
        (&modify(), remove.clone(), Err(40609)),
        (&modify(), before.clone(), Err(40612)),
        (&before, modify(), Err(40611)),
        (&update(vec![increment(1)]), modify(), Err(217)),
        (&update(vec![upsert]), modify(), Err(40608)),
        (&modify(), update(vec![increment(1)]), Ok(1)),
        (&update(vec![increment(1)]), insert(&[50]), Ok(1)),
        (&update(vec![increment(1)]), delete.clone(), Ok(1)),
    ];
    for (first, second, wanted) in table {
        let rig = rig();
        rig.ok("db", retryable(first, 1));
        let after = rig.stored("db", "c");
        let reply = rig.run("db", retryable(&second, 1));
        let original = match reply.get_i32("code") {
            Ok(code) => Err(code),
            Err(_) => Ok(reply.get_i32("n").unwrap()),
        };
        assert_eq!(original, wanted, "{second} after {first}: {reply}");
        assert_eq!(rig.stored("db", "c"), after, "{second} after {first}");
    }
}

#[test]
fn retries_are_counted() {
    let rig = rig();
    let counts = || {
        let status = rig.ok("admin", doc! { "serverStatus": 1 });
        let transactions = status.get_document("transactions").unwrap();
        ["retriedCommandsCount", "retriedStatementsCount"]
            .map(|name| transactions.get_i64(name).unwrap())
    };
    let two = retryable(&update(vec![increment(1), increment(1)]), 1);
    rig.ok("db", two.clone());
    assert_eq!(counts(), [0, 0]);
    rig.ok("db", two);
    assert_eq!(counts(), [1, 2]);
    let find =
        doc! { "findAndModify": "c", "query": { "_id": 1 }, "update": { "$inc": { "n": 1 } } };
    for _ in 0..2 {
        rig.ok("db", retryable(&find, 2));
    }
    assert_eq!(counts(), [2, 3]);
}

fn held_back<'s>(
    scope: &'s Scope<'s, '_>,
    rig: &'s Rig,
    command: &'s Document,
) -> ScopedJoinHandle<'s, Document> {
    rig.server.groups().replicated().sequencer.fsync_lock();
    let attempt = scope.spawn(|| rig.connect().ok("db", command.clone()));
    while rig.server.transactions().checkouts().count() == 0 {
        std::thread::sleep(Duration::from_millis(1));
    }
    attempt
}

#[test]
fn retry_waits_for_running_attempt() {
    let rig = rig();
    let command = retryable(&update(vec![increment(1)]), 1);
    std::thread::scope(|scope| {
        let first = held_back(scope, &rig, &command);
        let second = scope.spawn(|| rig.connect().ok("db", command.clone()));
        std::thread::sleep(Duration::from_millis(30));
        assert!(!first.is_finished() && !second.is_finished());
        rig.server.groups().replicated().sequencer.fsync_unlock();
        let replies = [first.join().unwrap(), second.join().unwrap()];
        let retried = replies.iter().filter(|reply| reply.contains_key("retriedStmtIds")).count();
        assert_eq!(retried, 1);
    });
    assert_eq!(rig.stored("db", "c")[0], doc! {"_id": 1, "n": 1});
}

#[test]
fn session_checkout_respects_max_time() {
    let rig = rig();
    let command = retryable(&update(vec![increment(1)]), 1);
    std::thread::scope(|scope| {
        let first = held_back(scope, &rig, &command);
        let mut limited = command.clone();
        limited.insert("maxTimeMS", 20);
        assert_eq!(rig.connect().rejected("db", limited).0, 50);
        rig.server.groups().replicated().sequencer.fsync_unlock();
        first.join().unwrap();
    });
    let retried = rig.ok("db", command);
    assert!(retried.contains_key("retriedStmtIds"));
}

#[test]
fn cancelled_write_releases_session_and_retries_once() {
    let rig = rig();
    for (id, number) in (100..140).zip(1..) {
        let command = retryable(&insert(&[id]), number);
        let one = request("db", command.clone(), &[]);
        // Cancel the write at varying points: before, while or after it is proposed to the Raft
        // log.
        let begun = quire_dispatch::run(&rig.server, &rig.client, &one);
        let mut polls = number % 4;
        let cancel = std::future::poll_fn(|_| match polls {
            0 => std::task::Poll::Ready(()),
            _ => {
                polls -= 1;
                std::task::Poll::Pending
            }
        });
        block_on(async {
            let cancel = std::pin::pin!(cancel);
            let begun = std::pin::pin!(begun);
            let outcome = race(begun, cancel).await;
            assert!(matches!(outcome, Either::First(_) | Either::Second(())));
        });
        let retried = rig.ok("db", command);
        assert_eq!(retried.get_i32("n").unwrap(), 1);
    }
    assert_eq!(rig.stored("db", "c").len(), 42);
}

#[test]
fn concurrent_retries_execute_once() {
    let rig = rig();
    let command = retryable(&update(vec![increment(1), increment(2)]), 1);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let reply = rig.connect().ok("db", command.clone());
                assert_eq!(reply.get_i32("nModified").unwrap(), 2);
            });
        }
    });
    assert_eq!(rig.stored("db", "c"), [doc! {"_id": 1, "n": 1}, doc! {"_id": 2, "n": 1}]);
}

#[test]
fn idle_session_table_is_bounded() {
    let rig = Rig::primary();
    let (sequencer, deadline) =
        (&rig.server.groups().replicated().sequencer, quire_execution::CommitDeadline::unlimited());
    for n in 0..70_000_u32 {
        let mut session = quire_documents::SessionKey { id: [0; 16], user: [0; 32] };
        session.id[..4].copy_from_slice(&n.to_be_bytes());
        let name = (session, 1, Default::default());
        let held = block_on(rig.server.transactions().checkouts().take(sequencer, name, &deadline))
            .unwrap();
        held.resolve();
    }
    assert!(rig.server.transactions().checkouts().count() <= 65_537);
}

#[test]
fn idle_session_records_expire() {
    let rig = rig();
    rig.ok("db", retryable(&insert(&[10]), 5));
    rig.host.advance(Duration::from_secs(29 * 60));
    let mut other = insert(&[11]);
    other.insert("lsid", lsid(2));
    other.insert("txnNumber", 1_i64);
    rig.ok("db", other);
    let count = || rig.ok("config", doc! {"count": "transactions"}).get_i32("n").unwrap();
    block_on(rig.server.expire_session_records()).unwrap();
    assert_eq!(count(), 2);
    rig.host.advance(Duration::from_secs(2 * 60));
    block_on(rig.server.expire_session_records()).unwrap();
    assert_eq!(count(), 1);
    let left = first_batch(&rig.ok("config", doc! {"find": "transactions"}));
    assert_eq!(left[0].get_i64("txnNum").unwrap(), 1);
    rig.ok("db", retryable(&insert(&[12]), 6));
}

#[test]
fn secondary_does_not_expire_session_records() {
    let rig = rig();
    rig.ok("db", retryable(&insert(&[10]), 5));
    rig.host.advance(Duration::from_secs(31 * 60));
    rig.step_down();
    block_on(rig.server.expire_session_records()).unwrap();
    let session = rig.server.groups().replicated().documents.view();
    let mut kept = 0;
    let mut count = |_, _| {
        kept += 1;
        std::ops::ControlFlow::Continue(())
    };
    session.scan_sessions(None, 100, &mut count).unwrap();
    assert_eq!(kept, 1);
}

fn switch(rig: &Rig, mode: impl Into<Bson>, data: Document) -> i32 {
    let point = "onPrimaryTransactionalWrite";
    let command = doc! {"configureFailPoint": point, "mode": mode.into(), "data": data};
    rig.ok("admin", command).get_i32("count").unwrap()
}

fn faulty_rig() -> (Rig, [Document; 4]) {
    let commands = [
        insert(&[10, 11]),
        update(vec![increment(1)]),
        doc! {"delete": "c", "deletes": [{"q": {"_id": 2}, "limit": 1}]},
        modify(),
    ];
    (rig().with_test_commands(), commands)
}

#[test]
fn write_survives_disconnect_after_commit() {
    for (n, command) in faulty_rig().1.into_iter().enumerate() {
        let (rig, _) = faulty_rig();
        let before = rig.stored("db", "c");
        switch(&rig, doc! {"times": 1}, doc! {});
        assert_eq!(rig.try_run("db", retryable(&command, 1)), None, "{command}");
        let after = rig.stored("db", "c");
        assert_ne!(after, before, "{command}");
        let retried = rig.ok("db", retryable(&command, 1));
        let names = ["retriedStmtIds", "retriedStmtId"];
        assert!(names.iter().any(|name| retried.contains_key(name)), "command {n}: {retried}");
        assert_eq!(rig.stored("db", "c"), after, "{command}");
    }
}

#[test]
fn retry_executes_write_that_failed_before_commit() {
    for command in faulty_rig().1 {
        let (rig, _) = faulty_rig();
        let before = rig.stored("db", "c");
        let data = doc! {"failBeforeCommitExceptionCode": 91, "closeConnection": false};
        switch(&rig, doc! {"times": 1}, data);
        let reply = rig.run("db", retryable(&command, 1));
        assert_eq!(reply.get_i32("code").ok(), Some(91), "{command} returned {reply}");
        let labels = reply.get_array("errorLabels").unwrap();
        assert!(labels.contains(&Bson::from("RetryableWriteError")), "{reply}");
        assert_eq!(rig.stored("db", "c"), before, "{command}");
        let retried = rig.ok("db", retryable(&command, 1));
        let names = ["retriedStmtIds", "retriedStmtId"];
        assert!(!names.iter().any(|name| retried.contains_key(name)), "{retried}");
        assert_ne!(rig.stored("db", "c"), before, "{command}");
        // If the fail point also closes the connection, there is no reply and no write.
        let both = doc! {"failBeforeCommitExceptionCode": 1};
        let (rig, _) = faulty_rig();
        switch(&rig, doc! {"times": 1}, both);
        assert_eq!(rig.try_run("db", retryable(&command, 1)), None, "{command}");
        assert_eq!(rig.stored("db", "c"), before, "{command}");
    }
}

#[test]
fn fail_point_triggers_once_per_commit() {
    let (rig, _) = faulty_rig();
    let off = |rig: &Rig| switch(rig, "off", doc! {});
    let data = || doc! {"closeConnection": false};
    let begun = switch(&rig, "alwaysOn", data());
    rig.ok("db", retryable(&insert(&(100..2600).collect::<Vec<_>>()), 1));
    assert_eq!(off(&rig) - begun, 1);
    switch(&rig, "alwaysOn", data());
    let command = retryable(&update(vec![increment(1), increment(99), increment(2)]), 2);
    rig.ok("db", command.clone());
    assert_eq!(off(&rig) - begun, 3, "a no-op statement must not count");
    switch(&rig, "alwaysOn", data());
    rig.ok("db", command);
    rig.ok("db", update(vec![increment(1)]));
    assert_eq!(off(&rig) - begun, 3, "retries and non-retryable writes must not count");
    // Each 5 MiB document is committed in a separate log entry.
    switch(&rig, "alwaysOn", doc! {"closeConnection": false});
    let large: Vec<Document> =
        (0..3).map(|id| doc! {"_id": 9000 + id, "text": "x".repeat(5 << 20)}).collect();
    let mut inserting = retryable(&doc! {"insert": "c"}, 3);
    inserting.insert("ordered", true);
    rig.run_with("db", inserting, &[("documents", &large)]);
    assert_eq!(off(&rig) - begun, 6);
    // The second statement fails; the first stays committed.
    let data = doc! {"failBeforeCommitExceptionCode": 10107, "closeConnection": false};
    switch(&rig, doc! {"skip": 1}, data);
    let command = retryable(&update(vec![increment(1), increment(2)]), 4);
    assert_eq!(rig.rejected("db", command.clone()).0, 10107);
    off(&rig);
    let retried = rig.ok("db", command);
    assert_eq!(retried.get_array("retriedStmtIds").unwrap(), &[Bson::Int32(0)]);
    assert_eq!(retried.get_i32("nModified").unwrap(), 2);
}
