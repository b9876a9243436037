//! I/O failure tests: acknowledged appends are never lost, and failed ones never reappear after
//! `reopen`.

use super::{LogModel, MemorySegments, entry, hard_state, open};
use crate::{LogError, LogIndex, LogStore, SegmentFiles};
use proptest::prelude::*;
use std::sync::Arc;

#[test]
fn log_recovers_from_failure_of_any_call() {
    for calls in 0..60 {
        let files = Arc::new(MemorySegments::default());
        let log = open(&files).unwrap();
        files.fail_after(calls);
        let mut acknowledged = Vec::new();
        for index in 1..=20 {
            let entry = entry(index, 1, 300);
            if log.append(std::slice::from_ref(&entry), Some(hard_state(1, 0))).is_err() {
                break;
            }
            acknowledged.push(entry);
        }
        assert!(log.append(&[entry(21, 1, 1)], None).is_err() || acknowledged.len() == 20);
        files.fail_after(u64::MAX);
        let kept = acknowledged.len() as u64;
        log.reopen(LogIndex(kept)).unwrap();
        assert_eq!(LogModel::of(&log).entries, acknowledged, "the {calls}th call failed");
        let next = entry(kept + 1, 2, 40);
        log.append(std::slice::from_ref(&next), None).unwrap();
        acknowledged.push(next);
        for seed in 0..4 {
            let cut = Arc::new(files.after_crash(seed));
            let found = LogModel::of(&open(&cut).unwrap()).entries;
            assert_eq!(found, acknowledged, "the {calls}th call failed, seed {seed}");
        }
    }
}

#[test]
fn failed_reopen_can_be_retried() {
    for calls in 0..6 {
        let files = Arc::new(MemorySegments::default());
        let log = open(&files).unwrap();
        log.append(&[entry(1, 1, 300)], None).unwrap();
        files.fail_after(1);
        log.append(&[entry(2, 1, 300)], None).unwrap_err();
        files.fail_after(calls);
        let failed = log.reopen(LogIndex(1)).is_err();
        assert_eq!(failed, calls < 2);
        files.fail_after(u64::MAX);
        log.reopen(LogIndex(1)).unwrap();
        log.append(&[entry(2, 2, 300)], None).unwrap();
        let expected = [entry(1, 1, 300), entry(2, 2, 300)];
        for seed in 0..8 {
            let cut = Arc::new(files.after_crash(seed));
            assert_eq!(LogModel::of(&open(&cut).unwrap()).entries, expected, "{calls}, {seed}");
        }
    }
}

#[test]
fn recovery_persists_data_after_failed_fsync() {
    for size in [40, 300, 3_000] {
        for calls in 1..4 {
            let files = Arc::new(MemorySegments::default());
            let log = open(&files).unwrap();
            log.append(&[entry(1, 1, 3_000)], Some(hard_state(1, 0))).unwrap();
            files.fail_after(calls);
            let failed = log.append(&[entry(2, 1, size)], Some(hard_state(2, 1)));
            files.fail_after(u64::MAX);
            drop(log);
            // After a process restart without a power failure, recovery sees unsynced data in the
            // page cache and may report it to peers, so it must make that data durable.
            let log = open(&files).unwrap();
            let reported = LogModel::of(&log);
            assert!(failed.is_err() || reported.last() == LogIndex(2));
            for seed in 0..16 {
                let cut = Arc::new(files.after_crash(seed));
                assert_eq!(LogModel::of(&open(&cut).unwrap()), reported, "{size}, {calls}, {seed}");
            }
        }
    }
}

#[test]
fn abandoned_segment_does_not_reappear() {
    for calls in 0..4 {
        let files = Arc::new(MemorySegments::default());
        let log = open(&files).unwrap();
        log.append(&[entry(1, 1, 2_000)], None).unwrap();
        // This append needs a new segment and fails while writing it.
        files.fail_after(calls);
        let _ = log.append(&[entry(2, 1, 3_000)], None);
        drop(log);
        files.fail_after(u64::MAX);
        let log = open(&files).unwrap();
        let next = log.last_index().next();
        log.append(&[entry(next.0, 2, 100)], Some(hard_state(2, next.0))).unwrap();
        let reported = LogModel::of(&log);
        for seed in 0..32 {
            let cut = Arc::new(files.after_crash(seed));
            assert_eq!(LogModel::of(&open(&cut).unwrap()), reported, "{calls}, {seed}");
        }
    }
}

