//! Generator of peer messages, some plausible and most invalid.

use super::Choices;
use crate::state::entry;
use quire_bson::DocBuf;
use quire_consensus::{Consensus, ConsensusKind, LeaderClaim, Membership, Message};
use quire_documents::Effect;
use quire_log::{Entry, EntryKind, LogIndex, Term};
use std::collections::BTreeSet;

const KINDS: &[ConsensusKind] = &[
    ConsensusKind::Append,
    ConsensusKind::Heartbeat,
    ConsensusKind::AppendResponse,
    ConsensusKind::Vote,
    ConsensusKind::VoteResponse,
    ConsensusKind::PreVote,
    ConsensusKind::PreVoteResponse,
    ConsensusKind::HeartbeatResponse,
    ConsensusKind::SnapshotOffer,
    ConsensusKind::TimeoutNow,
];

/// Generates a message based on the receiver's current term and last log index.
pub fn message(
    choices: &mut Choices<'_>,
    from: u64,
    to: u64,
    term: Term,
    last: LogIndex,
) -> Message {
    let near = |choices: &mut Choices<'_>| number(choices, last.0);
    let claim = |choices: &mut Choices<'_>| LeaderClaim {
        term: Term(number(choices, term.0)),
        is_conflict: choices.below(2) == 0,
        index: LogIndex(near(choices)),
        log_term: Term(number(choices, term.0)),
    };
    match choices.below(16) {
        9 => Message::Progress { applied: LogIndex(near(choices)) },
        10 => Message::SnapshotFetch {
            token: choices.below(3) as u64,
            sequence: choices.below(3) as u64,
        },
        11 => Message::SnapshotChunk {
            token: choices.below(3) as u64,
            sequence: choices.below(3) as u64,
            last: choices.one_in(2),
            chunk: choices.some(30, Choices::byte),
        },
        12 => Message::SnapshotRejected { token: choices.below(3) as u64 },
        13 => Message::SnapshotDone { token: choices.below(3) as u64 },
        14 => Message::Challenge { nonce: choices.byte().into(), claim: claim(choices) },
        15 => Message::Confirmation { nonce: choices.below(3) as u64, claim: claim(choices) },
        _ => Message::Consensus(consensus(choices, (from, to), term, last)),
    }
}

fn consensus(
    choices: &mut Choices<'_>,
    (from, to): (u64, u64),
    term: Term,
    last: LogIndex,
) -> Consensus {
    let kind = choices.pick(KINDS);
    let term = Term(number(choices, term.0));
    let index = LogIndex(number(choices, last.0));
    let log_term = Term(number(choices, term.0));
    let mut entries = Vec::new();
    for next in 1..=choices.below(4) as u64 {
        let entry_index =
            if choices.one_in(16) { number(choices, last.0) } else { index.0.wrapping_add(next) };
        entries.push(Entry { term, ..an_entry(choices, entry_index) });
    }
    Consensus {
        kind,
        from,
        to,
        term,
        index,
        log_term,
        commit: LogIndex(number(choices, last.0)),
        commit_term: Term(number(choices, term.0)),
        reject: choices.one_in(4),
        reject_hint: LogIndex(number(choices, last.0)),
        context: choices.some(12, Choices::byte),
        entries,
    }
}

fn number(choices: &mut Choices<'_>, about: u64) -> u64 {
    match choices.below(12) {
        0..6 => about,
        6 => about.saturating_add(1),
        7 => about.saturating_sub(1),
        8 => 0,
        9 => about.saturating_add(1 << 24),
        10 => choices.pick(&[u64::MAX, u64::MAX - 1, 1 << 63, 1 << 32]),
        _ => choices.byte().into(),
    }
}

fn an_entry(choices: &mut Choices<'_>, index: u64) -> Entry {
    let noop = entry(index, vec![Effect::Noop { note: DocBuf::new() }]);
    match choices.below(8) {
        4 => Entry { kind: EntryKind::TermStart, payload: Vec::new().into(), ..noop },
        5 => Entry { payload: choices.some(9, Choices::byte).into(), ..noop },
        6 => Entry {
            kind: EntryKind::Configuration,
            payload: membership(choices).encode().into(),
            ..noop
        },
        7 => Entry { kind: EntryKind::Configuration, ..noop },
        _ => noop,
    }
}

fn membership(choices: &mut Choices<'_>) -> Membership {
    let nodes = |choices: &mut Choices<'_>| -> BTreeSet<u64> {
        choices.some(5, |choices| choices.pick(&[1, 2, 3, 4, 0])).into_iter().collect()
    };
    Membership {
        incarnation: choices.pick(&[0, 0, 1, u64::MAX]),
        voters: nodes(choices),
        outgoing: nodes(choices),
        learners: nodes(choices),
        detail: Vec::new(),
    }
}
