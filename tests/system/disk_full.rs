//! Disk-full tests: writes are rejected, reads continue, no acknowledged write is lost, and writes
//! resume without a restart once space is freed.
//!
//! These tests mount a tmpfs, which requires root; otherwise they report a skip.

use crate::admin::address_of;
use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_harness::{
    Connection, Daemon, DaemonLaunch, Random, SmallDisk, failure, get, not_tested_without,
};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const OUT_OF_DISK_SPACE: i32 = 14031;
/// Ids of the server log messages for "disk full" and "space available again".
const FULL: i64 = 7_100_010;
const SPACE_AGAIN: i64 = 7_100_011;

const DATABASE: &str = "small";
const MEGABYTES: u32 = 160;
/// The free space left after the test fills the disk. It is less than the server keeps in reserve.
const LEFT_BYTES: u64 = 4 << 20;
/// Size of a log segment. The first segment of a new log is smaller.
const SEGMENT_BYTES: u64 = 16 << 20;

fn small_disk() -> Option<SmallDisk> {
    match SmallDisk::mount(MEGABYTES) {
        Ok(disk) => Some(disk),
        Err(error) => {
            not_tested_without("mounts", error);
            None
        }
    }
}

fn start(disk: &SmallDisk) -> Daemon {
    let data = disk.path().join("db");
    if !data.exists() {
        std::fs::create_dir(&data).expect("made");
    }
    DaemonLaunch::on(&data).with(&["--httpPort", "0"]).start()
}

