//! Special member types: priority, hidden, arbiter, delayed and non-voting.

use quire_bson::{Document, doc};
use quire_harness::{TestReplicaSet, members_of};
use std::path::Path;
use std::time::{Duration, Instant};

fn with_member(config: &mut Document, id: i32, fields: Document) {
    let mut members = members_of(config);
    for member in &mut members {
        if member.get_i32("_id").ok() == Some(id) {
            for (name, value) in &fields {
                member.insert(name.clone(), value.clone());
            }
        }
    }
    config.insert("members", members);
}

#[test]
fn highest_priority_member_takes_over() {
    let set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    let preferred = set.secondaries()[0];
    let id = i32::try_from(preferred).expect("a small number");
    let reply = set.reconfigure(primary, |config| {
        with_member(config, id, doc! { "priority": 5 });
    });
    assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
    set.wait_for_state(preferred, "PRIMARY");
    set.insert(preferred, 0..1, 3);
}

#[test]
fn hidden_member_replicates_but_is_unlisted() {
    let set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 2, doc! { "priority": 0, "hidden": true, "tags": { "use": "backup" } });
    });
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..3, 3);
    assert_eq!(set.count_on(2), 3);
    let hello = set.hello(primary);
    assert!(!hello.to_string().contains(&set.host(2)), "{hello}");
    let own = set.hello(2);
    assert_eq!(own.get_bool("hidden").ok(), Some(true), "{own}");
    assert_eq!(own.get_bool("passive").ok(), Some(true), "{own}");
    let tags = own.get_document("tags").expect("tags");
    assert_eq!(tags.get_str("use").ok(), Some("backup"));
}

/// Returns the size of a directory, without the Raft log.
fn bytes_outside_log(path: &Path) -> u64 {
    let entries = std::fs::read_dir(path).expect("a directory");
    entries
        .map(|entry| entry.expect("an entry"))
        .filter(|entry| entry.file_name() != "log")
        .map(|entry| match entry.metadata() {
            Ok(known) if known.is_dir() => bytes_outside_log(&entry.path()),
            known => known.map_or(0, |known| known.len()),
        })
        .sum()
}

fn bytes_of_data(set: &TestReplicaSet, index: usize) -> u64 {
    bytes_outside_log(set.data(index))
}

fn add(set: &TestReplicaSet, primary: usize, index: usize, id: i32, fields: &Document) {
    let host = set.host(index);
    let reply = set.reconfigure(primary, |config| {
        let mut members = members_of(config);
        let mut member = doc! { "_id": id, "host": &host };
        member.extend(fields.clone());
        members.push(member);
        config.insert("members", members);
    });
    assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
}

fn wait_for_vote(set: &TestReplicaSet, primary: usize) {
    let mark = format!("\"id\":{VOTERS_PROMOTED},");
    set.wait_until("the new member becomes a voter", |set| {
        let lines = set.daemon(primary).log().lines();
        lines.iter().any(|line| line.contains(&mark) && line.contains("\"voters\":3"))
    });
}

fn remove(set: &TestReplicaSet, primary: usize, index: usize) {
    let host = set.host(index);
    let reply = set.reconfigure(primary, |config| {
        let mut members = members_of(config);
        members.retain(|member| member.get_str("host").ok() != Some(&host));
        config.insert("members", members);
    });
    assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
}

const SHORT_LOG: [&str; 2] = ["--setParameter", "quireLogRetainEntries=5"];

/// The id of the server log message that reports new members becoming voters.
const VOTERS_PROMOTED: i64 = 7_200_042;

const MEGABYTE: u64 = 1 << 20;

fn with_data(args: &[&str]) -> (TestReplicaSet, usize, usize) {
    let mut set = TestReplicaSet::started_with(2, args, |_| ());
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..20, 2);
    let text = "x".repeat(100_000);
    let mut writer = set.connect(primary);
    for id in 0..80 {
        // Use incompressible text, so that it shows in disk usage.
        let text: String = text.chars().enumerate().map(|(n, _)| letter(id, n)).collect();
        writer.ok("test", doc! { "insert": "large", "documents": [{ "_id": id, "text": text }] });
    }
    set.admin(primary, doc! { "fsync": 1 });
    // MongoDB requires an explicit default write concern before adding an arbiter that would change
    // the implicit default.
    let concern = doc! { "setDefaultRWConcern": 1, "defaultWriteConcern": { "w": 1 } };
    set.admin(primary, concern);
    let index = set.add_started(args);
    (set, primary, index)
}

