//! Tests that queries that exceed the memory limit spill to disk without affecting other clients.

use crate::{FreshServer, directory, listing};
use quire_bson::{Bson, Document, doc};
use quire_harness::{Connection, DaemonLaunch};

/// Arguments that set both the storage cache and the request memory to their minimum.
const SMALL: &[&str] = &["--wiredTigerCacheSizeGB", "0.25", "--requestMemoryGB", "0.25"];

/// Maximum growth in the server's peak resident memory: the storage cache size plus the memory
/// limit for requests, plus 50% for allocator overhead.
const GROWTH_MAX: u64 = 768 << 20;

const NUMBERS: i32 = 800_000;

fn of_numbers(stages: &[Document]) -> Document {
    const AT_ONCE: i32 = 50_000;
    let first = (0..NUMBERS / AT_ONCE)
        .map(|part| doc! { "from": part * AT_ONCE, "beside": "x".repeat(200) });
    let range = doc! { "$range": ["$from", { "$add": ["$from", AT_ONCE] }] };
    let mut pipeline = vec![
        doc! { "$documents": first.collect::<Vec<Document>>() },
        doc! { "$set": { "n": range } },
        doc! { "$unwind": "$n" },
    ];
    pipeline.extend_from_slice(stages);
    doc! { "aggregate": 1, "pipeline": pipeline, "cursor": {} }
}

fn groups() -> Document {
    let group =
        doc! { "$group": { "_id": "$n", "sum": { "$sum": "$n" }, "all": { "$push": "$from" } } };
    of_numbers(&[
        group,
        doc! { "$group": { "_id": null, "groups": { "$sum": 1 }, "sum": { "$sum": "$sum" } } },
    ])
}

fn sorted() -> Document {
    // Read the padding field after the sort; otherwise the optimiser would drop it and the sort
    // would not need to spill.
    let ends = doc! {
        "_id": null, "n": { "$sum": 1 }, "a": { "$first": "$n" }, "b": { "$last": "$n" },
        "bytes": { "$sum": { "$strLenBytes": "$beside" } },
    };
    of_numbers(&[doc! { "$sort": { "n": -1 } }, doc! { "$group": ends }])
}

fn spills(connection: &mut Connection) -> [i64; 2] {
    let status = connection.ok("admin", doc! { "serverStatus": 1 });
    let query = status.get_document("metrics").and_then(|metrics| metrics.get_document("query"));
    let query = query.expect("a section");
    [("group", "spills"), ("sort", "spillToDisk")].map(|(stage, name)| {
        query.get_document(stage).and_then(|stage| stage.get_i64(name)).expect("a counter")
    })
}

#[test]
fn large_queries_spill_while_others_are_served() {
    let mut fresh = FreshServer::with(SMALL);
    let before = fresh.daemon.resident_bytes();
    let mut other = fresh.daemon.connect();
    assert_eq!(spills(&mut other), [0, 0]);
    let port = fresh.daemon.port();
    let sum = i64::from(NUMBERS) * i64::from(NUMBERS - 1) / 2;
    let expected = [
        (groups(), doc! { "_id": null, "groups": NUMBERS, "sum": sum }),
        (
            sorted(),
            doc! { "_id": null, "n": NUMBERS, "a": NUMBERS - 1, "b": 0, "bytes": NUMBERS * 200 },
        ),
    ];
    std::thread::scope(|scope| {
        let large = scope.spawn(|| {
            let mut connection = Connection::open(port);
            for (command, expected) in &expected {
                let found = connection.documents("db", command.clone());
                assert_eq!(found, std::slice::from_ref(expected));
            }
        });
        for n in 0.. {
            other.ok("db", doc! { "insert": "c", "documents": [{ "_id": n }] });
            let found = other.documents("db", doc! { "find": "c", "filter": { "_id": n } });
            assert_eq!(found, [doc! { "_id": n }]);
            if large.is_finished() {
                break;
            }

            // Leave CPU time to the large queries.
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    });
    assert!(spills(&mut other).iter().all(|spills| *spills > 0));
    let peak = fresh.daemon.resident_bytes_max();
    eprintln!("peak memory grew by {} MiB", peak.saturating_sub(before) >> 20);
    assert!(peak < before + GROWTH_MAX, "from {before} to {peak} bytes");
    assert_eq!(
        listing(&fresh.path().join("_tmp")),
        [""; 0],
        "spill files are deleted with their queries"
    );
    fresh.daemon.assert_healthy("queries that used the disk");
}

#[test]
fn spilling_requires_allow_disk_use() {
    let fresh = FreshServer::with(SMALL);
    let mut connection = fresh.daemon.connect();
    for mut command in [groups(), sorted()] {
        command.insert("allowDiskUse", false);
        let (code, message) = connection.fails("db", command.clone());
        assert_eq!(code, 292, "{message}");
        command.remove("allowDiskUse");
        connection.ok("admin", doc! { "setParameter": 1, "allowDiskUseByDefault": false });
        assert_eq!(connection.fails("db", command).0, 292);
        connection.ok("admin", doc! { "setParameter": 1, "allowDiskUseByDefault": true });
    }
}

#[test]
fn restart_removes_spill_files() {
    let data = directory();
    let files = data.path().join("_tmp");
    let launch = DaemonLaunch::on(data.path()).with(SMALL);
    let daemon = launch.start();
    let mut command = of_numbers(&[doc! { "$sort": { "n": -1 } }]);
    command.insert("cursor", doc! { "batchSize": 1 });
    let reply = daemon.connect().ok("db", command);
    let cursor = reply.get_document("cursor").expect("a cursor");
    assert_ne!(cursor.get("id"), Some(&Bson::Int64(0)));
    assert!(!listing(&files).is_empty(), "the sort did not spill");
    daemon.kill();
    assert!(!listing(&files).is_empty());
    let daemon = launch.start();
    assert_eq!(listing(&files), [""; 0]);
    drop(daemon);
}
