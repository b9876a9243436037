//! Seeding new members, and growing a restored server into a replica set.

use super::destination::{State, TestDestination, succeeded};
use crate::operators::key_file_auth::key_file;
use quire_bson::doc;
use quire_harness::{TestLogin, TestReplicaSet, failure, members_of};

const SEEDED: i64 = 7_300_011;
const SEEDING_FAILED: i64 = 7_300_012;

fn add_member(set: &mut TestReplicaSet, flags: &[&str]) -> usize {
    let (primary, slot) = (set.primary(), set.add_started(flags));
    let member = doc! { "_id": slot as i32, "host": set.host(slot) };
    let reply = set.reconfigure(primary, |config| {
        config.insert("members", [members_of(config), vec![member]].concat());
    });
    assert_eq!(failure(&reply), None);
    set.wait_for_state(slot, "SECONDARY");
    set.wait_until_all_vote();
    slot
}

#[test]
fn new_member_is_seeded_from_the_backup_or_else_from_the_primary() {
    let destination = TestDestination::directory().encrypted();
    let mut set = destination.replica_set(1, &[]);
    set.insert(0, 0..100, 1);
    set.admin(0, doc! { "quireBackup": 1 });
    set.insert(0, 100..200, 1);
    let seeded = add_member(&mut set, &destination.flags());
    set.daemon(seeded).logged(SEEDED);
    assert!(!set.daemon(0).log().lines().concat().contains("Sending a snapshot"));

    // This member reads a copy of the backup that has lost its chunks.
    let broken = TestDestination::directory().encrypted();
    std::fs::create_dir(&broken.url).unwrap();
    for name in ["backup/manifest", "backup/bases", "backup/log"] {
        std::os::unix::fs::symlink(destination.path(name), broken.path(name)).unwrap();
    }
    let copied = add_member(&mut set, &broken.flags());
    set.daemon(copied).logged(SEEDING_FAILED);
    set.kill(seeded);
    set.start(seeded);
    set.insert(set.wait_until_healthy(), 200..201, 3);
    let state = |slot| State::of(&mut set.connect(slot));
    set.wait_until("equal states", |_| state(0) == state(seeded) && state(0) == state(copied));
}

#[test]
fn restored_server_grows_into_a_secured_set() {
    let (old, new) = (TestDestination::directory(), TestDestination::directory());
    let key = key_file(&old.path(""), "members", "c2VjcmV0IG9mIHRoZSBzZXQ=");
    let (flags, root) =
        (["--keyFile", key.to_str().unwrap()], TestLogin::of_user("root", "password"));
    let mut lost = old.replica_set(1, &flags);
    lost.admin(0, doc! { "createUser": "root", "pwd": "password", "roles": ["root"] });
    lost.log_in(root);
    State::archived(&mut lost.connect(0));
    lost.admin(0, doc! { "replSetReconfig": lost.config(0), "force": true });
    lost.insert(lost.primary(), 0..10, 1);
    State::archived(&mut lost.connect(0));
    drop(lost);

    let flags = [&flags[..], &new.flags()].concat();
    let mut set = TestReplicaSet::uninitiated(1, &flags);
    set.kill(0);
    set.wipe(0);
    succeeded(old.restore(set.data(0), &[]));
    set.start(0);
    set.log_in(root);
    set.initiate(|_| ());
    State::archived(&mut set.connect(0));
    for _ in 0..2 {
        let slot = add_member(&mut set, &flags);
        set.daemon(slot).logged(SEEDED);
    }
    set.kill(0);
    set.insert(set.primary(), 10..11, 2);
    set.wait_for_count(1, 11);
    new.assert_restores(&State::archived(&mut set.connect(set.primary())));
}
