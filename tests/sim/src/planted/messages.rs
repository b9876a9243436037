//! Planted bugs in voting, acknowledgement and commit, emulated by rewriting messages.

use super::Planted;
use parking_lot::Mutex;
use quire_consensus::{Consensus, ConsensusKind, Message};
use quire_log::{LogIndex, LogStore, Term};
use std::collections::{BTreeMap, BTreeSet};

/// Observes incoming messages and rewrites outgoing ones to emulate a planted bug.
#[derive(Default)]
pub struct MessageRewriter {
    votes: DoubleVotes,
    lesser: StaleLogVotes,
    old_terms: OldTerms,
}

impl MessageRewriter {
    /// Observes a message before it is delivered. `term` and `log` are those of the receiving
    /// member.
    pub fn on_receive(&mut self, rule: Planted, message: &Message, term: Term, log: &dyn LogStore) {
        match rule {
            Planted::CountOldTerms => self.old_terms.on_receive(message),
            Planted::VoteTwice => self.votes.requested(message, term, log),
            Planted::VoteForLess => self.lesser.requested(message, term, log),
            _ => {}
        }
    }

    pub fn on_send(&mut self, rule: Planted, message: &mut Message, voters: usize, last: LogIndex) {
        match rule {
            Planted::CountOldTerms => self.old_terms.rewrite(message, voters, last),
            Planted::VoteTwice => self.votes.rewrite(message),
            Planted::VoteForLess => self.lesser.rewrite(message),
            Planted::OverstateAcknowledgement => {
                if let Message::Consensus(message) = message
                    && message.kind == ConsensusKind::AppendResponse
                    && !message.reject
                {
                    message.index = message.index.next();
                }
            }
            _ => {}
        }
    }
}

/// A planted bug: a member votes for a candidate whose log is behind its own.
#[derive(Default)]
struct StaleLogVotes {
    requested: BTreeSet<(u64, u64, Term)>,
    granted: BTreeMap<(u64, Term), u64>,
}

impl StaleLogVotes {
    fn requested(&mut self, message: &Message, term: Term, log: &dyn LogStore) {
        let Message::Consensus(message) = message else { return };
        let last = log.last_index();
        let own = (log.term(last).ok().flatten().unwrap_or_default(), last);
        let is_less = (message.log_term, message.index) < own;
        let asks = matches!(message.kind, ConsensusKind::Vote | ConsensusKind::PreVote);
        if asks && message.term >= term && is_less {
            self.requested.insert((message.to, message.from, message.term));
        }
    }

    fn rewrite(&mut self, message: &mut Message) {
        let Message::Consensus(message) = message else { return };
        let requested = |term| self.requested.contains(&(message.from, message.to, term));
        match message.kind {
            // A pre-vote rejection carries the responder's own term.
            ConsensusKind::PreVoteResponse
                if message.reject && requested(Term(message.term.0 + 1)) =>
            {
                (message.reject, message.term) = (false, Term(message.term.0 + 1));
            }
            ConsensusKind::VoteResponse => {
                let granted =
                    *self.granted.entry((message.from, message.term)).or_insert(message.to);
                let may = granted == message.to && requested(message.term);
                message.reject &= !may;
            }
            _ => {}
        }
    }
}

/// A planted bug that lets a member vote twice in one term, by rewriting its vote rejections into
/// grants.
#[derive(Default)]
struct DoubleVotes(BTreeSet<(u64, u64, Term)>);

impl DoubleVotes {
    /// Records a vote request for the current term from a candidate whose log is up to date.
    fn requested(&mut self, message: &Message, term: Term, log: &dyn LogStore) {
        let Message::Consensus(message) = message else { return };
        let last = log.last_index();
        let own = (log.term(last).ok().flatten().unwrap_or_default(), last);
        let is_current = (message.log_term, message.index) >= own;
        if message.kind == ConsensusKind::Vote && message.term == term && is_current {
            self.0.insert((message.to, message.from, term));
        }
    }

    fn rewrite(&self, message: &mut Message) {
        let Message::Consensus(message) = message else { return };
        if message.kind == ConsensusKind::VoteResponse
            && self.0.contains(&(message.from, message.to, message.term))
        {
            message.reject = false;
        }
    }
}

/// Emulates a leader that commits by counting replicas regardless of the entry's term.
#[derive(Default)]
struct OldTerms(Mutex<BTreeMap<(u64, Term), BTreeMap<u64, LogIndex>>>);

impl OldTerms {
    /// Records a follower's acknowledged index.
    fn on_receive(&self, message: &Message) {
        let Message::Consensus(message) = message else { return };
        let Consensus { kind, from, to, term, index, reject, .. } = *message;
        if kind == ConsensusKind::AppendResponse && !reject {
            let mut seen = self.0.lock();
            let known = seen.entry((to, term)).or_default().entry(from).or_default();
            *known = index.max(*known);
        }
    }

    /// Raises an append message's commit index above the one that a correct leader would send.
    fn rewrite(&self, message: &mut Message, voters: usize, last: LogIndex) {
        let Message::Consensus(message) = message else { return };
        if message.kind != ConsensusKind::Append {
            return;
        }
        // Send only entries from earlier terms, if any. They are then committed by counting
        // replicas, which Raft forbids.
        if message.entries.first().is_some_and(|first| first.term < message.term) {
            message.entries.retain(|entry| entry.term < message.term);
        }
        let mut seen: Vec<LogIndex> = vec![last];
        seen.extend(
            self.0
                .lock()
                .get(&(message.from, message.term))
                .into_iter()
                .flatten()
                .map(|(_, index)| *index),
        );
        seen.sort();
        let counted =
            seen.len().checked_sub(voters / 2 + 1).and_then(|position| seen.get(position));
        if let Some(counted) = counted {
            message.commit = message.commit.max(*counted);
        }
    }
}
