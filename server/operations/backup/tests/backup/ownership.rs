//! Tests that only one cluster, and one leader within it, can write to a backup destination.

use crate::fixture::{MemoryDestination, TestMember};
use quire_backup::BackupState::{Archiving, Conflict};
use quire_backup::RestoreTarget::{ClusterTime, Latest};
use quire_log::Term;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The first Raft term after a forced reconfiguration. A term's high bits count such
/// reconfigurations.
const FORCED_TERM: Term = Term(1 << 24);

/// Starts member 1 as the leader of the replica set {1, 2}, and lets it take its first base backup.
fn start_leader(destination: &MemoryDestination) -> TestMember {
    let mut member = TestMember::new(destination, 1);
    member.members = vec![1, 2];
    member.run(1);
    member
}

#[test]
fn second_cluster_writes_nothing_until_it_takes_over() {
    let destination = MemoryDestination::default();
    let first = start_leader(&destination);
    let before_takeover = first.insert(1);
    first.run(1);

    let second = TestMember::new(&destination, 7);
    let objects = destination.bucket.objects();
    assert_eq!(second.run(100).state, Conflict);
    assert_eq!(destination.bucket.objects(), objects);

    second.take_over();
    assert_eq!(first.run(100).state, Conflict);
    assert_eq!(destination.restore(Latest).unwrap(), second.hash());
    destination.assert_restores(before_takeover);
}

#[test]
fn clone_never_displaces_the_original() {
    for (original_writes, clone_writes) in [(0, 0), (0, 5), (1, 5), (5, 0)] {
        let destination = MemoryDestination::default();
        let original = start_leader(&destination);
        let clone = original.copy(&destination, 1);

        for _ in 0..5 {
            original.insert(original_writes);
            clone.insert(clone_writes);
            assert_eq!(original.run(1).state, Archiving);
            clone.run(1);
        }

        // The clone must remember the conflict after it purges its log and the original stops.
        clone.insert(50);
        clone.purge_log();
        assert_eq!(clone.run(100).state, Conflict, "{original_writes}, {clone_writes}");
        assert_eq!(destination.restore(Latest).unwrap(), original.hash());
    }
}

#[test]
fn restart_after_a_crash_continues_without_a_gap() {
    let destination = MemoryDestination::default();
    let crashed = start_leader(&destination);
    crashed.insert(3);

    let restarted = crashed.copy(&destination, 1);
    let status = restarted.run(4);

    assert_eq!(status.state, Archiving);
    assert_eq!(status.gaps, 0);
    assert_eq!(status.lag_millis, 0);
}

#[test]
fn forced_reconfiguration_starts_a_timeline() {
    // The old leader archives writes that the surviving member never receives.
    let destination = MemoryDestination::default();
    let lost = start_leader(&destination);
    let mut survivor = lost.copy(&destination, 2);
    let discarded = lost.insert(3);
    lost.run(1);

    survivor.term = FORCED_TERM;
    survivor.members = vec![2];
    survivor.insert(1);

    assert_eq!(survivor.run(4).state, Archiving);
    assert_eq!(destination.restore(Latest).unwrap(), survivor.hash());
    destination.assert_restores(discarded);
}

/// Interrupts the old leader before each of its bucket requests in turn, lets a new leader claim
/// the backup, and then lets the old leader continue.
#[test]
fn deposed_leader_damages_nothing() {
    for interrupted_request in 0.. {
        let destination = MemoryDestination::default();
        let first = start_leader(&destination);
        for _ in 0..2 {
            first.insert(4);
            first.run(1);
        }
        first.insert(4);

        let mut successor = first.copy(&destination, 1);
        successor.term = Term(3);
        let successor = Arc::new(successor);

        // Use the fault injection hook to run the new leader in the middle of the old leader's
        // work.
        let requests = Arc::new(AtomicUsize::new(0));
        let bucket = destination.bucket.with_faults({
            let successor = successor.clone();
            let requests = requests.clone();
            move || {
                let request = requests.fetch_add(1, Ordering::Relaxed);
                if request == interrupted_request {
                    successor.insert(1);
                    successor.run(4);
                    successor.take_base();
                }
                None
            }
        });
        let deposed = first.copy(&MemoryDestination { bucket, ..destination.clone() }, 2);
        deposed.service.request_base(false);
        deposed.run(2);

        let was_interrupted = requests.load(Ordering::Relaxed) > interrupted_request;
        if !was_interrupted {
            assert!(interrupted_request > 30);
            return;
        }

        destination.verify().unwrap();
        let restored = destination.restore(Latest).unwrap();
        assert_eq!(restored, successor.hash(), "request {interrupted_request}");
    }
}

#[test]
fn force_reconfigured_clone_stays_out_while_the_original_pauses() {
    let destination = MemoryDestination::default();
    let original = start_leader(&destination);
    let mut clone = original.copy(&destination, 2);
    clone.term = FORCED_TERM;
    clone.members = vec![2];

    for _ in 0..5 {
        original.run(1);
        clone.run(1);
    }

    assert_eq!(clone.run(100).state, Conflict);
    assert_eq!(original.run(1).state, Archiving);
}

#[test]
fn cluster_time_that_a_takeover_skipped_is_rejected() {
    let destination = MemoryDestination::default();
    let original = start_leader(&destination);
    let mut restored = original.copy(&destination, 7);
    restored.members = vec![7];
    let unarchived = original.insert(1);

    restored.take_over();
    restored.insert(1);
    restored.run(1);

    assert!(destination.restore(ClusterTime(unarchived.cluster_time())).is_err());
}
