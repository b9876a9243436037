//! A member whose disk lost acknowledged entries recovers, and the replica set loses no data.

use quire_bson::{Bson, Document, doc};
use quire_harness::{TestReplicaSet, copy_directory, not_tested_without};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Number of 1 MiB documents, enough to fill more than one log segment.
const FILLING: i32 = 18;
const FILLER_BYTES: usize = 1 << 20;

/// Number of majority-acknowledged writes that one member misses.
const WRITES: i32 = 50;

/// Returns the non-empty log segments, oldest first, each with the end offset of its data.
fn log_segments(data: &Path) -> Vec<(PathBuf, usize)> {
    let files = fs::read_dir(data.join("log")).expect("readable");
    let files = files.map(|file| file.expect("readable").path());
    let mut log_segments: Vec<(PathBuf, usize)> = files
        .filter(|path| path.is_file())
        .filter_map(|path| {
            let bytes = fs::read(&path).expect("readable");
            let end = bytes.iter().rposition(|byte| *byte != 0)?;
            Some((path, end + 1))
        })
        .collect();
    log_segments.sort();
    log_segments
}

type Damage = fn(&Path);

fn truncate_newest(data: &Path) {
    let (newest, _) = log_segments(data).pop().expect("a log");
    fs::File::options().write(true).open(newest).expect("there").set_len(0).expect("cut");
}

fn remove_newest(data: &Path) {
    fs::remove_file(log_segments(data).pop().expect("a log").0).expect("removed");
}

fn zero_the_last_sector(data: &Path) {
    let (newest, end) = log_segments(data).pop().expect("a log");
    let mut bytes = fs::read(&newest).expect("readable");
    let from = (end - 1) / 512 * 512;
    bytes[from..from + 512].fill(0);
    fs::write(newest, bytes).expect("written");
}

fn flip_a_bit(data: &Path) {
    let (newest, end) = log_segments(data).pop().expect("a log");
    let mut bytes = fs::read(&newest).expect("readable");
    bytes[end - 200] ^= 4;
    fs::write(newest, bytes).expect("written");
}

fn remove_the_log(data: &Path) {
    fs::remove_dir_all(data.join("log")).expect("removed");
}

fn own_status(set: &TestReplicaSet, place: usize) -> Option<Document> {
    let status = set.connect(place).reply("admin", doc! { "replSetGetStatus": 1 });
    let members = status.get_array("members").ok()?;
    let mut members = members.iter().filter_map(Bson::as_document);
    members.find(|member| member.get_bool("self").unwrap_or(false)).cloned()
}

fn fill(set: &TestReplicaSet, primary: usize) {
    let mut connection = set.connect(primary);
    let filler = "x".repeat(FILLER_BYTES);
    for id in 0..FILLING {
        let documents = vec![doc! { "_id": id, "filler": filler.clone() }];
        connection.ok("test", doc! { "insert": "filling", "documents": documents });
    }
}

/// Asserts that none of these members becomes primary during a wait of more than two election timeouts.
fn assert_no_primary(set: &TestReplicaSet, slots: &[usize], what: &str) {
    let since = Instant::now();
    while since.elapsed() < Duration::from_secs(7) {
        for &place in slots {
            let leads = set.hello(place).get_bool("isWritablePrimary").unwrap_or(false);
            assert!(!leads, "{what}: elected a primary that lacks acknowledged writes");
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn damaged_log_loses_no_majority_writes() {
    let damages: [(&str, Damage); 5] = [
        ("newest segment truncated", truncate_newest),
        ("newest removed", remove_newest),
        ("last sector zero", zero_the_last_sector),
        ("a bit flipped", flip_a_bit),
        ("all removed", remove_the_log),
    ];
    let mut set = TestReplicaSet::started(3);
    set.wait_until_healthy();

    // A clean shutdown flushes the configuration to the data. Without it, a member that loses its
    // whole log is as new, and has no replica set status in which to report the damage.
    (0..3).for_each(|member| assert_eq!(set.stop(member).code, Some(0)));
    (0..3).for_each(|member| set.start(member));

    let primary = set.wait_until_healthy();
    fill(&set, primary);
    let mut count = 0;
    for (what, damage) in damages {
        let primary = set.wait_until_healthy();
        let [damaged, behind] = set.secondaries()[..] else { panic!("two others") };
        set.kill(behind);
        set.insert(primary, count..count + WRITES, 2);
        count += WRITES;
        set.kill(damaged);
        set.kill(primary);
        damage(set.data(damaged));
        set.start(damaged);
        set.start(behind);
        // The damaged member and the lagging member together form a majority. Neither has the
        // acknowledged writes, so they must not elect a primary.
        set.wait_until(&format!("{what}: the damaged member reports the damage"), |set| {
            own_status(set, damaged)
                .is_some_and(|own| own.get_str("infoMessage").unwrap_or("").contains("lost part"))
        });
        assert_ne!(set.state(damaged), "SECONDARY", "{what}");
        assert_no_primary(&set, &[damaged, behind], what);
        set.start(primary);
        set.wait_until_healthy();
        for place in 0..3 {
            set.wait_for_count(place, count);
        }
        let healed = own_status(&set, damaged).expect("a status");
        assert_eq!(healed.get_str("infoMessage").ok(), Some(""), "{what}");
        set.wait_until_equal();
    }
}

#[test]
fn restored_backup_cannot_elect_stale_primary() {
    let mut set = TestReplicaSet::started(3);
    let primary = set.wait_until_healthy();
    set.insert(primary, 0..10, 3);
    let [older, behind] = set.secondaries()[..] else { panic!("two others") };
    assert_eq!(set.stop(older).code, Some(0));
    let place = tempfile::tempdir().expect("a directory");
    let backup = place.path().join("copy");
    copy_directory(set.data(older), &backup);
    if fs::metadata(backup.join("log.acknowledged")).expect("a note").created().is_err() {
        return not_tested_without("birth-times", "the file system does not report creation times");
    }
    set.start(older);
    set.wait_until_healthy();
    set.kill(behind);
    set.insert(primary, 10..60, 2);
    set.kill(older);
    set.kill(primary);
    set.wipe(older);
    copy_directory(&backup, set.data(older));
    set.start(older);
    set.start(behind);
    assert_no_primary(&set, &[older, behind], "an older copy");
    assert_eq!(set.state(older), "RECOVERING");

    set.start(primary);
    set.wait_until_healthy();
    for place in 0..3 {
        set.wait_for_count(place, 60);
    }
}

#[test]
fn lost_log_prevents_automatic_initiation() {
    let mut set = TestReplicaSet::started(1);
    set.insert(0, 0..10, 1);
    set.kill(0);
    remove_the_log(set.data(0));
    fs::remove_dir_all(set.data(0).join("data")).expect("removed");

    set.set_extra_args(0, &["--replSetInitiate".to_owned(), set.host(0)]);
    for _ in 0..2 {
        set.start(0);
        set.daemon(0).logged(7_200_052);
        assert!(set.hello(0).get("setName").is_none());
        set.kill(0);
    }
}
