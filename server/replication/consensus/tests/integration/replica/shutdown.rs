//! Tests for shutdown with work in progress.

use super::fixture::{EntryLedger, ReplicaFixture, block_on, wait_until, with_timeout};
use quire_consensus::{LostCause, ProposalLost, ReplicaOptions};
use quire_log::{FileFault, Timestamp};
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const STOPPED: ProposalLost = ProposalLost { cause: LostCause::ShuttingDown };

#[test]
fn shutdown_drains_queue_and_rejects_new_proposals() {
    let bench =
        ReplicaFixture::new(ReplicaOptions { group_bytes_max: 1, ..ReplicaOptions::default() });
    bench.ledger.hold();
    let first = bench.propose(b"a").unwrap();
    std::thread::scope(|scope| {
        let inline = scope.spawn(|| block_on(first.commit()));
        bench.ledger.wait_until_blocked();
        let queued: Vec<_> = (0..5).map(|n| bench.propose(&[n]).unwrap().commit()).collect();
        let stopping = scope.spawn(|| bench.replica.shut_down());
        let late = || bench.replica.propose(u64::MAX, Timestamp(99), Vec::new());
        wait_until(|| late().err() == Some(STOPPED));
        bench.ledger.release();
        inline.join().unwrap().unwrap();
        stopping.join().unwrap().unwrap();
        assert_eq!(bench.ledger.payloads().len(), 6);
        for ticket in queued {
            block_on(ticket).unwrap();
        }
    });
    assert_eq!(bench.ledger.durable.load(Ordering::SeqCst), bench.replica.applied().index.0);
}

#[test]
fn drop_completes_during_inline_commit() {
    for _ in 0..20 {
        let ReplicaFixture { replica, ledger, .. } = ReplicaFixture::new(ReplicaOptions::default());
        ledger.hold();
        let submitted = replica.propose(0, Timestamp(9), b"a".to_vec()).unwrap();
        let committing = std::thread::spawn(move || block_on(submitted.commit()));
        ledger.wait_until_blocked();
        let dropping = std::thread::spawn(move || drop(replica));
        std::thread::sleep(std::time::Duration::from_millis(2));
        ledger.release();
        with_timeout(move || dropping.join()).unwrap();
        with_timeout(move || committing.join()).unwrap().unwrap();
    }
}

#[test]
fn failing_apply_does_not_block_shutdown() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    bench.ledger.failures.store(u32::MAX, Ordering::SeqCst);
    let inline = bench.propose(b"a").unwrap().commit();
    let queued = bench.propose(b"b").unwrap().commit();
    let replica = bench.replica.clone();
    with_timeout(move || replica.shut_down()).unwrap();
    let stalled = Err(ProposalLost { cause: LostCause::Unapplied { no_space: false } });
    assert_eq!(block_on(inline), stalled);
    assert_eq!(block_on(queued), stalled);
    // Both entries are in the log, so the next start applies them.
    let ReplicaFixture { files, .. } = bench;
    let next = ReplicaFixture::over(
        files.after_crash(0),
        Arc::new(EntryLedger::default()),
        ReplicaOptions::default(),
    );
    assert_eq!(next.ledger.payloads(), [b"a", b"b"]);
}

#[test]
fn failing_log_reopen_does_not_block_shutdown() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    bench.files.fail(FileFault { times: u64::MAX, ..FileFault::once(1, ErrorKind::StorageFull) });
    let ticket = bench.propose(b"a").unwrap().commit();
    let replica = bench.replica.clone();
    with_timeout(move || replica.shut_down()).unwrap();
    assert_eq!(block_on(ticket), Err(STOPPED));
}
