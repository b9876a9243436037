//! A replica set whose data directories are all copies restarts only with the operator's consent.

use super::key_file_auth::key_file;
use super::restored_member::{
    ELECTION_WINDOW, add_member, assert_nothing_lost, holds_within, is_primary, replicate_barrier,
    restore, save_copy, wait_until_joined,
};
use crate::directory;
use quire_bson::{Document, doc};
use quire_harness::{TestLogin, TestReplicaSet, copy_directory, failure, members_of};
use std::fs;
use tempfile::TempDir;

/// Kills a member, and replaces its data directory with a current copy.
fn move_data(set: &mut TestReplicaSet, slot: usize) {
    let moved = directory();
    set.kill(slot);
    copy_directory(set.data(slot), moved.path());
    set.wipe(slot);
    copy_directory(moved.path(), set.data(slot));
}

fn start_with_consent(set: &mut TestReplicaSet, slot: usize) {
    set.set_extra_args(slot, &["--restartFromCopy".to_owned()]);
    set.start(slot);
}

fn assert_no_primary(set: &TestReplicaSet) {
    let has_primary = || set.running().into_iter().any(|slot| is_primary(set, slot));
    assert!(!holds_within(ELECTION_WINDOW, has_primary), "a copy became primary");
}

/// Saves a copy of every member, and then adds two members and ten documents.
fn grow_after_copy(set: &mut TestReplicaSet) -> Vec<TempDir> {
    wait_until_joined(set);
    let saved = (0..set.count()).map(|slot| save_copy(set, slot)).collect();

    for _ in 0..2 {
        let slot = set.add_started(&[]);
        add_member(set, slot);
        wait_until_joined(set);
    }
    set.insert(set.primary(), 0..10, 3);
    saved
}

#[test]
fn moved_set_restarts_with_consent_on_all_members() {
    const KEY: &str = "keyofthemovedset";
    let keys = directory();
    let file = key_file(keys.path(), "key", KEY);
    let mut set = TestReplicaSet::uninitiated(3, &["--keyFile", file.to_str().expect("a path")]);
    set.log_in(TestLogin::of_member(KEY));
    set.initiate(|_| ());
    wait_until_joined(&set);

    // The first member's copy lacks the documents.
    move_data(&mut set, 0);
    set.insert(set.primary(), 0..10, 2);
    move_data(&mut set, 1);
    move_data(&mut set, 2);

    set.start(0);
    start_with_consent(&mut set, 1);
    start_with_consent(&mut set, 2);
    if records_creation_times(&set) {
        assert_no_primary(&set);
    }

    set.kill(0);
    start_with_consent(&mut set, 0);
    wait_until_joined(&set);
    assert_nothing_lost(&set, 10);
}

/// Without creation times, a server cannot distinguish a complete copy from its original.
fn records_creation_times(set: &TestReplicaSet) -> bool {
    fs::metadata(set.data(0)).expect("a data directory").created().is_ok()
}

#[test]
fn single_member_restarts_from_successive_copies() {
    let mut set = TestReplicaSet::started(1);
    for round in 0..2 {
        set.insert(0, round..round + 1, 1);
        move_data(&mut set, 0);
        start_with_consent(&mut set, 0);
        assert_eq!(set.count_on(set.primary()), round + 1);
    }
}

#[test]
fn copy_without_acknowledgement_file_needs_a_force() {
    let mut set = TestReplicaSet::started(1);
    set.insert(0, 0..10, 1);
    move_data(&mut set, 0);
    fs::remove_file(set.data(0).join("log.acknowledged")).expect("the file is removed");

    start_with_consent(&mut set, 0);
    assert_no_primary(&set);

    set.admin(0, doc! { "replSetReconfig": set.config(0), "force": true });
    assert_eq!(set.count_on(set.primary()), 10);
}

#[test]
fn outdated_single_member_waits_for_the_later_members() {
    let mut set = TestReplicaSet::started(1);
    let saved = grow_after_copy(&mut set);
    set.kill(1);
    set.kill(2);

    restore(&mut set, 0, &saved[0]);
    assert_no_primary(&set);
    let status = set.admin(0, doc! { "replSetGetStatus": 1 }).to_string();
    assert!(status.contains("--restartFromCopy"), "{status}");

    set.start(1);
    set.start(2);
    wait_until_joined(&set);
    assert_nothing_lost(&set, 10);
}

#[test]
fn outdated_copies_do_not_form_a_second_set() {
    let mut set = TestReplicaSet::started(2);
    let saved = grow_after_copy(&mut set);

    // The later members then have a majority, and never contact the first member.
    set.kill(0);
    let reply = set.reconfigure(set.primary(), |config| {
        config.insert("members", members_of(config).split_off(1));
    });
    assert_eq!(failure(&reply), None);
    wait_until_joined(&set);
    set.kill(2);
    set.kill(3);

    restore(&mut set, 1, &saved[1]);
    restore(&mut set, 0, &saved[0]);
    assert_no_primary(&set);

    set.start(2);
    set.start(3);
    replicate_barrier(&set, 3);
    assert!(!is_primary(&set, 0));
    set.kill(0);
    assert_nothing_lost(&set, 10);
}

#[test]
fn original_set_does_not_add_a_forced_copy() {
    let mut set = TestReplicaSet::started(1);
    let saved = grow_after_copy(&mut set);
    set.kill(1);
    set.kill(2);
    restore(&mut set, 0, &saved[0]);
    set.admin(0, doc! { "replSetReconfig": set.config(0), "force": true });

    set.start(1);
    set.start(2);
    let primary = set.wait_for("a primary of the original set", |set| {
        [1, 2].into_iter().find(|slot| is_primary(set, *slot))
    });
    set.daemon(primary).logged(7_200_048);

    // Removing the member and adding it again does not circumvent the refusal.
    let members = members_of(&set.config(primary));
    let replace_members = |members: &[Document]| {
        set.reconfigure(primary, |config| {
            config.insert("members", members);
        })
    };
    assert_eq!(failure(&replace_members(&members[1..])), None);
    let reply = replace_members(&members);
    assert!(reply.to_string().contains("a separate history"), "{reply}");

    set.kill(0);
    set.wipe(0);
    set.start(0);
    add_member(&set, 0);
    wait_until_joined(&set);
    assert_nothing_lost(&set, 10);
}
