//! `$out` and `$merge` in a replica set: forwarding from a secondary, and failover during `$out`.

use quire_bson::{Document, doc};
use quire_harness::{TestReplicaSet, failure};
use std::thread::JoinHandle;

const ARGS: [&str; 2] = ["--setParameter", "enableTestCommands=1"];

fn fill(set: &TestReplicaSet, primary: usize) {
    let documents: Vec<_> = (1..=5).map(|id| doc! { "_id": id }).collect();
    let count = i32::try_from(set.count()).expect("a few");
    let concern = doc! { "w": count, "wtimeout": 60_000 };
    let insert = doc! { "insert": "source", "documents": documents, "writeConcern": concern };
    set.connect(primary).ok("test", insert);
}

fn aggregate(stages: &[Document]) -> Document {
    doc! { "aggregate": "source", "pipeline": stages.to_vec(), "cursor": {} }
}

fn names(set: &TestReplicaSet, slot: usize) -> Vec<String> {
    let list = doc! {
        "listCollections": 1, "nameOnly": true,
        "$readPreference": { "mode": "secondaryPreferred" },
    };
    let listed = set.connect(slot).documents("test", list);
    listed.iter().map(|found| found.get_str("name").expect("a name").to_owned()).collect()
}

fn has_temporary(set: &TestReplicaSet, slot: usize) -> bool {
    names(set, slot).iter().any(|name| name.starts_with("tmp.agg_out."))
}

#[test]
fn secondary_forwards_writing_pipeline_and_reads_result() {
    let set = TestReplicaSet::started_with(3, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    fill(&set, primary);
    let secondary = (0..3).find(|slot| *slot != primary).expect("a secondary");
    let mut client = set.connect(secondary);
    let read = doc! { "mode": "secondary" };
    let sent = |stages: &[Document]| {
        let mut command = aggregate(stages);
        command.insert("$readPreference", read.clone());
        command
    };
    for round in 0..10 {
        let target = format!("target{round}");
        let reply = client.ok("test", sent(&[doc! { "$out": &target }]));
        let nothing = doc! { "firstBatch": [], "id": 0_i64, "ns": "test.source" };
        assert_eq!(reply.get_document("cursor").expect("a cursor"), &nothing);
        let find = doc! { "find": &target, "$readPreference": read.clone() };
        assert_eq!(client.documents("test", find).len(), 5);
    }
    let failing = doc! { "$merge": { "into": "target0", "whenMatched": "fail" } };
    let rejected = client.reply("test", sent(&[failing]));
    assert_eq!(rejected.get_i32("code").expect("a code"), 11000, "{rejected}");
    assert_eq!(rejected.get_document("keyValue").expect("the duplicate key"), &doc! { "_id": 1 });
    assert!(!rejected.contains_key("writeConcernError"), "{rejected}");
    let mut unmet = sent(&[doc! { "$merge": "merged" }]);
    unmet.insert("writeConcern", doc! { "w": 4 });
    let reply = client.reply("test", unmet);
    let error = reply.get_document("writeConcernError").expect("a write concern error");
    assert_eq!(error.get_i32("code").expect("a code"), 100, "{reply}");
    let mut unasked = sent(&[doc! { "$out": "never" }]);
    unasked.remove("$readPreference");
    assert_eq!(client.fails("test", unasked).0, 13435);
}

fn endless() -> Document {
    let script = doc! { "body": "function() { sleep(1000000); }", "args": [], "lang": "js" };
    doc! { "$set": { "never": { "$function": script } } }
}

/// Sends an endless `$out` pipeline to a secondary and waits until its temporary collection exists
/// on all members.
fn start_forwarded_out(set: &TestReplicaSet, primary: usize) -> JoinHandle<Document> {
    let secondary = (0..set.count()).find(|slot| *slot != primary).expect("a secondary");
    let mut client = set.connect(secondary);
    let mut command = aggregate(&[endless(), doc! { "$out": "target" }]);
    command.insert("$readPreference", doc! { "mode": "secondary" });
    let waiting = std::thread::spawn(move || client.reply("test", command));
    set.wait_until("all members have the temporary collection", |set| {
        (0..set.count()).all(|slot| has_temporary(set, slot))
    });
    waiting
}

fn assert_primary_changed(waiting: JoinHandle<Document>) {
    let response = waiting.join().expect("a reply");
    assert_eq!(response.get_i32("code").expect("a code"), 11602, "{response}");
    let message = response.get_str("errmsg").expect("a message");
    assert!(message.ends_with("is no longer primary"), "{message}");
}

#[test]
fn forwarded_pipeline_fails_without_majority() {
    let mut set = TestReplicaSet::started_with(2, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    fill(&set, primary);
    let waiting = start_forwarded_out(&set, primary);
    set.pause(primary);
    assert_primary_changed(waiting);
    set.resume(primary);
    set.wait_until("the temporary collection is dropped", |set| {
        (0..2).all(|slot| !has_temporary(set, slot))
    });
}

#[test]
fn forwarded_pipeline_fails_on_primary_change() {
    let mut set = TestReplicaSet::started_with(3, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    fill(&set, primary);
    // An unrelated reconfiguration must not interrupt the pipeline.
    let waiting = start_forwarded_out(&set, primary);
    let answer = set.reconfigure(primary, |config| {
        config.get_document_mut("settings").expect("settings").insert("heartbeatTimeoutSecs", 11);
    });
    assert_eq!(failure(&answer), None);
    let version = set.config(primary).get_i32("version").expect("a version");
    set.wait_until("all members have the new configuration", |set| {
        (0..3).all(|slot| set.hello(slot).get_i32("setVersion").ok() == Some(version))
    });
    assert!(!waiting.is_finished(), "{:?}", waiting.join());
    // A paused primary keeps its connections open but does not reply.
    set.pause(primary);
    let next = set.primary();
    assert_primary_changed(waiting);
    set.resume(primary);
    // The old primary considers itself primary until it hears from the new one.
    set.wait_for_state(primary, "SECONDARY");
    set.wait_until_healthy();
    set.wait_until("the temporary collection is dropped on all members", |set| {
        (0..3).all(|slot| !has_temporary(set, slot))
    });
    // A killed primary is detected immediately.
    let waiting = start_forwarded_out(&set, next);
    set.kill(next);
    let response = waiting.join().expect("a reply");
    assert_eq!(response.get_i32("code").expect("a code"), 6, "{response}");
    let after = set.primary();
    set.wait_until("the temporary collection is dropped", |set| !has_temporary(set, after));
    assert_eq!(names(&set, after), ["source"]);
}

#[test]
fn new_primary_drops_orphaned_temporary_collection() {
    let mut set = TestReplicaSet::started_with(3, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    fill(&set, primary);
    let mut client = set.connect(primary);
    let waiting = std::thread::spawn(move || {
        let _ = client.command("test", aggregate(&[endless(), doc! { "$out": "source" }]));
    });
    set.wait_until("all members have the temporary collection", |set| {
        (0..set.count()).all(|slot| has_temporary(set, slot))
    });
    set.kill(primary);
    waiting.join().expect("the client thread finishes");
    let next = set.primary();
    set.wait_until("the temporary collection is dropped", |set| !has_temporary(set, next));
    set.start(primary);
    set.wait_until_healthy();
    set.wait_until("the temporary collection is dropped on all members", |set| {
        (0..3).all(|slot| !has_temporary(set, slot))
    });
    assert_eq!(names(&set, next), ["source"]);
    let left = set.connect(next).documents("test", doc! { "find": "source" });
    assert_eq!(left.len(), 5, "the target collection is unchanged");
}
