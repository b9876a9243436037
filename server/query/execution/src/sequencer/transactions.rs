//! Sequencing of transactions, and waiting for their locks.
//!
//! Writers wait for a transaction that has locked their rows. A catalog change waits for all
//! transactions that write to the collection, and blocks new ones meanwhile.

use super::catalog_turns::CatalogTurn;
use super::cold_reads::try_from_cache;
use super::commit_wait::ProposalStatus;
use super::releases::Release;
use super::{LogShare, ProposalPace, Sequenced, Sequencer, State};
use crate::CommitDeadline;
use crate::blocking::blocking_if;
use crate::concurrency::{BatchRejection, Transaction, TransactionId};
use crate::wait::Signal;
use parking_lot::Mutex;
use quire_documents::{CollectionId, NextIds, SessionKey, UncommittedState};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// Transactions above this size hold the sequencer's lock for at least milliseconds at commit.
const SHORT_BYTES_MAX: usize = 2 << 20;

/// A commit is delayed if at least this many transactions have uncommitted writes, like
/// PostgreSQL's `commit_siblings`.
const COMMIT_SIBLINGS: usize = 16;

/// The reason a transaction could not acquire its write locks.
pub(crate) enum LockRejection {
    /// A catalog change is in progress. Retry once the generation counter exceeds this value.
    Busy {
        generation: u64,
    },
    /// A catalog change is waiting for one of the transaction's collections. Retry once the log's
    /// progress counter exceeds this value.
    Closed {
        generation: u64,
    },
    Error(CommandError),
}

/// Guard that stops transactions from starting to write to a collection.
pub(super) struct ClosedCollection<'a> {
    sequencer: &'a Sequencer,
    collection: CollectionId,
}

impl State {
    /// Returns true if a catalog change keeps new writers from taking write locks in the collection.
    pub(super) fn is_closed(&self, collection: CollectionId) -> bool {
        self.held.contains(&collection) || self.closed.contains(&collection)
    }

    pub(super) fn end_transaction(&mut self, id: TransactionId) {
        blocking_if(self.control.has_many_locks(), || self.control.end_transaction(id));
        if let Some(over) = self.take_waiters(id) {
            over.notify();
        }
    }

    /// Takes the signal that wakes a transaction's waiters. Returns `None` while the transaction
    /// holds locks.
    fn take_waiters(&mut self, id: TransactionId) -> Option<Arc<Signal>> {
        if self.control.has_locks(id) { None } else { self.awaited.remove(&id) }
    }
}

impl Sequencer {
    pub(crate) fn begin_transaction(
        &self,
        state: UncommittedState,
        name: (SessionKey, i64),
    ) -> Transaction {
        self.lock().control.begin_transaction(state, name, self.row_logging())
    }

    /// Acquires write locks for the transaction's changes since the last call.
    pub(crate) fn acquire_locks(&self, transaction: &mut Transaction) -> Result<(), LockRejection> {
        // An attempt that fails keeps the locks that it has acquired, and the next one continues.
        try_from_cache(&self.documents.live(), || self.try_acquire_locks(transaction))
            .unwrap_or_else(|| self.try_acquire_locks(transaction))?;

        transaction.look_up_locked_values(&self.documents.live()).map_err(LockRejection::Error)
    }

    fn try_acquire_locks(&self, transaction: &mut Transaction) -> Result<(), LockRejection> {
        let mut state = self.lock_for_writes()?;
        let id = transaction.id();
        let is_closed = |collection: CollectionId| {
            state.is_closed(collection) && !state.control.has_locks_in(id, collection)
        };
        if !(state.held.is_empty() && state.closed.is_empty())
            && transaction.unlocked_collections().any(is_closed)
        {
            let generation = state.control.progress().generation;
            return Err(LockRejection::Closed { generation });
        }

        let is_long = state.control.has_many_locks();
        Ok(blocking_if(is_long, || {
            state.control.acquire_locks(&self.documents.live(), transaction)
        })?)
    }

    /// Reserves ids for a transaction's new collection and its indexes.
    pub(crate) fn reserve_ids(&self, indexes: u32) -> Result<NextIds, LockRejection> {
        let mut state = self.lock_unless_crowded().map_err(LockRejection::Error)?;
        Ok(state.control.reserve_ids(&self.documents.catalog(), indexes)?)
    }

