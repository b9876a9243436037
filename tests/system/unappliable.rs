//! Tests of log entries that do not match a server's data. They cover resynchronisation and the
//! documented recovery procedure "A log entry cannot be applied". The entries are forged in the
//! logs of stopped servers.

use crate::FreshServer;
use crate::operators::key_file_auth::key_file;
use quire_bson::{Document, doc};
use quire_documents::{CollectionId, Effect, Effects};
use quire_harness::{DaemonLaunch, TestLogin, TestReplicaSet, members_of};
use quire_log::{
    DiskFiles, Entry, EntryKind, HardState, LogIndex, LogStore, SEGMENT_BYTES, SegmentLog,
    Timestamp,
};
use std::path::Path;
use std::sync::Arc;

const CANNOT_APPLY: i64 = 7_200_310;
const KEY: &str = "c2VjcmV0IG9mIHRoZSBzZXQ=";

fn open_log(data: &Path) -> SegmentLog {
    let files = DiskFiles::open(&data.join("log")).expect("the log's directory");
    SegmentLog::open(Arc::new(files), SEGMENT_BYTES).expect("the log")
}

fn entries(log: &SegmentLog) -> Vec<Entry> {
    log.read(log.first_index().0..=log.last_index().0, usize::MAX).expect("readable")
}

/// Appends a forged entry to a stopped server's log, in the last term, and returns its index.
fn forge(log: &SegmentLog, effect: Effect) -> LogIndex {
    let last = entries(log).pop().expect("an entry");
    let payload = Effects { effects: vec![effect], ..Effects::default() }.encode();
    let (index, timestamp) = (last.index.next(), last.timestamp.next());
    let entry = Entry { index, timestamp, kind: EntryKind::Effects, payload, ..last };
    log.append(&[entry], Some(log.hard_state())).expect("appended");
    index
}

fn poison() -> Effect {
    Effect::DropCollection { id: CollectionId(999_999) }
}

fn deletion(log: &SegmentLog) -> Effect {
    let decoded = entries(log).into_iter().filter_map(|entry| Effects::decode(&entry.payload).ok());
    let inserts = decoded.flat_map(|content| content.effects).filter_map(|effect| match effect {
        Effect::InsertRow { collection, revision, doc, .. } if doc.as_raw().get("n").is_some() => {
            Some((collection, revision))
        }
        _ => None,
    });
    let (collection, inserted_at) = inserts.last().expect("an insert");
    let row_key = inserted_at.0.to_be_bytes().to_vec();
    Effect::DeleteRow { collection, row_key, revision: Timestamp::ZERO, id: None, before: None }
}

fn insert_large() -> Document {
    doc! { "insert": "kept", "documents": [{ "_id": 0, "n": 0, "text": "x".repeat(10_000) }] }
}

fn discard(data: &Path, first: LogIndex) -> quire_harness::FinishedProcess {
    DaemonLaunch::on(data).with(&["--repair", "--discardLogFrom", &first.to_string()]).finish()
}

#[test]
fn diverged_member_resynchronises() {
    // A periodic no-op could take the index of the forged entry.
    let mut set =
        TestReplicaSet::started_with(3, &["--setParameter=writePeriodicNoops=false"], |_| ());
    let primary = set.wait_until_healthy();
    set.wait_until_all_vote();
    let mut insert = insert_large();
    insert.insert("writeConcern", doc! { "w": 3 });
    set.connect(primary).ok("test", insert);
    let diverged = set.secondaries()[0];
    set.stop(diverged);
    // Forge a log entry with the same index and term as the primary's next entry, so that the
    // member mistakes it for that entry.
    let log = open_log(set.data(diverged));
    forge(&log, deletion(&log));
    drop(log);
    set.insert(primary, 1..2, 2);
    let update =
        doc! { "update": "kept", "updates": [{ "q": { "_id": 0 }, "u": { "$inc": { "n": 1 } } }] };
    set.connect(primary).ok("test", update);

    set.start(diverged);
    let line = set.daemon(diverged).logged(CANNOT_APPLY);
    assert!(line.to_string().contains("of test.kept is missing"), "{line}");
    set.wait_for_count(diverged, 2);
    set.wait_for_state(diverged, "SECONDARY");
    set.insert(set.primary(), 2..3, 3);
    set.wait_until_equal();
}

