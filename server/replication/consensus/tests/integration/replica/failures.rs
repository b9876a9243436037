//! Tests for log and apply failures during a commit.

use super::fixture::{ReplicaFixture, block_on, is_ready, open_log, wait_until, with_timeout};
use quire_consensus::{LostCause, ProposalLost, ReplicaOptions};
use quire_log::{FileEffect, FileFault, LogIndex, LogStore, StateMachine, Timestamp};
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const NO_SPACE: ErrorKind = ErrorKind::StorageFull;
const BROKEN: ErrorKind = ErrorKind::Other;

/// A log append's first file operation is the write, and its second is the sync.
const WRITE: u64 = 1;
const SYNC: u64 = 2;

fn lost(cause: LostCause) -> Option<ProposalLost> {
    Some(ProposalLost { cause })
}

const EFFECTS: [FileEffect; 2] = [FileEffect::Nothing, FileEffect::Complete];

#[test]
fn full_disk_fails_proposal_without_trace() {
    for (effect, nth) in EFFECTS.into_iter().flat_map(|effect| [(effect, WRITE), (effect, SYNC)]) {
        let bench = ReplicaFixture::new(ReplicaOptions::default());
        bench.commit(b"before").unwrap();
        bench.files.fail(FileFault { effect, ..FileFault::once(nth, NO_SPACE) });
        assert_eq!(bench.commit(b"lost").err(), lost(LostCause::NoSpace), "{effect:?}");
        assert_eq!(bench.replica.epoch(), 1);
        assert_eq!(bench.logged(), [b"before"], "{effect:?}");
        bench.commit(b"after").unwrap();
        assert_eq!(bench.logged(), [b"before".as_slice(), b"after"]);
        assert_eq!(bench.ledger.payloads(), bench.logged());
    }
}

#[test]
fn rejected_entry_does_not_reappear_after_crash() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    bench.commit(b"before").unwrap();
    // The entry reaches the disk although its sync fails. The sync that would truncate it fails
    // too.
    let full = FileFault::once(SYNC, NO_SPACE);
    bench.files.fail(FileFault { effect: FileEffect::Complete, ..full });
    bench.files.add_fault(FileFault { nth: SYNC + SYNC, ..full });
    assert_eq!(bench.commit(b"lost").err(), lost(LostCause::NoSpace));
    for seed in 0..8 {
        let log = open_log(Arc::new(bench.files.after_crash(seed)));
        assert_eq!(log.last_index(), bench.log.last_index());
    }
}

#[test]
fn proposals_queued_after_lost_group_fail() {
    let options = ReplicaOptions { group_bytes_max: 1, ..ReplicaOptions::default() };
    let bench = ReplicaFixture::new(options);
    bench.files.fail(FileFault::once(SYNC + WRITE, NO_SPACE));
    let (first, queued) = bench.propose_while_busy(b"a", &[b"b", b"c", b"d"]);
    first.unwrap();
    for ticket in queued {
        assert_eq!(block_on(ticket).err(), lost(LostCause::NoSpace));
        assert_eq!(bench.replica.epoch(), 1, "the epoch must advance before a loss is reported");
        assert_eq!(bench.ledger.losses.load(Ordering::SeqCst), 1);
    }
    assert_eq!(bench.logged(), [b"a"]);
    assert_eq!(bench.replica.stats().queued_bytes, 0);
    bench.commit(b"after").unwrap();
}

#[test]
fn stale_epoch_proposal_is_rejected() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let planned_in = bench.replica.epoch();
    bench.files.fail(FileFault::once(WRITE, NO_SPACE));
    bench.commit(b"lost").unwrap_err();
    let over_it = bench.replica.propose(planned_in, Timestamp(100), b"over it".to_vec());
    assert_eq!(over_it.err(), lost(LostCause::Superseded));
    let queued = bench.replica.enqueue(planned_in, Timestamp(100), b"over it".to_vec());
    assert_eq!(queued.err(), lost(LostCause::Superseded));
    assert_eq!(bench.logged(), Vec::<Vec<u8>>::new());
}

#[test]
fn inline_commit_does_not_block_on_reopen() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    // Make the log write fail, and also the first three attempts to reopen the log.
    bench.files.fail(FileFault { times: 4, ..FileFault::once(WRITE, NO_SPACE) });
    let mut ticket = bench.propose(b"lost").unwrap().commit();
    assert!(!is_ready(&mut ticket));
    assert_eq!(block_on(ticket).err(), lost(LostCause::NoSpace));
    bench.commit(b"after").unwrap();
    assert_eq!(bench.logged(), [b"after"]);
}

