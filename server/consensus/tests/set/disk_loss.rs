//! Tests for members whose disks lost acknowledged entries.

use crate::fixture::{RaftTestCluster, members};
use quire_consensus::{ELECTION_TICKS, Message};
use quire_log::{FileDamage, Gap, LogIndex, LogStore};

fn with_lagging_voter() -> RaftTestCluster {
    let mut set = RaftTestCluster::new(3);
    set.change(1, &members(&[1, 2, 3], &[1], &[]));
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    set.tick(2);
    set.drops = Box::new(|from, to, _| [from, to].contains(&3));
    for _ in 0..5 {
        assert!(set.write(1).outcome().is_some_and(|outcome| outcome.is_ok()));
    }
    set
}

#[test]
fn member_with_gap_rejects_lagging_candidate() {
    for damage in [FileDamage::AllGone, FileDamage::LastSectorZero] {
        let mut set = with_lagging_voter();
        let acknowledged = set.nodes[&2].log.last_index();
        set.node(2).crash_and_corrupt(|files| files.damage(damage));
        let gap = set.nodes[&2].member.view().missing;
        set.drops = Box::new(|from, to, _| [from, to].contains(&1));
        assert!(!set.within(5, |set| set.leader().is_some_and(|leader| leader != 1)), "{damage:?}");
        let gap =
            gap.or(set.nodes[&2].member.view().missing).expect("the member must detect the gap");
        assert_eq!(gap.through, acknowledged, "{damage:?}");

        // Node 1 still has the entries that node 2 lost, so it wins node 2's vote and resends them.
        set.node(1).member.resign();
        set.drops = Box::new(|from, to, _| [from, to].contains(&3));
        assert!(set.within(5, |set| set.leader() == Some(1)), "{damage:?}");
        assert!(set.within(5, |set| set.is_in_sync(2, 1)), "{damage:?}");
        assert_eq!(set.nodes[&2].member.view().missing, None, "{damage:?}");
    }
}

#[test]
fn leader_resends_entries_lost_by_follower() {
    let mut set = with_lagging_voter();
    let older = set.nodes[&2].log_files.copy();
    for _ in 0..5 {
        set.write(1);
    }
    // Roll back the whole disk, including the file that records the last acknowledged index, so
    // that the member cannot detect the loss.
    set.node(2).replace_disk(older);
    assert_eq!(set.node(2).log.gap(), None, "the rollback must be undetectable locally");
    assert!(set.within(2, |set| set.is_in_sync(2, 1)));
    assert_eq!(set.nodes[&2].member.view().missing, None);
}

#[test]
fn unknown_gap_blocks_voting_until_recovered() {
    let mut set = with_lagging_voter();
    set.node(2).log.set_gap(Some(Gap::UNKNOWN)).unwrap();
    set.node(2).restart();
    set.drops = Box::new(|from, to, _| [from, to].contains(&1));
    assert!(!set.within(5, |set| set.leader().is_some_and(|leader| leader != 1)));
    set.drops = Box::new(|_, _, _| false);
    assert!(set.within(5, |set| {
        set.leader().is_some() && set.nodes[&2].member.view().missing.is_none()
    }));
}

#[test]
fn diverged_member_adopts_leader_history() {
    let mut set = with_lagging_voter();
    // Roll back node 2's disk undetectably, so that nodes 2 and 3 continue without the committed
    // entries.
    let last = set.nodes[&3].log.last_index();
    let older = set.nodes[&3].log_files.copy();
    set.node(2).replace_disk(older);
    set.drops = Box::new(|from, to, _| [from, to].contains(&1));
    assert!(set.within(5, |set| set.leader().is_some_and(|leader| leader != 1)));
    let leader = if set.nodes[&2].member.view().writable { 2 } else { 3 };
    for _ in 0..2 {
        assert!(set.write(leader).outcome().is_some_and(|outcome| outcome.is_ok()));
    }
    assert!(set.nodes[&1].member.committed() > LogIndex(last.0 + 2));

    set.drops = Box::new(|_, _, message| matches!(message, Message::SnapshotChunk { .. }));
    assert!(set.within(2, |set| set.nodes[&1].member.view().diverged));
    set.drops = Box::new(|_, _, _| false);
    assert!(set.within(10, |set| set.is_in_sync(1, leader)));
    assert!(!set.nodes[&1].member.view().diverged);
    set.tick(ELECTION_TICKS);
    assert!(set.write(leader).outcome().is_some_and(|outcome| outcome.is_ok()));
}
