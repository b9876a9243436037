//! Retryable writes: no statement executes twice, across failovers, restarts and initial sync.

use crate::operators::write_load::StopWriterGuard;
use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_harness::{Connection, HANG_TIMEOUT, TestReplicaSet, failure, members_of};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The `id` of the server log line "Starting to install a snapshot".
const SNAPSHOT_STARTED: i64 = 7_200_010;

fn retryable(mut command: Document, session: u8, number: i64) -> Document {
    let id = Binary { subtype: BinarySubtype::Uuid, bytes: vec![session; 16] };
    command.insert("lsid", doc! { "id": id });
    command.insert("txnNumber", number);
    command
}

fn majority() -> Document {
    doc! { "w": "majority", "wtimeout": 60_000 }
}

fn commands() -> Vec<Document> {
    let upsert = doc! { "q": { "_id": 50 }, "u": { "$inc": { "n": 1 } }, "upsert": true };
    let increment = |id: i32| doc! { "q": { "_id": id }, "u": { "$inc": { "n": 1 } } };
    let modify = doc! { "$inc": { "n": 1 } };
    let mut all = vec![
        doc! { "insert": "kept", "documents": [{ "_id": 10 }, { "_id": 11 }] },
        doc! { "update": "kept", "updates": [increment(1), upsert, increment(2)] },
        doc! { "delete": "kept", "deletes": [{ "q": { "_id": 3 }, "limit": 1 }] },
        doc! { "findAndModify": "kept", "query": { "_id": 4 }, "update": modify, "new": true },
        doc! { "findAndModify": "kept", "query": { "_id": 5 }, "remove": true },
    ];
    for command in &mut all {
        command.insert("writeConcern", majority());
    }
    (1..).zip(all).map(|(session, command)| retryable(command, session, 1)).collect()
}

fn write(set: &TestReplicaSet, primary: usize) -> Vec<(Document, Document)> {
    let documents: Vec<_> = (1..=5).map(|id| doc! { "_id": id, "n": 0 }).collect();
    let insert = doc! { "insert": "kept", "documents": documents, "writeConcern": majority() };
    let mut client = set.connect(primary);
    client.ok("test", insert);
    let replies =
        |command: Document| (command.clone(), without_cluster_time(client.ok("test", command)));
    commands().into_iter().map(replies).collect()
}

fn without_cluster_time(mut reply: Document) -> Document {
    for name in ["$clusterTime", "operationTime"] {
        reply.remove(name);
    }
    reply
}

fn contents(set: &TestReplicaSet, primary: usize) -> Vec<Document> {
    set.connect(primary).documents("test", doc! { "find": "kept", "sort": { "_id": 1 } })
}

/// Retries every command and asserts that it returns the original result without executing again.
fn assert_not_reexecuted(set: &TestReplicaSet, primary: usize, replies: &[(Document, Document)]) {
    let before = contents(set, primary);
    for (command, first) in replies {
        let mut again = without_cluster_time(set.connect(primary).ok("test", command.clone()));
        let retried = again.remove("retriedStmtIds").or_else(|| again.remove("retriedStmtId"));
        assert!(retried.is_some(), "{command} was executed again: {again}");
        assert_eq!(&again, first, "{command}");
    }
    assert_eq!(contents(set, primary), before);
}

#[test]
fn retry_is_recognised_after_failover() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    let replies = write(&set, primary);
    assert_not_reexecuted(&set, primary, &replies);
    set.kill(primary);
    let next = set.primary();
    assert_not_reexecuted(&set, next, &replies);
    let shown = set.connect(next).documents("config", doc! { "find": "transactions" });
    assert_eq!(shown.len(), replies.len());
}

#[test]
fn retry_is_recognised_after_full_restart() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    let replies = write(&set, primary);
    for slot in 0..3 {
        set.kill(slot);
    }
    for slot in 0..3 {
        set.start(slot);
    }
    let next = set.primary();
    assert_not_reexecuted(&set, next, &replies);
}

#[test]
fn retry_is_recognised_after_initial_sync() {
    let args = ["--setParameter", "quireLogRetainEntries=50"];
    let mut set = TestReplicaSet::started_with(1, &args, |_| ());
    let primary = set.primary();
    let replies = write(&set, primary);
    // Write enough to truncate the log.
    for id in 1000..1200 {
        set.insert(primary, id..id + 1, 1);
    }
    set.admin(primary, doc! { "fsync": 1 });
    let new = set.add_started(&args);
    let host = set.host(new);
    let reply = set.reconfigure(primary, |config| {
        let mut members = members_of(config);
        members.push(doc! { "_id": 7, "host": host });
        config.insert("members", members);
    });
    assert_eq!(failure(&reply), None);
    set.wait_for_state(new, "SECONDARY");
    set.daemon(new).logged(SNAPSHOT_STARTED);
    set.wait_until_all_vote();
    // Retry `replSetStepUp`, because the new member cannot stand for election until it learns that
    // it is a voter.
    set.wait_until("it stands for election", |set| {
        let replies = set.connect(new).reply("admin", doc! { "replSetStepUp": 1 });
        failure(&replies).is_none()
    });
    set.wait_for_state(new, "PRIMARY");
    set.wait_until("the new member becomes writable", |set| set.primary() == new);
    assert_not_reexecuted(&set, new, &replies);
}

