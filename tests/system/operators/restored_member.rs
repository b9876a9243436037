//! A member that starts from a file copy of a data directory rejoins under a new Raft node id, and
//! the replica set loses no acknowledged write.

use super::key_file_auth::key_file;
use crate::directory;
use quire_bson::{Bson, Document, doc};
use quire_harness::{DaemonLaunch, TestLogin, TestReplicaSet, failure, members_of};
use quire_protocol::MessageFlags;
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// How long to watch for an election that must not succeed: four election timeouts.
pub(super) const ELECTION_WINDOW: Duration = Duration::from_secs(12);

/// Time for a step that no command reports, such as the delivery of a peer message.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// Returns a crash-consistent copy of a running member's data directory.
pub(super) fn save_copy(set: &mut TestReplicaSet, slot: usize) -> TempDir {
    let saved = directory();
    set.member_mut(slot).save_copy(saved.path());
    saved
}

/// Kills a member, and restarts it from a copy.
pub(super) fn restore(set: &mut TestReplicaSet, slot: usize, saved: &TempDir) {
    set.kill(slot);
    set.member(slot).restore_copy(saved.path());
    set.start(slot);
}

pub(super) fn is_primary(set: &TestReplicaSet, slot: usize) -> bool {
    set.hello(slot).get_bool("isWritablePrimary").unwrap_or(false)
}

/// Polls a condition, and returns whether it held before the timeout.
pub(super) fn holds_within(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        if condition() {
            return true;
        }
        sleep(Duration::from_millis(50));
    }
    false
}

/// Waits until `members` members acknowledge a new write, retrying across elections.
pub(super) fn replicate_barrier(set: &TestReplicaSet, members: usize) {
    let concern = doc! { "w": members as i32, "wtimeout": 2_000 };
    let insert = doc! { "insert": "barriers", "documents": [{}], "writeConcern": concern };
    set.wait_until(&format!("{members} members acknowledge a write"), |set| {
        failure(&set.connect(set.primary()).reply("test", insert.clone())).is_none()
    });
}

/// Waits until all running members replicate and vote, and returns the primary. They must all be
/// data-bearing.
pub(super) fn wait_until_joined(set: &TestReplicaSet) -> usize {
    // Until a restored member replicates a new write, the voters may still include its previous id.
    replicate_barrier(set, set.running().len());
    set.wait_until_all_vote();

    // Let the leader leave a joint configuration.
    sleep(SETTLING_TIME);
    replicate_barrier(set, set.running().len());
    set.primary()
}

/// Asserts that every running member has `count` documents and has discarded no history.
pub(super) fn assert_nothing_lost(set: &TestReplicaSet, count: i32) {
    let count_on = |slot| {
        set.wait_for("a readable member", |set| {
            Some(set.count_on(slot)).filter(|found| *found >= 0)
        })
    };
    let counts: Vec<i32> = set.running().into_iter().map(count_on).collect();
    let discarded: Vec<usize> =
        (0..set.count()).filter(|slot| set.data(*slot).join("discarded").exists()).collect();

    assert!(
        counts.iter().all(|found| *found == count) && discarded.is_empty(),
        "expected {count} documents, found {counts:?}; members {discarded:?} discarded history"
    );
}

pub(super) fn add_member(set: &TestReplicaSet, slot: usize) {
    let reply = set.reconfigure(set.primary(), |config| {
        let mut members = members_of(config);
        members.push(doc! { "_id": slot as i32, "host": set.host(slot) });
        config.insert("members", members);
    });
    assert_eq!(failure(&reply), None);
}

/// Starts three members, with additional configuration fields for those in `slots`.
fn start_three_with(slots: &[usize], fields: &Document) -> TestReplicaSet {
    TestReplicaSet::started_with(3, &[], |config| {
        let mut members = members_of(config);
        for slot in slots {
            members[*slot].extend(fields.clone());
        }
        config.insert("members", members);
    })
}

/// Replaces a member's `quirePeerTraffic` fault.
fn disturb_traffic(set: &TestReplicaSet, slot: usize, peers: &[usize], mut fault: Document) {
    let hosts: Vec<String> = peers.iter().map(|peer| set.host(*peer)).collect();
    fault.insert("peers", hosts);
    let command =
        doc! { "configureFailPoint": "quirePeerTraffic", "mode": "alwaysOn", "data": fault };
    set.admin(slot, command);
}