    /// Proposes the commit of a transaction. A large one first waits for its turn. One that creates a collection
    /// waits for a catalog turn instead, which the caller must hold until the commit.
    pub(crate) async fn commit_transaction(
        &self,
        transaction: &Mutex<Transaction>,
        deadline: &CommitDeadline,
    ) -> Result<(Sequenced, Option<CatalogTurn<'_>>), BatchRejection> {
        let changes_catalog = transaction.lock().created_collections().next().is_some();

        // The prefetched data could be evicted during this wait.
        if changes_catalog {
            self.wait_for_catalog_throttle().await;
        } else {
            self.wait_for_write_throttle().await;
        }
        transaction.lock().prefetch_for_commit(&self.documents.live());

        // Waiting for one turn while holding the other would delay the other tenants.
        let mut catalog_turn = None;
        let mut _log_turn = None;
        if changes_catalog {
            catalog_turn = self.wait_unless_overdue(self.catalog_turn(), deadline).await;
        } else {
            let cost = transaction.lock().apply_cost();
            _log_turn = self.wait_for_turn(&LogShare::default(), cost, deadline).await?;
        }

        let mut transaction = transaction.lock();
        let is_long = transaction.bytes() > SHORT_BYTES_MAX;
        let sequenced = blocking_if(is_long, || self.propose_commit(&mut transaction, is_long))?;
        Ok((sequenced, catalog_turn))
    }

    fn propose_commit(
        &self,
        transaction: &mut Transaction,
        is_long: bool,
    ) -> Result<Sequenced, BatchRejection> {
        let long_hold;
        let (proposed, awaited) = {
            let mut state = self.lock_for_writes()?;
            // To bound memory, queue only one multi-entry commit at a time. The memory budget is
            // not enough for this: if a client stops waiting, its commit stays queued but is no
            // longer charged to the budget.
            if state.control.needs_split(transaction) && self.replica.has_parts_waiting() {
                return Err(state.busy());
            }
            let changes_catalog = transaction.created_collections().next().is_some();
            if changes_catalog && !self.write_throttle.admits_catalog_change() {
                return Err(state.busy());
            }

            long_hold = is_long.then(|| self.long_holds.begin());
            let (live, now) = (self.documents.live(), self.clock.now_millis());
            let planned = state.control.commit(&live, transaction, now);
            let pace = match state.control.lock_holder_count() >= COMMIT_SIBLINGS {
                true => ProposalPace::Delayed,
                false => ProposalPace::Immediate,
            };
            let proposed = planned.and_then(|mut entry| {
                let submitted = self.propose(&mut state.control, &mut entry, None, pace)?;
                let status = ProposalStatus::Submitted(submitted);
                let depends_on = state.control.last_proposed();
                Ok(Sequenced {
                    verdicts: Vec::new(),
                    status,
                    depends_on,
                    observed: Vec::new(),
                    entry: None,
                    unprepared_evictions: Vec::new(),
                })
            });
            (proposed, state.take_waiters(transaction.id()))
        };
        drop(long_hold);
        // Wake the writers that waited for this transaction. They will see its writes, which have
        // now been proposed.
        awaited.iter().for_each(|over| over.notify());
        proposed
    }

    /// Ends a transaction, releases its locks and wakes its waiters.
    pub(crate) fn end_transaction(&self, id: TransactionId) {
        self.release(Release::WriteLocks(id));
    }

    /// Waits until a transaction has committed or aborted.
    pub async fn wait_for_transaction(&self, id: TransactionId) {
        self.wait_for_long_hold().await;
        let over = {
            let mut state = self.lock();
            if !state.control.has_locks(id) {
                return;
            }
            state.awaited.entry(id).or_default().clone()
        };
        over.changed_since(0).await;
    }

    /// Waits until no open transaction has written to the collection.
    pub(super) async fn drain_transactions(&self, collection: CollectionId) {
        loop {
            self.wait_for_long_hold().await;
            let lock_holder = self.lock().control.lock_holder_in(collection);
            let Some(lock_holder) = lock_holder else { return };
            self.wait_for_transaction(lock_holder).await;
        }
    }

    pub(super) fn close_to_transactions(&self, collection: CollectionId) -> ClosedCollection<'_> {
        self.lock().closed.push(collection);
        ClosedCollection { sequencer: self, collection }
    }
}

impl Drop for ClosedCollection<'_> {
    fn drop(&mut self) {
        self.sequencer.release(Release::Closed(self.collection));
    }
}

impl From<BatchRejection> for LockRejection {
    fn from(rejection: BatchRejection) -> LockRejection {
        match rejection {
            BatchRejection::CatalogBusy { generation } => LockRejection::Busy { generation },
            rejection => LockRejection::Error(rejection.into_error()),
        }
    }
}
