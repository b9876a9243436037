//! The handle through which statements use an open multi-document transaction.
//!
//! It acquires write locks, enforces size and memory limits, and releases the locks on drop.
//! Conflict detection is in [`crate::concurrency`].
//!
//! Uncommitted writes are held in memory twice: as documents and as changes to log. A commit
//! briefly needs three times the written size on every member. A transaction is therefore limited
//! to a quarter of the request memory budget.

use crate::catalog_recorder::note_proposal;
use crate::concurrency::{IdLocation, Lookup, RowChange, Transaction, TransactionId};
use crate::creation::{check_creatable, creation, random_uuid};
use crate::sequencer::LockRejection;
use crate::wait::in_shared_queue;
use crate::{
    BatchRejection, ChangeVerdict, CommitDeadline, Creation, IdentitySource, NewCollection,
    Sequencer, Watch, local_failure,
};
use parking_lot::Mutex;
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, IndexId, IndexSpec, Namespace, NextIds, ReadView,
    SessionKey, UncommittedState,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::{AppliedPosition, Timestamp};
use quire_memory::{MemoryCharge, Tenant};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

/// A transaction's writes are limited to `1 / MEMORY_PARTS` of the server's memory budget for
/// requests.
const MEMORY_PARTS: usize = 4;

/// Absolute transaction size limit, which bounds how long a commit blocks other writers.
const BYTES_MAX: usize = 1 << 30;

/// An open multi-document transaction, used by one command at a time.
pub struct OpenTransaction {
    sequencer: Arc<Sequencer>,
    id: TransactionId,
    epoch: u64,
    /// The tenant of the first statement. The commit counts for it, although that command is sent to `admin`.
    tenant: Tenant,
    bytes_max: usize,
    inner: Mutex<Transaction>,
    memory: Mutex<MemoryCharge>,
}

impl OpenTransaction {
    /// Starts a transaction that reads from the snapshot `view`.
    ///
    /// - `through`: the applied log position just before the snapshot; `None` for a historical
    ///   snapshot.
    /// - `name`: the session and transaction number.
    /// - `epoch`: the replica's epoch when the transaction number was checked. If the epoch
    ///   changes, another primary may have used that number.
    pub fn begin(
        sequencer: &Arc<Sequencer>,
        (view, through): (&ReadView, Option<AppliedPosition>),
        name: (SessionKey, i64),
        epoch: u64,
        memory: MemoryCharge,
    ) -> Result<OpenTransaction> {
        let state = match through {
            Some(through) => UncommittedState::at_position(through, view),
            None => UncommittedState::over(view).map_err(local_failure)?,
        };
        let inner = sequencer.begin_transaction(state, name);
        let id = inner.id();
        let bytes_max = (memory.budget().bytes_max() / MEMORY_PARTS).min(BYTES_MAX);
        let (sequencer, inner, memory) = (sequencer.clone(), Mutex::new(inner), Mutex::new(memory));
        let tenant = Tenant::current();
        Ok(OpenTransaction { sequencer, id, epoch, tenant, bytes_max, inner, memory })
    }

    /// Returns true if the transaction can still commit: no writes were lost and the leader has not
    /// changed since it started.
    pub fn is_alive(&self) -> bool {
        self.sequencer.replica().epoch() == self.epoch
    }

    /// Returns the transaction's snapshot, overlaid with its own writes.
    pub fn view(&self) -> Result<ReadView> {
        self.inner.lock().view()
    }

    pub fn catalog(&self) -> Arc<Catalog> {
        self.inner.lock().catalog().clone()
    }

    /// Returns a timestamp at or shortly before the transaction's snapshot.
    pub fn read_at(&self) -> Timestamp {
        self.inner.lock().read_at()
    }

    pub fn has_written(&self) -> bool {
        self.inner.lock().has_written()
    }

    pub fn writes_in(&self, database: &str) -> bool {
        self.inner.lock().writes_in(database)
    }

