//! Tests that a log detects the loss of acknowledged entries and reports the gap.

use super::{MemorySegments, entry, hard_state, open};
use crate::segments::FileDamage;
use crate::{Gap, HardState, LogError, LogIndex, LogStore, SegmentFiles, SegmentLog, Term};
use std::sync::Arc;

const LAST: u64 = 40;
const NODE: u64 = 77;

fn filled() -> Arc<MemorySegments> {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    log.set_identity(NODE).unwrap();
    for index in 1..=LAST {
        log.append(&[entry(index, 3, 300)], Some(hard_state(3, index - 1))).unwrap();
    }
    log.append(&[], Some(voted())).unwrap();
    files
}

fn voted() -> HardState {
    HardState { term: Term(9), vote: 5, commit: LogIndex(LAST - 1) }
}

/// Asserts that the log reports its lost entries as a gap, keeps its term, vote and node id, and
/// clears the gap once the entries are appended again.
fn assert_gap_detected(files: &Arc<MemorySegments>, what: &str) {
    for start in 0..2 {
        let log = open(files).unwrap();
        let promised = HardState { commit: log.hard_state().commit, ..voted() };
        assert_eq!(log.hard_state(), promised, "{what}, start {start}");
        assert_eq!(log.identity(), Some(NODE), "{what}, start {start}");
        let lacks = log.last_index() < LogIndex(LAST);
        let gap = Gap { through: LogIndex(LAST), term: Term(3) };
        assert_eq!(log.gap(), lacks.then_some(gap), "{what}, start {start}");
    }
    let log = open(files).unwrap();
    for index in log.last_index().0 + 1..=LAST {
        assert!(log.gap().is_some(), "{what}: {index}");
        log.append(&[entry(index, 3, 300)], None).unwrap();
    }
    assert_eq!(log.gap(), None, "{what}");
    drop(log);
    assert_eq!(open(files).unwrap().gap(), None, "{what}");
}

#[test]
fn lost_tail_is_reported_as_gap() {
    let kinds = [
        FileDamage::NewestGone,
        FileDamage::NewestEmpty,
        FileDamage::LastSectorZero,
        FileDamage::AllGone,
    ];
    for damage in kinds {
        let files = filled();
        files.damage(damage);
        assert_gap_detected(&files, &format!("{damage:?}"));
    }
}

#[test]
fn restored_old_copy_is_reported_as_gap() {
    let files = Arc::new(MemorySegments::default());
    let log = open(&files).unwrap();
    log.set_identity(NODE).unwrap();
    log.append(&[entry(1, 1, 300)], Some(hard_state(1, 0))).unwrap();
    let older = files.copy();
    for index in 2..=LAST {
        log.append(&[entry(index, 3, 300)], Some(hard_state(3, index - 1))).unwrap();
    }
    log.append(&[], Some(voted())).unwrap();
    drop(log);
    files.restore_from(&older);
    assert_gap_detected(&files, "an older copy");
}

#[test]
fn entry_of_later_term_closes_gap() {
    let files = filled();
    files.damage(FileDamage::NewestGone);
    let log = open(&files).unwrap();
    let next = log.last_index().0 + 1;
    assert!(next < LAST);
    log.append(&[entry(next, 10, 10)], None).unwrap();
    assert_eq!(log.gap(), None);
}

#[test]
fn missing_ack_file_gives_unknown_gap() {
    let (files, without_ack_file) = (filled(), MemorySegments::default());
    without_ack_file.restore_from(&files);
    let log = open(&Arc::new(without_ack_file)).unwrap();
    assert_eq!(log.gap(), Some(Gap::UNKNOWN));
    log.append(&[entry(LAST + 1, 99, 10)], None).unwrap();
    assert_eq!(log.gap(), Some(Gap::UNKNOWN), "no entry may close an unknown gap");
    log.set_gap(None).unwrap();
    assert_eq!(log.gap(), None);
}

#[test]
fn log_of_other_node_is_corruption() {
    let (files, other) = (filled(), Arc::new(MemorySegments::default()));
    open(&other).unwrap().set_identity(NODE + 1).unwrap();
    files.restore_from(&other);
    assert!(open(&files).is_err());
}

#[test]
fn deliberate_reset_leaves_no_gap() {
    let files = filled();
    let log = open(&files).unwrap();
    log.append(&[], Some(HardState { commit: LogIndex::ZERO, ..voted() })).unwrap();
    log.restart_after(LogIndex::ZERO, Term(0)).unwrap();
    drop(log);
    assert_eq!(open(&files).unwrap().gap(), None);
    let cut = Arc::new(files.after_crash(3));
    assert_eq!(open(&cut).unwrap().gap(), None);
}

#[test]
fn corrupt_member_log_is_quarantined() {
    let files = filled();
    let shared = Arc::clone(&files) as Arc<dyn SegmentFiles>;
    let newest = files.contents().pop().unwrap().0;
    files.change(newest, 520, |byte| *byte ^= 1);
    assert!(matches!(open(&files), Err(LogError::Corruption(_))));
    let (log, damage) = SegmentLog::open_or_quarantine(&shared, super::SMALL).unwrap();
    assert!(damage.is_some());
    assert_eq!(log.last_index(), LogIndex::ZERO);
    drop(log);
    assert_gap_detected(&files, "after quarantine");
}
