//! Tests of point-in-time restore, incremental base backups, retention, gaps and key rotation.

use crate::fixture::{MemoryDestination, OPTIONS, TestMember, empty_store, key};
use quire_backup::RestoreTarget::{ClusterTime, Latest, Millis};
use quire_backup::{BackupState, RestorePlan};

#[test]
fn every_time_restores_after_merging() {
    let destination = MemoryDestination::default();
    let member = TestMember::new(&destination, 1);
    let mut states = Vec::new();
    for second in 0..150 {
        if second % 60 == 0 {
            member.take_base();
        }
        let first = member.insert(1);
        let last = member.insert(second % 3);
        states.extend([first, last]);
        member.run(1);
    }

    // Merging has reduced the number of log objects, and has kept the manifest small.
    assert!(destination.names("log").len() < 75);
    assert!(destination.bucket.objects()["manifest"].len() < 1500);

    // Writes are at least 10 ms apart, so the data is still the same 9 ms after a write.
    for state in states {
        let targets =
            [Millis(state.millis), Millis(state.millis + 9), ClusterTime(state.cluster_time())];
        for target in targets {
            assert_eq!(destination.restore(target).unwrap(), state.hash, "{target}");
        }
    }
    destination.verify().unwrap();
}

#[test]
fn restore_survives_concurrent_merging() {
    let destination = MemoryDestination::default();
    let member = TestMember::new(&destination, 1);
    member.run(1);
    let expected = member.insert(1);
    member.run(1);

    // Plan a restore, and then let the server merge and delete the segment that the plan refers to.
    let repository = destination.repository();
    let plan = RestorePlan::new(&repository, Latest).unwrap();
    let planned_segments = destination.names("log");
    for _ in 0..OPTIONS.merge_width {
        member.insert(1);
        member.run(1);
    }
    assert!(!destination.names("log").contains(&planned_segments[0]));

    let documents = empty_store();
    plan.run(&documents, &mut |_, _| Ok(())).unwrap();
    assert_eq!(documents.state_hash().unwrap(), expected.hash);
}

#[test]
fn only_one_temporary_store_exists_at_a_time() {
    let member = TestMember::new(&MemoryDestination::default(), 1);
    member.run(1);
    let service = &member.service;

    let permit = service.scratch_permit().unwrap();
    assert!(service.scratch_permit().is_none());

    let restored = service.restore_temporarily(permit, Latest, &mut |_, _| Ok(())).unwrap();
    assert!(service.scratch_permit().is_none());

    drop(restored);
    assert!(service.scratch_permit().is_some());
}

#[test]
fn base_backup_is_incremental_across_an_election() {
    let destination = MemoryDestination::default();
    let mut old_leader = TestMember::new(&destination, 1);
    old_leader.members = vec![1, 2];
    old_leader.insert(1000);
    old_leader.run(1);
    let initial = destination.names("chunks").len();

    let new_leader = old_leader.copy(&destination, 2);
    new_leader.insert(1);
    new_leader.take_base();

    let added = destination.names("chunks").len() - initial;
    assert!(initial > 100 && added <= 3, "{initial} chunks, then {added}");
    destination.verify().unwrap();
}

#[test]
fn retention_keeps_the_window_and_deletes_the_rest() {
    let destination = MemoryDestination::default();
    let member = TestMember::new(&destination, 1);
    let mut states = Vec::new();
    for _ in 0..60 {
        let state = member.insert(1);
        states.push(state);
        destination.advance_clock(OPTIONS.retention_millis / 10);
        member.run(1);
    }

    // The retention period covers the last ten writes; much older ones have expired.
    for state in &states[50..] {
        destination.assert_restores(*state);
    }
    let error = destination.restore(Millis(states[40].millis)).unwrap_err().to_string();
    assert!(error.contains("the oldest restorable time is"), "{error}");
    destination.verify().unwrap();

    // After a long time without writes, the backup shrinks to a single base backup.
    for _ in 0..2 {
        destination.advance_clock(10 * OPTIONS.retention_millis);
        member.run(1);
    }
    assert_eq!(destination.names("bases").len(), 1);
    assert_eq!(destination.names("log").len(), 0);
    assert_eq!(destination.restore(Latest).unwrap(), member.hash());
}

#[test]
fn purged_log_leaves_a_gap_that_heals() {
    let destination = MemoryDestination::default();
    let member = TestMember::new(&destination, 1);
    member.run(1);
    let before_gap = member.insert(2);
    member.run(1);

    let inside_gap = member.insert(2);
    member.purge_log();
    assert_eq!(member.service.status().gaps, 1);

    // The service ends the gap by taking a new base backup.
    let status = member.run(1);
    assert_eq!(status.state, BackupState::Archiving);
    assert_eq!(status.gaps, 1);

    let error = destination.restore(Millis(inside_gap.millis)).unwrap_err().to_string();
    assert!(error.contains("has a gap between"), "{error}");
    destination.assert_restores(before_gap);
    assert_eq!(destination.restore(Latest).unwrap(), member.hash());
}

#[test]
fn key_change_rewrites_only_the_manifest() {
    let with_old_key = MemoryDestination::encrypted();
    let member = TestMember::new(&with_old_key, 1);
    member.insert(3);
    member.run(1);

    let new_key = key(b'b');
    let before = with_old_key.bucket.objects();
    with_old_key.repository().change_key(&new_key).unwrap();
    for (name, content) in with_old_key.bucket.objects() {
        assert_eq!(content != before[&name], name.starts_with("manifest"), "{name}");
        assert!(!String::from_utf8_lossy(&content).contains("confidential"));
    }

    // The running server keeps archiving, although it was started with the old key.
    member.insert(1);
    assert_eq!(member.run(10).state, BackupState::Archiving);

    // Only the new key can restore the backup.
    let with_new_key = MemoryDestination { key: Some(new_key), ..with_old_key.clone() };
    let without_key = MemoryDestination { key: None, ..with_old_key.clone() };
    assert_eq!(with_new_key.restore(Latest).unwrap(), member.hash());
    with_new_key.verify().unwrap();
    assert!(with_old_key.restore(Latest).unwrap_err().to_string().contains("wrong key"));
    assert!(without_key.restore(Latest).unwrap_err().to_string().contains("is encrypted"));
}

#[test]
fn times_before_and_after_a_wrong_clock_restore() {
    for clock_error in [100_000, -100_000] {
        let destination = MemoryDestination::default();
        destination.advance_clock(200_000);
        let member = TestMember::new(&destination, 1);
        let step_clock_and_write = |step_millis: i64| {
            destination.advance_clock(step_millis);
            member.run(1);
            let state = member.insert(2);
            member.run(1);
            state
        };

        let before_error = step_clock_and_write(0);
        step_clock_and_write(clock_error);
        let after_correction = step_clock_and_write(-clock_error);
        let later = step_clock_and_write(0);

        for state in [before_error, after_correction, later] {
            let restored = destination.restore(Millis(state.millis)).unwrap();
            assert_eq!(restored, state.hash, "{} after {clock_error}", state.millis);
        }
    }
}
