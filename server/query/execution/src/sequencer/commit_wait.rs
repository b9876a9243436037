//! Waiting for proposed writes to be applied.
//!
//! Whether a write is accepted or rejected can depend on earlier writes that are not committed yet
//! and may still be lost. The outcome is therefore reported only once those writes have committed.

use super::{Sequencer, lost};
use crate::concurrency::{ChangeVerdict, PlannedEntry, ProposedPosition};
use quire_bson::DocBuf;
use quire_consensus::{Submitted, Ticket};
use quire_documents::Effect;
use quire_errors::Result;
use quire_log::{StateMachine, Timestamp};
use std::sync::Arc;

/// A validated batch whose accepted changes have been proposed to the log.
pub struct Sequenced {
    pub verdicts: Vec<ChangeVerdict>,
    pub(super) status: ProposalStatus,
    /// The log position of the uncommitted writes against which this batch was validated.
    pub(super) depends_on: ProposedPosition,
    /// The timestamps of the pending writes to the batch's rows and unique index values.
    pub(crate) observed: Vec<Timestamp>,
    pub(crate) entry: Option<ProposedEntry>,
    /// See [`crate::concurrency::Admitted`]. Empty once the batch is returned to the writer.
    pub(super) unprepared_evictions: Vec<Arc<DocBuf>>,
}

/// The log entry of a batch, for a command that reads its own writes before they are applied.
pub(crate) struct ProposedEntry {
    /// The timestamp of the preceding log entry. All writes in this entry have later timestamps.
    pub(crate) previous: Timestamp,
    pub(crate) position: ProposedPosition,
    /// The changes to rows and to the catalog. Empty unless the writer announced more batches.
    pub(crate) effects: Vec<Effect>,
    /// The approximate size of the documents and index keys of `effects`.
    pub(crate) bytes: usize,
}

impl ProposedEntry {
    pub(super) fn new(previous: Timestamp, entry: &PlannedEntry, more_follows: bool) -> Self {
        let is_read =
            |effect: &&Effect| more_follows && !matches!(effect, Effect::RecordStatements { .. });
        let effects: Vec<Effect> = entry.effects.effects.iter().filter(is_read).cloned().collect();
        let sizes = effects.iter().flat_map(|it| [it.encoded_bytes(), it.omitted_bytes()]);
        let bytes = sizes.fold(entry.key_cost, usize::saturating_add);
        let position = ProposedPosition { revision: entry.timestamp, epoch: entry.epoch };
        ProposedEntry { previous, position, effects, bytes }
    }
}

pub(super) enum ProposalStatus {
    NotProposed,
    Submitted(Submitted),
    Awaited(Ticket),
}

impl Sequenced {
    /// Returns whether all later commits wait until this batch is awaited or dropped.
    pub fn blocks_commits(&self) -> bool {
        matches!(&self.status, ProposalStatus::Submitted(submitted) if submitted.is_inline())
    }

    /// Waits until the accepted changes are readable. Returns `None` if the caller must retry:
    /// every change conflicted with a write that then failed to commit.
    pub async fn committed(mut self, sequencer: &Sequencer) -> Result<Option<Vec<ChangeVerdict>>> {
        Ok(self.wait_committed(sequencer).await?.then_some(self.verdicts))
    }

    /// Cancel-safe form of [`Sequenced::committed`]. Returns false if the caller must plan its
    /// write again.
    pub(crate) async fn wait_committed(&mut self, sequencer: &Sequencer) -> Result<bool> {
        self.status = match std::mem::replace(&mut self.status, ProposalStatus::NotProposed) {
            ProposalStatus::Submitted(submitted) => ProposalStatus::Awaited(submitted.commit()),
            status => status,
        };
        match &mut self.status {
            ProposalStatus::Awaited(ticket) => ticket.await.map(|_| true).map_err(lost),
            ProposalStatus::NotProposed | ProposalStatus::Submitted(_) => {
                Ok(sequencer.reach(self.depends_on).await)
            }
        }
    }
}

impl Sequencer {
    /// Waits until every write proposed so far has been applied or has failed to commit.
    pub async fn caught_up(&self) {
        self.wait_for_long_hold().await;
        // Locking also waits for a writer that is proposing now.
        let last_proposed = self.lock().control.last_proposed();
        self.reach(last_proposed).await;
    }

    /// Waits until the write with timestamp `revision` is readable. Returns false if the write may
    /// have failed to commit, which invalidates any result derived from it.
    #[must_use = "a result that depends on a lost write must not be returned"]
    pub async fn reached(&self, revision: Timestamp) -> bool {
        self.wait_for_long_hold().await;
        let proposed_position = self.lock().control.position_of(revision);
        match proposed_position {
            Some(proposed_position) => self.reach(proposed_position).await,
            None => false,
        }
    }

    /// Returns the position of the last entry whose proposer has released the sequencer's lock. Never waits.
    pub fn proposed_position(&self) -> ProposedPosition {
        self.published.lock().proposed
    }

    /// Waits until all entries up to the given position are applied or lost.
    pub async fn passed(&self, proposed_position: ProposedPosition) {
        self.reach(proposed_position).await;
    }

    /// Returns true if all entries up to the given position are applied or lost.
    pub fn has_passed(&self, proposed_position: ProposedPosition) -> bool {
        let applied = self.documents.applied().timestamp;
        applied >= proposed_position.revision || self.replica.epoch() != proposed_position.epoch
    }

    async fn reach(&self, ProposedPosition { revision, epoch }: ProposedPosition) -> bool {
        loop {
            // Read the signal's generation counter before checking the log, so that no later
            // notification is missed.
            let generation = self.applied.generation();
            // Read the applied timestamp first, so that the epoch check detects any proposal lost
            // up to that point.
            let applied = self.documents.applied().timestamp;
            if self.replica.epoch() != epoch {
                return false;
            }
            if applied >= revision {
                return true;
            }
            self.applied.changed_since(generation).await;
        }
    }
}
