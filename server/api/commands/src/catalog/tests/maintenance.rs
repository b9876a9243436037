//! Tests of background maintenance: TTL expiry, orphaned index builds, `reIndex` and `compact`.

use quire_bson::{DateTime, Document, doc};
use quire_documents::{Effect, IndexState};
use quire_in_process::{Rig, block_on};
use std::sync::atomic::Ordering;
use std::time::Duration;

fn seconds(rig: &Rig, offset: i64) -> DateTime {
    DateTime::from_millis(rig.server.now_millis() + offset * 1000)
}

/// Maintenance futures must be `Send`, because the server's async runtime moves tasks between
/// threads.
#[test]
fn maintenance_futures_are_send() {
    fn sent<T: Send>(_: T) {}
    let rig = Rig::new();
    sent(rig.server.delete_expired());
    sent(rig.server.resume_index_builds("db"));
}

fn ids(rig: &Rig) -> Vec<i32> {
    rig.stored("db", "c").iter().map(|doc| doc.get_i32("_id").unwrap()).collect()
}

#[test]
fn ttl_deletes_only_expired_documents() {
    for direction in [1, -1] {
        let rig = Rig::new();
        rig.ok(
            "db",
            doc! {"createIndexes": "c", "indexes": [{"key": {"t": direction}, "name": "t", "expireAfterSeconds": 10}]},
        );
        let documents = vec![
            doc! {"_id": 1, "t": seconds(&rig, -11)},
            doc! {"_id": 2, "t": seconds(&rig, -5)},
            doc! {"_id": 3, "t": [seconds(&rig, 100), seconds(&rig, -20)]},
            doc! {"_id": 4, "t": "long ago"},
            doc! {"_id": 5},
            doc! {"_id": 6, "t": 0},
        ];
        rig.ok("db", doc! {"insert": "c", "documents": documents});
        block_on(rig.server.delete_expired()).unwrap();
        assert_eq!(ids(&rig), [2, 4, 5, 6]);
        rig.host.advance(Duration::from_secs(6));
        block_on(rig.server.delete_expired()).unwrap();
        assert_eq!(ids(&rig), [4, 5, 6]);
        assert_eq!(rig.server.counters().ttl_passes.load(Ordering::Relaxed), 2);
        assert_eq!(rig.server.counters().ttl_deleted.load(Ordering::Relaxed), 3);
    }
}

#[test]
fn partial_ttl_index_expires_matching_documents() {
    let rig = Rig::new();
    rig.ok(
        "db",
        doc! {"createIndexes": "c", "indexes": [{
            "key": {"t": 1}, "name": "t_1", "expireAfterSeconds": 0, "partialFilterExpression": {"temp": true},
        }]},
    );
    let documents: Vec<Document> =
        (0..500).map(|n| doc! {"_id": n, "t": seconds(&rig, -1), "temp": n % 2 == 0}).collect();
    rig.ok("db", doc! {"insert": "c", "documents": documents});
    block_on(rig.server.delete_expired()).unwrap();
    assert_eq!(ids(&rig), (0..500).filter(|n| n % 2 == 1).collect::<Vec<_>>());
}

/// Adds an unfinished index with no builder to the catalog, as after a restart.
fn begin_build(rig: &Rig, spec: Document) {
    let spec = quire_bson::DocBuf::from(&spec);
    block_on(rig.server.groups().replicated().sequencer.change_catalog(|catalog| {
        let collection = catalog.find_by_name("db", "c").unwrap().id;
        let id = catalog.next_ids().index;
        Ok((vec![Effect::CreateIndex { collection, id, spec: spec.clone() }], ()))
    }))
    .unwrap();
}

fn states(rig: &Rig) -> Vec<(String, IndexState)> {
    let catalog = rig.server.groups().replicated().documents.catalog();
    let collection = catalog.find_by_name("db", "c").unwrap();
    let indexes = collection.indexes.iter().skip(1);
    indexes.map(|index| (index.spec.name.clone(), index.state)).collect()
}

