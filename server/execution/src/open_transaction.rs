//! An open transaction, as its statements use it.
//!
//! Owns that what a statement writes is claimed before the statement goes on, how large a transaction may
//! become and what memory it has for that, and that nothing stays claimed once it is dropped, whatever ended
//! it. How its writes come among those of others is the affair of [`crate::concurrency`].
//!
//! What it writes is in memory until it commits, twice: as rows over the state that it reads, and as changes.
//! Its commit takes about as much on every member, three times for the moment in which all of it takes
//! effect. So it may write a quarter of what all requests may take together, and a primary takes nothing into
//! the log that a member of its own size could not apply.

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

/// Of what all requests may take together, a transaction may write one of so many parts.
const MEMORY_PARTS: usize = 4;

/// However much memory there is: so long nobody else writes while it commits.
const BYTES_MAX: usize = 1 << 30;

/// See the module. One command at a time uses it.
pub struct OpenTransaction {
    sequencer: Arc<Sequencer>,
    id: TransactionId,
    epoch: u64,
    /// It may write no more than that.
    bytes_max: usize,
    own: Mutex<Transaction>,
    memory: Mutex<MemoryCharge>,
}

impl OpenTransaction {
    /// Begins a transaction that reads what a view shows, under the number that a session gave it. `through` is
    /// what was applied before the view was taken, if that is one of now. `epoch` is that in which the number was new
    /// to the session: in a later one it may have been used elsewhere.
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

    /// Whether it could still commit: nothing was lost here since it began, and nobody else has led.
    pub fn is_alive(&self) -> bool {
        self.sequencer.replica().epoch() == self.epoch
    }

    /// The state as the transaction sees it now.
    pub fn view(&self) -> Result<ReadView> {
        self.own.lock().view()
    }

    pub fn catalog(&self) -> Arc<Catalog> {
        self.own.lock().catalog().clone()
    }

    /// The moment that it reads, or one shortly before it.
    pub fn read_at(&self) -> Timestamp {
        self.own.lock().read_at()
    }

    pub fn has_written(&self) -> bool {
        self.own.lock().has_written()
    }

    /// Whether it has written to a database.
    pub fn writes_in(&self, database: &str) -> bool {
        self.own.lock().writes_in(database)
    }

    /// Whether a collection is there for this transaction alone.
    pub fn has_made(&self, collection: CollectionId) -> bool {
        self.own.lock().has_made(collection)
    }

    /// The collections that are there for this transaction alone.
    pub fn made_collections(&self) -> Vec<Namespace> {
        self.own.lock().made_collections().cloned().collect()
    }

    /// What its writer finds at the key of a row.
    pub(crate) fn look_up(&self, collection: &Collection, row_key: &[u8]) -> Result<Lookup> {
        self.own.lock().look_up(collection.id, row_key)
    }

    /// Makes changes for this transaction, and claims what they write. `patience` is for those who alter
    /// the collection.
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
                    // What somebody was quicker with may not be applied yet, and a transaction that is begun
                    // before it is would fail alike.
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
                        "Unable to acquire a lock on the collection within the time that \
                         maxTransactionLockRequestTimeoutMillis allows: it is being altered",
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

    /// Creates a collection, which is there for this transaction alone until it commits.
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
                format!("{} was created since the transaction began", new.namespace),
            ));
        }
        let mut own = self.own.lock();
        let effect = creation(own.catalog(), ids, random_uuid(identities), new)?;
        own.make(vec![effect])?;
        Ok(Creation::Created)
    }

    /// Makes indexes over a collection that the transaction has made and not written to.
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

    /// Puts all that it has written into the log, and waits until that is committed or the deadline has
    /// passed. Whatever comes of it, the transaction is over.
    pub async fn commit(&self, watch: &dyn Watch, deadline: &CommitDeadline) -> Result<()> {
        if !self.has_written() {
            return Ok(());
        }
        // Before anybody else has to wait: they may be many, and what goes into the log takes memory too.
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

/// The error for a commit that is on its way into the log and of which nothing more is known here. It may take
/// effect at any time, so its client must not begin again: the label has it send the commit once more, which waits
/// until it is known what became of it.
fn to_be_asked_for_again(error: CommandError) -> CommandError {
    error.with_label("RetryableWriteError")
}

/// Refuses the collections that no transaction writes to.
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
