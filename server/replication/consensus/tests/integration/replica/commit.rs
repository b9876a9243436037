//! Tests of commit order, group commit, commits on the proposer's own thread and queue limits.

use super::fixture::{ReplicaFixture, block_on, wait_until};
use parking_lot::Mutex;
use quire_consensus::{Candidacy, LostCause, Payload, ProposalLost, ReplicaOptions, Retention};
use quire_log::{LogStore, Timestamp};
use std::collections::BTreeSet;
use std::time::Duration;

#[test]
fn log_order_matches_proposal_order() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let order = Mutex::new(Vec::new());
    let indexes = Mutex::new(BTreeSet::new());
    std::thread::scope(|scope| {
        for writer in 0..8_u8 {
            let (bench, order, indexes) = (&bench, &order, &indexes);
            scope.spawn(move || {
                for n in 0..100_u8 {
                    let submitted = {
                        let mut order = order.lock();
                        let stamp = Timestamp(order.len() as u64 + 2);
                        order.push(vec![writer, n]);
                        bench.replica.propose(0, stamp, vec![writer, n]).unwrap()
                    };
                    let committed = block_on(submitted.commit()).unwrap();
                    assert!(bench.replica.applied().index >= committed.index);
                    assert!(
                        indexes.lock().insert(committed.index),
                        "two tickets have the same log index"
                    );
                }
            });
        }
    });
    let order = order.into_inner();
    assert_eq!(bench.logged(), order);
    assert_eq!(bench.ledger.payloads(), order);
    assert_eq!(indexes.into_inner().len(), 800);
    let stats = bench.replica.stats();
    assert_eq!((stats.committed_entries, stats.queued, stats.queued_bytes), (800, 0, 0));
    // The log is synced once per group commit, plus once for the empty entry that starts the term.
    assert_eq!(bench.log.stats().syncs, stats.groups + 1);
}

#[test]
fn stale_candidacy_update_is_ignored() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let (stands, never) = (Candidacy::default(), Candidacy { is_electable: false, delay_ticks: 0 });
    let updates = [(2, never), (1, stands), (2, stands), (3, stands)];
    let taken = updates.map(|(number, candidacy)| bench.replica.set_candidacy(number, candidacy));
    assert_eq!(taken, [true, false, false, true]);
}

#[test]
fn queued_proposals_share_one_sync() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let (first, queued) = bench.propose_while_busy(b"a", &[b"b", b"c", b"d", b"e"]);
    first.unwrap();
    let committed: Vec<_> = queued.into_iter().map(|ticket| block_on(ticket).unwrap()).collect();
    assert!(committed.windows(2).all(|pair| pair[0].index.next() == pair[1].index));
    assert_eq!(bench.replica.stats().groups, 2);
    assert_eq!(bench.log.stats().syncs, 3);
}

#[test]
fn group_respects_size_limit() {
    let bench =
        ReplicaFixture::new(ReplicaOptions { group_bytes_max: 5, ..ReplicaOptions::default() });
    let (_, queued) =
        bench.propose_while_busy(b"a", &[b"123", b"45", b"6", b"longer than a group"]);
    for ticket in queued {
        block_on(ticket).unwrap();
    }
    assert_eq!(bench.replica.stats().groups, 1 + 3);
}

#[test]
fn idle_node_commits_inline() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let mut ticket = bench.propose(b"a").unwrap().commit();
    assert!(super::fixture::is_ready(&mut ticket));
    assert_eq!(bench.replica.stats().inline_groups, 1);
    let own = std::thread::current().name().unwrap_or_default().to_owned();
    assert_eq!(bench.ledger.threads.lock().last(), Some(&own));
}

#[test]
fn inline_commit_leaves_expensive_entry_to_replica_thread() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    block_on(bench.propose(super::fixture::EXPENSIVE).unwrap().commit()).unwrap();
    let own = std::thread::current().name().unwrap_or_default().to_owned();
    assert_ne!(bench.ledger.threads.lock().last(), Some(&own));
}

