//! Tests for membership changes and quorums.

use super::fixture::{RaftTestCluster, members};
use quire_bson::{DocBuf, doc};
use quire_consensus::{Candidacy, ELECTION_TICKS, LostCause, Message, Role, Transport};
use quire_log::{LogStore as _, SegmentLog, Timestamp};
use std::sync::Arc;

#[test]
fn member_added_by_joint_config_can_lead() {
    let mut set = RaftTestCluster::new(3);
    set.change(1, &members(&[1, 2, 3], &[1], &[]));
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    set.node(2).member.campaign();
    set.run();
    assert_eq!(set.node(2).member.view().role, Role::Leader);
}

#[test]
fn removed_voter_does_not_count_towards_quorum() {
    let mut set = RaftTestCluster::new(4);
    set.change(1, &members(&[1, 2, 3], &[1], &[]));
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    set.change(1, &members(&[1, 2, 4], &[1, 2, 3], &[]));
    set.change(1, &members(&[1, 2, 4], &[], &[]));
    // Only the leader and the removed voter are connected, which must not be a quorum.
    set.drops = Box::new(|from, to, _| [from, to].iter().any(|node| [2, 4].contains(node)));
    assert_eq!(set.write(1).outcome(), None, "one of three voters is not a majority");
    set.drops = Box::new(|from, to, _| [from, to].iter().any(|node| [2, 3].contains(node)));
    set.tick(2);
    assert!(
        set.write(1).outcome().is_some_and(|outcome| outcome.is_ok()),
        "two of three voters are a majority"
    );
}

#[test]
fn removed_leader_steps_down() {
    let mut set = RaftTestCluster::new(3);
    set.change(1, &members(&[1, 2, 3], &[1], &[]));
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    set.change(1, &members(&[2, 3], &[], &[]));
    assert_ne!(set.node(1).member.view().role, Role::Leader);
    assert!(set.within(3, |set| set.leader().is_some()));
    let leader = set.leader().unwrap();
    assert!(set.write(leader).outcome().is_some_and(|outcome| outcome.is_ok()));
}

#[test]
fn sole_voter_elects_itself_immediately() {
    let mut set = RaftTestCluster::new(1);
    set.change(1, &members(&[1], &[], &[]));
    set.node(1).restart();
    set.run();
    set.tick(2);
    assert_eq!(set.leader(), Some(1), "the only voter must be elected within two ticks");
}

#[test]
fn invalid_membership_change_is_rejected() {
    let mut set = RaftTestCluster::new(3);
    for next in [members(&[1, 2, 3], &[], &[]), members(&[], &[], &[]), members(&[1], &[2], &[])] {
        let result = set.node(1).member.propose_membership(Timestamp(9_000), &next);
        assert_eq!(result.err().map(|lost| lost.cause), Some(LostCause::Overloaded), "{next:?}");
    }
    set.tick(ELECTION_TICKS);
    assert_eq!(set.node(1).member.view().role, Role::Leader);
}

#[test]
fn membership_change_persists_commit_index() {
    let mut set = RaftTestCluster::new(3);
    set.change(1, &members(&[1, 2, 3], &[1], &[]));
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    for node in 1..=3 {
        let node = set.node(node);
        // The commit index must be on disk even though no later log append has persisted it.
        assert_eq!(node.log.hard_state().commit, node.member.committed());
    }
}

/// A member that is two memberships behind could be elected by voters that have been removed.
#[test]
fn unapplied_membership_change_prevents_election() {
    for backlog_mib in [1, 20] {
        let mut set = RaftTestCluster::of_voters(3);
        set.node(2).member.set_delay(3_600);
        set.advance_cluster_time();
        for _ in 0..backlog_mib {
            set.write_note(1, DocBuf::from(&doc! { "filler": "x".repeat(1 << 20) }));
        }
        set.change(1, &members(&[1, 2], &[], &[]));
        set.change(1, &members(&[1], &[], &[]));
        assert_eq!(set.node(2).member.view().membership.voters.len(), 3);

        set.connect_only(&[2, 3]);
        set.commit(1);
        let term = set.node(2).member.term();
        set.campaign(2);
        assert_eq!(set.node(2).member.term(), term, "with a backlog of {backlog_mib} MiB");
    }
}

#[test]
fn unelectable_member_notices_a_silent_leader() {
    let mut set = RaftTestCluster::of_voters(3);
    set.node(3).member.set_candidacy(Candidacy { is_electable: false, delay_ticks: 0 });
    set.tick(3 * ELECTION_TICKS);
    assert_eq!(set.node(3).member.view().leader, Some(1));

    set.connect_only(&[1, 2]);
    set.tick(ELECTION_TICKS);
    assert_eq!(set.node(3).member.view().leader, None);
}

#[test]
fn delay_is_waived_only_to_unblock_an_election() {
    let mut set = RaftTestCluster::of_voters(4);
    set.node(3).member.set_delay(3_600);
    set.advance_cluster_time();
    set.commit(1);
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    set.connect_only(&[1, 3]);
    set.commit(1);
    let applied = set.applied(3);

    set.connect_only(&[]);
    set.tick(10 * ELECTION_TICKS);
    assert_eq!(set.applied(3), applied);

    set.connect_only(&[2, 3]);
    assert!(set.within(10, |set| set.applied(2) > set.applied(1)));
}

#[test]
fn arbiter_protects_the_writes_that_it_acknowledged() {
    let mut set = RaftTestCluster::of_voters(3);
    set.make_arbiter(3);
    set.connect_only(&[1, 3]);
    set.commit(1);

    set.connect_only(&[2, 3]);
    assert!(!set.campaign(2));
    assert!(set.campaign(3));
    assert!(set.applied(2) > set.applied(1));
}

#[test]
fn only_voter_stores_its_term_before_it_sends_entries() {
    struct TermCheck(Arc<SegmentLog>);

    impl Transport for TermCheck {
        fn send(&self, _: u64, message: Message) {
            if let Message::Consensus(message) = message {
                assert!(message.term <= self.0.hard_state().term);
            }
        }
    }

    let mut set = RaftTestCluster::new(2);
    set.change(1, &members(&[1], &[], &[2]));
    let node = set.node(1);
    node.restart();
    node.member.campaign();
    node.member.process_ready(&TermCheck(node.log.clone()));
    assert_eq!(set.leader(), Some(1));
}
