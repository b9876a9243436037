//! Protects commits when a member's log has lost entries that it had acknowledged.
//!
//! The member knows how far its log reached (a [`Gap`]). Until a leader has refilled it, the member does not
//! stand for election, and votes only for candidates whose log reaches that far. The loss is detected at
//! startup, or from a leader's heartbeats if the whole disk was rolled back. See
//! `docs/src/design/0005-lost-log-entries.md`.

use super::outbox::MemberOutbox;
use crate::core::Core;
use crate::message::{Consensus, ConsensusKind};
use quire_log::{Gap, LogStore};

#[derive(Default)]
pub(super) struct LostEntries {
    /// The commit index from the leader's last heartbeat, if it is beyond the end of this member's
    /// log.
    claimed: Option<Gap>,
    /// Consecutive heartbeats with a commit index beyond the end of this log. Two are needed to
    /// conclude that entries were lost, since one may be corrupt.
    heartbeats: u32,
}

impl LostEntries {
    /// Returns the range of entries that this member acknowledged but has lost.
    pub(super) fn gap(&self, log: &dyn LogStore, core: &Core) -> Option<Gap> {
        let claimed = self.claimed.filter(|_| self.heartbeats > 1);
        log.gap().or(claimed).filter(|gap| !gap.is_closed_by(core.end()))
    }

    /// Returns whether to ignore a vote request because the candidate may lack entries that this
    /// member lost. Requests from earlier terms are answered, so that the candidate learns the
    /// current term.
    pub(super) fn withholds_vote(
        &self,
        message: &Consensus,
        log: &dyn LogStore,
        core: &Core,
    ) -> bool {
        matches!(message.kind, ConsensusKind::Vote | ConsensusKind::PreVote)
            && message.term >= core.term()
            && self
                .gap(log, core)
                .is_some_and(|gap| !gap.is_closed_by((message.index, message.log_term)))
    }

    /// Validates the commit index in a heartbeat. The leader computes it from this member's earlier
    /// acknowledgements, which may cover entries that this member has since lost.
    ///
    /// The index is accepted only if, since startup, this member's log has been confirmed to match
    /// the leader's up to that index. Otherwise it is ignored, and the leader is made to probe this
    /// member's log again. Lowering the index instead would be unsafe, because the matching entries
    /// may be uncommitted.
    pub(super) fn check_heartbeat(
        &mut self,
        heartbeat: &mut Consensus,
        core: &Core,
        outbox: &mut MemberOutbox,
    ) {
        if heartbeat.kind != ConsensusKind::Heartbeat || heartbeat.term < core.term() {
            return;
        }
        let (last, claimed) = (core.last(), heartbeat.commit);
        let lacks = claimed > last;
        if lacks && self.claimed.is_none() {
            tracing::warn!(
                target: "REPL",
                id = 7_200_080,
                acknowledged = claimed.0,
                last = last.0,
                "The log has lost entries that this member acknowledged; requesting them from the \
                 leader"
            );
        }
        self.claimed = lacks.then_some(Gap { through: claimed, term: heartbeat.term });
        self.heartbeats = if lacks { self.heartbeats.saturating_add(1) } else { 0 };
        let matched = core.agreed_with(heartbeat.from, heartbeat.term).max(core.committed());
        if claimed > matched {
            heartbeat.commit = core.committed();
            outbox.reject_append(heartbeat.from, heartbeat.term, claimed, matched);
        }
    }

    pub(super) fn clear_claimed_gap(&mut self) {
        self.claimed = None;
    }
}
