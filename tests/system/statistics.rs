//! Tests that statistics and diagnostic data are accurate.

use crate::FreshServer;
use quire_bson::{Bson, Document, doc};
use quire_harness::{Connection, TestReplicaSet};
use std::time::Duration;

/// Idle period longer than the 10-second interval of periodic no-op writes.
const IDLE: Duration = Duration::from_secs(12);

#[test]
fn small_collection_size_ignores_other_memtable_data() {
    let fresh = FreshServer::start();
    let mut connection = fresh.daemon.connect();
    // Fill the memtable with another collection's documents, so that the small collection's size
    // has to be estimated.
    let other: Vec<Document> =
        (0..2_000).map(|n| doc! { "_id": n, "a": "x".repeat(1_000) }).collect();
    connection.ok("test", doc! { "insert": "other", "documents": other });
    let small: Vec<Document> =
        (0..400).map(|n| doc! { "_id": n, "a": n, "b": "y".repeat(40) }).collect();
    connection.ok("test", doc! { "insert": "small", "documents": small });
    let index = doc! { "key": { "a": 1 }, "name": "a_1" };
    connection.ok("test", doc! { "createIndexes": "small", "indexes": [index] });

    let stats = connection.ok("test", doc! { "collStats": "small" });
    let sizes = stats.get_document("indexSizes").expect("sizes");
    let bytes = [stats.get_i32("storageSize"), sizes.get_i32("_id_"), sizes.get_i32("a_1")];
    for bytes in bytes {
        assert!(bytes.as_ref().is_ok_and(|bytes| (1_000..100_000).contains(bytes)), "{stats}");
    }
}

fn diagnostic_data(connection: &mut Connection) -> Document {
    let reply = connection.ok("admin", doc! { "getDiagnosticData": 1 });
    reply.get_document("data").expect("data").clone()
}

#[test]
fn diagnostic_data_has_exporter_sections() {
    let fresh = FreshServer::with(&["--standalone"]);
    let data = diagnostic_data(&mut fresh.daemon.connect());
    let parts: Vec<&String> = data.keys().collect();
    assert_eq!(parts, ["start", "serverStatus", "systemMetrics", "end"]);

    let set = TestReplicaSet::started(1);
    let data = diagnostic_data(&mut set.connect(0));
    let part = |name: &str| data.get_document(name).unwrap_or_else(|_| panic!("{name}: {data}"));
    assert_eq!(part("replSetGetStatus").get("myState"), Some(&Bson::Int32(1)));
    assert!(part("local.oplog.rs.stats").contains_key("maxSize"), "{data}");
    let system = part("systemMetrics");
    assert!(system.get_document("cpu").is_ok_and(|cpu| cpu.contains_key("user_ms")), "{data}");
    assert!(system.get_document("memory").is_ok_and(|m| m.contains_key("MemTotal_kb")), "{data}");
}

#[test]
fn disabling_periodic_noops_keeps_log_idle() {
    let set = TestReplicaSet::uninitiated(
        1,
        &["--httpPort", "0", "--setParameter", "writePeriodicNoops=false"],
    );
    set.initiate(|_| ());
    set.wait_until_healthy();
    let newest = set.wait_until_quiescent();
    std::thread::sleep(IDLE);
    assert_eq!(set.metric(0, "quire_log_last_index"), newest);
}

#[test]
fn election_metrics_do_not_change_after_writes() {
    let set = TestReplicaSet::started(1);
    let election = || {
        let status = set.admin(0, doc! { "replSetGetStatus": 1 });
        let metrics = status.get_document("electionCandidateMetrics").expect("an election");
        [
            "lastCommittedOpTimeAtElection",
            "lastSeenWrittenOpTimeAtElection",
            "lastSeenOpTimeAtElection",
        ]
        .map(|name| metrics.get_document(name).expect("a time").clone())
    };
    let before = election();
    set.insert(0, 0..3, 1);
    assert_eq!(election(), before);
}