/// Retries a command until it succeeds, after network errors and errors labelled
/// `RetryableWriteError`.
fn retry_until_ok(ports: &[u16], command: &Document) -> Document {
    let deadline = Instant::now() + HANG_TIMEOUT;
    for port in ports.iter().cycle() {
        assert!(Instant::now() < deadline, "timed out retrying {command}");
        let answer = Connection::try_open(*port)
            .and_then(|mut connection| connection.command("test", command.clone()));
        match answer {
            Ok(reply) if failure(&reply).is_none() => return reply,
            Ok(reply) => {
                let labels = reply.get_array("errorLabels").cloned().unwrap_or_default();
                assert!(labels.contains(&"RetryableWriteError".into()), "{command}: {reply}");
            }
            Err(_) => {}
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    unreachable!("the port iterator is infinite")
}

#[test]
fn retried_writes_apply_once_across_failovers() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    let clients = 4_u8;
    let counters: Vec<_> = (0..clients).map(|n| doc! { "_id": i32::from(n), "n": 0 }).collect();
    let insert = doc! { "insert": "kept", "documents": counters, "writeConcern": majority() };
    set.connect(primary).ok("test", insert);
    let ports: Vec<u16> = (0..3).map(|slot| set.daemon(slot).port()).collect();
    let stop = AtomicBool::new(false);
    let counted = std::thread::scope(|scope| {
        let count = |n: u8| {
            let mut number = 0_i64;
            while !stop.load(Ordering::Acquire) {
                number += 1;
                let id = i32::from(n);
                let update = doc! { "q": { "_id": id }, "u": { "$inc": { "n": 1 } } };
                let command = doc! { "update": "kept", "updates": [update] };
                let reply = retry_until_ok(&ports, &retryable(command, n, number));
                assert_eq!(reply.get_i32("nModified").ok(), Some(1), "{reply}");
            }
            number
        };
        let counting: Vec<_> = (0..clients).map(|n| scope.spawn(move || count(n))).collect();
        let stop_guard = StopWriterGuard(&stop);
        for _ in 0..3 {
            let primary = set.wait_until_healthy();
            std::thread::sleep(Duration::from_millis(300));
            set.kill(primary);
            set.primary();
            set.start(primary);
        }
        set.wait_until_healthy();
        drop(stop_guard);
        let ended =
            counting.into_iter().map(|client| client.join().expect("the client thread finishes"));
        ended.collect::<Vec<i64>>()
    });
    let primary = set.primary();
    let found = contents(&set, primary);
    let found: Vec<i64> =
        found.iter().map(|doc| i64::from(doc.get_i32("n").expect("a count"))).collect();
    assert_eq!(found, counted);
}

#[test]
fn retry_waits_for_committed_unapplied_write() {
    let args = ["--setParameter", "enableTestCommands=1"];
    // Use an election timeout long enough to inspect the failing primary before it transfers
    // leadership.
    let set = TestReplicaSet::started_with(3, &args, |config| {
        config.insert("settings", doc! { "electionTimeoutMillis": 10_000 });
    });
    let primary = set.wait_until_healthy();
    set.connect(primary).ok("test", doc! { "insert": "kept", "documents": [{ "_id": 1, "n": 0 }] });
    let update = doc! { "q": { "_id": 1 }, "u": { "$inc": { "n": 1 } } };
    let command = retryable(doc! { "update": "kept", "updates": [update] }, 1, 1);
    let switch = |mode: &str| {
        set.admin(primary, doc! { "configureFailPoint": "quireFailApply", "mode": mode });
    };
    switch("alwaysOn");
    let rejected = set.connect(primary).reply("test", command.clone());
    assert_eq!(failure(&rejected).map(|(code, _)| code), Some(11602), "{rejected}");
    let labels = rejected.get_array("errorLabels").expect("labels");
    assert!(labels.contains(&"RetryableWriteError".into()), "{rejected}");
    let retried = std::thread::scope(|scope| {
        let retry = scope.spawn(|| set.connect(primary).ok("test", command.clone()));
        std::thread::sleep(Duration::from_millis(300));
        assert!(!retry.is_finished(), "the outcome of the first attempt is still unknown");
        switch("off");
        retry.join().expect("it is answered")
    });
    assert!(retried.contains_key("retriedStmtIds"), "{retried}");
    assert_eq!(contents(&set, primary), [doc! { "_id": 1, "n": 1 }]);
}
