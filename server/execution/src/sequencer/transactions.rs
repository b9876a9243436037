//! Transactions among other writers.
//!
//! Owns the waiting that comes of them: other writers wait for a transaction that has written their rows,
//! whoever alters a collection waits for all that write there, and those that would begin to write there
//! wait for him.

use super::reaching::BatchPlace;
use super::{ProposalPace, Sequenced, Sequencer, State};
use crate::concurrency::{BatchRefusal, Transaction, TransactionId};
use crate::wait::Signal;
use quire_documents::{CollectionId, NextIds, SessionKey, UncommittedState};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// The commit of a transaction that keeps more than this has the lock for some milliseconds and longer.
const SHORT_BYTES_MAX: usize = 2 << 20;

/// Why what a transaction wrote is not claimed.
pub(crate) enum ClaimRefusal {
    /// A change of the catalogue is in the log; wait past this generation.
    Busy { generation: u64 },
    /// Somebody wants to alter one of the collections; the same.
    Closed { generation: u64 },
    /// The transaction is over.
    Error(CommandError),
}

/// Keeps transactions from beginning to write to a collection, until it is dropped.
pub(super) struct ClosedCollection<'a> {
    sequencer: &'a Sequencer,
    collection: CollectionId,
}

impl State {
    /// Who waits for a transaction is to be told that it is over, unless it still has claims.
    fn awaited_no_more(&mut self, id: TransactionId) -> Option<Arc<Signal>> {
        if self.control.has_claims(id) { None } else { self.awaited.remove(&id) }
    }
}

impl Sequencer {
    pub(crate) fn begin_transaction(
        &self,
        state: UncommittedState,
        name: (SessionKey, i64),
    ) -> Transaction {
        self.lock().control.begin_transaction(state, name, self.left_out_from())
    }

    /// Claims what a transaction has written since the last time.
    pub(crate) fn claim(&self, transaction: &mut Transaction) -> Result<(), ClaimRefusal> {
        let mut state = self.lock_for_writes()?;
        let id = transaction.id();
        let is_closed = |collection: CollectionId| {
            let is_closed = state.held.contains(&collection) || state.closed.contains(&collection);
            is_closed && !state.control.is_in(id, collection)
        };
        if !(state.held.is_empty() && state.closed.is_empty())
            && transaction.unclaimed().any(is_closed)
        {
            let generation = state.control.progress().generation;
            return Err(ClaimRefusal::Closed { generation });
        }
        Ok(state.control.claim(&self.documents.live(), transaction)?)
    }

    /// Ids for a collection and so many indexes that a transaction makes.
    pub(crate) fn reserve_ids(&self, indexes: u32) -> Result<NextIds, ClaimRefusal> {
        let mut state = self.lock();
        Ok(state.control.reserve_ids(&self.documents.catalog(), indexes)?)
    }

    /// Proposes the commit of a transaction.
    pub(crate) fn commit_transaction(
        &self,
        transaction: &mut Transaction,
    ) -> Result<Sequenced, BatchRefusal> {
        let long_turn;
        let (proposed, awaited) = {
            let mut state = self.lock_for_writes()?;
            // Whoever gives up waiting for a commit has its memory back, though the log's queue still holds it.
            if state.control.takes_several(transaction) && self.replica.has_parts_waiting() {
                return Err(state.busy());
            }
            long_turn = (transaction.bytes() > SHORT_BYTES_MAX).then(|| self.long_turns.begin());
            let (live, now) = (self.documents.live(), self.clock.now_millis());
            let planned = state.control.commit(&live, transaction, now);
            let proposed = planned.and_then(|mut entry| {
                let submitted =
                    self.propose(&mut state.control, &mut entry, None, ProposalPace::AtOnce)?;
                let place = BatchPlace::Submitted(submitted);
                let rests_on = state.control.horizon();
                Ok(Sequenced { verdicts: Vec::new(), place, rests_on, is_expensive: false })
            });
            (proposed, state.awaited_no_more(transaction.id()))
        };
        drop(long_turn);
        // What it wrote is pending now, so those who waited see it.
        awaited.iter().for_each(|over| over.notify());
        proposed
    }

    /// Nothing comes of a transaction any more.
    pub(crate) fn end_transaction(&self, id: TransactionId) {
        let awaited = {
            let mut state = self.lock();
            state.control.end_transaction(id);
            state.awaited_no_more(id)
        };
        awaited.iter().for_each(|over| over.notify());
    }

    /// Waits until a transaction is over, whatever came of it.
    pub async fn transaction_over(&self, id: TransactionId) {
        let over = {
            let mut state = self.lock();
            if !state.control.has_claims(id) {
                return;
            }
            state.awaited.entry(id).or_default().clone()
        };
        // It rings once.
        over.changed_since(0).await;
    }

    /// Waits until no transaction has written to a collection.
    pub(super) async fn free_of_transactions(&self, collection: CollectionId) {
        loop {
            let claimant = self.lock().control.claimant_in(collection);
            let Some(claimant) = claimant else { return };
            self.transaction_over(claimant).await;
        }
    }

    pub(super) fn close_to_transactions(&self, collection: CollectionId) -> ClosedCollection<'_> {
        self.state.lock().closed.push(collection);
        ClosedCollection { sequencer: self, collection }
    }
}

impl Drop for ClosedCollection<'_> {
    fn drop(&mut self) {
        {
            let closed = &mut self.sequencer.state.lock().closed;
            // Another may have closed the same collection.
            if let Some(own) = closed.iter().position(|id| *id == self.collection) {
                closed.swap_remove(own);
            }
        }
        self.sequencer.applied.notify();
    }
}

impl From<BatchRefusal> for ClaimRefusal {
    fn from(refusal: BatchRefusal) -> ClaimRefusal {
        match refusal {
            BatchRefusal::CatalogBusy { generation } => ClaimRefusal::Busy { generation },
            refusal => ClaimRefusal::Error(refusal.into_error()),
        }
    }
}
