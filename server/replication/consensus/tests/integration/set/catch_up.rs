//! Tests for catch-up by snapshot, including log and storage failures.

use super::fixture::{RaftTestCluster, members};
use quire_consensus::{Consensus, ConsensusKind, ELECTION_TICKS, Message, NoPeers};
use quire_engine::{EngineCall, EngineError, EngineFault, FailedCallEffect};
use quire_log::{FileFault, LogIndex, LogStore, StateMachine, Term};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::rc::Rc;

fn is_offer(message: &Message) -> bool {
    matches!(message, Message::Consensus(consensus) if consensus.kind == ConsensusKind::SnapshotOffer)
}

fn with_lagging_learner(drops: impl Fn(&Message) -> bool + 'static) -> RaftTestCluster {
    let mut set = RaftTestCluster::new(3);
    set.change(1, &members(&[1, 2], &[1], &[]));
    set.change(1, &members(&[1, 2], &[], &[]));
    for _ in 0..5 {
        set.write(1);
    }
    set.compact(1);
    set.drops = Box::new(move |_, _, message| drops(message));
    set.change(1, &members(&[1, 2], &[], &[3]));
    set
}

fn with_partitioned_voter() -> RaftTestCluster {
    let mut set = RaftTestCluster::new(3);
    set.change(1, &members(&[1, 2, 3], &[1], &[]));
    set.change(1, &members(&[1, 2, 3], &[], &[]));
    set.drops = Box::new(|from, to, _| [from, to].contains(&3));
    for _ in 0..5 {
        set.write(1);
    }
    set.compact(1);
    set
}

#[test]
fn lost_snapshot_offer_is_repeated() {
    let left = Cell::new(2);
    let mut set = with_lagging_learner(move |message| {
        let lost = is_offer(message) && left.get() > 0;
        left.set(left.get() - u32::from(lost));
        lost
    });
    assert!(set.within(5, |set| set.is_in_sync(3, 1)));
}

#[test]
fn install_recovers_from_log_restart_failure() {
    let mut set = with_lagging_learner(is_offer);
    set.node(3).log_files.fail(FileFault::once(1, ErrorKind::StorageFull));
    set.drops = Box::new(|_, _, _| false);
    assert!(set.within(10, |set| set.is_in_sync(3, 1)));
}

#[test]
fn failed_install_start_leaves_state_partial() {
    let mut set = with_partitioned_voter();
    let failed = EngineError::Io("planned".to_owned());
    set.node(3)
        .data_faults
        .fail(EngineFault { persistent: true, ..EngineFault::once(EngineCall::Flush, 1, failed) });
    set.drops = Box::new(|_, _, _| false);
    assert!(set.within(2, |set| set.applied(3) == 0));
    assert!(set.node(3).member.view().partial);
    assert!(set.node(3).member.force().is_err(), "a member without state must not be forced");
    set.node(3).data_faults.heal();
    assert!(set.within(10, |set| set.is_in_sync(3, 1)));
}

#[test]
fn unwritable_member_backs_off_before_retrying() {
    let mut set = with_partitioned_voter();
    let full = FileFault::once(1, ErrorKind::StorageFull);
    set.node(3).log_files.fail(FileFault { times: u64::MAX, ..full });

    let transfers = Rc::new(Cell::new(0));
    let counter = transfers.clone();
    set.drops = Box::new(move |_, _, message| {
        if matches!(message, Message::SnapshotFetch { token: 0, .. }) {
            counter.set(counter.get() + 1);
            assert!(counter.get() <= 3, "the member retries without a pause");
        }
        false
    });
    assert!(set.within(2, |_| transfers.get() > 0));

    let broken = EngineFault::once(EngineCall::Write, 1, EngineError::Io("planned".to_owned()));
    set.node(3).data_faults.fail(EngineFault { persistent: true, ..broken });
    set.tick(2 * ELECTION_TICKS);

    set.node(3).log_files.heal();
    set.node(3).data_faults.heal();
    assert!(set.within(10, |set| set.is_in_sync(3, 1)));
}