#[test]
fn failed_log_rejects_further_proposals() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    bench.files.fail(FileFault::once(WRITE, BROKEN));
    assert_eq!(bench.commit(b"lost").err(), lost(LostCause::Failed));
    assert_eq!(bench.propose(b"more").err(), lost(LostCause::Failed));
    let replica = bench.replica.clone();
    with_timeout(move || replica.shut_down()).unwrap();
}

#[test]
fn log_failure_fails_group_and_queue() {
    let bench =
        ReplicaFixture::new(ReplicaOptions { group_bytes_max: 2, ..ReplicaOptions::default() });
    bench.files.fail(FileFault::once(SYNC + WRITE, BROKEN));
    let (first, queued) = bench.propose_while_busy(b"a", &[b"b", b"c", b"d"]);
    first.unwrap();
    for ticket in queued {
        assert_eq!(block_on(ticket).err(), lost(LostCause::Failed));
    }
    assert_eq!(bench.propose(b"more").err(), lost(LostCause::Failed));
}

#[test]
fn failed_apply_reports_unknown_outcome_and_retries() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    bench.ledger.failures.store(2, Ordering::SeqCst);
    let before = bench.ledger.attempts.load(Ordering::SeqCst);
    let ticket = bench.propose(b"a").unwrap().commit();
    assert_eq!(
        block_on(ticket).err(),
        lost(LostCause::Unapplied { no_space: false }),
        "the outcome must be reported as unknown"
    );
    wait_until(|| bench.ledger.payloads() == [b"a"]);
    bench.commit(b"b").unwrap();
    assert_eq!(bench.logged(), [b"a", b"b"], "the retry must not write a second entry");
    assert_eq!(bench.ledger.payloads(), [b"a", b"b"]);
    assert_eq!(bench.ledger.attempts.load(Ordering::SeqCst) - before, 2 + 2);
    assert_eq!(bench.replica.epoch(), 0, "the epoch must not change");
}

#[test]
fn stats_stay_readable_while_apply_fails() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    bench.ledger.failures.store(u32::MAX, Ordering::SeqCst);
    let ticket = bench.propose(b"a").unwrap().commit();
    assert_eq!(block_on(ticket).err(), lost(LostCause::Unapplied { no_space: false }));
    let attempts = bench.ledger.attempts.load(Ordering::SeqCst);
    wait_until(|| bench.ledger.attempts.load(Ordering::SeqCst) > attempts);
    let replica = bench.replica.clone();
    assert_eq!(with_timeout(move || replica.stats()).committed_entries, 0);
    bench.ledger.failures.store(0, Ordering::SeqCst);
    wait_until(|| bench.replica.stats().committed_entries == 1);
}

#[test]
fn failed_compaction_does_not_affect_writes() {
    for error in [NO_SPACE, BROKEN] {
        let bench = ReplicaFixture::new(ReplicaOptions {
            retention: quire_consensus::Retention::Entries(0),
            ..ReplicaOptions::default()
        });
        bench.commit(b"a").unwrap();
        bench.files.fail(FileFault::once(WRITE, error));
        bench.replica.checkpoint().unwrap();
        assert_eq!(bench.log.first_index(), LogIndex(1));
        bench.commit(b"b").unwrap();
        bench.replica.checkpoint().unwrap();
        assert_eq!(bench.log.first_index(), bench.log.last_index().next());
        bench.commit(b"c").unwrap();
        assert_eq!(bench.logged(), [b"c"]);
    }
}

#[test]
fn compaction_stops_at_durable_index() {
    let bench = ReplicaFixture::new(ReplicaOptions {
        retention: quire_consensus::Retention::Entries(2),
        ..ReplicaOptions::default()
    });
    for n in 0..10_u8 {
        bench.commit(&[n]).unwrap();
    }
    bench.replica.checkpoint().unwrap();
    let last = bench.log.last_index();
    assert_eq!(bench.log.first_index().0, last.0 - 1, "two entries must be retained");
    for n in 0..10_u8 {
        bench.commit(&[n]).unwrap();
    }
    let durable = bench.ledger.durable().unwrap();
    bench.ledger.flushes_nothing.store(true, Ordering::SeqCst);
    bench.replica.checkpoint().unwrap();
    assert_eq!(bench.log.first_index(), durable.next());
}