fn letter(id: i32, index: usize) -> char {
    let mixed =
        (u64::from(id.unsigned_abs()) << 32 | index as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let mixed = (mixed ^ (mixed >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    char::from(b' ' + u8::try_from((mixed >> 40) % 90).unwrap_or(0))
}

#[test]
fn new_arbiter_receives_no_data() {
    for args in [&SHORT_LOG[..], &[]] {
        let (set, primary, index) = with_data(args);
        add(&set, primary, index, 2, &doc! { "arbiterOnly": true, "priority": 0 });
        set.wait_for_state(index, "ARBITER");
        wait_for_vote(&set, primary);
        set.insert(primary, 20..21, 2);
        assert!(bytes_of_data(&set, primary) > 4 * MEGABYTE);
        let bytes = bytes_of_data(&set, index);
        assert!(bytes < MEGABYTE, "an arbiter has {bytes} bytes: {args:?}");
    }
}

#[test]
fn former_arbiter_gets_full_initial_sync() {
    let (mut set, primary, index) = with_data(&SHORT_LOG);
    add(&set, primary, index, 2, &doc! { "arbiterOnly": true, "priority": 0 });
    set.wait_for_state(index, "ARBITER");
    wait_for_vote(&set, primary);
    set.insert(primary, 20..30, 2);
    remove(&set, primary, index);
    set.wait_until("the arbiter is removed", |set| !set.hello(index).contains_key("hosts"));
    set.insert(primary, 30..32, 2);
    set.kill(index);
    set.start(index);
    add(&set, primary, index, 3, &doc! { "priority": 0 });
    set.wait_for_state(index, "SECONDARY");
    set.insert(primary, 32..33, 3);
    set.wait_for_count(index, 33);
    let hash = |index: usize| {
        let reply = set.connect(index).ok("test", doc! { "dbHash": 1 });
        reply.get_str("md5").expect("a hash").to_owned()
    };
    assert_eq!(hash(index), hash(primary), "the former arbiter has all data");
}

#[test]
fn arbiter_survives_restart_without_data() {
    let (mut set, primary, index) = with_data(&SHORT_LOG);
    add(&set, primary, index, 2, &doc! { "arbiterOnly": true, "priority": 0 });
    set.wait_for_state(index, "ARBITER");
    wait_for_vote(&set, primary);
    set.insert(primary, 20..30, 2);
    set.kill(index);
    set.start(index);
    set.wait_for_state(index, "ARBITER");
    // With the secondary down, the primary depends on the arbiter's vote.
    set.kill(1 - primary);
    set.wait_until("the primary leads by the arbiter's vote", |set| {
        let command = doc! { "insert": "kept", "documents": [{ "_id": 30 }] };
        set.connect(primary).command("test", command).is_ok_and(|reply| reply.contains_key("n"))
    });
    assert_eq!(set.count_on(primary), 31);
    assert!(bytes_of_data(&set, index) < MEGABYTE);
}

#[test]
fn arbiter_votes_but_never_leads() {
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 2, doc! { "arbiterOnly": true });
    });
    let primary = set.primary();
    set.wait_for_state(2, "ARBITER");
    let other = 1 - primary;
    set.wait_for_state(other, "SECONDARY");
    set.insert(primary, 0..5, 2);
    assert_eq!(set.count_on(2), -1, "an arbiter answers no reads");
    let hello = set.hello(2);
    assert_eq!(hello.get_bool("arbiterOnly").ok(), Some(true), "{hello}");
    let listed = set.hello(primary);
    assert_eq!(listed.get_array("arbiters").map(|found| found.len()).ok(), Some(1), "{listed}");

    set.kill(primary);
    set.wait_for_state(other, "PRIMARY");
    assert_eq!(set.count_on(other), 5);
    let command = doc! {
        "insert": "kept", "documents": [{ "_id": 5 }],
        "writeConcern": { "w": 2, "wtimeout": 300 },
    };
    let (code, _) = set.connect(other).fails("test", command);
    assert_eq!(code, 64, "an arbiter acknowledges nothing");
}

