//! Snapshot read concern: every member can serve a read at a timestamp that any member chose.

use quire_bson::{Bson, Document, Timestamp, doc};
use quire_harness::{Connection, TestReplicaSet};
use std::sync::atomic::{AtomicBool, Ordering};

fn find(concern: Document) -> Document {
    doc! {
        "find": "kept", "batchSize": 50, "readConcern": concern,
        "$readPreference": { "mode": "secondaryPreferred" },
    }
}

fn snapshot(at: Option<Timestamp>) -> Document {
    match at {
        Some(at) => doc! { "level": "snapshot", "atClusterTime": at },
        None => doc! { "level": "snapshot" },
    }
}

fn time(doc: &Document, name: &str) -> Timestamp {
    match doc.get(name) {
        Some(Bson::Timestamp(time)) => *time,
        other => panic!("{name} is {other:?} in {doc}"),
    }
}

fn read(connection: &mut Connection, at: Option<Timestamp>) -> (Timestamp, usize) {
    let mut command = find(snapshot(at));
    if let Some(at) = at {
        // Gossip the cluster time, as drivers do, in case the member lags.
        command.insert("$clusterTime", doc! { "clusterTime": at });
    }
    let opened = connection.ok("test", command);
    let cursor = opened.get_document("cursor").expect("a cursor");
    let snapshot = time(cursor, "atClusterTime");
    let mut count = cursor.get_array("firstBatch").expect("a batch").len();
    let mut id = cursor.get_i64("id").expect("an id");
    while id != 0 {
        let more = connection.ok("test", doc! { "getMore": id, "collection": "kept" });
        let cursor = more.get_document("cursor").expect("a cursor");
        assert_eq!(time(cursor, "atClusterTime"), snapshot);
        count += cursor.get_array("nextBatch").expect("a batch").len();
        id = cursor.get_i64("id").expect("an id");
    }
    (snapshot, count)
}

struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn snapshot_reads_agree_across_members() {
    let set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..5, 3);
    // Members start retaining snapshots after the first snapshot read on any of them.
    for slot in 0..3 {
        read(&mut set.connect(slot), None);
    }
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut connection = set.connect(primary);
            let mut id = 100;
            while !is_over.load(Ordering::Relaxed) {
                connection.ok("test", doc! { "insert": "kept", "documents": [{ "_id": id }] });
                id += 1;
            }
        });
        let _over = StopOnDrop(&is_over);
        let mut connections: Vec<_> = (0..3).map(|slot| set.connect(slot)).collect();
        for round in 0..15 {
            let (snapshot, count) = read(&mut connections[round % 3], None);
            for connection in &mut connections {
                assert_eq!(read(connection, Some(snapshot)), (snapshot, count), "round {round}");
            }
        }
    });
}

#[test]
fn snapshot_reads_survive_failover() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..5, 3);
    let (snapshot, count) = read(&mut set.connect(primary), None);
    let insert = doc! { "insert": "kept", "documents": [{ "_id": 5 }] };
    let written = time(&set.connect(primary).ok("test", insert), "operationTime");
    set.kill(primary);
    let next = set.primary();
    let mut connection = set.connect(next);
    let mut command = find(doc! { "afterClusterTime": written });
    command.insert("$clusterTime", doc! { "clusterTime": written });
    let after = connection.ok("test", command);
    assert!(time(&after, "operationTime") >= written);
    assert_eq!(read(&mut connection, Some(snapshot)), (snapshot, count));
    assert_eq!(read(&mut connection, Some(written)).1, count + 1);
    let rejected = connection.reply("test", doc! { "insert": "kept", "documents": [{ "_id": 5 }] });
    assert!(rejected.contains_key("writeErrors"), "{rejected}");
    assert!(time(&rejected, "operationTime") >= written);
    let cluster_time = time(rejected.get_document("$clusterTime").unwrap(), "clusterTime");
    assert!(cluster_time >= time(&rejected, "operationTime"));
}
