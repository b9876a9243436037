//! Tests for the replacement of corrupt data with a snapshot.

use super::fixture::RaftTestCluster;
use quire_consensus::{LeaderClaim, Message};
use quire_log::{LogIndex, Term};
use std::cell::Cell;
use std::rc::Rc;

/// Makes a node find corruption. Snapshots are held back, so that a deletion of data stays visible.
pub fn corrupt(set: &mut RaftTestCluster, id: u64) {
    set.also_drop(|message| matches!(message, Message::SnapshotChunk { .. }));
    set.node(id).member.report_corruption("planned".to_owned());
    set.run();
}

#[test]
fn corrupt_members_keep_their_data_without_a_grant() {
    let mut set = RaftTestCluster::of_voters(3);
    (1..=3).for_each(|id| corrupt(&mut set, id));

    assert!(!set.within(5, |set| (1..=3).any(|id| set.is_partial(id))));
    assert_eq!(set.leader(), None);
}

#[test]
fn leader_grants_no_resync_beyond_its_applied_index() {
    let mut set = RaftTestCluster::of_voters(3);
    let grants = Rc::new(Cell::new(0));
    let counter = grants.clone();
    set.also_drop(move |message| {
        counter.set(counter.get() + u32::from(matches!(message, Message::ResyncGrant { .. })));
        false
    });

    let applied = LogIndex(set.applied(1));
    for (through, expected_grants) in [(applied.next(), 0), (applied, 1)] {
        set.deliver(2, 1, Message::ResyncRequest { through });
        set.run();
        assert_eq!(grants.get(), expected_grants);
    }
}

#[test]
fn arbiter_grants_no_resync() {
    let mut set = RaftTestCluster::of_voters(3);
    set.make_arbiter(1);
    set.commit(1);
    corrupt(&mut set, 2);

    assert!(!set.within(5, |set| set.is_partial(2)));
    assert_eq!(set.leader(), Some(1));
}

#[test]
fn arbiter_offers_no_snapshot() {
    let mut set = RaftTestCluster::of_voters(3);
    set.make_arbiter(3);
    set.connect_only(&[1, 3]);
    (0..10).for_each(|_| set.commit(1));
    set.compact(3);

    set.connect_only(&[2, 3]);
    set.campaign(3);
    let needs_snapshot = |set: &RaftTestCluster| {
        set.nodes[&3].member.view().peers.iter().any(|peer| peer.needs_snapshot)
    };
    assert!(set.within(5, needs_snapshot));
    assert!(!set.within(20, |set| set.is_partial(2)));
}

#[test]
fn arbiter_confirms_its_term_but_no_conflict() {
    for is_arbiter in [false, true] {
        let mut set = RaftTestCluster::of_voters(3);
        if is_arbiter {
            set.make_arbiter(1);
        }
        set.commit(1);
        let term = set.node(1).member.term();
        let last = set.node(1).member.last();

        let is_confirmed = Rc::new(Cell::new(false));
        let observed = is_confirmed.clone();
        set.also_drop(move |message| {
            observed.set(observed.get() || matches!(message, Message::Confirmation { .. }));
            false
        });
        let mut confirms = |claim| {
            set.deliver(2, 1, Message::Challenge { nonce: 7, claim });
            set.run();
            is_confirmed.take()
        };

        assert!(confirms(LeaderClaim::of_term(term)));
        for (index, log_term) in [(last, term), (LogIndex::ZERO, Term(0))] {
            let conflict = LeaderClaim { term, is_conflict: true, index, log_term };
            assert_eq!(confirms(conflict), !is_arbiter, "{conflict:?}");
        }
    }
}

#[test]
fn grant_of_a_former_leader_is_ignored() {
    let mut set = RaftTestCluster::of_voters(3);
    set.also_drop(|message| matches!(message, Message::ResyncGrant { .. }));
    corrupt(&mut set, 2);
    set.tick(2);
    assert!(set.campaign(3));
    set.tick(2);

    set.deliver_dropped(1, 2);
    assert!(!set.is_partial(2));
    set.deliver_dropped(3, 2);
    assert!(set.is_partial(2));
}

#[test]
fn snapshot_keeps_later_acknowledged_entries() {
    let mut set = RaftTestCluster::of_voters(3);
    set.connect_only(&[1, 2]);
    corrupt(&mut set, 2);
    assert!(set.within(1, |set| set.is_partial(2)));
    set.commit(1);

    set.drops = Box::new(|_, _, message| matches!(message, Message::Consensus(_)));
    set.deliver_dropped(1, 2);
    assert!(!set.is_partial(2));

    set.connect_only(&[2, 3]);
    assert!(!set.campaign(3));
}