#[test]
fn interrupted_index_build_is_resumed() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 1}, {"_id": 2, "a": 1}]});
    begin_build(&rig, doc! {"v": 2, "key": {"a": 1}, "name": "a_1"});
    begin_build(&rig, doc! {"v": 2, "key": {"a": 1}, "name": "u", "unique": true});
    assert_eq!(states(&rig).len(), 2);
    let failure = block_on(rig.server.resume_index_builds("db")).unwrap_err();
    assert_eq!(failure.code(), quire_errors::Code::DuplicateKey);
    assert_eq!(states(&rig), [("a_1".to_owned(), IndexState::Ready)]);
    rig.check_indexes("db", "c");
}

#[test]
fn create_indexes_adopts_orphaned_build() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 1}]});
    begin_build(&rig, doc! {"v": 2, "key": {"a": 1}, "name": "a_1"});
    let reply =
        rig.ok("db", doc! {"createIndexes": "c", "indexes": [{"key": {"a": 1}, "name": "a_1"}]});
    assert_eq!(reply.get_str("note").unwrap(), "all indexes already exist");
    assert_eq!(states(&rig), [("a_1".to_owned(), IndexState::Ready)]);
}

#[test]
fn secondary_skips_maintenance() {
    let rig = Rig::primary();
    let index = doc! {"key": {"at": 1}, "name": "at", "expireAfterSeconds": 0};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [index]});
    let past = quire_bson::DateTime::from_millis(0);
    rig.ok("db", doc! {"insert": "c", "documents": [{"at": past}]});
    rig.step_down();
    block_on(rig.server.delete_expired()).unwrap();
    block_on(rig.server.resume_index_builds("db")).unwrap();
    assert_eq!(rig.stored("db", "c").len(), 1);
    assert_eq!(rig.server.counters().ttl_passes.load(Ordering::Relaxed), 0);
}

#[test]
fn re_index_rebuilds_indexes() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1, "a": 5}, {"_id": 2, "a": 6}]});
    let spec = doc! {"key": {"a": 1}, "name": "a_1", "unique": true};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [spec]});
    let reply = rig.ok("db", doc! {"reIndex": "c"});
    assert_eq!((reply.get_i32("nIndexesWas").unwrap(), reply.get_i32("nIndexes").unwrap()), (2, 2));
    let report = rig.ok("db", doc! {"validate": "c"});
    assert_eq!(report.get_document("keysPerIndex").unwrap(), &doc! {"_id_": 2i64, "a_1": 2i64});
    let again = rig.run("db", doc! {"insert": "c", "documents": [{"_id": 3, "a": 5}]});
    assert_eq!(again.get_i32("n").unwrap(), 0);
    assert_eq!(rig.rejected("db", doc! {"reIndex": "none"}).0, 26);
}

#[test]
fn interrupted_re_index_keeps_indexes() {
    let rig = Rig::new().with_documents((0..5000).map(|n| doc! {"_id": n, "a": n}));
    let spec = doc! {"key": {"a": 1}, "name": "a_1", "unique": true};
    rig.ok("db", doc! {"createIndexes": "c", "indexes": [spec]});
    for limit in [1, 4, 16] {
        rig.run("db", doc! {"reIndex": "c", "maxTimeMS": limit});
        block_on(rig.server.resume_index_builds("db")).unwrap();
        assert_eq!(states(&rig), [("a_1".to_owned(), IndexState::Ready)], "{limit} ms");
    }
}

#[test]
fn compact_reports_bytes_freed() {
    let rig = Rig::new();
    rig.ok("db", doc! {"insert": "c", "documents": [{"_id": 1}]});
    let reply = rig.ok("db", doc! {"compact": "c"});
    assert!(reply.contains_key("bytesFreed"));
    assert_eq!(rig.stored("db", "c"), [doc! {"_id": 1}]);
    for (command, code) in [
        (doc! {"compact": "none"}, 26),
        (doc! {"compact": "c", "freeSpaceTargetMB": 0}, 2),
        (doc! {"compact": "c", "force": 1}, 14),
    ] {
        assert_eq!(rig.rejected("db", command.clone()).0, code, "{command}");
    }
}