#[test]
fn expensive_entries_are_applied_one_at_a_time() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let batches_before = bench.ledger.threads.lock().len();

    let (_, queued) = bench.propose_while_busy(b"first", &[super::fixture::EXPENSIVE; 5]);
    for ticket in queued {
        block_on(ticket).unwrap();
    }
    assert_eq!(bench.ledger.threads.lock().len() - batches_before, 6);
}

#[test]
fn enqueue_never_commits_inline() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let submitted = bench.replica.enqueue(0, Timestamp(2), b"a".to_vec()).unwrap();
    block_on(submitted.commit()).unwrap();
    assert_eq!(bench.replica.stats().inline_groups, 0);
    assert_eq!(bench.logged(), [b"a"]);
}

#[test]
fn slow_syncs_disable_inline_commits() {
    let bench = ReplicaFixture::new(ReplicaOptions {
        inline_sync_max: Duration::ZERO,
        ..ReplicaOptions::default()
    });
    for _ in 0..3 {
        bench.commit(b"a").unwrap();
    }
    // The first commit runs on the proposer's thread because no commit duration has been measured
    // yet.
    assert_eq!(bench.replica.stats().inline_groups, 1);
}

#[test]
fn inline_commits_resume_when_syncs_are_fast() {
    let options =
        ReplicaOptions { inline_sync_max: Duration::from_millis(20), ..ReplicaOptions::default() };
    let bench = ReplicaFixture::new(options);
    bench.ledger.hold();
    let slow = bench.propose(b"a").unwrap();
    std::thread::scope(|scope| {
        let slow = scope.spawn(|| block_on(slow.commit()));
        bench.ledger.wait_until_blocked();
        std::thread::sleep(10 * options.inline_sync_max);
        bench.ledger.release();
        slow.join().unwrap().unwrap();
    });
    bench.commit(b"b").unwrap();
    assert_eq!(bench.replica.stats().inline_groups, 1, "a slow commit must disable inline commits");
    wait_until(|| {
        bench.commit(b"c").unwrap();
        bench.replica.stats().inline_groups > 1
    });
}

#[test]
fn dropped_proposal_is_still_committed() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    drop(bench.propose(b"inline").unwrap());
    assert_eq!(bench.logged(), [b"inline"]);
    let (_, queued) = bench.propose_while_busy(b"a", &[b"queued"]);
    drop(queued);
    wait_until(|| bench.ledger.payloads().len() == 3);
    assert_eq!(bench.logged().last().unwrap(), b"queued");
}

#[test]
fn full_queue_rejects_until_drained() {
    let overloaded = Some(ProposalLost { cause: LostCause::Overloaded });
    let options =
        ReplicaOptions { queue_entries_max: 2, queue_bytes_max: 10, ..ReplicaOptions::default() };
    let bench = ReplicaFixture::new(options);
    bench.ledger.hold();
    let first = bench.propose(b"a").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| block_on(first.commit()).unwrap());
        bench.ledger.wait_until_blocked();
        let b = bench.propose(b"12345678").unwrap();
        assert_eq!(bench.propose(b"123").err(), overloaded, "the byte limit must be enforced");
        let c = bench.propose(b"12").unwrap();
        assert_eq!(bench.propose(b"").err(), overloaded, "the entry limit must be enforced");
        assert_eq!(bench.replica.stats().queued_bytes, 10);
        bench.ledger.release();
        block_on(b.commit()).unwrap();
        block_on(c.commit()).unwrap();
    });
    bench.commit(b"again").unwrap();
    assert_eq!(bench.logged().len(), 4);
}

#[test]
fn read_barriers_queue_while_the_member_is_busy() {
    let options = ReplicaOptions { queue_entries_max: 2, ..ReplicaOptions::default() };
    let bench = ReplicaFixture::new(options);
    bench.ledger.hold();
    let write = bench.propose(b"a").unwrap();

    std::thread::scope(|scope| {
        let writer = scope.spawn(|| block_on(write.commit()).unwrap());
        bench.ledger.wait_until_blocked();
        let [first, second, excess] = [(); 3].map(|()| bench.replica.read_barrier());
        bench.ledger.release();

        let written = writer.join().unwrap();
        for barrier in [first, second] {
            assert_eq!(block_on(barrier.unwrap()).unwrap().index, written.index);
        }
        assert_eq!(excess.err(), Some(ProposalLost { cause: LostCause::Overloaded }));
    });
}

