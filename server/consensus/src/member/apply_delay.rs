//! The apply delay of a delayed secondary (`secondaryDelaySecs`).
//!
//! Such a member stores and acknowledges entries at once, so it can be the only running member with
//! the newest log. It must then win an election to pass that log on, which Raft forbids while it has
//! an unapplied membership change. In that case it applies its backlog early.

use crate::core::Core;
use crate::message::{Consensus, ConsensusKind};
use crate::{ELECTION_TICKS, Role};
use quire_log::{Entry, EntryKind, LogIndex};

/// How long the other members have to elect a leader before this one gives up its backlog.
const LEADERLESS_TICKS_MAX: usize = 4 * ELECTION_TICKS;

#[derive(Default)]
pub(super) struct ApplyDelay {
    seconds: u32,
    leaderless_ticks: usize,
    /// Entries up to this index are applied without delay.
    waived_through: LogIndex,
}

impl ApplyDelay {
    pub(super) fn set_seconds(&mut self, seconds: u32) {
        self.seconds = seconds;
    }

    pub(super) fn tick(&mut self, core: &Core) {
        self.leaderless_ticks = if core.leader().is_some() { 0 } else { self.leaderless_ticks + 1 };
    }

    /// Waives the delay if the message comes from a candidate that this member must reject, while
    /// it cannot stand itself.
    pub(super) fn note_candidate(&mut self, message: &Consensus, core: &Core) {
        if self.seconds == 0
            || message.kind != ConsensusKind::PreVote
            || self.leaderless_ticks < LEADERLESS_TICKS_MAX
        {
            return;
        }

        let has_newer_log = (core.last_term(), core.last()) > (message.log_term, message.index);
        if has_newer_log && core.has_unapplied_membership_change() {
            tracing::warn!(
                target: "REPL",
                id = 7_200_089,
                "No primary can be elected without this delayed member's log; applying its backlog early"
            );
            self.waived_through = core.committed();
            self.leaderless_ticks = 0;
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
