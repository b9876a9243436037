//! Tests for members that detect the loss of acknowledged entries or votes.

use super::fixture::{NEW_ID_OFFSET, RaftTestCluster, has_succeeded, members};
use quire_consensus::{
    ELECTION_TICKS, Member, RecoveryError, ReplicaOptions, Role, StartMode, belongs_to_replica_set,
    establish_identity,
};
use quire_documents::Documents;
use quire_engine::MemoryEngine;
use quire_keys::KeySpace;
use quire_log::{FileDamage, LogStore, SegmentLog};
use std::sync::Arc;

#[test]
fn member_that_lost_entries_elects_no_lagging_candidate() {
    for damage in [FileDamage::AllGone, FileDamage::LastSectorZero] {
        let mut set = RaftTestCluster::of_voters(3);
        set.connect_only(&[1, 2]);
        set.commit(1);
        let acknowledged = set.applied(1);

        set.node(2).crash_and_corrupt(|files| files.damage(damage));
        set.connect_only(&[2, 3]);
        assert!(!set.within(5, |set| set.leader().is_some_and(|leader| leader != 1)), "{damage:?}");

        // The intact majority elects the member that has the entry, which replaces the old id.
        set.connect_only(&[1, 2, 3]);
        assert!(set.within(5, |set| set.nodes[&1].member.view().writable), "{damage:?}");
        let new_id = 2 + NEW_ID_OFFSET;
        set.change(1, &members(&[1, 3], &[1, 2, 3], &[new_id]));
        set.change(1, &members(&[1, 3], &[], &[new_id]));
        set.change(1, &members(&[1, 3, new_id], &[], &[]));

        assert!(set.within(5, |set| set.is_in_sync(2, 1)), "{damage:?}");
        assert!(set.campaign(2), "{damage:?}");
        assert!(set.applied(2) > acknowledged);
    }
}

/// The leader completes a majority with an acknowledgement that its sender has since forgotten.
#[test]
fn forgotten_acknowledgement_loses_no_write() {
    let mut set = RaftTestCluster::of_voters(5);
    let copy = set.node(2).log_files.copy();
    set.connect_only(&[1, 2]);
    let mut write = set.write(1);
    let index = set.node(1).member.last();
    let term = set.node(1).member.term();

    set.node(2).replace_disk(copy);
    set.connect_only(&[2, 3, 4, 5]);
    set.tick(4);

    set.connect_only(&[1, 3]);
    set.deliver_dropped(1, 3);
    assert!(has_succeeded(&mut write));

    set.connect_only(&[2, 4, 5]);
    set.tick(5 * ELECTION_TICKS);
    assert_eq!(set.leader(), None);

    set.connect_only(&[2, 3, 4, 5]);
    assert!(set.within(9, |set| set.applied(5) > index.0));
    assert_eq!(set.node(5).log.term(index).unwrap(), Some(term));
}

#[test]
fn forgotten_vote_elects_no_second_leader() {
    let mut set = RaftTestCluster::of_voters(5);
    let copy = set.node(2).log_files.copy();
    set.connect_only(&[2, 3]);
    assert!(!set.campaign(3));

    // None of these peers knows of the election.
    set.node(2).replace_disk(copy);
    set.connect_only(&[1, 2, 4, 5]);
    set.tick(4);

    set.connect_only(&[1, 3]);
    set.deliver_dropped(3, 1);
    assert_eq!(set.node(3).member.view().role, Role::Leader);

    set.connect_only(&[2, 4, 5]);
    assert!(!set.campaign(4));
    assert_eq!(set.node(4).member.term(), set.node(3).member.term());
}

#[test]
fn forgotten_term_confirms_no_stale_read() {
    let mut set = RaftTestCluster::of_voters(3);
    let copy = set.node(2).log_files.copy();
    set.connect_only(&[2, 3]);
    assert!(set.campaign(3));
    set.commit(3);

    set.node(2).replace_disk(copy);
    set.connect_only(&[1, 2]);
    let mut read = set.node(1).member.read_barrier().unwrap();
    set.tick(4);
    assert!(!has_succeeded(&mut read));
}

#[test]
fn copy_cannot_be_opened_under_its_old_id() {
    let mut set = RaftTestCluster::of_voters(3);
    let log = SegmentLog::open(Arc::new(set.node(1).log_files.copy()), 64 << 10).unwrap();
    let documents = set.node(1).documents.clone();

    let opened = Member::open(
        Arc::new(log),
        documents,
        ReplicaOptions::default(),
        StartMode::ReplicaSetMember,
    );
    assert!(matches!(opened, Err(RecoveryError::UntrustedState)));
}

#[test]
fn copy_from_before_a_conversion_does_not_regain_the_voters_id() {
    let mut set = RaftTestCluster::new(1);
    (0..20).for_each(|_| set.commit(1));
    let copy = SegmentLog::open(Arc::new(set.node(1).log_files.copy()), 64 << 10).unwrap();
    set.change(1, &members(&[1], &[], &[]));

    let unflushed = Documents::open(Arc::new(MemoryEngine::new(KeySpace::ALL.len()))).unwrap();
    assert!(belongs_to_replica_set(&*set.node(1).log, &unflushed).unwrap());
    assert!(!belongs_to_replica_set(&copy, &unflushed).unwrap());

    establish_identity(&copy, &unflushed, StartMode::Standalone, 7).unwrap();
    assert_ne!(establish_identity(&copy, &unflushed, StartMode::ReplicaSetMember, 8).unwrap(), 1);
}
