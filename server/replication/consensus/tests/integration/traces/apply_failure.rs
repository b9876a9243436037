//! Scenario: a member fails to apply a committed entry.

use super::cluster::{ThreeNodeCluster, follower, leader, outcome};
use quire_consensus::LostCause;
use std::sync::atomic::Ordering;

#[test]
fn leader_retries_failed_apply_exactly_once() {
    let mut trio = ThreeNodeCluster::new();

    trio.elect(1, &[1]);
    assert_eq!(outcome(&mut trio.command(1)), Some(Ok(2)));
    let section = "1: an election and a command";
    let rows = [leader(1, 2, 1, 2), follower(1, 2, 1, 2..=2), follower(1, 2, 1, 2..=2)];
    trio.check(section, rows, [1, 1, 1]);

    let counter = trio.counter(1);
    counter.fails_apply.store(true, Ordering::SeqCst);
    let mut command = trio.command(1);
    assert_eq!(
        outcome(&mut command),
        Some(Err(LostCause::Stalled)),
        "the proposer must be notified immediately"
    );
    let section = "2: apply fails on the leader";
    let rows = [leader(1, 3, 1, 3), follower(1, 3, 1, 2..=3), follower(1, 3, 1, 2..=3)];
    let [total_1, total_2, total_3] = [1, 2, 3].map(|id| {
        let total = trio.counter(id).total.load(Ordering::SeqCst);
        assert!(total == 1 || (id != 1 && total == 2), "N-{id} counted {total}");
        total
    });
    trio.check(section, rows, [total_1, total_2, total_3]);

    counter.fails_apply.store(false, Ordering::SeqCst);
    trio.heartbeat(1);
    let all = || [leader(1, 3, 1, 3), follower(1, 3, 1, 3..=3), follower(1, 3, 1, 3..=3)];
    trio.check("3: the fault is gone", all(), [2, 2, 2]);

    trio.heartbeat(1);
    trio.check("4: nothing more happens", all(), [2, 2, 2]);
}

#[test]
fn follower_apply_failure_does_not_block_commits() {
    let mut trio = ThreeNodeCluster::new();
    trio.elect(1, &[1]);
    let counter = trio.counter(2);
    counter.fails_apply.store(true, Ordering::SeqCst);
    assert_eq!(outcome(&mut trio.command(1)), Some(Ok(2)));
    assert_eq!(outcome(&mut trio.command(1)), Some(Ok(3)));
    let all = || [leader(1, 3, 1, 3), follower(1, 3, 1, 3..=3), follower(1, 3, 1, 3..=3)];
    trio.check("apply fails on a follower", all(), [2, 0, 2]);

    counter.fails_apply.store(false, Ordering::SeqCst);
    trio.heartbeat(1);
    trio.check("the follower catches up", all(), [2, 2, 2]);
}