#[test]
fn delayed_member_applies_writes_late() {
    let set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 2, doc! { "priority": 0, "hidden": true, "secondaryDelaySecs": 8 });
    });
    let primary = set.wait_until_healthy();
    let begun = Instant::now();
    set.insert(primary, 0..1, 2);
    assert!(begun.elapsed() < Duration::from_secs(7), "the delay must not affect other members");
    assert_ne!(set.count_on(2), 1);
    set.wait_for_count(2, 1);
    assert!(
        begun.elapsed() >= Duration::from_secs(7),
        "the write appeared after {:?}",
        begun.elapsed()
    );
}

#[test]
fn delayed_member_acknowledges_majority_before_applying() {
    // `secondaryDelaySecs` is longer than the test, so the delayed member applies nothing.
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 2, doc! { "priority": 0, "hidden": true, "secondaryDelaySecs": 60 });
    });
    let primary = set.wait_until_healthy();
    set.kill(1 - primary);
    for id in 0..3 {
        let concern = doc! { "w": "majority", "wtimeout": 50_000 };
        let document = doc! { "_id": id };
        let command = doc! { "insert": "kept", "documents": [document], "writeConcern": concern };
        set.connect(primary).ok("test", command);
    }
    assert_eq!(set.count_on(2), 0, "the delayed member applied the writes early");
    set.start(1 - primary);
    set.wait_for_state(1 - primary, "SECONDARY");
    set.wait_for_count(1 - primary, 3);
}

fn delayed_by_an_hour() -> Document {
    doc! { "priority": 0, "hidden": true, "secondaryDelaySecs": 3_600 }
}

#[test]
fn delayed_member_keeps_its_delay_across_restarts() {
    let mut set =
        TestReplicaSet::started_with(3, &[], |config| with_member(config, 2, delayed_by_an_hour()));
    let primary = set.wait_until_healthy();
    set.kill(1 - primary);
    for id in 0..5 {
        set.insert(primary, id..id + 1, 1);
    }

    // After a crash, the configuration is only in the log. After a shutdown, it is in the data.
    set.kill(2);
    for _ in 0..2 {
        set.start(2);
        set.wait_for_state(2, "SECONDARY");
        assert_eq!(set.count_on(2), 0);
        set.stop(2);
    }
}

#[test]
fn delayed_member_does_not_stand_without_need() {
    let set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 2, delayed_by_an_hour());
    });
    set.insert(set.wait_until_healthy(), 0..5, 2);

    // The frozen members would vote for the delayed one, but need nothing from it.
    let primary = set.primary();
    set.admin(1 - primary, doc! { "replSetFreeze": 600 });
    set.admin(
        primary,
        doc! { "replSetStepDown": 600, "secondaryCatchUpPeriodSecs": 1, "force": true },
    );
    std::thread::sleep(Duration::from_secs(18));

    assert_eq!(set.count_on(2), 0);
}

#[test]
fn delayed_member_with_a_long_backlog_becomes_a_voter() {
    let set =
        TestReplicaSet::started_with(3, &[], |config| with_member(config, 2, delayed_by_an_hour()));
    let primary = set.wait_until_healthy();
    for id in 0..1_100 {
        set.insert(primary, id..id + 1, 1);
    }

    set.admin(primary, doc! { "replSetReconfig": set.config(primary), "force": true });
    set.wait_until_all_vote();
}

/// Lets member 2 acknowledge a write that the electable secondary lacks, and then freezes the primary.
fn check_handover_after_silent_failure(set: &mut TestReplicaSet, primary: usize) {
    let secondary = 1 - primary;
    set.kill(secondary);
    set.insert(primary, 1..2, 1);
    set.pause(primary);

    set.start(secondary);
    set.wait_for_state(secondary, "PRIMARY");
    assert_eq!(set.count_on(secondary), 2);
}

