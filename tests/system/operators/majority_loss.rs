//! Loss of a majority, restarts of a single member, and conversion of a standalone to a replica
//! set.

use quire_bson::doc;
use quire_harness::{Connection, ReservedPort, TestReplicaSet, failure, free_port};
use quire_protocol::MessageFlags;
use std::time::{Duration, Instant};

/// Election timeout, long relative to the delays of a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(3);

fn monitor_topology(set: &TestReplicaSet, slot: usize) -> Connection {
    let mut monitor = set.connect(slot);
    let now = monitor.ok("admin", doc! { "hello": 1 });
    assert_eq!(now.get_bool("isWritablePrimary").ok(), Some(true), "{now}");
    let version = now.get_document("topologyVersion").expect("a version").clone();
    let wait = doc! { "hello": 1, "topologyVersion": version, "maxAwaitTimeMS": 60_000 };
    monitor.send("admin", wait, MessageFlags::NONE, None).expect("it is sent");
    monitor
}

#[test]
fn isolated_primary_steps_down_and_fails_writes() {
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        let millis = i32::try_from(TIMEOUT.as_millis()).expect("a few seconds");
        config.insert("settings", doc! { "electionTimeoutMillis": millis });
    });
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..10, 3);
    let others = set.secondaries();
    let mut monitor = monitor_topology(&set, primary);
    for other in &others {
        set.pause(*other);
    }
    let begun = Instant::now();
    let mut writer = set.connect(primary);
    let subtype = quire_bson::BinarySubtype::Uuid;
    let session = quire_bson::Binary { subtype, bytes: vec![7; 16] };
    let insert = doc! { "insert": "kept", "documents": [{ "_id": 99 }], "txnNumber": 1_i64,
    "lsid": { "id": session } };
    writer.send("test", insert, MessageFlags::NONE, None).expect("it is sent");
    let changed = monitor.receive().expect("a change").body().to_document();
    assert_eq!(changed.get_bool("isWritablePrimary").ok(), Some(false), "{changed}");
    assert_eq!(changed.get_bool("secondary").ok(), Some(true), "{changed}");
    let resigned_after = begun.elapsed();
    assert!(resigned_after < 3 * TIMEOUT, "the primary took {resigned_after:?} to step down");
    let reply = writer.receive().expect("an answer").body().to_document();
    let (code, message) = failure(&reply).expect("a failure");
    assert!([189, 10107, 11602, 91, 13435].contains(&code), "{code} {message}");
    let labels = reply.get_array("errorLabels").map(|labels| format!("{labels:?}"));
    assert!(labels.is_ok_and(|labels| labels.contains("RetryableWriteError")), "{reply}");
    let (code, message) =
        writer.fails("test", doc! { "insert": "kept", "documents": [{ "_id": 98 }] });
    assert_eq!(code, 10107, "{message}");
    assert!(set.hello(primary).get("primary").is_none(), "{}", set.hello(primary));

    for other in &others {
        set.resume(*other);
    }
    // The failed write had already been sent to the other members, so it may or may not survive,
    // but all members must agree.
    set.wait_until_healthy();
    let next = set.primary();
    set.insert(next, 200..201, 3);
    let count = set.count_on(next);
    assert!([11, 12].contains(&count), "{count}");
    for slot in 0..3 {
        set.wait_for_count(slot, count);
    }
}

#[test]
fn unreplicated_write_is_discarded() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..10, 3);
    let others = set.secondaries();
    let mut writer = set.connect(primary);
    for other in &others {
        set.kill(*other);
    }
    let insert = doc! { "insert": "kept", "documents": [{ "_id": 99 }] };
    writer.send("test", insert, MessageFlags::NONE, None).expect("it is sent");
    let reply = writer.receive().expect("an answer").body().to_document();
    let (code, message) = failure(&reply).expect("a failure");
    assert!([189, 10107, 11602, 91].contains(&code), "{code} {message}");

    set.pause(primary);
    for other in &others {
        set.start(*other);
    }
    let next = set.primary();
    set.insert(next, 200..201, 2);
    set.resume(primary);
    for slot in 0..3 {
        set.wait_for_count(slot, 11);
    }
}

#[test]
fn single_member_is_reelected_after_restart() {
    let mut set = TestReplicaSet::started(1);
    set.primary();
    set.insert(0, 0..1, 1);
    for round in 0..12 {
        match round % 2 {
            0 => set.kill(0),
            _ => assert_eq!(set.stop(0).code, Some(0)),
        }
        set.start(0);
        set.primary();
        set.insert(0, round + 1..round + 2, 1);
    }
}

#[test]
fn standalone_converts_to_replica_set() {
    let mut set = TestReplicaSet::uninitiated(0, &[]);
    set.add_launched(ReservedPort::any(), &[]);
    set.insert(0, 0..100, 1);
    assert_eq!(set.stop(0).code, Some(0));
    let data = set.data(0).to_owned();
    let port = free_port();
    let daemon = quire_harness::DaemonLaunch::bare(&["--nounixsocket", "--bind_ip", "127.0.0.1"])
        .with(&["--replSet", quire_harness::SET_NAME, "--port", &port.to_string(), "--dbpath"])
        .with(&[&data])
        .start();
    let new = set.add_started(&[]);
    let members = [
        doc! { "_id": 0, "host": format!("127.0.0.1:{port}") },
        doc! { "_id": 1, "host": set.host(new) },
    ];
    let config = doc! { "_id": quire_harness::SET_NAME, "members": members.to_vec() };
    daemon.connect().ok("admin", doc! { "replSetInitiate": config });
    let deadline = Instant::now() + quire_harness::HANG_TIMEOUT;
    while set.count_on(new) != 100 {
        assert!(Instant::now() < deadline, "the data was not replicated: {}", set.state(new));
        std::thread::sleep(Duration::from_millis(50));
    }
}
