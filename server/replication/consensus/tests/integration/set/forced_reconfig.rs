//! Tests for forced reconfiguration.

use super::fixture::{RaftTestCluster, is_kind, members};
use super::resync::corrupt;
use quire_consensus::{Consensus, ConsensusKind, Membership, Message};
use quire_log::{LogIndex, LogStore, Term};
use std::collections::BTreeSet;

/// Forces a new configuration on node 2, which has the shortest log, and then adds the learners.
fn force(set: &mut RaftTestCluster, learners: &[u64]) {
    set.node(2).member.force().unwrap();
    assert!(set.within(2, |set| set.nodes[&2].member.view().writable));
    let alone = set.nodes[&2].member.view().membership.clone();
    let learners = learners.iter().copied().collect::<BTreeSet<u64>>();
    let target = Membership { learners, ..Membership::clone(&alone) };
    set.change(2, &alone.step_towards(&target));
}

#[test]
fn forced_history_replaces_log_during_install() {
    let mut set = RaftTestCluster::new(5);
    set.change(1, &members(&[1, 2, 3, 4, 5], &[1], &[]));
    set.change(1, &members(&[1, 2, 3, 4, 5], &[], &[]));
    set.drops = Box::new(|from, to, _| [from, to].contains(&2));
    for _ in 0..9 {
        set.write(1);
    }
    set.compact(3);
    set.drops = Box::new(|from, to, _| [from, to].iter().any(|id| [2, 3].contains(id)));
    for _ in 0..3 {
        set.write(1);
    }
    set.compact(1);
    set.drops = Box::new(|from, to, message| {
        [from, to].contains(&2) || matches!(message, Message::SnapshotChunk { .. })
    });
    assert!(set.within(9, |set| set.nodes[&3].member.view().partial));
    let promised = set.nodes[&3].log.hard_state().commit;
    assert!(promised > LogIndex(set.applied(2) + 5));

    set.drops = Box::new(|from, to, _| ![from, to].iter().all(|id| [2, 3].contains(id)));
    force(&mut set, &[3]);
    assert!(set.within(20, |set| set.is_in_sync(3, 2)));
    assert!(set.nodes[&3].log.last_index() < promised);
    set.write(2);
    assert!(set.within(5, |set| set.is_in_sync(3, 2)));
}

#[test]
fn forced_term_exceeds_those_of_the_old_majority() {
    let mut set = RaftTestCluster::of_voters(3);
    set.connect_only(&[1, 3]);
    force(&mut set, &[3]);
    for id in [3, 1, 3, 1] {
        assert!(set.campaign(id));
    }
    assert!(set.node(2).member.term() > set.node(1).member.term());

    set.connect_only(&[1, 2, 3]);
    assert!(set.within(5, |set| set.is_in_sync(3, 2)));
}

#[test]
fn old_majority_holds_no_election_in_the_new_incarnation() {
    let mut set = RaftTestCluster::of_voters(3);
    set.also_drop(|message| is_kind(message, ConsensusKind::Append));
    force(&mut set, &[1, 3]);
    let term = set.node(2).member.term();
    assert!(set.within(2, |set| set.nodes.values().all(|node| node.member.term() == term)));

    set.connect_only(&[1, 3]);
    assert!(!set.campaign(3));
    assert!(!set.within(5, |set| set.nodes[&3].member.term() != term));
}

#[test]
fn late_append_does_not_discard_the_new_history() {
    let mut set = RaftTestCluster::of_voters(3);
    set.compact(3);

    // Node 3 acknowledges the new history as a voter, but does not apply it yet.
    set.node(3).member.set_delay(3_600);
    set.advance_cluster_time();
    set.commit(1);
    force(&mut set, &[3]);
    set.change(2, &Membership { incarnation: 1, ..members(&[2, 3], &[], &[]) });
    assert!(set.within(2, |set| set.nodes[&3].member.last() == set.nodes[&2].member.last()));
    set.commit(2);
    assert_eq!(set.node(3).member.view().membership.incarnation, 0);

    let late = Consensus {
        index: LogIndex(1),
        log_term: Term(1),
        ..Consensus::bare(ConsensusKind::Append, (2, 3), set.node(2).member.term())
    };
    assert!(set.node(3).log.term(late.index).is_err(), "the entry must be purged");
    for _ in 0..3 {
        set.deliver(2, 3, Message::Consensus(late.clone()));
        assert_eq!(set.node(3).member.last(), set.node(2).member.last());
        set.run();
    }
}

#[test]
fn snapshot_of_the_old_incarnation_is_cancelled() {
    let mut set = RaftTestCluster::of_voters(3);
    corrupt(&mut set, 3);
    assert!(set.within(1, |set| set.is_partial(3)));
    assert_eq!(set.node(3).member.view().installing.unwrap().from, 1);

    force(&mut set, &[3]);
    assert!(set.within(1, |set| set.nodes[&3].member.view().leader == Some(2)));
    assert_eq!(set.node(3).member.view().installing.unwrap().from, 2);
}

#[test]
fn independent_forces_use_different_terms() {
    let mut set = RaftTestCluster::of_voters(3);
    set.connect_only(&[]);
    for (id, wall_seconds) in [(3, 1_800_000_000), (2, 1_800_000_060)] {
        set.node(id).member.tick(wall_seconds);
        set.node(id).member.force().unwrap();
        set.run();
        set.commit(id);
    }
    assert!(set.node(2).member.term() > set.node(3).member.term());

    let incarnation = set.node(2).member.view().membership.incarnation;
    set.connect_only(&[2, 3]);
    set.change(2, &Membership { incarnation, ..members(&[2], &[], &[3]) });
    assert!(set.within(5, |set| set.is_in_sync(3, 2)));
}

#[test]
fn member_without_data_cannot_be_forced() {
    let mut set = RaftTestCluster::of_voters(3);
    set.make_arbiter(3);
    set.commit(1);
    assert!(set.node(3).member.force().is_err());
}