#[test]
fn unelectable_member_hands_over_after_a_silent_failure() {
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 2, doc! { "priority": 0 })
    });
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..1, 3);

    check_handover_after_silent_failure(&mut set, primary);
}

#[test]
fn delayed_member_hands_over_to_a_replaced_member() {
    let mut set =
        TestReplicaSet::started_with(3, &[], |config| with_member(config, 2, delayed_by_an_hour()));
    let primary = set.wait_until_healthy();
    let secondary = 1 - primary;
    set.insert(primary, 0..1, 2);

    set.kill(secondary);
    set.wipe(secondary);
    set.start(secondary);
    set.wait_for_count(secondary, 1);
    set.wait_for_state(secondary, "SECONDARY");
    set.wait_until_all_vote();

    check_handover_after_silent_failure(&mut set, primary);
}

#[test]
fn non_voting_members_do_not_count_for_majority() {
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 1, doc! { "votes": 0, "priority": 0 });
        with_member(config, 2, doc! { "votes": 0, "priority": 0 });
    });
    set.wait_until_healthy();
    set.insert(0, 0..4, 3);
    set.kill(1);
    set.kill(2);
    let command = doc! {
        "insert": "kept", "documents": [{ "_id": 5 }], "writeConcern": { "w": "majority" },
    };
    set.connect(0).ok("test", command);
}

#[test]
fn forced_non_voter_hands_over_to_replaced_voters() {
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 2, doc! { "votes": 0, "priority": 0 });
    });
    set.insert(set.wait_until_healthy(), 0..5, 3);
    for voter in 0..2 {
        set.kill(voter);
        set.wipe(voter);
    }

    set.admin(2, doc! { "replSetReconfig": set.config(2), "force": true });
    set.start(0);
    set.start(1);
    assert_eq!(set.count_on(set.primary()), 5);
}

#[test]
fn locked_secondary_is_not_elected() {
    let mut set = TestReplicaSet::started_with(3, &[], |config| {
        with_member(config, 0, doc! { "priority": 3 });
        with_member(config, 1, doc! { "priority": 2 });
    });
    set.wait_for_state(0, "PRIMARY");
    set.admin(1, doc! { "fsync": 1, "lock": true });
    std::thread::sleep(Duration::from_secs(1));
    set.insert(0, 0..5, 3);

    set.kill(0);
    assert_eq!(set.primary(), 2);

    set.admin(1, doc! { "fsyncUnlock": 1 });
    set.wait_for_state(1, "PRIMARY");
}

#[test]
fn delayed_member_with_an_unapplied_membership_change_can_be_forced() {
    let mut set =
        TestReplicaSet::started_with(3, &[], |config| with_member(config, 2, delayed_by_an_hour()));
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..1, 2);
    set.kill(1 - primary);
    let reply = set.reconfigure(primary, |config| {
        with_member(config, 1 - primary as i32, doc! { "votes": 0, "priority": 0 });
    });
    assert_eq!(quire_harness::failure(&reply), None);
    set.insert(primary, 1..2, 1);
    set.kill(primary);

    let mut config = set.config(2);
    config.insert("members", vec![doc! { "_id": 2, "host": set.host(2) }]);
    set.admin(2, doc! { "replSetReconfig": config, "force": true });
    assert_eq!(set.count_on(set.primary()), 2);
}

#[test]
fn leading_arbiter_hands_over_to_a_member_that_can_send_a_snapshot() {
    for unelectable in [doc! { "priority": 0 }, delayed_by_an_hour()] {
        let mut set = TestReplicaSet::started_with(3, &[], |config| {
            with_member(config, 1, doc! { "arbiterOnly": true, "priority": 0 });
            with_member(config, 2, unelectable);
        });
        set.wait_until_all_vote();
        set.kill(2);
        set.insert(0, 0..5, 1);

        set.kill(0);
        set.wipe(0);
        set.start(0);
        set.start(2);
        set.wait_for_state(0, "PRIMARY");
        assert_eq!(set.count_on(0), 5);
    }
}
