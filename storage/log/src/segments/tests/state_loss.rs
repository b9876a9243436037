//! Tests that a log detects the loss of acknowledged entries and votes.

use super::{MemorySegments, entry, hard_state, open};
use crate::segments::{FileDamage, FileEffect, FileFault};
use crate::{
    HardState, IdentityOrigin, LogError, LogIndex, LogStore, SegmentFiles, SegmentLog, StateLoss,
    Term,
};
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

/// Asserts that the log reports the loss at every start, until it has a new node id.
fn assert_loss_detected(files: &Arc<MemorySegments>, what: &str) {
    for start in 0..2 {
        let log = open(files).unwrap();
        let expected = match log.last_index() < LogIndex(LAST) {
            true => StateLoss::Entries { acknowledged: LogIndex(LAST) },
            false => StateLoss::Vote,
        };
        assert_eq!(log.state_loss(), Some(expected), "{what}, start {start}");
    }

    open(files).unwrap().reset_identity(NODE + 1).unwrap();

    let log = open(&Arc::new(files.after_crash(1))).unwrap();
    assert_eq!(log.state_loss(), None, "{what}");
    assert_eq!(log.identity(), Some(NODE + 1), "{what}");
    let lost_entries = log.last_index() < LogIndex(LAST);
    assert_eq!(log.identity_origin() == IdentityOrigin::LostEntries, lost_entries, "{what}");
}

#[test]
fn lost_tail_is_reported() {
    let kinds = [
        FileDamage::NewestGone,
        FileDamage::NewestEmpty,
        FileDamage::LastSectorZero,
        FileDamage::AllGone,
    ];
    for damage in kinds {
        let files = filled();
        files.damage(damage);
        assert_loss_detected(&files, &format!("{damage:?}"));
    }
}

#[test]
fn restored_old_copy_is_reported() {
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
    assert_loss_detected(&files, "an older copy");
}

#[test]
fn lost_vote_is_reported() {
    let files = filled();
    let log = open(&files).unwrap();
    log.append(&[], Some(HardState { term: Term(10), vote: 0, ..voted() })).unwrap();
    let older = files.copy();
    log.append(&[], Some(HardState { term: Term(10), ..voted() })).unwrap();
    drop(log);

    files.restore_from(&older);
    assert_loss_detected(&files, "a lost vote");
}

#[test]
fn copy_and_missing_ack_file_are_reported() {
    let without_ack_file = MemorySegments::default();
    without_ack_file.restore_from(&filled());

    for (files, loss) in
        [(filled().copy(), StateLoss::Copy), (without_ack_file, StateLoss::MissingRecord)]
    {
        let files = Arc::new(files);
        for _ in 0..2 {
            assert_eq!(open(&files).unwrap().state_loss(), Some(loss));
        }
        open(&files).unwrap().reset_identity(NODE + 1).unwrap();

        let log = open(&files).unwrap();
        assert_eq!(log.state_loss(), None);
        assert_eq!(log.last_index(), LogIndex(LAST));
        assert_eq!(log.identity_origin() == IdentityOrigin::Copy, loss == StateLoss::Copy);
    }
}

/// Interrupts `change` at each of its first I/O calls, cuts the power, and checks the reopened log.
fn for_each_crash(
    prepare: impl Fn() -> Arc<MemorySegments>,
    change: impl Fn(&SegmentLog) -> Result<(), LogError>,
    check: impl Fn(&SegmentLog),
) {
    for nth in 1..8 {
        for effect in [FileEffect::Nothing, FileEffect::Complete] {
            let files = prepare();
            let log = open(&files).unwrap();
            files.fail(FileFault { nth, times: 1, error: std::io::ErrorKind::Other, effect });
            let _ = change(&log);
            drop(log);

            for seed in 0..4 {
                check(&open(&Arc::new(files.after_crash(seed))).unwrap());
            }
        }
    }
}

#[test]
fn interrupted_truncation_is_not_a_loss() {
    let with_uncommitted_entry = || {
        let files = filled();
        open(&files).unwrap().append(&[entry(LAST + 1, 8, 10)], None).unwrap();
        files
    };
    let is_intact = |log: &SegmentLog| assert_eq!(log.state_loss(), None);

    let overwrite = |log: &SegmentLog| log.append(&[entry(LAST + 1, 4, 10)], None);
    for_each_crash(with_uncommitted_entry, overwrite, is_intact);
    for_each_crash(with_uncommitted_entry, |log| log.reopen(LogIndex(LAST)), is_intact);
}

#[test]
fn interrupted_reset_never_trusts_the_old_id() {
    let damaged = || {
        let files = filled();
        files.damage(FileDamage::NewestGone);
        files
    };
    let reset = |log: &SegmentLog| log.reset_identity(NODE + 1);
    let is_safe = |log: &SegmentLog| {
        assert!(log.state_loss().is_some() || log.identity() == Some(NODE + 1));
    };

    for_each_crash(damaged, reset, is_safe);
    for_each_crash(|| Arc::new(filled().copy()), reset, is_safe);
}

#[test]
fn log_of_other_node_is_corruption() {
    let (files, other) = (filled(), Arc::new(MemorySegments::default()));
    open(&other).unwrap().set_identity(NODE + 1).unwrap();
    files.restore_from(&other);
    assert!(open(&files).is_err());
}

#[test]
fn deliberate_reset_is_not_a_loss() {
    let files = filled();
    let log = open(&files).unwrap();
    log.append(&[], Some(HardState { commit: LogIndex::ZERO, ..voted() })).unwrap();
    log.restart_after(LogIndex::ZERO, Term(0)).unwrap();
    drop(log);
    assert_eq!(open(&files).unwrap().state_loss(), None);
    let cut = Arc::new(files.after_crash(3));
    assert_eq!(open(&cut).unwrap().state_loss(), None);
}

#[test]
fn corrupt_member_log_is_quarantined() {
    let files = filled();
    let shared = Arc::clone(&files) as Arc<dyn SegmentFiles>;
    let newest = files.contents().pop().unwrap().0;
    files.change(newest, 520, |byte| *byte ^= 1);
    assert!(matches!(open(&files), Err(LogError::Corruption(_))));
    let (log, damage) =
        SegmentLog::open_or_quarantine(&shared, super::SMALL, LogIndex(LAST)).unwrap();
    assert!(damage.is_some());
    assert_eq!(log.last_index(), LogIndex::ZERO);
    drop(log);
    assert_loss_detected(&files, "after quarantine");
}

#[test]
fn corrupt_older_segment_is_quarantined_only_if_needed() {
    for (needed_from, is_quarantined) in [(1, true), (LAST, false)] {
        let files = filled();
        let (oldest, _) = files.contents().remove(0);
        files.change(oldest, 900, |byte| *byte ^= 1);

        let files = files as Arc<dyn SegmentFiles>;
        let (_, damage) =
            SegmentLog::open_or_quarantine(&files, super::SMALL, LogIndex(needed_from)).unwrap();
        assert_eq!(damage.is_some(), is_quarantined);
    }
}