/// Waits until the next log segment is preallocated, so that free space is stable.
fn wait_until_preallocated(disk: &SmallDisk) {
    let since = Instant::now();
    let is_whole = |path: PathBuf| path.metadata().is_ok_and(|file| file.len() == SEGMENT_BYTES);
    loop {
        let files = std::fs::read_dir(disk.path().join("db/log")).expect("readable");
        let whole = files.filter(|file| file.as_ref().is_ok_and(|file| is_whole(file.path())));
        if whole.count() == 1 {
            return;
        }
        assert!(since.elapsed() < quire_harness::HANG_TIMEOUT, "no log segment was preallocated");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns an incompressible document.
fn bulky(id: i32, random: &mut Random) -> Document {
    let bytes = random.bytes(64 << 10);
    doc! { "_id": id, "bulk": Binary { subtype: BinarySubtype::Generic, bytes } }
}

fn insert(connection: &mut Connection, document: Document) -> Result<(), (i32, String)> {
    let reply = connection.reply(DATABASE, doc! { "insert": "c", "documents": [document] });
    failure(&reply).map_or(Ok(()), Err)
}

fn assert_ids(connection: &mut Connection, ids: &[i32]) {
    let find = doc! { "find": "c", "sort": { "_id": 1 }, "projection": { "_id": 1 } };
    let found = connection.documents(DATABASE, find);
    let found: Vec<i32> = found.iter().map(|d| d.get_i32("_id").expect("a number")).collect();
    assert_eq!(found, ids);
}

#[test]
fn writes_resume_after_space_is_freed() {
    let Some(disk) = small_disk() else { return };
    let daemon = start(&disk);
    let mut random = Random::new(1);
    let mut connection = daemon.connect();
    insert(&mut connection, bulky(1, &mut random)).expect("there is space");

    wait_until_preallocated(&disk);
    let ballast = disk.fill_to(LEFT_BYTES).expect("there is space");
    let before = daemon.log().len();
    daemon.logged(FULL);
    let (code, message) = insert(&mut connection, bulky(2, &mut random)).expect_err("no space");
    assert_eq!(code, OUT_OF_DISK_SPACE, "{message}");
    let update = doc! { "q": { "_id": 1 }, "u": { "$set": { "more": 1 } } };
    let update = doc! { "update": "c", "updates": [update] };
    assert_eq!(connection.fails(DATABASE, update).0, OUT_OF_DISK_SPACE);
    let create = doc! { "create": "other" };
    assert_eq!(connection.fails(DATABASE, create).0, OUT_OF_DISK_SPACE);
    assert_ids(&mut connection, &[1]);
    let status = |path| get(address_of(&daemon), "GET", path).status;
    assert_eq!(["/healthz", "/livez", "/readyz"].map(status), [503, 200, 200]);

    std::fs::remove_file(ballast).expect("ours");
    daemon.logged_since(SPACE_AGAIN, before);
    insert(&mut connection, bulky(2, &mut random)).expect("space is back");
    assert_ids(&mut connection, &[1, 2]);
    assert_eq!(status("/healthz"), 200);
    assert_eq!(daemon.stop(), Some(0));
}

/// RocksDB would pause for a second for each of these commands' flushes before it resumed.
#[test]
fn commands_that_fail_on_a_full_disk_do_not_delay_recovery() {
    let Some(disk) = small_disk() else { return };
    let daemon = start(&disk);
    let mut random = Random::new(5);
    let mut connection = daemon.connect();
    wait_until_preallocated(&disk);
    insert(&mut connection, bulky(1, &mut random)).expect("there is space");

    disk.fill_to(0).expect("ours");
    for _ in 0..2 * quire_harness::HANG_TIMEOUT.as_secs() {
        assert_eq!(connection.fails(DATABASE, doc! { "compact": "c" }).0, OUT_OF_DISK_SPACE);
    }
    disk.resize(4 * MEGABYTES).expect("mounted by us");

    let since = Instant::now();
    while let Some(error) = failure(&connection.reply("admin", doc! { "fsync": 1 })) {
        assert!(since.elapsed() < quire_harness::HANG_TIMEOUT, "flushes still fail: {error:?}");
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_ids(&mut connection, &[1]);
    assert_eq!(daemon.stop(), Some(0));
}

#[test]
fn full_disk_loses_no_acknowledged_writes() {
    let Some(disk) = small_disk() else { return };
    let mut daemon = start(&disk);
    let mut random = Random::new(2);
    let mut connection = daemon.connect();
    let mut acknowledged = Vec::new();
    for id in 0.. {
        match insert(&mut connection, bulky(id, &mut random)) {
            Ok(()) => acknowledged.push(id),
            Err((code, message)) => {
                assert_eq!(code, OUT_OF_DISK_SPACE, "{message}");
                break;
            }
        }
    }
    eprintln!("{} documents of 64 KiB fit on {MEGABYTES} MB", acknowledged.len());
    assert!(acknowledged.len() > 100, "the disk was full too early: {acknowledged:?}");
    assert_ids(&mut connection, &acknowledged);
    daemon.assert_healthy("a full disk");

    // Also fill the disk space that the server keeps in reserve, so that unflushed writes stay in
    // the log.
    disk.fill_to(LEFT_BYTES).expect("ours");
    // All data must survive both a clean shutdown and a crash.
    assert_eq!(daemon.stop(), Some(0));
    let daemon = start(&disk);
    daemon.logged(FULL);
    assert_ids(&mut daemon.connect(), &acknowledged);
    daemon.kill();
    let daemon = start(&disk);
    let mut connection = daemon.connect();
    assert_ids(&mut connection, &acknowledged);
    daemon.logged(FULL);
    let rejected = insert(&mut connection, bulky(-1, &mut random));
    assert_eq!(rejected.expect_err("still full").0, OUT_OF_DISK_SPACE);

    disk.resize(4 * MEGABYTES).expect("mounted by us");
    daemon.logged(SPACE_AGAIN);
    insert(&mut connection, bulky(-1, &mut random)).expect("space is back");
    acknowledged.insert(0, -1);
    assert_ids(&mut connection, &acknowledged);
    let report = connection.ok(DATABASE, doc! { "validate": "c", "full": true });
    assert_eq!(report.get_bool("valid").ok(), Some(true), "{report}");
    assert_eq!(daemon.stop(), Some(0));
}

#[test]
fn drop_on_full_disk_frees_space() {
    let Some(disk) = small_disk() else { return };
    let daemon = start(&disk);
    let mut random = Random::new(3);
    let mut connection = daemon.connect();
    let rejected = (0..).find_map(|id| insert(&mut connection, bulky(id, &mut random)).err());
    assert_eq!(rejected.map(|(code, _)| code), Some(OUT_OF_DISK_SPACE));
    let before = daemon.log().len();
    let delete = doc! { "delete": "c", "deletes": [{ "q": { "_id": 0 }, "limit": 1 }] };
    assert_eq!(connection.ok(DATABASE, delete).get_i32("n").ok(), Some(1));
    connection.ok(DATABASE, doc! { "drop": "c" });
    daemon.logged_since(SPACE_AGAIN, before);

    // Until the dropped data is reclaimed, flushes can move the free space across the limit and back.
    let since = Instant::now();
    while let Err((code, message)) = insert(&mut connection, bulky(0, &mut random)) {
        assert_eq!(code, OUT_OF_DISK_SPACE, "{message}");
        assert!(since.elapsed() < quire_harness::HANG_TIMEOUT, "the drop freed no space");
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(daemon.stop(), Some(0));
}

/// A primary must not step down when its data disk is full but its log disk is not.
#[test]
fn full_data_disk_does_not_cause_step_down() {
    let Some(disk) = small_disk() else { return };
    let directory = crate::directory();
    let data = disk.path().join("data");
    std::fs::create_dir(&data).expect("made");
    std::os::unix::fs::symlink(&data, directory.path().join("data")).expect("linked");
    let daemon = DaemonLaunch::on(directory.path()).start();
    let mut random = Random::new(4);
    let mut connection = daemon.connect();
    let rejected = (0..).find_map(|id| insert(&mut connection, bulky(id, &mut random)).err());
    assert_eq!(rejected.map(|(code, _)| code), Some(OUT_OF_DISK_SPACE));
    daemon.logged(FULL);
    // Also consume any space that a flush or compaction frees.
    let rejected = (1..100).find_map(|id| {
        disk.fill_to(0).expect("ours");
        insert(&mut connection, bulky(-id, &mut random)).err()
    });
    let (code, message) = rejected.expect("no space");
    assert_eq!(code, OUT_OF_DISK_SPACE, "{message}");
    let hello = connection.ok("admin", doc! { "hello": 1 });
    assert_eq!(hello.get_bool("isWritablePrimary").ok(), Some(true), "{hello}");
}
