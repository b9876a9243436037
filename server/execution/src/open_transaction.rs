//! Handle through which statements use an open multi-document transaction.
//!
//! Acquires write locks before a statement continues, enforces size and memory limits, and releases
//! all locks on drop. Conflict detection is in [`crate::concurrency`].
//!
//! Uncommitted writes are held in memory twice: as overlay rows and as buffered changes. The commit
//! needs about as much on every member, and briefly three times the written size while it is
//! applied. A transaction may therefore write a quarter of the request memory budget, so a primary
//! never logs what an equally sized member could not apply.

use crate::concurrency::{Lookup, RowChange, Transaction, TransactionId};
use crate::creation::{check_creatable, creation, random_uuid};
use crate::sequencer::ClaimRefusal;
use crate::{
    BatchRefusal, ChangeVerdict, CommitDeadline, Creation, IdentitySource, NewCollection,
    Sequencer, Watch, local_failure,
};
use parking_lot::Mutex;
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, IndexId, IndexSpec, Namespace, NextIds, ReadView,
    SessionKey, UncommittedState,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::{AppliedPosition, Timestamp};
use quire_memory::MemoryCharge;
use std::pin::pin;
use std::sync::Arc;

/// A transaction may write at most this fraction (1/N) of the request memory budget.
const MEMORY_PARTS: usize = 4;

/// Absolute transaction size limit, which bounds how long a commit blocks other writers.
const BYTES_MAX: usize = 1 << 30;

/// An open multi-document transaction, used by one command at a time.
pub struct OpenTransaction {
    sequencer: Arc<Sequencer>,
    id: TransactionId,
    epoch: u64,
    /// Maximum number of bytes that the transaction may write.
    bytes_max: usize,
    own: Mutex<Transaction>,
    memory: Mutex<MemoryCharge>,
}

impl OpenTransaction {
    /// Starts a transaction that reads from `view`. `name` is its session and transaction number.
    /// If the view is of the current state, `through` is the position applied before it was taken.
    /// `epoch` is the epoch in which the transaction number was checked; in a later epoch another
    /// primary may have used it.
    pub fn begin(
        sequencer: &Arc<Sequencer>,
        (view, through): (&ReadView, Option<AppliedPosition>),
        name: (SessionKey, i64),
        epoch: u64,
        memory: MemoryCharge,
    ) -> Result<OpenTransaction> {
        let state = match through {
            Some(through) => UncommittedState::over_all_through(through, view),
            None => UncommittedState::over(view).map_err(local_failure)?,
        };
        let own = sequencer.begin_transaction(state, name);
        let id = own.id();
        let bytes_max = (memory.budget().bytes_max() / MEMORY_PARTS).min(BYTES_MAX);
        let (sequencer, own, memory) = (sequencer.clone(), Mutex::new(own), Mutex::new(memory));
        Ok(OpenTransaction { sequencer, id, epoch, bytes_max, own, memory })
    }

    /// Returns true if the transaction can still commit: no writes were lost and the leader has not
    /// changed since it started.
    pub fn is_alive(&self) -> bool {
        self.sequencer.replica().epoch() == self.epoch
    }

    /// Returns the transaction's snapshot, overlaid with its own writes.
    pub fn view(&self) -> Result<ReadView> {
        self.own.lock().view()
    }

    pub fn catalog(&self) -> Arc<Catalog> {
        self.own.lock().catalog().clone()
    }

    /// Returns a timestamp at or shortly before the transaction's snapshot.
    pub fn read_at(&self) -> Timestamp {
        self.own.lock().read_at()
    }

    pub fn has_written(&self) -> bool {
        self.own.lock().has_written()
    }

    /// Returns true if the transaction has written to the database.
    pub fn writes_in(&self, database: &str) -> bool {
        self.own.lock().writes_in(database)
    }

    /// Returns true if this transaction created the collection.
    pub fn has_made(&self, collection: CollectionId) -> bool {
        self.own.lock().has_made(collection)
    }

    /// Returns the namespaces of the collections that this transaction created.
    pub fn made_collections(&self) -> Vec<Namespace> {
        self.own.lock().made_collections().cloned().collect()
    }

    /// Looks up a row, including the transaction's own writes.
    pub(crate) fn look_up(&self, collection: &Collection, row_key: &[u8]) -> Result<Lookup> {
        self.own.lock().look_up(collection.id, row_key)
    }

    /// Buffers changes in the transaction and acquires their write locks. `lock_deadline` limits
    /// the wait for a concurrent catalog change of the collection.
    pub(crate) async fn write(
        &self,
        patience: &CommitDeadline,
        collection: &Collection,
        changes: Vec<RowChange>,
    ) -> Result<Vec<ChangeVerdict>> {
        refuse_capped(collection)?;
        let verdicts = {
            let mut own = self.own.lock();
            let known = own.catalog().collection(collection.id).cloned();
            let collection = known.ok_or_else(|| CommandError::internal("no such collection"))?;
            let verdicts = own.write(&collection, changes)?;
            check_size(own.pending_bytes(), self.bytes_max)?;
            own.check_key_cost(self.bytes_max - own.pending_bytes())?;
            self.memory.lock().hold(own.bytes())?;
            verdicts
        };
        loop {
            let claimed = self.sequencer.claim(&mut self.own.lock());
            match claimed {
                Ok(()) => return Ok(verdicts),
                Err(refusal) => self.wait_after(patience, refusal).await?,
            }
        }
    }