    pub fn has_created(&self, collection: CollectionId) -> bool {
        self.inner.lock().has_created(collection)
    }

    pub fn created_collections(&self) -> Vec<Namespace> {
        self.inner.lock().created_collections().cloned().collect()
    }

    /// Looks up a document by its storage key, including the transaction's own writes.
    pub(crate) fn look_up(&self, collection: &Collection, row_key: &[u8]) -> Result<Lookup> {
        self.inner.lock().look_up(collection.id, row_key)
    }

    pub(crate) fn locate(&self, collection: &Collection, id_key: &[u8]) -> Result<IdLocation> {
        self.inner.lock().locate(collection, id_key)
    }

    /// Adds to the transaction, checks its limits and reserves its memory. An error must abort the transaction.
    fn modify<T>(&self, change: impl FnOnce(&mut Transaction) -> Result<T>) -> Result<T> {
        let mut inner = self.inner.lock();
        let outcome = change(&mut inner)?;

        check_size(inner.pending_bytes(), self.bytes_max)?;
        inner.check_key_cost(self.bytes_max - inner.pending_bytes())?;
        self.memory.lock().hold(inner.bytes())?;
        Ok(outcome)
    }

    /// Buffers changes in the transaction and acquires their write locks. `lock_deadline` limits
    /// the wait for a concurrent catalog change of the collection.
    pub(crate) async fn write(
        &self,
        lock_deadline: &CommitDeadline,
        collection: &Collection,
        changes: Vec<RowChange>,
    ) -> Result<Vec<ChangeVerdict>> {
        reject_capped(collection)?;
        let verdicts = self.modify(|inner| {
            let known = inner.catalog().collection(collection.id).cloned();
            let collection = known.ok_or_else(|| CommandError::internal("no such collection"))?;
            inner.write(&collection, changes)
        })?;
        loop {
            let claimed = self.sequencer.acquire_locks(&mut self.inner.lock());
            match claimed {
                Ok(()) => return Ok(verdicts),
                Err(rejection) => self.wait_after(lock_deadline, rejection).await?,
            }
        }
    }

    async fn wait_after(
        &self,
        lock_deadline: &CommitDeadline,
        rejection: LockRejection,
    ) -> Result<()> {
        let applied = self.sequencer.applied_signal();
        match rejection {
            LockRejection::Error(error) => {
                if error.code() == Code::WriteConflict {
                    // Wait until the conflicting write is applied. Otherwise a retried transaction
                    // would hit the same conflict.
                    self.sequencer.end_transaction(self.id);
                    self.sequencer.caught_up().await;
                }
                Err(error)
            }
            LockRejection::Busy { generation } => {
                applied.changed_since(generation).await;
                self.sequencer.wait_for_write_throttle().await;
                Ok(())
            }
            LockRejection::Closed { generation } => {
                let changed = lock_deadline.wait(applied.changed_since(generation)).await;
                changed.ok_or_else(|| {
                    CommandError::new(
                        Code::LockTimeout,
                        "Unable to acquire a lock on the collection within \
                         maxTransactionLockRequestTimeoutMillis because the collection is being \
                         altered",
                    )
                })
            }
        }
    }

    async fn reserve_ids(&self, lock_deadline: &CommitDeadline, indexes: u32) -> Result<NextIds> {
        loop {
            match self.sequencer.reserve_ids(indexes) {
                Ok(ids) => return Ok(ids),
                Err(rejection) => self.wait_after(lock_deadline, rejection).await?,
            }
        }
    }

    /// Creates a collection that is visible only to this transaction until it commits.
    pub async fn create(
        &self,
        lock_deadline: &CommitDeadline,
        identities: &dyn IdentitySource,
        new: &NewCollection,
    ) -> Result<Creation> {
        check_creatable(&new.namespace)?;
        if let Some(existing) = self.catalog().find(&new.namespace) {
            return Ok(Creation::Exists(existing.clone()));
        }
        let ids = self.reserve_ids(lock_deadline, 1).await?;
        if self.sequencer.documents().catalog().find(&new.namespace).is_some() {
            return Err(CommandError::new(
                Code::WriteConflict,
                format!(
                    "collection {} was created after the transaction started; retry the \
                     transaction",
                    new.namespace
                ),
            ));
        }
        let effect = creation(&self.catalog(), ids, random_uuid(identities), new)?;
        self.modify(|inner| inner.create(vec![effect]))?;
        Ok(Creation::Created)
    }

