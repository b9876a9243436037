//! Tests for startup recovery.

use super::fixture::{EntryLedger, ReplicaFixture, open_log};
use quire_consensus::{RecoveryError, Replica, ReplicaContext, ReplicaOptions};
use quire_log::{Entry, EntryKind, LogStore, MemorySegments, StateMachine, Term, Timestamp};
use std::sync::Arc;

fn first(ledger: &EntryLedger, count: usize) -> Arc<EntryLedger> {
    let copy = EntryLedger::default();
    copy.entries.lock().extend_from_slice(&ledger.entries.lock()[..count]);
    Arc::new(copy)
}

fn open(files: &MemorySegments, ledger: Arc<EntryLedger>) -> Result<Replica, RecoveryError> {
    let log = open_log(Arc::new(files.after_crash(0)));
    Replica::open(log, ledger, ReplicaOptions::default())
}

#[test]
fn startup_replays_only_unapplied_entries() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    for n in 0..20_u8 {
        bench.commit(&[n]).unwrap();
    }
    let all = bench.ledger.entries.lock().len();
    for applied in 0..=all {
        let ledger = first(&bench.ledger, applied);
        let replica = open(&bench.files, ledger.clone()).unwrap();
        assert_eq!(replica.stats().replayed_at_start, (all - applied) as u64);
        assert_eq!(ledger.payloads(), bench.ledger.payloads());
        let entries = ledger.entries.lock();
        let start: &Entry = entries.last().unwrap();
        assert_eq!((start.kind, start.term), (EntryKind::TermStart, Term(2)));
        assert!(entries.windows(2).all(|pair| pair[0].timestamp < pair[1].timestamp));
    }
}

/// Otherwise the server would accept logins against the users of its last flush.
#[test]
fn member_replays_committed_entries_before_it_starts() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    for n in 0..200_u8 {
        bench.commit(&[n]).unwrap();
    }
    let (log, ledger) = (open_log(Arc::new(bench.files.after_crash(0))), first(&bench.ledger, 0));
    let committed = log.hard_state().commit;
    assert!(committed.0 >= 200);
    let options = ReplicaOptions { node: 7, ..ReplicaOptions::default() };
    let _member = Replica::join(log, ledger.clone(), options, ReplicaContext::default()).unwrap();
    assert_eq!(ledger.applied().index, committed);
}

#[test]
fn restart_starts_new_term_with_later_timestamps() {
    let mut files = MemorySegments::default();
    let ledger: Arc<EntryLedger> = Arc::default();
    let mut newest = Timestamp::ZERO;
    for term in 1..5 {
        let bench = ReplicaFixture::over(files, ledger.clone(), ReplicaOptions::default());
        assert_eq!(bench.replica.term(), Term(term));
        let committed = bench.commit(b"x").unwrap();
        assert!(committed.timestamp > newest);
        newest = committed.timestamp;
        files = bench.files.after_crash(0);
    }
}

#[test]
fn log_older_than_data_is_rejected() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let older = bench.files.after_crash(0);
    bench.commit(b"a").unwrap();
    let error = open(&older, bench.ledger.clone()).err();
    assert!(matches!(error, Some(RecoveryError::LogBehindData { .. })), "{error:?}");
}

#[test]
fn data_older_than_log_is_rejected() {
    let bench = ReplicaFixture::new(ReplicaOptions {
        retention: quire_consensus::Retention::Entries(0),
        ..ReplicaOptions::default()
    });
    for n in 0..5_u8 {
        bench.commit(&[n]).unwrap();
    }
    bench.replica.checkpoint().unwrap();
    bench.commit(b"last").unwrap();
    let first_kept = usize::try_from(bench.log.first_index().0).unwrap();
    let older = first(&bench.ledger, first_kept - 2);
    let error = open(&bench.files, older).err();
    assert!(matches!(error, Some(RecoveryError::DataBehindLog { .. })), "{error:?}");
    open(&bench.files, first(&bench.ledger, first_kept - 1)).unwrap();
}

#[test]
fn mismatched_log_is_rejected() {
    let (one, other) = (
        ReplicaFixture::new(ReplicaOptions::default()),
        ReplicaFixture::new(ReplicaOptions::default()),
    );
    one.commit(b"a").unwrap();
    let later = Timestamp(other.replica.applied().timestamp.0 + 50);
    drop(other.replica.propose(0, later, b"b".to_vec()).unwrap());
    other.replica.propose(0, later.next(), b"c".to_vec()).map(drop).unwrap();
    let error = open(&other.files, first(&one.ledger, 2)).err();
    assert!(matches!(error, Some(RecoveryError::HistoryMismatch { .. })), "{error:?}");
    // The mismatched log must not have been modified.
    assert_eq!(other.log.last_index(), other.ledger.applied().index);
}