#[test]
fn documented_procedure_recovers_set_from_unappliable_entry() {
    let directory = crate::directory();
    let key = key_file(directory.path(), "key", KEY);
    let mut set = TestReplicaSet::uninitiated(3, &["--keyFile", key.to_str().expect("UTF-8")]);
    set.log_in(TestLogin::of_member(KEY));
    set.initiate(|_| ());
    let primary = set.wait_until_healthy();
    set.wait_until_all_vote();
    set.insert(primary, 0..10, 3);
    let others = set.secondaries();
    for member in [others[0], others[1], primary] {
        set.kill(member);
    }
    let poisoned = forge(&open_log(set.data(primary)), poison());
    for member in [primary, others[0]] {
        set.start(member);
    }
    for member in [primary, others[0]] {
        set.daemon(member).logged(CANNOT_APPLY);
        set.wait_for_state(member, "RECOVERING");
        let status = set.admin(member, doc! { "replSetGetStatus": 1 });
        assert!(status.to_string().contains(&format!("entry {poisoned}: ")), "{status}");
        assert_eq!(set.count_on(member), -1, "it must not serve reads");
    }

    for member in [primary, others[0]] {
        set.stop(member);
    }
    // Discard the faulty entry on the stopped member that did not write it.
    let chosen = others[0];
    let finished = discard(set.data(chosen), poisoned);
    assert_eq!(finished.code, Some(0), "{finished:#?}");
    set.start(chosen);
    set.wait_until("it has loaded its configuration", |set| {
        set.hello(chosen).contains_key("hosts")
    });
    let mut config = set.config(chosen);
    let all = members_of(&config);
    let mut members = vec![all[chosen].clone()];
    config.insert("members", members.clone());
    set.admin(chosen, doc! { "replSetReconfig": config, "force": true });
    set.wait_for_state(chosen, "PRIMARY");
    for member in [primary, others[1]] {
        set.wipe(member);
        set.start(member);
        members.push(all[member].clone());
        set.reconfigure(chosen, |config| _ = config.insert("members", members.clone()));
        set.wait_for_count(member, 10);
        set.wait_until_all_vote();
    }
    set.insert(set.primary(), 10..11, 3);
    set.wait_until_equal();
}

#[test]
fn standalone_starts_only_after_entry_is_discarded() {
    let FreshServer { daemon, directory } = FreshServer::start();
    let data = directory.path();
    daemon.connect().ok("test", insert_large());
    daemon.kill();
    let log = open_log(data);
    let poisoned = forge(&log, poison());
    forge(&log, deletion(&log));
    drop(log);
    for flags in [&[][..], &["--repair"]] {
        let finished = DaemonLaunch::on(data).with(flags).finish();
        assert_eq!(finished.code, Some(100), "{finished:#?}");
        assert!(finished.stderr.contains(&format!("entry {poisoned}: ")), "{finished:#?}");
        assert!(finished.stderr.contains("--discardLogFrom"), "{finished:#?}");
    }
    let position = std::fs::read_to_string(data.join("repair.position")).expect("the position");
    assert_eq!(position.trim(), poisoned.to_string());
    let finished = discard(data, LogIndex(poisoned.0 + 100));
    assert!(finished.stderr.contains("Nothing was changed"), "{finished:#?}");

    let finished = discard(data, poisoned);
    assert_eq!(finished.code, Some(0), "{finished:#?}");
    assert_eq!(crate::listing(&data.join("discarded")).len(), 1);
    let daemon = DaemonLaunch::on(data).start();
    let mut connection = daemon.connect();
    connection.ok("test", doc! { "insert": "kept", "documents": [{ "_id": 1 }] });
    assert_eq!(connection.ok("test", doc! { "count": "kept" }).get_i32("n").ok(), Some(2));
}

#[test]
fn single_member_exits_on_unappliable_entry() {
    let mut set = TestReplicaSet::started(1);
    set.insert(set.wait_until_healthy(), 0..1, 1);
    set.stop(0);
    let log = open_log(set.data(0));
    let poisoned = forge(&log, poison());
    log.append(&[], Some(HardState { commit: poisoned, ..log.hard_state() })).expect("committed");
    drop(log);
    let finished = set.launch(0).finish();
    assert_eq!(finished.code, Some(14), "{finished:#?}");
    assert!(finished.stderr.contains(&format!("entry {poisoned}: ")), "{finished:#?}");
}
