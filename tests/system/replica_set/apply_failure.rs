//! Tests a primary that fails to apply a committed entry, using real processes.
//! `server/replication/consensus/tests/integration/traces` runs the same scenario on the Raft core.

use quire_bson::{Document, doc};
use quire_harness::TestReplicaSet;

const STATE_CHANGED: i32 = 11602;

fn insert(id: i32) -> Document {
    doc! { "insert": "kept", "documents": [{ "_id": id }] }
}

fn set_fail_apply(set: &TestReplicaSet, slot: usize, mode: &str) {
    set.admin(slot, doc! { "configureFailPoint": "quireFailApply", "mode": mode });
}

/// Starts a replica set whose election timeout is long enough to inspect a failing primary before
/// it transfers leadership.
fn set_with_long_timeout() -> TestReplicaSet {
    // Periodic no-ops would change the number of entries.
    let args = [
        "--httpPort=0",
        "--setParameter=enableTestCommands=1",
        "--setParameter=writePeriodicNoops=false",
    ];
    TestReplicaSet::started_with(3, &args, |config| {
        config.insert("settings", doc! { "electionTimeoutMillis": 10_000 });
    })
}

#[test]
fn apply_failure_is_reported_and_retried_once() {
    let set = set_with_long_timeout();
    let leader = set.wait_until_healthy();
    let mut good = insert(1);
    good.insert("writeConcern", doc! { "w": 3 });
    set.connect(leader).ok("test", good);
    let before = set.wait_until_quiescent();
    let term = set.metric(leader, "quire_replica_set_term");

    set_fail_apply(&set, leader, "alwaysOn");
    let (code, message) = set.connect(leader).fails("test", insert(2));
    assert_eq!(code, STATE_CHANGED, "{message}");
    let hello = set.hello(leader);
    assert_eq!(hello.get_bool("isWritablePrimary").ok(), Some(true), "{hello}");
    assert_eq!(set.metric(leader, "quire_replica_set_term"), term);
    for follower in (0..3).filter(|number| *number != leader) {
        set.wait_until("the followers apply it", |set| set.positions(follower) == [before + 1; 3]);
        assert_eq!(set.count_on(follower), 2);
    }
    assert_eq!(set.positions(leader), [before + 1, before + 1, before]);
    assert_eq!(set.count_on(leader), 1, "the primary has not applied the entry");

    set_fail_apply(&set, leader, "off");
    set.wait_for_count(leader, 2);
    let after = set.wait_until_quiescent();
    assert_eq!(after, before + 1, "a second entry was written");
    assert_eq!(set.primary(), leader);
    assert_eq!(set.metric(leader, "quire_replica_set_term"), term);
    set.wait_until_equal();
    assert!((0..3).all(|number| set.count_on(number) == 2));
    set.connect(leader).ok("test", insert(3));
}

#[test]
fn fail_apply_requires_test_commands() {
    let fresh = crate::FreshServer::start();
    let setting = doc! { "configureFailPoint": "quireFailApply", "mode": "alwaysOn" };
    let (code, message) = fresh.daemon.connect().fails("admin", setting);
    assert_eq!(code, 59, "{message}");
}
