//! Recovery of a member whose state is corrupt or does not match a committed entry.
//!
//! The member stops applying, steps down, does not stand for election, and replaces its state with
//! a snapshot. It still votes and appends, because its log is intact.
//!
//! Installing a snapshot deletes the local state first, so a faulty entry that fails on every
//! member could destroy all copies. Hence a member needs permission from a leader that applied the
//! entry successfully. The leader permits one member at a time. See
//! `docs/src/design/0007-resynchronisation.md`.

use super::outbox::MemberOutbox;
use crate::message::Message;
use crate::raft_core::ELECTION_TICKS;
use quire_log::{Fatal, LogIndex};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Resync {
    /// Why this member has stopped applying the log, and the last entry of the batch that failed.
    corruption: Option<(Arc<str>, LogIndex)>,
    /// Corruption that was found other than by applying an entry, and is not handled yet.
    pub(super) reported: Option<String>,
    /// Ticks until this leader allows another corrupt member to resynchronise.
    pause: usize,
}

impl Resync {
    pub(super) fn corruption(&self) -> Option<&Arc<str>> {
        self.corruption.as_ref().map(|(reason, _)| reason)
    }

    pub(super) fn is_needed(&self) -> bool {
        self.corruption.is_some()
    }

    /// Records corruption found while applying log entries up to index `through`.
    pub(super) fn begin(&mut self, fatal: &Fatal, through: LogIndex) {
        tracing::error!(
            target: "STORAGE",
            id = 7_200_310,
            reason = fatal.reason,
            "A log entry cannot be applied because the data is corrupt; this member stops serving \
             clients"
        );
        self.corruption = Some((fatal.reason.as_str().into(), through));
    }

    pub(super) fn end(&mut self) {
        self.corruption = None;
    }

    pub(super) fn tick(&mut self, leader: Option<u64>, outbox: &mut MemberOutbox) {
        self.pause = self.pause.saturating_sub(1);
        if let (Some((_, through)), Some(leader)) = (&self.corruption, leader) {
            outbox.push(leader, Message::ResyncRequest { through: *through });
        }
    }

    /// Permits a corrupt member to resync, unless a resync was granted recently.
    pub(super) fn grant(&mut self, to: u64, through: LogIndex, outbox: &mut MemberOutbox) {
        if self.pause == 0 {
            // Give the corrupt member time to start fetching its snapshot before permitting another
            // resync.
            self.pause = 2 * ELECTION_TICKS;
            outbox.push(to, Message::ResyncGrant { through });
        }
    }

    pub(super) fn awaits_grant(&self, through: LogIndex) -> bool {
        self.corruption.as_ref().is_some_and(|(_, failed)| *failed == through)
    }
}