#[test]
fn multi_part_proposal_is_contiguous_and_exempt() {
    let options = ReplicaOptions { queue_bytes_max: 10, ..ReplicaOptions::default() };
    let bench = ReplicaFixture::new(options);
    bench.ledger.hold();
    let first = bench.propose(b"a").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| block_on(first.commit()).unwrap());
        bench.ledger.wait_until_blocked();
        let together = bench.propose_in_parts(&[b"longer than the queue", b"as this one", b"end"]);
        let queued = bench.propose(b"1234567").unwrap();
        assert!(bench.replica.has_parts_waiting());
        let rejected = bench.propose(b"8").err();
        assert_eq!(
            rejected,
            Some(ProposalLost { cause: LostCause::Overloaded }),
            "the last part must count towards the limit"
        );
        bench.ledger.release();
        block_on(together.commit()).unwrap();
        assert!(bench.ledger.payloads().contains(&b"end".to_vec()), "all parts must be applied");
        block_on(queued.commit()).unwrap();
    });
    let expected: [&[u8]; 5] = [b"a", b"longer than the queue", b"as this one", b"end", b"1234567"];
    assert_eq!(bench.logged(), expected);
    assert_eq!(bench.replica.stats().queued_bytes, 0);
    assert!(!bench.replica.has_parts_waiting());
    bench.commit(b"12345678").unwrap();
}

#[test]
fn concurrent_retention_changes_are_serialised() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let size = |bytes, seconds| Retention::Size { bytes, seconds };
    bench.replica.change_retention(|_| Ok::<_, ()>(size(0, 0))).unwrap();
    let written = Mutex::new(size(0, 0));
    let change = |of: fn(u64, u64) -> Retention| {
        for _ in 0..500 {
            let change = |before| {
                let Retention::Size { bytes, seconds } = before else { return Err(()) };
                let now = of(bytes, seconds);
                std::thread::yield_now();
                *written.lock() = now;
                Ok(now)
            };
            bench.replica.change_retention(change).unwrap();
        }
    };
    std::thread::scope(|threads| {
        threads.spawn(|| change(|bytes, seconds| Retention::Size { bytes: bytes + 1, seconds }));
        threads.spawn(|| change(|bytes, seconds| Retention::Size { bytes, seconds: seconds + 1 }));
    });
    assert_eq!(bench.replica.retention(), size(500, 500));
    assert_eq!(*written.lock(), size(500, 500));
    let rejected = bench.replica.change_retention(|_| Err("the disk is gone"));
    assert_eq!(rejected, Err("the disk is gone"));
    assert_eq!(bench.replica.retention(), size(500, 500));
}

#[test]
fn oversized_entry_is_rejected() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let too_long = vec![0; quire_consensus::ENTRY_BYTES_MAX + 1];
    assert_eq!(bench.propose(&too_long).err(), Some(ProposalLost { cause: LostCause::TooLong }));
    bench.commit(b"again").unwrap();
    assert_eq!(bench.logged(), [b"again"]);
}

#[test]
fn large_entry_is_not_committed_inline() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    bench.commit(&vec![1; 3 << 20]).unwrap();
    assert_eq!(bench.replica.stats().inline_groups, 0);
}

#[test]
fn delayable_proposal_commits_even_if_no_other_follows() {
    let bench = ReplicaFixture::new(ReplicaOptions::default());
    let propose = |time| {
        let payload = Payload::from(b"a".to_vec()).delayable();
        bench.replica.propose(0, Timestamp(time), payload).unwrap().commit()
    };
    for times in [vec![2, 3, 4], vec![5], vec![6]] {
        let tickets: Vec<_> = times.into_iter().map(propose).collect();
        tickets.into_iter().for_each(|ticket| _ = block_on(ticket).unwrap());
    }
    assert_eq!(bench.replica.stats().inline_groups, 0);
    assert_eq!(bench.logged().len(), 5);
}
