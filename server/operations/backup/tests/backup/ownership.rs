//! Only one cluster writes to a destination.

use crate::fixture::{MemoryDestination, TestMember};
use quire_backup::BackupState::{Archiving, Conflict};
use quire_backup::RestoreTarget::{ClusterTime, Latest, Millis};
use quire_log::{Term, Timestamp};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

fn running() -> (MemoryDestination, TestMember) {
    let destination = MemoryDestination::default();
    let mut member = TestMember::new(&destination, 1);
    member.members = vec![1, 2];
    member.run(1);
    (destination, member)
}

#[test]
fn second_cluster_writes_nothing_until_it_takes_over() {
    let (destination, first) = running();
    let (time, hash) = first.insert(1);
    first.run(1);
    let (second, objects) = (TestMember::new(&destination, 7), destination.bucket.objects());
    assert_eq!(second.run(100).state, Conflict);
    assert_eq!(destination.bucket.objects(), objects);
    second.take_base(true);
    assert_eq!(first.run(100).state, Conflict);
    assert_eq!(destination.restore(Latest).unwrap(), second.hash());
    assert_eq!(destination.restore(Millis(time)).unwrap(), hash);
}

#[test]
fn clone_never_displaces_the_original() {
    for (original_writes, clone_writes) in [(0, 0), (0, 5), (1, 5), (5, 0)] {
        let (destination, original) = running();
        let clone = original.copy(&destination, 1);
        for _ in 0..5 {
            original.insert(original_writes);
            clone.insert(clone_writes);
            assert_eq!(original.run(1).state, Archiving);
            clone.run(1);
        }
        clone.insert(50);
        clone.purge_log();
        assert_eq!(clone.run(100).state, Conflict, "{original_writes}, {clone_writes}");
        assert_eq!(destination.restore(Latest).unwrap(), original.hash());
    }
}

#[test]
fn restart_after_a_crash_continues_without_a_gap() {
    let (destination, crashed) = running();
    crashed.insert(3);
    let status = crashed.copy(&destination, 1).run(4);
    assert_eq!((status.state, status.gaps, status.lag_millis), (Archiving, 0, 0));
}

#[test]
fn forced_reconfiguration_starts_a_timeline() {
    let (destination, lost) = running();
    let mut survivor = lost.copy(&destination, 2);
    let (time, hash) = lost.insert(3);
    lost.run(1);
    (survivor.term, survivor.members) = (Term(1 << 24), vec![2]);
    survivor.insert(1);
    assert_eq!(survivor.run(4).state, Archiving);
    assert_eq!(destination.restore(Latest).unwrap(), survivor.hash());
    assert_eq!(destination.restore(Millis(time)).unwrap(), hash);
}

/// The new leader takes over between any two requests of the old one, which keeps running.
#[test]
fn deposed_leader_damages_nothing() {
    for request in 0.. {
        let (destination, first) = running();
        for _ in 0..2 {
            first.insert(4);
            first.run(1);
        }
        first.insert(4);
        let mut new = first.copy(&destination, 1);
        new.term = Term(3);
        let (new, requests) = (Arc::new(new), Arc::new(AtomicUsize::new(0)));
        let (successor, counted) = (new.clone(), requests.clone());
        let bucket = destination.bucket.with_faults(move || {
            if counted.fetch_add(1, Ordering::Relaxed) == request {
                successor.insert(1);
                successor.run(4);
                successor.take_base(false);
            }
            None
        });
        let old = first.copy(&MemoryDestination { bucket, ..destination.clone() }, 2);
        old.service.request_base(false);
        old.run(2);
        if requests.load(Ordering::Relaxed) <= request {
            return assert!(request > 30);
        }
        destination.verify().unwrap();
        assert_eq!(destination.restore(Latest).unwrap(), new.hash(), "request {request}");
    }
}

#[test]
fn force_reconfigured_clone_stays_out_while_the_original_pauses() {
    let (destination, original) = running();
    let mut clone = original.copy(&destination, 2);
    (clone.term, clone.members) = (Term(1 << 24), vec![2]);
    for _ in 0..5 {
        original.run(1);
        clone.run(1);
    }
    assert_eq!((clone.run(100).state, original.run(1).state), (Conflict, Archiving));
}

#[test]
fn cluster_time_that_a_takeover_skipped_is_rejected() {
    let (destination, old) = running();
    let mut restored = old.copy(&destination, 7);
    restored.members = vec![7];
    let (unarchived, _) = old.insert(1);
    restored.take_base(true);
    restored.insert(1);
    restored.run(1);
    assert!(destination.restore(ClusterTime(Timestamp(unarchived as u64))).is_err());
}
