//! Transactions across failovers and on a stale primary.

use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_harness::{Connection, TestReplicaSet, failure};

fn within(mut command: Document, session: u8, starts: bool) -> Document {
    let id = Binary { subtype: BinarySubtype::Uuid, bytes: vec![session; 16] };
    command.insert("lsid", doc! { "id": id });
    command.insert("txnNumber", 1_i64);
    command.insert("autocommit", false);
    if starts {
        command.insert("startTransaction", true);
    }
    command
}

fn increment(id: i32) -> Document {
    doc! { "update": "kept", "updates": [{ "q": { "_id": id }, "u": { "$inc": { "n": 1 } } }] }
}

fn commit(session: u8) -> Document {
    let concern = doc! { "w": "majority", "wtimeout": 60_000 };
    within(doc! { "commitTransaction": 1, "writeConcern": concern }, session, false)
}

fn is_transient(reply: &Document) -> bool {
    let labels = reply.get_array("errorLabels").cloned().unwrap_or_default();
    labels.contains(&"TransientTransactionError".into())
}

fn started(args: &[&str]) -> (TestReplicaSet, usize) {
    let set = TestReplicaSet::started_with(3, args, |_| ());
    let primary = set.wait_until_healthy();
    let documents = vec![doc! { "_id": 1, "n": 0 }, doc! { "_id": 2, "n": 0 }];
    let concern = doc! { "w": "majority", "wtimeout": 60_000 };
    let insert = doc! { "insert": "kept", "documents": documents, "writeConcern": concern };
    set.connect(primary).ok("test", insert);
    (set, primary)
}

fn increment_both(client: &mut Connection, session: u8) {
    client.ok("test", within(increment(1), session, true));
    client.ok("test", within(increment(2), session, false));
}

fn contents(set: &TestReplicaSet, primary: usize) -> Vec<i32> {
    let find = doc! { "find": "kept", "sort": { "_id": 1 } };
    let found = set.connect(primary).documents("test", find);
    found.iter().map(|document| document.get_i32("n").expect("a number")).collect()
}

#[test]
fn failover_keeps_only_committed_transactions() {
    let (mut set, primary) = started(&[]);
    let mut client = set.connect(primary);
    increment_both(&mut client, 1);
    client.ok("admin", commit(1));
    increment_both(&mut client, 2);
    set.kill(primary);
    let next = set.primary();
    let mut client = set.connect(next);
    client.ok("admin", commit(1));
    assert_eq!(contents(&set, next), [1, 1]);
    let lost = client.reply("admin", commit(2));
    assert_eq!(failure(&lost).map(|(code, _)| code), Some(251), "{lost}");
    assert!(is_transient(&lost), "{lost}");
    // The transaction that was lost in the failover must no longer hold locks on its documents.
    client.ok("test", increment(1));
    assert_eq!(contents(&set, next), [2, 1]);
}

#[test]
fn stale_primary_does_not_deny_commit() {
    let (mut set, primary) = started(&[]);
    let mut stale = set.connect(primary);
    set.pause(primary);
    let next = set.primary();
    let mut client = set.connect(next);
    increment_both(&mut client, 1);
    client.ok("admin", commit(1));
    // Send the commit while the old primary is paused, so that the commit is the first request it
    // reads after resuming.
    let response = std::thread::scope(|scope| {
        let request = scope.spawn(|| stale.command("admin", commit(1)));
        std::thread::sleep(std::time::Duration::from_millis(100));
        set.resume(primary);
        request.join().expect("the client thread finishes")
    });
    // The stale primary may close the connection instead of replying.
    let response = response.unwrap_or_default();
    assert!(
        !is_transient(&response),
        "a transient label would make the client rerun the transaction: {response}"
    );
}

/// Enough 1 MiB documents for a transaction to span hundreds of log entries.
const LARGE: i32 = 200;

/// Within the session's transaction, increments the two small test documents and inserts `LARGE`
/// documents of 1 MiB. Does not commit.
fn write_large(client: &mut Connection, session: u8) {
    increment_both(client, session);
    let text = "x".repeat(1 << 20);
    for first in (1000..1000 + LARGE).step_by(10) {
        let documents: Vec<Document> =
            (first..first + 10).map(|id| doc! { "_id": id, "text": &text }).collect();
        let insert = doc! { "insert": "kept", "documents": documents };
        client.ok("test", within(insert, session, false));
    }
}

fn seen_on(set: &TestReplicaSet, slot: usize) -> (Vec<i32>, i32) {
    let small = doc! { "find": "kept", "filter": { "_id": { "$lt": 1000 } }, "sort": { "_id": 1 } };
    let found = set.connect(slot).documents("test", small);
    let numbers = found.iter().map(|document| document.get_i32("n").expect("a number"));
    (numbers.collect(), set.count_on(slot))
}

fn log_megabytes(set: &TestReplicaSet, slot: usize) -> i32 {
    let stats = doc! { "collStats": "oplog.rs", "scale": 1 << 20 };
    set.connect(slot).ok("local", stats).get_i32("size").expect("a size")
}

#[test]
fn large_commit_is_atomic_across_failover() {
    // On a busy machine, the writes can outlast the default lifetime of a transaction.
    let args = ["--requestMemoryGB=1", "--setParameter=transactionLifetimeLimitSeconds=600"];
    let (mut set, primary) = started(&args);
    let secondary = set.secondaries()[0];
    let before = log_megabytes(&set, secondary);
    let mut client = set.connect(primary);
    write_large(&mut client, 1);
    let committing = std::thread::spawn(move || client.command("admin", commit(1)));
    set.wait_until("part of the commit has replicated", |set| {
        let count = set.count_on(secondary);
        assert!([-1, 2, 2 + LARGE].contains(&count), "{count} documents are seen");
        log_megabytes(set, secondary) > before + LARGE / 4
    });
    set.kill(primary);
    let response = committing.join().expect("the client thread finishes").unwrap_or_default();
    let next = set.primary();
    let mut client = set.connect(next);
    let again = client.reply("admin", commit(1));
    if failure(&again).is_some() {
        assert!(failure(&response).is_some(), "{response}, and then {again}");
        assert!(is_transient(&again), "{again}");
        assert_eq!(seen_on(&set, next), (vec![0, 0], 2));
        write_large(&mut client, 2);
        client.ok("admin", commit(2));
    }
    assert_eq!(seen_on(&set, next), (vec![1, 1], 2 + LARGE));
    set.start(primary);
    set.wait_until_healthy();
    set.wait_until_equal();
}