#[test]
fn log_is_not_purged_beyond_a_failed_apply() {
    let mut set = RaftTestCluster::of_voters(3);
    let applied = LogIndex(set.applied(3));

    set.node(3).member.set_delay(3_600);
    set.advance_cluster_time();
    (0..3).for_each(|_| set.commit(1));

    // The write reports an error, but takes effect.
    let broken = EngineFault::once(EngineCall::Write, 1, EngineError::Io("planned".to_owned()));
    let effect = FailedCallEffect::Complete;
    set.node(3).data_faults.fail(EngineFault { effect, ..broken });
    set.node(3).member.set_delay(0);
    set.node(3).member.process_ready(&NoPeers).answer();

    set.compact(3);
    assert!(set.node(3).log.first_index() <= applied.next());
    assert!(set.within(2, |set| set.is_in_sync(3, 1)));
}

#[test]
fn messages_during_log_fault_are_harmless() {
    let mut set = with_lagging_learner(|_| false);
    assert!(set.within(5, |set| set.is_in_sync(3, 1)));
    let full = FileFault::once(1, ErrorKind::StorageFull);
    set.node(3).log_files.fail(FileFault { times: u64::MAX, ..full });
    for _ in 0..3 {
        assert!(set.write(1).outcome().is_some_and(|outcome| outcome.is_ok()));
        set.tick(2);
    }
    set.node(3).log_files.heal();
    assert!(set.within(5, |set| set.is_in_sync(3, 1)));
}

#[test]
fn lost_progress_report_is_resent() {
    let lost = Rc::new(Cell::new(false));
    let drops = lost.clone();
    let mut set = with_lagging_learner(move |message| {
        drops.get() && matches!(message, Message::Progress { .. })
    });
    assert!(set.within(5, |set| set.is_in_sync(3, 1)));
    lost.set(true);
    set.write(1);
    lost.set(false);
    let all_caught_up = |set: &RaftTestCluster| {
        let peers = set.nodes[&1].member.view().peers.clone();
        peers.iter().all(|peer| peer.applied.0 == set.applied(1))
    };
    assert!(!all_caught_up(&set));
    assert!(set.within(2, all_caught_up));
}

#[test]
fn partial_member_ignores_timeout_now() {
    let mut set = with_partitioned_voter();
    set.drops = Box::new(|_, _, message| matches!(message, Message::SnapshotChunk { .. }));
    assert!(set.within(2, |set| set.nodes[&3].member.view().partial));
    let term = set.node(3).member.term();
    let order = Consensus { kind: ConsensusKind::TimeoutNow, ..empty_append(1, 3) };
    set.node(3).member.receive(1, Message::Consensus(order));
    set.run();
    assert_eq!((set.leader(), set.node(3).member.term()), (Some(1), term));
}

fn empty_append(from: u64, to: u64) -> Consensus {
    Consensus {
        kind: ConsensusKind::Append,
        from,
        to,
        term: Term(1),
        index: LogIndex::ZERO,
        log_term: Term(0),
        commit: LogIndex::ZERO,
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex::ZERO,
        context: Vec::new(),
        entries: Vec::new(),
    }
}

#[test]
fn former_arbiter_receives_full_snapshot() {
    let mut set = with_lagging_learner(is_offer);
    let arbiters = |set: &mut RaftTestCluster, arbiters: BTreeSet<u64>| {
        for id in 1..=3 {
            let own = Some(arbiters.contains(&id));
            set.node(id).member.set_witnesses(arbiters.clone(), own);
        }
    };
    arbiters(&mut set, BTreeSet::from([3]));
    set.drops = Box::new(|_, _, _| false);
    let at_the_end = |set: &RaftTestCluster| {
        let applied = |id: u64| set.nodes[&id].documents.applied().index;
        applied(3) == applied(1)
    };
    assert!(set.within(5, at_the_end));
    assert!(set.nodes[&3].documents.has_no_data());
    assert!(!set.nodes[&1].documents.has_no_data());
    set.write(1);
    assert!(set.within(5, at_the_end));

    arbiters(&mut set, BTreeSet::new());
    assert!(set.within(10, |set| set.is_in_sync(3, 1) && !set.nodes[&3].documents.has_no_data()));
    set.write(1);
    assert!(set.within(5, |set| set.is_in_sync(3, 1)));
}

#[test]
fn dataless_leader_sends_no_data_snapshot() {
    let mut set = with_lagging_learner(is_offer);
    let alone = BTreeSet::from([1]);
    set.node(1).member.set_witnesses(alone, Some(true));
    set.write(1);
    assert!(set.nodes[&1].documents.has_no_data());
    set.drops = Box::new(|_, _, _| false);
    assert!(!set.within(10, |set| set.nodes[&3].documents.has_no_data()));
}
