//! Rejects implausibly high Raft terms.
//!
//! Raft adopts any higher term and never lowers it, so one forged or corrupt number could exhaust
//! the terms and prevent elections permanently. If a term is further ahead than elections can
//! explain, the member rejects the message, and adopts the term only if the leader then repeats it.
//! See `docs/src/design/0003-term-guard.md`.

use super::outbox::MemberOutbox;
use crate::incarnation::{is_impossible_term, is_plausible_term};
use crate::message::{Consensus, ConsensusKind};
use quire_log::{LogIndex, Term};

#[derive(Default)]
pub(super) struct TermGuard {
    /// The sender and term of the last message whose term was implausibly high.
    suspect: Option<(u64, Term)>,
}

impl TermGuard {
    /// Returns whether the message may be processed: its term is plausible, or its sender has
    /// confirmed the term.
    pub(super) fn admits(
        &mut self,
        message: &Consensus,
        own: Term,
        outbox: &mut MemberOutbox,
    ) -> bool {
        let Consensus { kind, from, term, index, .. } = *message;
        if is_impossible_term(term) {
            self.suspect(from, term, own);
            return false;
        }
        if is_plausible_term(own, term) {
            return true;
        }
        let replicates = matches!(kind, ConsensusKind::Append | ConsensusKind::SnapshotOffer);
        if replicates && self.suspect == Some((from, term)) {
            self.suspect = None;
            return true;
        }
        if replicates || kind == ConsensusKind::Heartbeat {
            self.suspect(from, term, own);
            // Reject the message so that the real peer confirms its term by resending. The
            // rejection goes to the peer's configured address, so an impersonator never sees it.
            outbox.reject_append(from, own, index, LogIndex::ZERO);
        }
        false
    }

    fn suspect(&mut self, from: u64, term: Term, own: Term) {
        if self.suspect.replace((from, term)) != Some((from, term)) {
            tracing::warn!(
                target: "REPL",
                id = 7_200_086,
                from,
                told = term.0,
                term = own.0,
                "Ignoring an implausibly high term from a peer until it is confirmed"
            );
        }
    }
}