#[test]
fn entries_stay_readable_while_truncation_fails() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    let entries: Vec<_> = (1..=5).map(|index| entry(index, 1, 100)).collect();
    log.append(&entries, None).unwrap();
    files.fail_after(0);
    log.append(&[entry(3, 2, 100)], None).unwrap_err();
    for calls in 0..2 {
        files.fail_after(calls);
        log.reopen(LogIndex(2)).unwrap_err();
        assert_eq!(log.read(1..=9, usize::MAX).unwrap(), entries);
    }
    files.fail_after(u64::MAX);
    log.reopen(LogIndex(2)).unwrap();
    assert_eq!(log.read(1..=9, usize::MAX).unwrap(), entries[..2]);
}

#[test]
fn append_succeeds_once_space_is_freed() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    files.set_full(true);
    let (mut kept, mut index) = (Vec::new(), 1);
    let rejection = loop {
        let entry = entry(index, 1, 600);
        match log.append(std::slice::from_ref(&entry), None) {
            Ok(()) => kept.push(entry),
            Err(error) => break error,
        }
        index += 1;
        assert!(index < 40, "appends must eventually fail on a full disk");
    };
    assert!(matches!(rejection, LogError::NoSpace(_)), "{rejection}");
    log.reopen(LogIndex(index - 1)).unwrap();
    assert_eq!(log.read(1..=99, usize::MAX).unwrap(), kept);
    // An append that fits into the current segment still succeeds.
    let small = entry(index, 2, 1);
    log.append(std::slice::from_ref(&small), None).unwrap();
    kept.push(small);
    files.set_full(false);
    let next = entry(index + 1, 2, 600);
    log.append(std::slice::from_ref(&next), None).unwrap();
    kept.push(next);
    assert_eq!(LogModel::of(&open(&Arc::new(files.after_crash(1))).unwrap()).entries, kept);
}

#[test]
fn failed_oversized_append_keeps_preallocated_file() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    while files.list().unwrap().len() < 2 {
        std::thread::yield_now();
    }
    files.set_full(true);
    let rejection = log.append(&[entry(1, 1, 20_000)], None);
    assert!(matches!(rejection, Err(LogError::NoSpace(_))), "{rejection:?}");
    log.reopen(LogIndex(0)).unwrap();
    for index in 1..=5 {
        log.append(&[entry(index, 1, 600)], None).unwrap();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..Default::default() })]

    /// A torn append is atomic: it is recovered entirely or not at all.
    #[test]
    fn torn_append_ends_log(
        before in 0..6_u64,
        sizes in prop::collection::vec(0..3_000_usize, 1..4),
        zeros in any::<bool>(),
        seed in any::<u64>(),
    ) {
        let files = Arc::new(MemorySegments::default());
        let log = open(&files).unwrap();
        for index in 1..=before {
            log.append(&[entry(index, 1, 200)], Some(hard_state(1, 0))).unwrap();
        }
        let old = LogModel::of(&log);
        let mut torn = Vec::new();
        for (index, size) in (before + 1..).zip(sizes) {
            let mut entry = entry(index, 1, size);
            if zeros {
                entry.payload = vec![0; entry.payload.len()].into();
            }
            torn.push(entry);
        }
        // Fail the append's second I/O call: a sync, or a write if the append starts a new segment.
        files.fail_after(1);
        let failed = log.append(&torn, Some(hard_state(2, 0)));
        let mut new = old.clone();
        new.append(&torn, Some(hard_state(2, 0)));
        prop_assert!(failed.is_err());
        let cut = Arc::new(files.after_crash(seed));
        let log = open(&cut).unwrap();
        let found = LogModel::of(&log);
        prop_assert!(found == old || found == new, "{found:?} is neither {old:?} nor {new:?}");
        // The remains of the torn append must not reappear.
        let next = entry(found.last().0 + 1, 3, 10);
        log.append(std::slice::from_ref(&next), None).unwrap();
        let mut expected = found.clone();
        expected.append(&[next], None);
        let again = Arc::new(cut.after_crash(seed));
        prop_assert_eq!(LogModel::of(&open(&again).unwrap()), expected);
    }
}
