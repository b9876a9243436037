//! Replica set stability under slow disks, slow members and bulk writes.

use quire_bson::{Document, doc};
use quire_harness::{Connection, HANG_TIMEOUT, TestReplicaSet, failure};
use rustix::process::Signal;
use std::time::{Duration, Instant};

const ARGS: [&str; 4] = ["--httpPort", "0", "--setParameter", "enableTestCommands=1"];

/// Election timeout: long enough for a loaded machine, but much shorter than the disk write delay
/// that these tests inject.
const ELECTION_MILLIS: i32 = 2_000;
const WRITE_MILLIS: i32 = 3 * ELECTION_MILLIS;

fn term(set: &TestReplicaSet, slot: usize) -> i64 {
    set.metric(slot, "quire_replica_set_term")
}

/// Delays the next disk write of each given member beyond the election timeout.
fn slow_disks(set: &TestReplicaSet, slots: &[usize], target: &str) {
    for slot in slots {
        let data = doc! { "target": target, "action": "delay", "delayMS": WRITE_MILLIS };
        let mode = doc! { "times": 1 };
        let slow = doc! { "configureFailPoint": "quireDisk", "mode": mode, "data": data };
        set.admin(*slot, slow);
    }
}

#[test]
fn slow_disks_cause_no_election() {
    let set = TestReplicaSet::started_with(3, &ARGS, |config| {
        config.insert("settings", doc! { "electionTimeoutMillis": ELECTION_MILLIS });
    });
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..1, 3);
    let before = term(&set, primary);
    for (id, target) in [(1, "log"), (2, "data")] {
        slow_disks(&set, &[0, 1, 2], target);
        set.insert(primary, id..id + 1, 3);
        assert_eq!(term(&set, primary), before, "{target}");
    }
    assert_eq!(set.primary(), primary);
}

#[test]
fn initiate_waits_for_slow_member() {
    let set = TestReplicaSet::uninitiated(3, &[]);
    let slow = set.daemon(2);
    slow.pause();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(Duration::from_secs(3));
            slow.signal(Signal::CONT);
        });
        set.initiate(|_| ());
    });
    set.wait_until_healthy();
}

fn count(client: &mut Connection) -> i32 {
    client.ok("test", doc! { "count": "capped" }).get_i32("n").expect("a number")
}

fn long_ids(from: i32) -> Vec<Document> {
    (from..from + 4_000).map(|id| doc! { "_id": format!("{id:01000}") }).collect()
}

#[test]
fn shrinking_capped_collection_blocks_no_writes() {
    let set = TestReplicaSet::started_with(3, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    let mut client = set.connect(primary);
    client.ok("test", doc! { "create": "capped", "capped": true, "size": 1_000_000_000 });
    for from in (0..20_000).step_by(4_000) {
        client.ok("test", doc! { "insert": "capped", "documents": long_ids(from) });
    }
    let before = term(&set, primary);
    client.ok("test", doc! { "collMod": "capped", "cappedMax": 10 });
    client.ok("test", doc! { "insert": "capped", "documents": [{ "_id": "last" }] });
    let since = Instant::now();
    while count(&mut client) != 10 {
        assert!(since.elapsed() < HANG_TIMEOUT, "{} are left", count(&mut client));
        let other = client.reply("test", doc! { "insert": "other", "documents": [{}] });
        assert_eq!(failure(&other), None, "other writes succeed meanwhile");
    }
    let newest = doc! { "find": "capped", "sort": { "$natural": -1 }, "limit": 1 };
    assert_eq!(client.documents("test", newest), [doc! { "_id": "last" }]);
    assert_eq!(term(&set, primary), before);
    set.wait_until_equal();
}
