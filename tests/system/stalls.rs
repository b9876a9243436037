//! A stalled primary steps down and recovers by itself, and an overloaded one stays primary.

use quire_bson::{Document, doc};
use quire_harness::{Connection, DaemonLaunch, TestReplicaSet, get};
use quire_protocol::MessageFlags;
use std::time::{Duration, Instant};

const ARGS: [&str; 4] = ["--httpPort", "0", "--setParameter", "enableTestCommands=1"];

/// The duration of a fault that a test cannot end. Failover takes about a third of this time.
const HANG_MILLIS: i32 = 40_000;

const LONGER_THAN_STALL_TIMEOUT: Duration = Duration::from_secs(13);

const TERM: &str = "quire_replica_set_term";

/// Starts a set in which member 0 is the primary. All members have two client threads, so that an
/// inline commit does not block the only one.
fn start_set(members: usize) -> TestReplicaSet {
    let mut set = TestReplicaSet::uninitiated(0, &ARGS);
    set.set_environment(vec![("TOKIO_WORKER_THREADS", "2".to_owned())]);
    for _ in 0..members {
        set.add_started(&ARGS);
    }

    set.initiate(|_| ());
    assert_eq!(set.wait_until_healthy(), 0);
    set.insert(0, 0..1, 1);
    set
}

/// Sends a command to member 0 without waiting for the reply.
fn send(set: &TestReplicaSet, database: &str, command: Document) -> Connection {
    let mut connection = set.connect(0);
    connection.send(database, command, MessageFlags::NONE, None).expect("sent");
    connection
}

fn send_write(set: &TestReplicaSet) -> Connection {
    send(set, "test", doc! { "insert": "pending", "documents": [{ "_id": 1 }] })
}

fn once(point: &str, data: Document) -> Document {
    doc! { "configureFailPoint": point, "mode": { "times": 1 }, "data": data }
}

fn set_fail_apply(set: &TestReplicaSet, mode: &str) {
    set.admin(0, doc! { "configureFailPoint": "quireFailApply", "mode": mode });
}

fn http_status(set: &TestReplicaSet, slot: usize, path: &str) -> u16 {
    get(set.admin_address(slot), "GET", path).status
}

fn passes_check_health(set: &TestReplicaSet) -> bool {
    let port = set.admin_address(0).port().to_string();
    DaemonLaunch::bare(&["--checkHealth", "--httpPort", &port]).finish().code == Some(0)
}

fn is_writable(set: &TestReplicaSet, slot: usize) -> bool {
    set.hello(slot).get_bool("isWritablePrimary").expect("a flag")
}

fn wait_for_fault(set: &TestReplicaSet, reason: &str) {
    set.wait_until("/healthz fails", |set| http_status(set, 0, "/healthz") == 503);

    let body = get(set.admin_address(0), "GET", "/healthz").body;
    assert!(body.contains(reason), "{body}");
    assert_eq!(http_status(set, 0, "/readyz"), 503);
}

/// Checks that member 0 reports its stall, and that a successor accepts writes during the fault.
fn check_failover(set: &TestReplicaSet, reason: &str) {
    let started = Instant::now();
    wait_for_fault(set, reason);

    let successor = set.wait_for("a successor", |set| (1..3).find(|slot| is_writable(set, *slot)));
    set.insert(successor, 1..2, 2);
    assert!(started.elapsed().as_millis() < HANG_MILLIS as u128, "{:?}", started.elapsed());
}

/// Checks that member 0 catches up and can become primary again.
fn check_recovery(set: &TestReplicaSet) {
    set.wait_until("/healthz succeeds", |set| http_status(set, 0, "/healthz") == 200);
    set.wait_for_state(0, "SECONDARY");
    set.wait_for_count(0, 2);

    set.wait_until("member 0 is elected", |set| {
        set.connect(0).reply("admin", doc! { "replSetStepUp": 1 });
        is_writable(set, 0)
    });
    set.insert(0, 2..3, 3);
    set.wait_until_equal();
}

fn check_hung_disk(target: &str) {
    let set = start_set(3);
    let hang = doc! { "target": target, "action": "delay", "delayMS": HANG_MILLIS };
    set.admin(0, once("quireDisk", hang));
    let _writer = send_write(&set);

    check_failover(&set, "storage operation");
    assert!(!is_writable(&set, 0));
    assert!(passes_check_health(&set));

    check_recovery(&set);
}

