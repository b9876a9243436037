//! A queue of a member's outgoing messages, which are sent at the end of each processing round.

use crate::message::{Consensus, ConsensusKind, Message, Transport};
use quire_log::{LogIndex, Term};

pub(super) struct MemberOutbox {
    node: u64,
    messages: Vec<(u64, Message)>,
}

impl MemberOutbox {
    pub(super) fn new(node: u64) -> MemberOutbox {
        MemberOutbox { node, messages: Vec::new() }
    }

    pub(super) fn push(&mut self, to: u64, message: Message) {
        self.messages.push((to, message));
    }

    /// Rejects an append, so that the leader resumes probing from the hinted index.
    pub(super) fn reject_append(&mut self, to: u64, term: Term, index: LogIndex, hint: LogIndex) {
        let rejection = Consensus {
            kind: ConsensusKind::AppendResponse,
            from: self.node,
            to,
            term,
            index,
            log_term: Term(0),
            commit: LogIndex::ZERO,
            commit_term: Term(0),
            reject: true,
            reject_hint: hint,
            context: Vec::new(),
            entries: Vec::new(),
        };
        self.push(to, Message::Consensus(rejection));
    }

    pub(super) fn flush(&mut self, transport: &dyn Transport) {
        for (to, message) in self.messages.drain(..) {
            transport.send(to, message);
        }
    }
}
