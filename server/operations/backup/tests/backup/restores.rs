//! Restoring to a time, incremental base backups, retention, gaps and keys.

use crate::fixture::{MemoryDestination, OPTIONS, TestMember, key};
use quire_backup::RestoreTarget::{ClusterTime, Latest, Millis};
use quire_backup::{BackupState, RestorePlan};
use quire_documents::Documents;
use quire_engine::MemoryEngine;
use quire_log::Timestamp;
use std::sync::Arc;

#[test]
fn every_time_restores_after_merging() {
    let destination = MemoryDestination::default();
    let member = TestMember::new(&destination, 1);
    let mut states = Vec::new();
    for second in 0..150 {
        if second % 60 == 0 {
            member.take_base(false);
        }
        states.extend([member.insert(1), member.insert(second % 3)]);
        member.run(1);
    }
    assert!(destination.names("log").len() < 75);
    assert!(destination.bucket.objects()["manifest"].len() < 1500);
    for (time, hash) in states {
        for target in [Millis(time), Millis(time + 9), ClusterTime(Timestamp(time as u64))] {
            assert_eq!(destination.restore(target).unwrap(), hash, "{target}");
        }
    }
    destination.verify().unwrap();
}

#[test]
fn restore_survives_concurrent_merging() {
    let destination = MemoryDestination::default();
    let (member, repository) = (TestMember::new(&destination, 1), destination.repository());
    member.run(1);
    let (_, hash) = member.insert(1);
    member.run(1);
    let (plan, segments) =
        (RestorePlan::new(&repository, Latest).unwrap(), destination.names("log"));
    for _ in 0..OPTIONS.merge_width {
        member.insert(1);
        member.run(1);
    }
    assert!(!destination.names("log").contains(&segments[0]));
    let documents = Documents::open(Arc::new(MemoryEngine::new(4))).unwrap();
    plan.run(&documents, &mut |_, _| Ok(())).unwrap();
    assert_eq!(documents.state_hash().unwrap(), hash);
}

#[test]
fn base_backup_is_incremental_across_an_election() {
    let destination = MemoryDestination::default();
    let mut old = TestMember::new(&destination, 1);
    old.members = vec![1, 2];
    old.insert(1000);
    old.run(1);
    let (first, new) = (destination.names("chunks").len(), old.copy(&destination, 2));
    new.insert(1);
    new.take_base(false);
    let added = destination.names("chunks").len() - first;
    assert!(first > 100 && added <= 3, "{first} chunks, then {added}");
    destination.verify().unwrap();
}

#[test]
fn retention_keeps_the_window_and_deletes_the_rest() {
    let destination = MemoryDestination::default();
    let (member, mut states) = (TestMember::new(&destination, 1), Vec::new());
    for _ in 0..60 {
        states.push(member.insert(1));
        destination.advance(OPTIONS.retention_millis / 10);
        member.run(1);
    }
    for (time, hash) in &states[50..] {
        assert_eq!(destination.restore(Millis(*time)).unwrap(), *hash);
    }
    let error = destination.restore(Millis(states[40].0)).unwrap_err().to_string();
    assert!(error.contains("the oldest restorable time is"), "{error}");
    destination.verify().unwrap();
    for _ in 0..2 {
        destination.advance(10 * OPTIONS.retention_millis);
        member.run(1);
    }
    assert_eq!((destination.names("bases").len(), destination.names("log").len()), (1, 0));
    assert_eq!(destination.restore(Latest).unwrap(), member.hash());
}

#[test]
fn purged_log_leaves_a_gap_that_heals() {
    let destination = MemoryDestination::default();
    let member = TestMember::new(&destination, 1);
    member.run(1);
    let before = member.insert(2);
    member.run(1);
    let (inside, _) = member.insert(2);
    member.purge_log();
    assert_eq!(member.service.status().gaps, 1);
    let status = member.run(1);
    assert_eq!((status.state, status.gaps), (BackupState::Archiving, 1));
    let error = destination.restore(Millis(inside)).unwrap_err().to_string();
    assert!(error.contains("has a gap between"), "{error}");
    assert_eq!(destination.restore(Millis(before.0)).unwrap(), before.1);
    assert_eq!(destination.restore(Latest).unwrap(), member.hash());
}

#[test]
fn key_change_rewrites_only_the_manifest() {
    let old = MemoryDestination { key: key(b'a'), ..MemoryDestination::default() };
    let new = MemoryDestination { key: key(b'b'), ..old.clone() };
    let member = TestMember::new(&old, 1);
    member.insert(3);
    member.run(1);
    let before = old.bucket.objects();
    old.repository().change_key(&key(b'b').unwrap()).unwrap();
    for (name, content) in old.bucket.objects() {
        assert_eq!(content != before[&name], name.starts_with("manifest"), "{name}");
        assert!(!String::from_utf8_lossy(&content).contains("confidential"));
    }
    member.insert(1);
    assert_eq!(member.run(10).state, BackupState::Archiving);
    assert_eq!(new.restore(Latest).unwrap(), member.hash());
    new.verify().unwrap();
    assert!(old.restore(Latest).unwrap_err().to_string().contains("wrong key"));
    let keyless = MemoryDestination { key: None, ..old };
    assert!(keyless.restore(Latest).unwrap_err().to_string().contains("is encrypted"));
}

#[test]
fn times_before_and_after_a_wrong_clock_restore() {
    for step in [100_000, -100_000] {
        let destination = MemoryDestination::default();
        destination.advance(200_000);
        let (member, mut states) = (TestMember::new(&destination, 1), Vec::new());
        for step in [0, step, -step, 0] {
            destination.advance(step);
            member.run(1);
            states.push(member.insert(2));
            member.run(1);
        }
        for (time, hash) in [states[0], states[2], states[3]] {
            assert_eq!(destination.restore(Millis(time)).unwrap(), hash, "{time} after {step}");
        }
    }
}
