//! Adding and removing members, and rejoining with a new disk.

use super::write_load::while_writing;
use quire_bson::doc;
use quire_harness::{TestReplicaSet, members_of};

/// The id of the server log message for the start of a snapshot transfer.
const SNAPSHOT_STARTED: i64 = 7_200_010;

/// The id of the server log message "a different node answers at a member's address".
const NODE_REPLACED: i64 = 7_200_043;

#[test]
fn member_is_added_and_removed_under_writes() {
    let mut set = TestReplicaSet::started(1);
    set.primary();
    set.insert(0, 0..1000, 1);
    let mut new = 0;
    let written = while_writing(&mut set, 1000, |set| {
        new = set.add_started(&[]);
        let host = set.host(new);
        let reply = set.reconfigure(0, |config| {
            let mut members = members_of(config);
            members.push(doc! { "_id": 7, "host": host });
            config.insert("members", members);
        });
        assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
        set.wait_for_state(new, "SECONDARY");
        set.wait_until_all_vote();
    });
    set.wait_for_count(new, written);
    set.insert(0, written..written + 1, 2);

    let reply = set.reconfigure(0, |config| {
        let mut members = members_of(config);
        members.retain(|member| member.get_i32("_id").ok() != Some(7));
        config.insert("members", members);
    });
    assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
    set.wait_until("the removed member reports no replica set", |set| {
        let hello = set.hello(new);
        !hello.contains_key("hosts")
            && hello.get_bool("secondary").ok() == Some(false)
            && hello.get_bool("isWritablePrimary").ok() == Some(false)
    });
    assert_eq!(set.state(new), "error 93", "a removed member has no status");
    set.insert(0, written + 1..written + 2, 1);
}

#[test]
fn wiped_member_rejoins_with_new_identity() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..500, 3);
    let lost = set.secondaries()[0];
    set.kill(lost);
    set.wipe(lost);
    let written = while_writing(&mut set, 500, |set| {
        set.start(lost);
        set.wait_for_state(lost, "SECONDARY");
    });
    set.wait_for_count(lost, written);
    set.daemon(primary).logged(NODE_REPLACED);
    set.wait_until_all_vote();
    // The member votes again: it forms a majority with the primary.
    let other = set.secondaries().into_iter().find(|slot| *slot != lost).expect("a third one");
    set.kill(other);
    set.insert(primary, written..written + 1, 2);
}

#[test]
fn member_behind_truncated_log_gets_snapshot() {
    let args = ["--setParameter", "quireLogRetainEntries=50"];
    let mut set = TestReplicaSet::started_with(3, &args, |_| ());
    let primary = set.wait_until_healthy();
    let gone = set.secondaries()[0];
    set.insert(primary, 0..10, 3);
    set.kill(gone);
    for id in 10..400 {
        set.insert(primary, id..id + 1, 2);
    }
    set.admin(primary, doc! { "fsync": 1 });
    let written = while_writing(&mut set, 400, |set| {
        set.start(gone);
        set.wait_for_state(gone, "SECONDARY");
    });
    set.wait_for_count(gone, written);
    set.daemon(gone).logged(SNAPSHOT_STARTED);
}