    async fn wait_after(&self, patience: &CommitDeadline, refusal: ClaimRefusal) -> Result<()> {
        let applied = self.sequencer.applied_signal();
        match refusal {
            ClaimRefusal::Error(error) => {
                if error.code() == Code::WriteConflict {
                    // Wait until the conflicting write is applied. Otherwise a retried transaction
                    // would hit the same conflict.
                    self.sequencer.end_transaction(self.id);
                    self.sequencer.caught_up().await;
                }
                Err(error)
            }
            ClaimRefusal::Busy { generation } => {
                applied.changed_since(generation).await;
                Ok(())
            }
            ClaimRefusal::Closed { generation } => {
                let changed = patience.wait(applied.changed_since(generation)).await;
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

    async fn reserve_ids(&self, patience: &CommitDeadline, indexes: u32) -> Result<NextIds> {
        loop {
            match self.sequencer.reserve_ids(indexes) {
                Ok(ids) => return Ok(ids),
                Err(refusal) => self.wait_after(patience, refusal).await?,
            }
        }
    }

    /// Creates a collection that is visible only to this transaction until it commits.
    pub async fn create(
        &self,
        patience: &CommitDeadline,
        identities: &dyn IdentitySource,
        new: &NewCollection,
    ) -> Result<Creation> {
        check_creatable(&new.namespace)?;
        if let Some(there) = self.catalog().find(&new.namespace) {
            return Ok(Creation::Exists(there.clone()));
        }
        let ids = self.reserve_ids(patience, 1).await?;
        if self.sequencer.documents().catalog().find(&new.namespace).is_some() {
            return Err(CommandError::new(
                Code::WriteConflict,
                format!("collection {} was created after the transaction started; retry the \
                     transaction", new.namespace),
            ));
        }
        let mut own = self.own.lock();
        let effect = creation(own.catalog(), ids, random_uuid(identities), new)?;
        own.make(vec![effect])?;
        Ok(Creation::Created)
    }

    /// Creates indexes on an empty collection that this transaction created.
    pub async fn create_indexes(
        &self,
        patience: &CommitDeadline,
        collection: CollectionId,
        specs: &[&IndexSpec],
    ) -> Result<()> {
        let count = u32::try_from(specs.len()).unwrap_or(u32::MAX);
        let ids = self.reserve_ids(patience, count).await?;
        let mut effects = Vec::with_capacity(specs.len().saturating_mul(2));
        for (id, spec) in (ids.index.0..).map(IndexId).zip(specs) {
            effects.push(Effect::CreateIndex { collection, id, spec: spec.document.clone() });
            effects.push(Effect::IndexReady { collection, index: id });
        }
        self.own.lock().make(effects)
    }

    /// Proposes the transaction's writes and waits until they commit or the deadline passes. The
    /// transaction ends in either case.
    pub async fn commit(&self, watch: &dyn Watch, deadline: &CommitDeadline) -> Result<()> {
        if !self.has_written() {
            return Ok(());
        }
        // Free the overlay before taking the sequencer's lock: it may be large, and the log entry
        // needs memory too.
        self.own.lock().forget_rows();
        let mut sequenced = loop {
            let proposed = self.sequencer.commit_transaction(&mut self.own.lock());
            match proposed {
                Ok(sequenced) => break sequenced,
                Err(BatchRefusal::CatalogBusy { generation }) => {
                    self.sequencer.applied_signal().changed_since(generation).await;
                }
                Err(refusal) => return Err(refusal.into_error()),
            }
        };
        watch.wrote();
        let certain = deadline.wait(pin!(sequenced.is_certain(&self.sequencer))).await;
        certain.transpose().map_err(to_be_asked_for_again)?;
        Ok(())
    }
}

impl Drop for OpenTransaction {
    fn drop(&mut self) {
        if self.own.get_mut().has_claims() {
            self.sequencer.end_transaction(self.id);
        }
    }
}

/// Labels the error of a commit whose outcome is unknown. The commit may still take effect, so the
/// driver must retry `commitTransaction` rather than restart the transaction.
fn to_be_asked_for_again(error: CommandError) -> CommandError {
    error.with_label("RetryableWriteError")
}

/// Rejects transactional writes to capped and time series collections.
pub(crate) fn refuse_capped(collection: &Collection) -> Result<()> {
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

fn check_size(bytes: usize, most: usize) -> Result<()> {
    if bytes <= most {
        return Ok(());
    }
    Err(CommandError::new(
        Code::TransactionTooLarge,
        format!(
            "Total size of all transaction operations must be less than {most}. Actual size is {bytes}"
        ),
    ))
}
