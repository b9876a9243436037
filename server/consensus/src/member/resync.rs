//! Recovery of a member whose state is corrupt or does not match a committed entry.
//!
//! The member stops applying, resigns, does not stand for election, and replaces its state with a
//! snapshot. It still votes and appends, because its log is intact.
//!
//! Installing a snapshot deletes the local state first. If the entry itself is at fault, it fails on
//! every member, and deleting their states would destroy the data. So a member keeps its state until a
//! leader confirms that it has applied the entry, and the leader confirms this to one member at a time.

use super::{Member, SettledWork};
use crate::Role;
use crate::core::ELECTION_TICKS;
use crate::message::Message;
use crate::proposal::LostCause;
use quire_log::{Fatal, LogIndex};
use std::sync::Arc;

/// Why a member has stopped applying the log.
pub(super) struct ApplyCorruption {
    pub(super) reason: Arc<str>,
    /// The last entry of the step that failed.
    through: LogIndex,
}

impl Member {
    /// Stops serving after a corruption error in the step that ends with entry `through`.
    pub(super) fn stop_applying(
        &mut self,
        fatal: Fatal,
        through: LogIndex,
        settled: &mut SettledWork,
    ) {
        tracing::error!(
            target: "STORAGE",
            id = 7_200_310,
            reason = fatal.reason,
            "A log entry cannot be applied because the data is corrupt; this member stops serving"
        );
        self.corruption = Some(ApplyCorruption { reason: fatal.reason.as_str().into(), through });
        self.failure = Some(fatal.into());
        self.set_candidacy(self.candidacy);
        self.core.resign();
        self.lose_all(LostCause::Corrupt, settled);
    }

    pub(super) fn tick_resync(&mut self) {
        self.resync_pause = self.resync_pause.saturating_sub(1);
        if let Some(ApplyCorruption { through, .. }) = self.corruption
            && let Some(leader) = self.core.leader()
        {
            self.sends.send(leader, Message::ResyncRequest { through });
        }
    }

    pub(super) fn resync_requested(&mut self, from: u64, through: LogIndex) {
        let has_applied = self.machine.applied().index >= through && !self.machine.has_no_data();
        let is_busy = self.resync_pause > 0 || self.sends.is_sending();
        if self.core.role() == Role::Leader && has_applied && !is_busy {
            // Long enough for the requester to begin fetching.
            self.resync_pause = 2 * ELECTION_TICKS;
            self.sends.send(from, Message::ResyncGrant { through });
        }
    }

    pub(super) fn resync_granted(&mut self, from: u64, through: LogIndex) {
        let is_awaited = self.corruption.as_ref().is_some_and(|known| known.through == through);
        if is_awaited && self.core.leader() == Some(from) && self.trouble.is_none() {
            self.begin_install_from(from);
        }
    }
}
