//! Scenario: a leadership transfer that times out.

use super::cluster::ThreeNodeCluster;
use std::sync::atomic::Ordering;

#[test]
fn aborted_transfer_waits_for_pending_entries() {
    let mut trio = ThreeNodeCluster::new();
    trio.elect(1, &[1]);
    let counter = trio.counter(1);
    counter.fails_apply.store(true, Ordering::SeqCst);
    drop(trio.command(1));
    assert!(
        trio.member(1).is_writable(),
        "the leader stays writable while it tracks the pending entry"
    );

    trio.partitioned = Some(2);
    trio.member(1).transfer(2);
    trio.run();
    assert!(!trio.member(1).is_writable(), "writes are rejected during the transfer");
    for _ in 0..2 * quire_consensus::ELECTION_TICKS {
        trio.member(1).tick(0);
        trio.run();
    }
    assert_eq!(trio.member(1).view().term.0, 1, "no other leader may be elected");
    assert!(!trio.member(1).is_writable(), "writes must wait until the pending entry is applied");

    counter.fails_apply.store(false, Ordering::SeqCst);
    trio.heartbeat(1);
    assert_eq!(counter.total.load(Ordering::SeqCst), 1);
    assert!(trio.member(1).is_writable());
}
