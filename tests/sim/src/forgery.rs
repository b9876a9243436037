//! Fault injection: forged peer messages.
//!
//! The messages carry implausible terms and indexes, as from a broken or malicious peer. Plausible
//! forgeries are out of scope; peer authentication prevents them.

use crate::world::{Event, World};
use quire_consensus::{Consensus, ConsensusKind, Message};
use quire_log::{LogIndex, LogStore, Term};

const NUMBERS: [u64; 6] = [u64::MAX, 1 << 63, 1 << 40, 3 << 24, 1 << 24, (1 << 24) - 1];

/// Message kinds that are harmless even when they carry the current term.
const HARMLESS: [ConsensusKind; 4] = [
    ConsensusKind::Append,
    ConsensusKind::AppendResponse,
    ConsensusKind::PreVote,
    ConsensusKind::Heartbeat,
];

const KINDS: [ConsensusKind; 8] = [
    ConsensusKind::Append,
    ConsensusKind::AppendResponse,
    ConsensusKind::Vote,
    ConsensusKind::VoteResponse,
    ConsensusKind::PreVote,
    ConsensusKind::PreVoteResponse,
    ConsensusKind::Heartbeat,
    ConsensusKind::SnapshotOffer,
];

impl World {
    /// Delivers a forged message that claims to come from another member.
    pub fn forge(&mut self, slot: usize) {
        let others = self.nodes.iter().filter(|node| node.slot != slot).map(|node| node.id);
        let others: Vec<u64> = others.collect();
        let Some(&from) = self.random.pick(&others) else { return };
        let mut number = || *self.random.pick(&NUMBERS).unwrap_or(&u64::MAX);
        let (term, index, of, commit) = (number(), number(), number(), number());
        let node = &self.nodes[slot];
        let (id, Some(running)) = (node.id, &node.running) else { return };
        let (now, last) = (running.member.term(), running.log.last_index());
        let current_term = self.random.chance(500);
        let kinds = if current_term { &HARMLESS[..] } else { &KINDS[..] };
        let Some(&kind) = self.random.pick(kinds) else { return };
        let forged = Consensus {
            kind,
            from,
            to: id,
            term: if current_term { now } else { Term(term) },
            index: LogIndex(index),
            log_term: if current_term { now } else { Term(of) },
            commit: LogIndex(commit),
            commit_term: Term(of),
            reject: true,
            reject_hint: LogIndex(self.random.below(last.0 + 2)),
            context: Vec::new(),
            entries: Vec::new(),
        };
        self.log_event(|_| format!("{id} receives a forged {kind:?} of term {}", forged.term));
        let bytes = Message::Consensus(forged).encode();

        // The network loses, delays and duplicates a forged message like any other.
        for delay in self.network.delays(&self.options, &mut self.random) {
            self.after(delay, Event::Deliver { to: slot, id, from, bytes: bytes.clone() });
        }
    }
}
