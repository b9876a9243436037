//! Tests for the fields that the server adds to every reply, such as `$clusterTime` and
//! `errorLabels`.

use quire_bson::{Document, doc};
use quire_in_process::{Rig, lsid, request};

fn retryable_insert() -> Document {
    doc! {"insert": "c", "documents": [{}], "lsid": lsid(1), "txnNumber": 1_i64}
}

#[test]
fn replica_set_reply_includes_cluster_time() {
    let rig = Rig::primary();
    let wrote = rig.ok("db", doc! {"insert": "c", "documents": [{}]});
    let keys: Vec<&String> = wrote.keys().collect();
    assert_eq!(keys, ["n", "ok", "$clusterTime", "operationTime"]);
    let cluster_time = wrote.get_document("$clusterTime").unwrap();
    let signature = cluster_time.get_document("signature").unwrap();
    assert_eq!(signature.get_binary_generic("hash").unwrap(), &vec![0; 20]);
    assert_eq!(signature.get_i64("keyId").unwrap(), 0);
    let operation_time = wrote.get_timestamp("operationTime").unwrap();
    assert!(cluster_time.get_timestamp("clusterTime").unwrap() >= operation_time);
    let again = rig.ok("db", doc! {"insert": "c", "documents": [{}]});
    assert!(again.get_timestamp("operationTime").unwrap() > operation_time);
    assert!(rig.run("db", doc! {"nonesuch": 1}).contains_key("operationTime"));
}

#[test]
fn standalone_and_uninitiated_omit_cluster_time() {
    for rig in [Rig::new(), Rig::without_configuration()] {
        assert_eq!(rig.ok("db", doc! {"ping": 1}), doc! {"ok": 1.0});
    }
}

#[test]
fn not_primary_error_includes_topology_version() {
    let rig = Rig::secondary();
    let version = rig.ok("db", doc! {"hello": 1}).get_document("topologyVersion").unwrap().clone();
    let refused = rig.run("db", doc! {"insert": "c", "documents": [{}]});
    assert_eq!(refused.get_document("topologyVersion").unwrap(), &version);
    let refused = rig.run("db", doc! {"find": "c"});
    assert_eq!(refused.get_document("topologyVersion").unwrap(), &version);
    let other = rig.run("db", doc! {"ping": 1, "maxTimeMS": -1});
    assert!(!other.contains_key("topologyVersion"), "{other}");
}

#[test]
fn only_retryable_writes_get_retry_label() {
    let rig = Rig::secondary();
    let labels = |command| rig.run("db", command).get_array("errorLabels").cloned().ok();
    assert_eq!(labels(retryable_insert()), Some(vec!["RetryableWriteError".into()]));
    assert_eq!(labels(doc! {"insert": "c", "documents": [{}]}), None);
    let primary = Rig::primary();
    let mut duplicate = retryable_insert();
    duplicate.insert("documents", vec![doc! {"_id": 1}, doc! {"_id": 1}]);
    let reply = primary.run("db", duplicate);
    assert!(reply.contains_key("writeErrors") && !reply.contains_key("errorLabels"), "{reply}");
}

#[test]
fn large_reply_keeps_no_spare_capacity() {
    let rig = Rig::primary();
    for (collection, count) in [("single", 1), ("batch", 90)] {
        let documents = vec![doc! {"text": "x".repeat(900_000 / count)}; count];
        rig.ok("db", doc! {"insert": collection, "documents": documents});

        for command in [
            doc! {"find": collection},
            doc! {"findAndModify": "single", "update": {"$inc": {"n": 1}}},
        ] {
            let body = rig.respond(&request("db", command, &[])).body.into_bytes();
            assert!(body.len() > 900_000);
            assert_eq!(body.capacity(), body.len());
        }
    }
}