#[test]
fn primary_with_hung_log_steps_down() {
    check_hung_disk("log");
}

#[test]
fn primary_with_hung_data_write_steps_down() {
    check_hung_disk("data");
}

#[test]
fn primary_with_blocked_client_threads_steps_down() {
    let set = start_set(3);
    let block = once("quireBlockClientThreads", doc! { "blockTimeMS": HANG_MILLIS });
    let _client = send(&set, "admin", block);

    check_failover(&set, "client threads");
    assert_eq!(set.metric(0, "quire_healthy"), 0);
    assert!(!passes_check_health(&set));

    check_recovery(&set);
}

#[test]
fn primary_that_cannot_apply_steps_down_and_does_not_stand() {
    let set = start_set(3);
    set_fail_apply(&set, "alwaysOn");
    let _writer = send_write(&set);

    check_failover(&set, "applying the log");
    assert_eq!(set.state(0), "RECOVERING");
    assert!(passes_check_health(&set));

    let term = set.metric(set.primary(), TERM);
    set.admin(0, once("quireElection", doc! { "action": "force" }));
    std::thread::sleep(Duration::from_secs(2));
    assert_eq!(set.metric(0, TERM), term);

    set_fail_apply(&set, "off");
    check_recovery(&set);
}

#[test]
fn only_voter_reports_a_stall_and_stays_primary() {
    let set = start_set(1);
    let term = set.metric(0, TERM);
    set_fail_apply(&set, "alwaysOn");
    let _writer = send_write(&set);

    wait_for_fault(&set, "applying the log");
    assert!(is_writable(&set, 0));

    set_fail_apply(&set, "off");
    set.wait_until("/healthz succeeds", |set| http_status(set, 0, "/healthz") == 200);
    set.insert(0, 1..2, 1);
    assert_eq!(set.metric(0, TERM), term);
}

#[test]
fn failed_log_fails_the_liveness_check() {
    let set = start_set(3);
    set.admin(0, once("quireDisk", doc! { "target": "log", "action": "fail" }));
    let _writer = send_write(&set);

    check_failover(&set, "log has failed");
    assert!(!passes_check_health(&set));
}

#[test]
fn full_log_disk_fails_the_health_check() {
    let set = start_set(3);
    let set_disk_full = |mode: &str| {
        let data = doc! { "target": "log", "action": "full" };
        set.admin(0, doc! { "configureFailPoint": "quireDisk", "mode": mode, "data": data });
    };
    set_disk_full("alwaysOn");
    let _writer = send_write(&set);

    set.wait_until("/healthz fails", |set| http_status(set, 0, "/healthz") == 503);
    let successor = set.wait_for("a successor", |set| (1..3).find(|slot| is_writable(set, *slot)));
    set.insert(successor, 1..2, 2);
    assert!(passes_check_health(&set));

    set_disk_full("off");
    check_recovery(&set);
}

#[test]
fn slow_disk_paused_follower_and_fsync_lock_are_not_stalls() {
    let mut set = start_set(3);
    let term = set.metric(0, TERM);

    // Keep the primary's disk busy while a follower is paused.
    let slow = doc! { "target": "log", "action": "delay", "delayMS": 2_000 };
    set.admin(0, doc! { "configureFailPoint": "quireDisk", "mode": "alwaysOn", "data": slow });
    set.pause(2);
    let started = Instant::now();
    for id in (1..).take_while(|_| started.elapsed() < LONGER_THAN_STALL_TIMEOUT) {
        set.insert(0, id..id + 1, 2);
    }
    set.resume(2);
    set.admin(0, doc! { "configureFailPoint": "quireDisk", "mode": "off" });

    for slot in [0, 1] {
        set.admin(slot, doc! { "fsync": 1, "lock": true });
    }
    let _writers: Vec<Connection> = (0..4).map(|_| send_write(&set)).collect();

    // A stall is reported for ten seconds, so this also detects one from the first phase.
    let locked = Instant::now();
    while locked.elapsed() < LONGER_THAN_STALL_TIMEOUT {
        assert!((0..3).all(|slot| http_status(&set, slot, "/healthz") == 200));
        std::thread::sleep(Duration::from_millis(200));
    }
    assert!(is_writable(&set, 0));
    assert_eq!(set.metric(0, TERM), term);
}
