//! Challenge and response for messages whose effect cannot be undone.
//!
//! One corrupt message must neither exhaust the terms, which never decrease, nor make a member
//! discard its history. The member drops such a message, and sends its claim and a nonce to the
//! supposed sender. Only a leader for which the claim is true confirms it. Raft retransmits the
//! dropped message, and the member then accepts it. A duplicate of a corrupt message confirms
//! nothing. See `docs/src/design/0003-term-guard.md`.

use super::outbox::MemberOutbox;
use crate::incarnation::{is_impossible_term, is_plausible_term};
use crate::message::{Consensus, ConsensusKind, LeaderClaim, Message};
use crate::raft_core::Core;
use quire_log::{LogIndex, LogStore, Term};

pub(super) struct Confirmations {
    /// Random for each process, and sent only to the addresses of peers.
    nonce: u64,
    /// The last confirmed claim, and the leader that confirmed it.
    confirmed: Option<(u64, LeaderClaim)>,
    /// The last implausible term that was logged.
    logged_term: Term,
}

impl Confirmations {
    pub(super) fn new(nonce: u64) -> Confirmations {
        Confirmations { nonce, confirmed: None, logged_term: Term(0) }
    }

    /// The term guard: returns whether the message's term is plausible or confirmed.
    pub(super) fn admits_term(
        &mut self,
        message: &Consensus,
        own: Term,
        outbox: &mut MemberOutbox,
    ) -> bool {
        use ConsensusKind::{Append, Heartbeat, SnapshotOffer};
        let Consensus { kind, from, term, .. } = *message;

        if !is_impossible_term(term) {
            if is_plausible_term(own, term) {
                return true;
            }
            if !matches!(kind, Append | Heartbeat | SnapshotOffer) {
                return false;
            }
            if self.confirmed.is_some_and(|(leader, claim)| leader == from && claim.term == term) {
                return true;
            }
            self.challenge(from, LeaderClaim::of_term(term), outbox);
        }

        if self.logged_term != term {
            self.logged_term = term;
            tracing::warn!(
                target: "REPL",
                id = 7_200_086,
                from,
                received = term.0,
                term = own.0,
                "Ignoring an implausibly high term from a peer until it is confirmed"
            );
        }
        false
    }

    pub(super) fn is_confirmed(&self, leader: u64, claim: LeaderClaim) -> bool {
        self.confirmed == Some((leader, claim))
    }

    pub(super) fn challenge(&self, leader: u64, claim: LeaderClaim, outbox: &mut MemberOutbox) {
        outbox.push(leader, Message::Challenge { nonce: self.nonce, claim });
    }

    /// Records a confirmation, unless it answers no challenge of this process.
    pub(super) fn record(&mut self, leader: u64, nonce: u64, claim: LeaderClaim) {
        if nonce == self.nonce {
            self.confirmed = Some((leader, claim));
        }
    }
}

/// Returns whether this member may confirm a claim about itself.
///
/// It must have committed an entry in its term. A majority then holds its history, so that the
/// challenger's log is no longer needed.
pub(super) fn can_confirm(claim: LeaderClaim, log: &dyn LogStore, core: &Core) -> bool {
    let has_entry = match claim.index {
        LogIndex::ZERO => claim.log_term == Term(0),
        index => log.term(index).is_ok_and(|term| term == Some(claim.log_term)),
    };
    core.is_established_leader() && core.term() == claim.term && has_entry
}
