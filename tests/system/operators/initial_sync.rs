//! Tests of initial sync by Raft snapshot: progress reporting and interrupted transfers.
//!
//! Log retention is short, so a new member needs a snapshot. A fail point slows the transfer down
//! until the test has observed or interrupted it.

use super::write_load::while_writing;
use quire_bson::{Document, doc};
use quire_harness::{TestReplicaSet, members_of};

const DOCUMENTS: i32 = 400;
const FILLER_BYTES: usize = 100_000;

/// Ids of the log messages for the start and end of a snapshot transfer.
const SNAPSHOT_STARTED: i64 = 7_200_010;
const SNAPSHOT_COMPLETE: i64 = 7_200_014;

/// Member states.
const SECONDARY: i32 = 2;
const STARTUP2: i32 = 5;

const ARGS: [&str; 2] =
    ["--setParameter=quireLogRetainEntries=5", "--setParameter=enableTestCommands=1"];

fn filled(count: usize) -> TestReplicaSet {
    let set = TestReplicaSet::started_with(count, &ARGS, |_| ());
    let primary = set.wait_until_healthy();
    let mut connection = set.connect(primary);
    let filler = "x".repeat(FILLER_BYTES);
    for first in (0..DOCUMENTS).step_by(20) {
        let documents: Vec<Document> =
            (first..first + 20).map(|id| doc! { "_id": id, "filler": filler.clone() }).collect();
        connection.ok("test", doc! { "insert": "kept", "documents": documents });
    }
    for slot in set.running() {
        set.wait_for_count(slot, DOCUMENTS);
        set.admin(slot, doc! { "fsync": 1 });
    }
    set
}

/// Turns the delay of the snapshot chunks that a member sends on or off.
fn set_chunk_delay(set: &TestReplicaSet, sender: usize, mode: &str) {
    let data = doc! { "action": "delay", "delayMS": 300, "direction": "out", "kinds": ["copy"] };
    set.admin(
        sender,
        doc! { "configureFailPoint": "quirePeerTraffic", "mode": mode, "data": data },
    );
}

/// Adds a non-voting member, to which the primary sends a snapshot slowly.
fn add(set: &mut TestReplicaSet) -> usize {
    let primary = set.primary();
    set_chunk_delay(set, primary, "alwaysOn");

    let new = set.add_started(&ARGS);
    let host = set.host(new);
    let reply = set.reconfigure(primary, |config| {
        let mut members = members_of(config);
        members.push(doc! { "_id": 9, "host": host, "votes": 0, "priority": 0 });
        config.insert("members", members);
    });
    assert_eq!(reply.get_f64("ok").ok(), Some(1.0), "{reply}");
    new
}

fn has_logged(set: &TestReplicaSet, slot: usize, id: i64) -> bool {
    let mark = format!("\"id\":{id},");
    set.daemon(slot).log().lines().iter().any(|line| line.contains(&mark))
}

fn bytes_copied(set: &TestReplicaSet, slot: usize) -> Option<i64> {
    let status = set.connect(slot).reply("admin", doc! { "replSetGetStatus": 1 });
    let progress = status.get_document("initialSyncStatus").ok()?;
    assert!(matches!(status.get_i32("myState"), Ok(STARTUP2 | SECONDARY)), "{status}");
    progress.get_i64("approxTotalBytesCopied").ok()
}

fn pause_during_snapshot(set: &mut TestReplicaSet, receiver: usize) {
    set.daemon(receiver).logged(SNAPSHOT_STARTED);
    set.wait_until("some chunks have arrived", |set| bytes_copied(set, receiver) > Some(0));
    set.pause(receiver);
    assert!(
        !has_logged(set, receiver, SNAPSHOT_COMPLETE),
        "the snapshot transfer finished before it could be interrupted"
    );
}

#[test]
fn initial_sync_reports_progress_under_writes() {
    let mut set = filled(1);
    let mut new = 0;
    let mut shown: Vec<i64> = Vec::new();
    let written = while_writing(&mut set, DOCUMENTS, |set| {
        new = add(set);
        set.wait_until("the reported progress increases", |set| {
            shown.extend(bytes_copied(set, new));
            shown.dedup();
            shown.iter().filter(|bytes| **bytes > 0).count() >= 2
        });

        set_chunk_delay(set, 0, "off");
        set.wait_until("the snapshot transfer completes", |set| {
            shown.extend(bytes_copied(set, new));
            has_logged(set, new, SNAPSHOT_COMPLETE)
        });
        set.wait_for_state(new, "SECONDARY");
    });
    assert!(shown.is_sorted(), "{shown:?}");

    assert!(written > DOCUMENTS);
    set.wait_for_count(new, written);
    set.wait_until_equal();
}

#[test]
fn initial_sync_restarts_after_receiver_crash() {
    let mut set = filled(1);
    let mut new = 0;
    let written = while_writing(&mut set, DOCUMENTS, |set| {
        new = add(set);
        for _ in 0..2 {
            pause_during_snapshot(set, new);
            set.kill(new);
            set.start(new);
        }
        set_chunk_delay(set, 0, "off");
        set.wait_for_state(new, "SECONDARY");
    });
    set.daemon(new).logged(SNAPSHOT_COMPLETE);
    set.wait_for_count(new, written);
    set.wait_until_equal();
}

#[test]
fn initial_sync_restarts_after_sender_crash() {
    let mut set = filled(3);
    let sender = set.primary();
    let new = add(&mut set);
    pause_during_snapshot(&mut set, new);
    set.kill(sender);
    set.resume(new);
    // The new primary accepts writes and sends a Raft snapshot to the new member.
    let next = set.primary();
    set.insert(next, DOCUMENTS..DOCUMENTS + 10, 2);
    set.daemon(new).logged(SNAPSHOT_COMPLETE);
    set.start(sender);
    for slot in [new, sender] {
        set.wait_for_state(slot, "SECONDARY");
        set.wait_for_count(slot, DOCUMENTS + 10);
    }
    set.wait_until_equal();
}
