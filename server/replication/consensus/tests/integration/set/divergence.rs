//! Tests for members with another history: after an undetected rollback, or as a standalone server.

use super::fixture::{RaftTestCluster, is_kind, members};
use quire_consensus::ConsensusKind;
use quire_log::LogStore;

/// Nodes 1 and 2 commit entries, and node 2 forgets them. Node 1 is then cut off.
fn with_forgotten_commits() -> RaftTestCluster {
    let mut set = RaftTestCluster::of_voters(3);
    let older = set.node(2).log_files.copy();
    set.connect_only(&[1, 2]);
    (0..9).for_each(|_| set.commit(1));

    set.node(2).roll_back(older);
    assert_eq!(set.node(2).member.node(), 2, "the rollback must be undetectable locally");
    set.connect_only(&[2, 3]);
    set.run();
    set
}

#[test]
fn leader_resends_entries_lost_by_follower() {
    let mut set = with_forgotten_commits();
    set.connect_only(&[1, 2]);
    assert!(set.within(2, |set| set.is_in_sync(2, 1)));
}

#[test]
fn diverged_member_adopts_leader_history() {
    for compacted in [&[][..], &[1], &[3], &[1, 3]] {
        let mut set = with_forgotten_commits();
        assert!(set.campaign(3));
        (0..3).for_each(|_| set.commit(3));
        assert!(set.applied(1) > set.applied(3));
        compacted.iter().for_each(|id| set.compact(*id));

        set.connect_only(&[1, 2, 3]);
        assert!(set.within(10, |set| set.is_in_sync(1, 3)), "{compacted:?}");
        set.connect_only(&[1, 3]);
        set.tick(2);
        set.commit(3);
    }
}

#[test]
fn history_is_kept_until_the_leader_has_committed() {
    let mut set = with_forgotten_commits();
    let applied = set.applied(1);
    set.drops = Box::new(|_, to, message| to == 2 && is_kind(message, ConsensusKind::Append));
    assert!(set.campaign(3));

    assert!(!set.within(3, |set| set.applied(1) != applied));
}

#[test]
fn heartbeat_commits_no_rolled_back_entry() {
    let mut set = RaftTestCluster::of_voters(3);
    let applied = set.applied(1);
    set.connect_only(&[2, 3]);
    set.write(1);
    let with_abandoned_entry = set.node(1).log_files.copy();

    assert!(set.campaign(2));
    set.connect_only(&[1, 2, 3]);
    assert!(set.within(2, |set| set.is_in_sync(1, 2)));

    set.node(1).roll_back(with_abandoned_entry);
    set.also_drop(|message| is_kind(message, ConsensusKind::Append));
    assert!(!set.within(1, |set| set.applied(1) > applied));
}

#[test]
fn standalone_history_is_not_mistaken_for_the_leaders() {
    for standalone_terms in 1..=3 {
        let mut set = RaftTestCluster::new(2);
        for _ in 0..standalone_terms {
            set.node(2).member.bootstrap().unwrap();
            set.run();
            set.commit(2);
            set.node(2).restart();
        }

        set.change(1, &members(&[1], &[], &[]));
        (0..5).for_each(|_| set.commit(1));
        set.change(1, &members(&[1], &[], &[2]));
        assert!(set.within(9, |set| set.is_in_sync(2, 1)), "{standalone_terms}");
        assert!(set.node(2).log.first_index().0 > 2, "the standalone's write remains");
    }
}