    /// Creates indexes on an empty collection that this transaction created.
    pub async fn create_indexes(
        &self,
        lock_deadline: &CommitDeadline,
        collection: CollectionId,
        specs: &[&IndexSpec],
    ) -> Result<()> {
        let count = u32::try_from(specs.len()).unwrap_or(u32::MAX);
        let ids = self.reserve_ids(lock_deadline, count).await?;
        let mut effects = Vec::with_capacity(specs.len().saturating_mul(2));
        for (id, spec) in (ids.index.0..).map(IndexId).zip(specs) {
            effects.push(Effect::CreateIndex { collection, id, spec: spec.document.clone() });
            effects.push(Effect::IndexReady { collection, index: id });
        }

        note_proposal(&effects);
        self.modify(|inner| inner.create(effects))
    }

    /// Proposes the transaction's writes and waits until they commit or the deadline passes. The
    /// transaction ends in either case.
    pub async fn commit(&self, watch: &dyn Watch, deadline: &CommitDeadline) -> Result<()> {
        if !self.has_written() {
            return Ok(());
        }
        // Free the written documents now, to make room for the log entry. This is too slow to do
        // under the sequencer's lock.
        self.inner.lock().release_rows();
        let (mut sequenced, catalog_turn) = loop {
            let mut proposal = pin!(self.sequencer.commit_transaction(&self.inner, deadline));
            let proposed =
                poll_fn(|context| self.tenant.enter(|| proposal.as_mut().poll(context))).await;
            match proposed {
                Ok(proposed) => break proposed,
                Err(BatchRejection::CatalogBusy { generation }) => {
                    self.sequencer.applied_signal().changed_since(generation).await;
                }
                Err(rejection) => return Err(rejection.into_error()),
            }
        };
        watch.wrote();
        let committed = pin!(sequenced.wait_committed(&self.sequencer));
        let waiting = pin!(deadline.wait(committed));
        let outcome =
            if catalog_turn.is_some() { in_shared_queue(waiting).await } else { waiting.await };
        outcome.transpose().map_err(label_retryable)?;
        Ok(())
    }
}

impl Drop for OpenTransaction {
    fn drop(&mut self) {
        if self.inner.get_mut().has_locks() {
            self.sequencer.end_transaction(self.id);
        }
    }
}

/// Labels the error of a commit whose outcome is unknown. The commit may still take effect, so the
/// driver must retry `commitTransaction` rather than restart the transaction.
fn label_retryable(error: CommandError) -> CommandError {
    error.with_label("RetryableWriteError")
}

/// Rejects transactional writes to capped and time series collections.
pub(crate) fn reject_capped(collection: &Collection) -> Result<()> {
    if collection.time_series().is_some() {
        return Err(CommandError::new(
            Code::OperationNotSupportedInTransaction,
            "Cannot write to a time-series collection in a multi-document transaction",
        ));
    }
    if collection.capped().is_none() {
        return Ok(());
    }
    Err(CommandError::new(
        Code::OperationNotSupportedInTransaction,
        format!(
            "Collection '{}' is a capped collection. Writes in transactions are not allowed on capped \
             collections.",
            collection.namespace
        ),
    ))
}

fn check_size(bytes: usize, limit: usize) -> Result<()> {
    if bytes <= limit {
        return Ok(());
    }
    Err(CommandError::new(
        Code::TransactionTooLarge,
        format!(
            "Total size of all transaction operations must be less than {limit}. Actual size is {bytes}"
        ),
    ))
}
