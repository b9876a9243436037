//! The apply delay of a delayed secondary (`secondaryDelaySecs`).
//!
//! Such a member stores and acknowledges entries at once, so it can be the only running member with
//! the newest log. It must then win an election to pass that log on, and a leader applies its whole
//! backlog. To keep the delay whenever possible, the member acts only after it has rejected
//! candidates for some time. If an unapplied membership change forbids it to stand, it first applies
//! the backlog.

use crate::message::{Consensus, ConsensusKind};
use crate::raft_core::Core;
use crate::{ELECTION_TICKS, Role};
use quire_log::{Entry, EntryKind, LogIndex};

/// How long the other members have to elect a leader before this one gives up its backlog.
const BLOCKING_TICKS_MAX: usize = 3 * ELECTION_TICKS;

#[derive(Default)]
pub(super) struct ApplyDelay {
    seconds: u32,
    /// Ticks without a leader since this member first rejected a candidate with an older log.
    blocking_ticks: Option<usize>,
    /// Entries up to this index are applied without delay.
    waived_through: LogIndex,
}

impl ApplyDelay {
    pub(super) fn set_seconds(&mut self, seconds: u32) {
        self.seconds = seconds;
    }

    pub(super) fn tick(&mut self, core: &Core) {
        let is_leaderless = core.leader().is_none();
        self.blocking_ticks = self.blocking_ticks.filter(|_| is_leaderless).map(|ticks| ticks + 1);
    }

    /// Returns whether the other members have failed to elect a leader without this member's log.
    pub(super) fn blocks_election(&self) -> bool {
        self.blocking_ticks.is_some_and(|ticks| ticks >= BLOCKING_TICKS_MAX)
    }

    /// Records a candidate that this member must reject. Waives the delay if that, or a leadership
    /// transfer, requires this member to stand.
    pub(super) fn note_message(&mut self, message: &Consensus, core: &Core) {
        if self.seconds == 0 {
            return;
        }

        let has_newer_log = (core.last_term(), core.last()) > (message.log_term, message.index);
        let must_stand = match message.kind {
            ConsensusKind::PreVote if has_newer_log => {
                self.blocking_ticks.get_or_insert(0);
                self.blocks_election()
            }
            ConsensusKind::TimeoutNow => message.term == core.term(),
            _ => false,
        };

        if must_stand
            && self.waived_through < core.committed()
            && core.has_unapplied_membership_change()
        {
            tracing::warn!(
                target: "REPL",
                id = 7_200_089,
                "No primary can be elected without this delayed member's log; applying its backlog early"
            );
            self.waived_through = core.committed();
        }
    }

    pub(super) fn is_due(&self, entry: &Entry, role: Role, wall_seconds: u32) -> bool {
        self.seconds == 0
            || role == Role::Leader
            || entry.kind == EntryKind::Configuration
            || entry.index <= self.waived_through
            || entry.timestamp.seconds() <= wall_seconds.saturating_sub(self.seconds)
    }
}
