//! Seeding: a new member loads its data from a bucket or a backup instead of from the leader.
//!
//! When a leader first contacts an empty member, the member lends its state machine to a [`Seeder`]
//! and ignores all input, as if it were down. It then continues from the state that the seeder has
//! left, so after a failure the leader sends the remaining log entries or a snapshot.

use super::Member;
use crate::message::{ConsensusKind, Message};
use crate::recovery::RecoveryError;
use quire_log::{Completeness, HardState, LogIndex, Term};
use std::sync::Arc;

pub trait Seeder: Send + Sync {
    /// Starts loading the state machine with a committed prefix of the history of `leader`, or
    /// returns false if there is no backup. Must not block. If it returns true,
    /// [`Member::finish_seeding`] must be called later, also after a failure.
    fn start(&self, leader: u64, term: Term) -> bool;
}

impl Member {
    /// The first seeder that can start is used.
    pub fn add_seeder(&mut self, seeder: Arc<dyn Seeder>) {
        self.seeders.push(seeder);
    }

    /// Starts seeding if this is the first message from a leader and the member is empty.
    pub(super) fn seed_if_new(&mut self, from: u64, message: &Message) {
        use ConsensusKind::{Append, Heartbeat, SnapshotOffer};
        if let Message::Consensus(message) = message
            && matches!(message.kind, Append | Heartbeat | SnapshotOffer)
            && let seeders = std::mem::take(&mut self.seeders)
            && self.core.last() == LogIndex::ZERO
            && self.core.leader().is_none()
            && self.receiver.can_begin()
            && seeders.iter().any(|it| it.start(from, message.term))
        {
            self.is_seeding = true;
            self.receiver.set_partial(true);
        }
    }

    pub fn finish_seeding(&mut self) {
        if !std::mem::take(&mut self.is_seeding)
            || self.machine.completeness() == Completeness::Partial
        {
            return;
        }
        if self.machine.applied().index == LogIndex::ZERO {
            return self.receiver.set_partial(false);
        }
        if let Err(error) = self.adopt_seeded_state() {
            self.adoption_failed(&error);
        }
    }

    fn adopt_seeded_state(&mut self) -> Result<(), RecoveryError> {
        // The log must not start after the durable state.
        self.machine.flush()?;
        // The core restarts in the state's term, which must be synced before a peer learns of it.
        let (stored, term) = (self.log.hard_state(), self.machine.applied().term);
        if term > stored.term {
            self.log.append(&[], Some(HardState { term, vote: 0, ..stored }))?;
        }
        self.adopt_snapshot()
    }
}
