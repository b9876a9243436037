//! Tests that Raft messages with forged terms or log positions cannot disrupt the replica set.

use super::fixture::RaftTestCluster;
use quire_consensus::{Consensus, ConsensusKind, ELECTION_TICKS, LeaderClaim, Message};
use quire_log::{Entry, EntryKind, HardState, LogIndex, LogStore, Term, Timestamp};

const KINDS: [ConsensusKind; 10] = [
    ConsensusKind::Append,
    ConsensusKind::AppendResponse,
    ConsensusKind::Vote,
    ConsensusKind::VoteResponse,
    ConsensusKind::PreVote,
    ConsensusKind::PreVoteResponse,
    ConsensusKind::Heartbeat,
    ConsensusKind::HeartbeatResponse,
    ConsensusKind::SnapshotOffer,
    ConsensusKind::TimeoutNow,
];

#[test]
fn forged_terms_cannot_block_elections() {
    let numbers = [u64::MAX, 1 << 63, 1 << 40, 1 << 24, (1 << 24) - 1];
    for kind in KINDS {
        for number in numbers {
            let mut set = RaftTestCluster::of_voters(3);
            let before = set.node(2).member.term();
            let forged = Consensus {
                kind,
                from: 3,
                to: 2,
                term: Term(number),
                index: LogIndex(number),
                log_term: Term(number),
                commit: LogIndex(number),
                commit_term: Term(number),
                reject: kind != ConsensusKind::VoteResponse,
                reject_hint: LogIndex(number),
                context: match kind {
                    ConsensusKind::Vote => b"CampaignTransfer".to_vec(),
                    _ => Vec::new(),
                },
                entries: Vec::new(),
            };
            let in_term = Consensus { term: before, ..forged.clone() };
            for message in [forged, in_term] {
                set.node(2).member.receive(3, Message::Consensus(message));
                set.run();
                set.tick(1);
            }
            set.drops = Box::new(|from, to, _| [from, to].contains(&1));
            let led =
                set.within(9, |set| [2, 3].iter().any(|id| set.nodes[id].member.view().writable));
            assert!(led, "{kind:?} {number}");
            let after = set.node(2).member.term();
            assert!(after.0 < before.0 + 100, "{kind:?} {number}: {after}");
        }
    }
}

#[test]
fn restart_and_force_recover_from_impossible_term() {
    let mut set = RaftTestCluster::of_voters(3);
    for id in 1..=3 {
        let node = set.node(id);
        let poisoned = HardState { term: Term(u64::MAX), ..node.log.hard_state() };
        node.log.append(&[], Some(poisoned)).unwrap();
        node.restart();
    }
    set.node(2).member.force().unwrap();
    assert!(set.within(2, |set| set.nodes[&2].member.view().writable));
    for id in [1, 3] {
        set.node(id).restart();
    }
    assert!(set.node(1).member.term() < Term(1 << 24));
    assert!(set.write(2).outcome().is_some_and(|outcome| outcome.is_ok()));
}

/// An append with `prevLogTerm` zero must be rejected. The `raft` crate reports term zero for any
/// index past the end of the log, so such an append would wrongly pass the log consistency check.
#[test]
fn append_with_zero_log_term_is_rejected() {
    let append_after_term_zero = |index: u64, term: Term, of_entry: Term| Consensus {
        kind: ConsensusKind::Append,
        from: 1,
        to: 2,
        term,
        index: LogIndex(index),
        log_term: Term(0),
        commit: LogIndex(index + 1),
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex::ZERO,
        context: Vec::new(),
        entries: vec![Entry {
            index: LogIndex(index + 1),
            term: of_entry,
            timestamp: Timestamp(1),
            kind: EntryKind::TermStart,
            payload: Vec::new().into(),
        }],
    };
    let mut set = RaftTestCluster::of_voters(3);
    let (term, last) = (set.node(2).member.term(), set.node(2).member.last());
    for forged in [
        append_after_term_zero(1 << 40, term, term),
        append_after_term_zero(last.0 + 1, term, term),
        append_after_term_zero(last.0 + 1, term, Term(0)),
        append_after_term_zero(0, term, Term(0)),
    ] {
        set.node(2).member.receive(1, Message::Consensus(forged));
        set.run();
    }
    assert_eq!(set.node(2).member.last(), last);
    assert!(set.write(1).outcome().is_some_and(|outcome| outcome.is_ok()));
}

/// A follower's log can match the leader's on uncommitted entries too, so a heartbeat with an
/// inflated commit index must not commit them.
#[test]
fn forged_heartbeat_cannot_commit_entries() {
    let mut set = RaftTestCluster::of_voters(3);
    let (committed, last) = (set.node(2).member.committed(), set.node(2).member.last());
    set.drops = Box::new(|_, to, _| to == 1);
    assert!(set.write(1).outcome().is_none());
    assert_eq!(set.node(2).member.last(), last.next());
    let forged = Consensus {
        kind: ConsensusKind::Heartbeat,
        from: 1,
        to: 2,
        term: set.node(2).member.term(),
        index: LogIndex::ZERO,
        log_term: Term(0),
        commit: LogIndex(u64::MAX),
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex::ZERO,
        context: Vec::new(),
        entries: Vec::new(),
    };
    set.node(2).member.receive(1, Message::Consensus(forged));
    set.run();
    assert_eq!(set.node(2).member.committed(), committed);
    set.drops = Box::new(|_, _, _| false);
    assert!(set.within(2, |set| set.is_in_sync(2, 1) && set.applied(1) == last.0 + 1));
}

#[test]
fn repeated_forged_term_is_not_adopted() {
    let mut set = RaftTestCluster::of_voters(3);
    let before = set.node(2).member.term();
    let claim = LeaderClaim::of_term(Term(1 << 40));

    for kind in KINDS.into_iter().flat_map(|kind| [kind; 3]) {
        set.deliver(1, 2, Message::Consensus(Consensus::bare(kind, (1, 2), claim.term)));
        set.deliver(1, 2, Message::Confirmation { nonce: 12_345, claim });
        set.run();
        assert_eq!(set.node(2).member.term(), before, "{kind:?}");
    }
}

#[test]
fn repeated_forged_conflict_discards_nothing() {
    let mut set = RaftTestCluster::of_voters(3);
    assert!(set.campaign(3));
    set.node(2).restart();
    let last = set.node(2).member.last();

    for index in [last, LogIndex::ZERO] {
        let forged = Consensus {
            index,
            log_term: Term(1),
            ..Consensus::bare(ConsensusKind::Append, (3, 2), set.node(3).member.term())
        };

        for _ in 0..3 * ELECTION_TICKS {
            set.deliver(3, 2, Message::Consensus(forged.clone()));
            assert_eq!(set.node(2).member.last(), last);
            set.tick(1);
        }
    }
}

/// Such heartbeats once made a member wait for ever for entries that did not exist.
#[test]
fn repeated_forged_commit_index_does_not_block_elections() {
    let mut set = RaftTestCluster::of_voters(3);
    set.connect_only(&[2, 3]);
    let forged = Consensus {
        commit: LogIndex(1 << 40),
        ..Consensus::bare(ConsensusKind::Heartbeat, (1, 2), set.node(2).member.term())
    };
    for _ in 0..3 {
        set.deliver(1, 2, Message::Consensus(forged.clone()));
    }

    assert!(set.within(5, |set| set.leader().is_some_and(|leader| leader != 1)));
}
