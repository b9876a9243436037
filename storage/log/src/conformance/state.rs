//! Log conformance tests for hard state, node identity, reopening and statistics.

use super::{LogFixture, entries, entry, hard_state, retained_entries};
use crate::{HardState, LogIndex, Term};

pub(super) fn hard_state_persists_until_replaced(fixture: &mut impl LogFixture) {
    let log = fixture.open();
    log.append(&[], Some(hard_state(3, 7, 0))).unwrap();
    let log = fixture.crash(log, 1);
    assert_eq!(log.hard_state(), hard_state(3, 7, 0));
    log.append(&entries(1..=2, 3), None).unwrap();
    let log = fixture.crash(log, 2);
    assert_eq!(log.hard_state(), hard_state(3, 7, 0));
    log.append(&[entry(3, 4)], Some(hard_state(4, 0, 2))).unwrap();
    assert_eq!(log.hard_state(), hard_state(4, 0, 2));
    let log = fixture.reopen(log);
    assert_eq!(log.hard_state(), hard_state(4, 0, 2));
    assert_eq!(retained_entries(&*log).len(), 3);
}

pub(super) fn identity_is_immutable(fixture: &mut impl LogFixture) {
    let log = fixture.open();
    assert_eq!(log.identity(), None);
    assert!(log.set_identity(0).is_err(), "zero is not a valid node id");
    assert_eq!(log.identity(), None);
    log.set_identity(u64::MAX).unwrap();
    assert_eq!(log.identity(), Some(u64::MAX));
    assert!(log.set_identity(7).is_err());
    let syncs = log.stats().syncs;
    log.set_identity(u64::MAX).unwrap();
    assert_eq!(log.stats().syncs, syncs, "setting the same id again must not sync");
    let log = fixture.crash(log, 0);
    assert_eq!(log.identity(), Some(u64::MAX));
    assert!(log.set_identity(7).is_err());
}

pub(super) fn identity_survives_log_operations(fixture: &mut impl LogFixture) {
    let log = fixture.open();
    log.append(&entries(1..=6, 1), Some(hard_state(3, 7, 4))).unwrap();
    log.set_identity(41).unwrap();
    assert_eq!(retained_entries(&*log).len(), 6);
    assert_eq!(log.hard_state(), hard_state(3, 7, 4));
    log.compact(LogIndex(3)).unwrap();
    log.reopen(LogIndex(5)).unwrap();
    assert_eq!(log.identity(), Some(41));
    log.restart_after(LogIndex(100), Term(3)).unwrap();
    assert_eq!((log.identity(), log.hard_state()), (Some(41), hard_state(3, 7, 100)));
    let log = fixture.crash(log, 0);
    assert_eq!((log.identity(), log.hard_state()), (Some(41), hard_state(3, 7, 100)));
    let log = fixture.reopen(log);
    assert_eq!(log.identity(), Some(41));
}

pub(super) fn reopen_truncates_later_entries(fixture: &mut impl LogFixture) {
    let log = fixture.open();
    log.append(&entries(1..=6, 1), Some(hard_state(2, 1, 5))).unwrap();
    log.reopen(LogIndex(9)).unwrap();
    assert_eq!(log.last_index(), LogIndex(6));
    assert_eq!(log.hard_state(), hard_state(2, 1, 5));

    log.reopen(LogIndex(4)).unwrap();
    assert_eq!(log.last_index(), LogIndex(4));
    assert_eq!(
        log.hard_state(),
        hard_state(2, 1, 4),
        "the commit index must not exceed the last index"
    );
    let log = fixture.crash(log, 0);
    assert_eq!(retained_entries(&*log), entries(1..=4, 1));
    assert_eq!(log.hard_state(), hard_state(2, 1, 4));

    log.compact(LogIndex(3)).unwrap();
    assert!(log.reopen(LogIndex(2)).is_err(), "cannot truncate to a purged entry");
    log.reopen(LogIndex(3)).unwrap();
    assert_eq!(log.last_index(), LogIndex(3));
    assert_eq!(log.term(LogIndex(3)).unwrap(), Some(Term(1)));
    log.append(&[entry(4, 2)], None).unwrap();
    assert_eq!(retained_entries(&*fixture.reopen(log)), [entry(4, 2)]);
}

pub(super) fn stats_count_appends(fixture: &mut impl LogFixture) {
    let log = fixture.open();
    assert_eq!(log.hard_state(), HardState::default());
    log.append(&entries(1..=3, 1), None).unwrap();
    log.append(&[], Some(hard_state(1, 1, 1))).unwrap();
    log.compact(LogIndex(1)).unwrap();
    let stats = log.stats();
    assert_eq!((stats.first, stats.last), (LogIndex(2), LogIndex(3)));
    assert_eq!((stats.syncs, stats.appended_entries), (2, 3));
    assert!(stats.appended_bytes > 3 * entry(1, 1).payload.len() as u64);
}