/// An unstable quorum: the leader completes a majority with an acknowledgement that its sender has
/// since forgotten. See Michael et al., "Recovering Shared Objects Without Stable Storage" (2017).
#[test]
fn forgotten_acknowledgement_loses_no_write() {
    const APPENDED_BYTES: &str = "quire_log_appended_bytes_total";
    const PADDING_BYTES: usize = 64 << 10;

    let args = ["--setParameter", "enableTestCommands=1", "--httpPort", "0"];
    let mut set = TestReplicaSet::started_with(5, &args, |_| ());
    let primary = wait_until_joined(&set);
    let [restored, holder, fourth, fifth] = set.secondaries()[..] else { panic!("four others") };
    set.insert(primary, 0..10, 5);
    let saved = save_copy(&mut set, restored);

    // Only one secondary stores and acknowledges the write. Its size distinguishes it from no-ops.
    let drop_entries = doc! { "action": "drop", "direction": "out", "kinds": ["entries"] };
    disturb_traffic(&set, primary, &[holder, fourth, fifth], drop_entries.clone());
    let expected_bytes = set.metric(restored, APPENDED_BYTES) + PADDING_BYTES as i64;
    let document = doc! { "padding": "x".repeat(PADDING_BYTES) };
    let insert =
        doc! { "insert": "kept", "documents": [document], "writeConcern": { "w": "majority" } };
    let mut writer = set.connect(primary);
    writer.send("test", insert, MessageFlags::NONE, None).expect("the insert is sent");
    set.wait_until("a secondary stores the write", |set| {
        set.metric(restored, APPENDED_BYTES) >= expected_bytes
    });
    sleep(2 * SETTLING_TIME);

    // That secondary forgets the write, and can reach only members that never received it.
    let cut = format!(r#"{{"action": "cut", "peers": ["{}"]}}"#, set.host(primary));
    let fail_point = format!(r#"failpoint.quirePeerTraffic={{"mode": "alwaysOn", "data": {cut}}}"#);
    set.set_extra_args(restored, &["--setParameter".to_owned(), fail_point]);
    restore(&mut set, restored, &saved);
    sleep(3 * SETTLING_TIME);

    // The primary counts three acknowledgements, although only two disks have the write.
    disturb_traffic(&set, primary, &[fourth, fifth], drop_entries);
    let reply = writer.receive().expect("a reply").body().to_document();
    assert_eq!(failure(&reply), None, "the write must be acknowledged");

    // Give the three members that lack the write time to elect a primary.
    let stale = [restored, fourth, fifth];
    for slot in [holder, primary] {
        disturb_traffic(&set, slot, &stale, doc! { "action": "cut" });
    }
    let has_elected =
        holds_within(ELECTION_WINDOW, || stale.iter().any(|slot| is_primary(&set, *slot)));

    for slot in set.running() {
        set.admin(slot, doc! { "configureFailPoint": "quirePeerTraffic", "mode": "off" });
    }
    wait_until_joined(&set);
    assert_nothing_lost(&set, 11);
    assert!(!has_elected, "a member without the acknowledged write became primary");
}

#[test]
fn rejoins_with_key_file_while_another_member_is_down() {
    const KEY: &str = "c2VjcmV0IG9mIHRoZSBzZXQ=";
    let keys = directory();
    let file = key_file(keys.path(), "key", KEY);
    let mut set = TestReplicaSet::uninitiated(5, &["--keyFile", file.to_str().expect("a path")]);
    set.log_in(TestLogin::of_member(KEY));
    set.initiate(|_| ());
    let primary = wait_until_joined(&set);
    let [restored, down, ..] = set.secondaries()[..] else { panic!("four others") };
    let saved = save_copy(&mut set, restored);
    set.insert(primary, 0..10, 5);

    set.kill(down);
    restore(&mut set, restored, &saved);
    wait_until_joined(&set);

    // With two members down, an election needs the restored member's vote.
    set.kill(primary);
    replicate_barrier(&set, 3);
    assert_nothing_lost(&set, 10);
}

#[test]
fn new_member_is_seeded_from_copy_of_another() {
    let mut set = TestReplicaSet::started(3);
    let primary = wait_until_joined(&set);
    let source = set.secondaries()[0];
    set.insert(primary, 0..10, 3);
    let saved = save_copy(&mut set, source);
    set.insert(primary, 10..20, 3);

    let seeded = set.add_started(&[]);
    restore(&mut set, seeded, &saved);
    add_member(&set, seeded);
    wait_until_joined(&set);

    // A majority of four now needs separate votes from the source and the seeded member.
    set.kill(primary);
    set.insert(set.primary(), 20..30, 3);
    assert_nothing_lost(&set, 30);
}

#[test]
fn original_directory_rejoins_after_its_copy_was_promoted() {
    let mut set = TestReplicaSet::started(3);
    let primary = wait_until_joined(&set);
    let restored = set.secondaries()[0];
    set.insert(primary, 0..10, 3);
    let saved = save_copy(&mut set, restored);

    set.kill(restored);
    let original = set.data(restored).with_extension("original");
    fs::rename(set.data(restored), &original).expect("the original is moved away");
    fs::create_dir(set.data(restored)).expect("an empty directory");
    restore(&mut set, restored, &saved);
    set.insert(wait_until_joined(&set), 10..20, 3);

    // Renaming preserves creation times, so the member starts under the id that was replaced.
    set.kill(restored);
    fs::remove_dir_all(set.data(restored)).expect("the copy is removed");
    fs::rename(&original, set.data(restored)).expect("the original is moved back");
    set.start(restored);
    wait_until_joined(&set);

    set.kill(primary);
    replicate_barrier(&set, 2);
    assert_nothing_lost(&set, 20);
}

#[test]
fn only_electable_member_becomes_primary_again() {
    let mut set = start_three_with(&[1, 2], &doc! { "priority": 0 });
    let electable = wait_until_joined(&set);
    let saved = save_copy(&mut set, electable);
    set.insert(set.primary(), 0..10, 3);

    restore(&mut set, electable, &saved);

    assert_eq!(wait_until_joined(&set), electable);
    assert_nothing_lost(&set, 10);
}

#[test]
fn restored_majority_needs_forced_reconfig() {
    let mut set = TestReplicaSet::started(3);
    let intact = wait_until_joined(&set);
    let [first, second] = set.secondaries()[..] else { panic!("two others") };
    let first_copy = save_copy(&mut set, first);
    let second_copy = save_copy(&mut set, second);
    set.insert(intact, 0..10, 3);

    // Kill both first, so that neither can help to replace the other's id.
    set.kill(first);
    set.kill(second);
    restore(&mut set, first, &first_copy);
    restore(&mut set, second, &second_copy);
    set.wait_until("the primary steps down", |set| !is_primary(set, intact));

    let has_primary = || set.running().into_iter().any(|slot| is_primary(&set, slot));
    assert!(!holds_within(ELECTION_WINDOW, has_primary), "a restored member voted");
    for slot in [first, second] {
        set.wait_for_state(slot, "RECOVERING");
    }

    set.admin(intact, doc! { "replSetReconfig": set.config(intact), "force": true });
    wait_until_joined(&set);
    for slot in set.running() {
        set.wait_for_count(slot, 10);
    }
}

#[test]
fn forced_unelectable_survivor_hands_over_after_a_restart() {
    const SURVIVOR: usize = 2;
    let non_voting = doc! { "priority": 0, "votes": 0 };
    let delayed = doc! { "priority": 0, "secondaryDelaySecs": 1 };

    for fields in [non_voting, delayed] {
        let mut set = start_three_with(&[SURVIVOR], &fields);
        set.insert(set.primary(), 0..10, 2);
        set.wait_for_count(SURVIVOR, 10);
        for lost in [0, 1] {
            set.kill(lost);
            set.wipe(lost);
        }

        set.admin(SURVIVOR, doc! { "replSetReconfig": set.config(SURVIVOR), "force": true });
        set.stop(SURVIVOR);
        for slot in [SURVIVOR, 0, 1] {
            set.start(slot);
        }

        assert_eq!(set.count_on(set.primary()), 10, "{fields}");
    }
}

#[test]
fn restored_arbiter_votes_again() {
    const ARBITER: usize = 2;
    let mut set = start_three_with(&[ARBITER], &doc! { "arbiterOnly": true });
    set.wait_for_state(ARBITER, "ARBITER");
    let saved = save_copy(&mut set, ARBITER);
    set.insert(set.primary(), 0..10, 2);

    restore(&mut set, ARBITER, &saved);
    set.wait_for_state(ARBITER, "ARBITER");
    set.wait_until_all_vote();
    sleep(SETTLING_TIME);
    replicate_barrier(&set, 2);

    // The remaining data-bearing member needs the arbiter's vote.
    set.kill(set.primary());
    assert_eq!(set.count_on(set.primary()), 10);
}

#[test]
fn repeated_command_still_waits_for_a_data_bearing_majority() {
    let mut set = start_three_with(&[2], &doc! { "arbiterOnly": true });
    set.wait_until_all_vote();
    let primary = set.primary();
    set.insert(primary, 0..1, 2);
    set.kill(1 - primary);
    set.insert(primary, 1..2, 1);

    for members in [Bson::from("majority"), Bson::from(2)] {
        let mut command = doc! {
            "findAndModify": "kept",
            "query": { "_id": 1, "x": 1 },
            "update": { "$set": { "x": 2 } },
            "upsert": true,
            "writeConcern": { "w": members, "wtimeout": 3_000 },
        };
        let duplicate = set.connect(primary).reply("test", command.clone());
        assert_eq!(duplicate.get_i32("code").ok(), Some(11_000), "{duplicate}");
        assert!(duplicate.contains_key("writeConcernError"), "{duplicate}");

        command.insert("unknownField", 1);
        let invalid = set.connect(primary).reply("test", command);
        assert_eq!(invalid.get_i32("code").ok(), Some(40_415), "{invalid}");
        assert!(!invalid.contains_key("writeConcernError"), "{invalid}");
    }
}

#[test]
fn one_server_cannot_be_two_members() {
    let set = TestReplicaSet::uninitiated(2, &[]);
    let alias = doc! { "_id": 2, "host": set.host(1).replace("127.0.0.1", "localhost") };
    let members =
        vec![doc! { "_id": 0, "host": set.host(0) }, doc! { "_id": 1, "host": set.host(1) }, alias];
    let assert_rejected = |reply: Document| {
        assert!(reply.to_string().contains("the same data directory"), "{reply}");
    };

    let config = doc! { "_id": "rs0", "members": &members };
    assert_rejected(set.connect(0).reply("admin", doc! { "replSetInitiate": config }));

    set.initiate(|_| ());
    assert_rejected(set.reconfigure(wait_until_joined(&set), |config| {
        config.insert("members", &members);
    }));
}

#[test]
fn member_of_another_set_with_the_same_name_is_not_added() {
    let set = TestReplicaSet::started(1);
    let other = TestReplicaSet::started(1);

    let mut config = set.config(set.primary());
    let members = config.get_array_mut("members").expect("members");
    members.push(doc! { "_id": 1, "host": other.host(0) }.into());
    config.insert("version", 9);

    let (code, message) = set.connect(0).fails("admin", doc! { "replSetReconfig": config });
    assert!(code == 103 && message.contains("another replica set"), "{code} {message}");
}

#[test]
fn first_write_after_initiation_survives_the_primary() {
    let mut set = TestReplicaSet::uninitiated(3, &[]);
    set.initiate(|_| ());
    set.insert(0, 0..10, 1);
    set.kill(0);

    assert_eq!(set.count_on(set.primary()), 10);
}

#[test]
fn first_write_after_forcing_copies_survives_the_primary() {
    let mut set = TestReplicaSet::started(3);
    wait_until_joined(&set);
    for slot in 0..3 {
        set.kill(slot);
        fs::remove_file(set.data(slot).join("log.acknowledged")).expect("the file is removed");
    }
    for slot in 0..3 {
        set.start(slot);
    }

    set.admin(0, doc! { "replSetReconfig": set.config(0), "force": true });
    set.insert(0, 0..10, 1);
    set.kill(0);

    assert_eq!(set.count_on(set.primary()), 10);
}

#[test]
fn inspected_copy_of_a_single_member_has_its_last_write() {
    let mut set = TestReplicaSet::started(1);
    set.insert(0, 0..9, 1);
    set.insert(0, 9..10, 1);
    let saved = save_copy(&mut set, 0);

    let inspected = DaemonLaunch::on(saved.path()).start();
    assert_eq!(inspected.connect().documents("test", doc! { "find": "kept" }).len(), 10);
}
