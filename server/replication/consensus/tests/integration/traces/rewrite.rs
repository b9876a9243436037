//! Scenario: a partitioned leader keeps accepting commands, and its log is overwritten when it
//! rejoins.

use super::cluster::{ThreeNodeCluster, follower, leader, outcome};
use quire_consensus::LostCause;

#[test]
fn partitioned_leader_entries_are_overwritten() {
    let mut trio = ThreeNodeCluster::new();

    trio.elect(1, &[1]);
    let section = "1: a normal election";
    let rows = [leader(1, 1, 1, 1), follower(1, 1, 1, 0..=1), follower(1, 1, 1, 0..=1)];
    trio.check(section, rows, [0, 0, 0]);

    trio.partitioned = Some(1);
    let mut lost = [trio.command(1), trio.command(1)];
    assert_eq!(lost.each_mut().map(outcome), [None, None], "the outcomes must still be pending");
    let section = "2: two commands on a partitioned leader";
    let rows = [leader(1, 3, 1, 1), follower(1, 1, 1, 0..=1), follower(1, 1, 1, 0..=1)];
    trio.check(section, rows, [0, 0, 0]);

    trio.elect(2, &[2, 3]);
    let section = "3: the others elect another leader";
    let rows = [leader(1, 3, 1, 1), leader(2, 2, 2, 2), follower(2, 2, 2, 0..=2)];
    trio.check(section, rows, [0, 0, 0]);

    trio.member(1).resign();
    trio.run();
    let not_leader = Some(Err(LostCause::NotLeader));
    assert_eq!(lost.each_mut().map(outcome), [not_leader, not_leader]);
    assert_eq!(outcome(&mut trio.command(2)), Some(Ok(3)));
    let section = "4: the old leader steps down, the new one accepts a command";
    let rows = [follower(1, 3, 1, 1..=1), leader(2, 3, 2, 3), follower(2, 3, 2, 3..=3)];
    trio.check(section, rows, [0, 1, 1]);

    trio.partitioned = None;
    trio.heartbeat(2);
    let section = "5: the old leader is back";
    let rows = [follower(2, 3, 2, 3..=3), leader(2, 3, 2, 3), follower(2, 3, 2, 3..=3)];
    trio.check(section, rows, [1, 1, 1]);

    assert_eq!(
        trio.vote_requests(),
        [(1, 0, 0), (2, 1, 1)],
        "vote requests must carry the term of the last entry"
    );
}

#[test]
fn isolated_leader_steps_down_within_two_timeouts() {
    let mut trio = ThreeNodeCluster::new();
    trio.elect(1, &[1]);
    trio.partitioned = Some(1);
    let mut lost = trio.command(1);
    for _ in 0..2 * quire_consensus::ELECTION_TICKS {
        trio.member(1).tick(0);
        trio.run();
    }
    assert_eq!(outcome(&mut lost), Some(Err(LostCause::NotLeader)));
    let section = "the leader has stepped down with its log unchanged";
    let rows = [follower(1, 2, 1, 1..=1), follower(1, 1, 1, 0..=1), follower(1, 1, 1, 0..=1)];
    trio.check(section, rows, [0, 0, 0]);
}
