//! Waiting for what is in the log.
//!
//! Owns when the outcome of a batch may be told. A verdict rests on pending writes, which may still
//! be lost, so it is told once they are certain.

use super::{Sequencer, lost};
use crate::concurrency::{ChangeVerdict, ProposedPosition};
use quire_consensus::{Submitted, Ticket};
use quire_errors::Result;
use quire_log::{StateMachine, Timestamp};

/// A batch that has its place in the log.
pub struct Sequenced {
    pub verdicts: Vec<ChangeVerdict>,
    pub(super) place: BatchPlace,
    /// The pending writes that the verdicts rest on.
    pub(super) rests_on: ProposedPosition,
    /// Applying its entry takes long.
    pub(crate) is_expensive: bool,
}

/// Where a batch is on its way.
pub(super) enum BatchPlace {
    /// Nothing of it was accepted.
    Nowhere,
    Submitted(Submitted),
    Awaited(Ticket),
}

impl Sequenced {
    /// Waits until the accepted changes are committed and can be read. `None` when nothing was
    /// accepted and the pending writes that stood against it were lost: plan again.
    pub async fn committed(mut self, sequencer: &Sequencer) -> Result<Option<Vec<ChangeVerdict>>> {
        Ok(self.is_certain(sequencer).await?.then_some(self.verdicts))
    }

    /// Waits as [`Sequenced::committed`] does; false where that gives `None`. Who gives up in between
    /// may wait again later.
    pub(crate) async fn is_certain(&mut self, sequencer: &Sequencer) -> Result<bool> {
        self.place = match std::mem::replace(&mut self.place, BatchPlace::Nowhere) {
            BatchPlace::Submitted(submitted) => BatchPlace::Awaited(submitted.commit()),
            place => place,
        };
        match &mut self.place {
            BatchPlace::Awaited(ticket) => ticket.await.map(|_| true).map_err(lost),
            BatchPlace::Nowhere | BatchPlace::Submitted(_) => {
                Ok(sequencer.reach(self.rests_on).await)
            }
        }
    }
}

impl Sequencer {
    /// Waits until all that is in the log's queue now can be read, or is lost.
    pub async fn caught_up(&self) {
        self.past_long_turns().await;
        self.reach(self.horizon()).await;
    }

    /// Waits until a write of this revision can be read. False when it is lost, or may be, which
    /// makes void whatever was concluded from it.
    #[must_use = "a lost write must not be told to anybody"]
    pub async fn reached(&self, revision: Timestamp) -> bool {
        self.past_long_turns().await;
        let horizon = self.lock().control.horizon_of(revision);
        match horizon {
            Some(horizon) => self.reach(horizon).await,
            None => false,
        }
    }

    /// The place of the newest entry in the log's queue.
    pub fn horizon(&self) -> ProposedPosition {
        self.lock().control.horizon()
    }

    /// Waits until all that is in the queue up to there can be read, or is lost.
    pub async fn passed(&self, horizon: ProposedPosition) {
        self.reach(horizon).await;
    }

    /// Whether [`Sequencer::passed`] would not wait.
    pub fn has_passed(&self, horizon: ProposedPosition) -> bool {
        let applied = self.documents.applied().timestamp;
        applied >= horizon.revision || self.replica.epoch() != horizon.epoch
    }

    async fn reach(&self, ProposedPosition { revision, epoch }: ProposedPosition) -> bool {
        loop {
            // Read first: whatever changes from here on ends the wait.
            let generation = self.applied.generation();
            // The stamp of a lost write is passed too, but only in a later epoch.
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
