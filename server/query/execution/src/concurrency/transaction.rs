//! Multi-document transactions with snapshot isolation.
//!
//! A transaction reads one snapshot, overlaid with its own writes. Each write takes its locks
//! immediately, and fails if another writer has locked or modified the row or unique index value
//! since the snapshot. Uncommitted writes carry placeholder timestamps. The commit validates all
//! writes in order as one batch, and assigns their real timestamps.
//!
//! Most transactions never read their own writes, so a changed row is added to the overlay only
//! when a statement reads it.

mod admission;
mod split;

pub(super) use admission::check_same;
pub use split::EntrySizes;

use super::unique::{self, PreparedChange};
use super::write_locks::TransactionId;
use super::{ApplyCost, ChangeVerdict, ConcurrencyControl, IdLocation, Lookup, RowChange};
use crate::catalog_check::check_catalog_change;
use crate::collection_cache::rules_of;
use crate::local_failure;
use quire_bson::validate::BYTES_MAX;
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, IndexState, KEY_COST_MAX, Namespace, ReadView,
    RowLogging, SessionKey, UncommittedState,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use quire_query::interruption::checkpoint;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Uncommitted writes get placeholder timestamps above this value, which exceeds every real log
/// timestamp.
const PROVISIONAL_BASE: Timestamp = Timestamp(0xffff_ffff_0000_0000);

/// Approximate memory overhead of one change and its locks, excluding the document and its keys.
const CHANGE_BYTES: usize = 384;

/// Maximum number of writes that a transaction buffers before adding them to its in-memory overlay.
/// Row lookups scan this buffer linearly.
const UNREAD_MAX: usize = 64;

/// Approximate size limit for the index keys that a transaction adds and removes, since they are
/// applied in one batch.
const TRANSACTION_KEY_COST_MAX: usize = 2 * KEY_COST_MAX;

/// The commit looks up the keys of a unique index that is being built again, under the sequencer's lock.
const BUILDING_INDEX_KEYS_MAX: usize = 200_000;

/// More than the fields that an operation has only in the oplog, such as its namespace and a collection's `idIndex`.
const OPLOG_OVERHEAD_BYTES: usize = 640;

pub struct Transaction {
    id: TransactionId,
    /// The client's session. Clients identify the transaction by this session and `txn_number`.
    session: SessionKey,
    txn_number: i64,
    /// The replica's epoch when the transaction started. The epoch advances when the leader changes
    /// or proposals are lost, which aborts the transaction.
    epoch: u64,
    state: UncommittedState,
    /// The collection and index creations of this transaction, which are invisible to others until
    /// it commits.
    created: Vec<Effect>,
    /// The collections in `created`.
    created_ids: HashSet<CollectionId>,
    changes: Vec<UncommittedChange>,
    /// The memory of `changes` and their locks, excluding the documents.
    change_bytes: usize,
    /// Number of recent writes not yet added to the read-your-writes overlay.
    unread: usize,
    unread_bytes: usize,
    /// Each written collection's definition, captured at the first write and refreshed on index
    /// creation.
    written: HashMap<CollectionId, Arc<Collection>>,
    /// The write locks are held for this many changes, counting from the first.
    locked: usize,
    /// The positions of the locked changes that await [`Transaction::look_up_locked_values`].
    unchecked: Vec<usize>,
    /// The placeholder timestamp of the transaction's latest write. Real timestamps are assigned at
    /// commit.
    last: Timestamp,
    log_bytes: usize,
    /// Bytes of updated documents held in memory until the commit is applied. The log stores only
    /// their diffs.
    left_out_bytes: usize,
    /// The approximate size in bytes of the index keys that the transaction adds and removes.
    key_cost: usize,
    /// The number of keys that the transaction adds to unique indexes that are being built.
    building_index_keys: usize,
    /// Upper bounds on the size in the oplog of all creations, and of any one change.
    creation_oplog_bytes: usize,
    change_oplog_bytes: usize,
    row_logging: RowLogging,
}

/// A buffered change that is validated again at commit.
struct UncommittedChange {
    collection: Arc<Collection>,
    revision: Timestamp,
    change: PreparedChange,
}

impl UncommittedChange {
    fn effect(&self) -> Effect {
        self.change.clone().into_effect(&self.collection, self.revision).1
    }
}

impl Transaction {
    pub fn id(&self) -> TransactionId {
        self.id
    }

    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the transaction's snapshot, overlaid with its own writes.
    pub fn view(&mut self) -> Result<ReadView> {
        self.materialise_rows()?;
        Ok(self.state.view())
    }

    /// Finds the row key for a key of the `_id` index, including the transaction's own inserts. The
    /// transaction may have deleted the row, which [`Transaction::look_up`] then reports.
    pub fn locate(&self, collection: &Collection, id_key: &[u8]) -> Result<IdLocation> {
        IdLocation::applied(&self.state.view(), collection, id_key)
    }

    /// Looks up a row, including the transaction's own writes.
    pub fn look_up(&mut self, collection: CollectionId, row_key: &[u8]) -> Result<Lookup> {
        let mut unread = self.changes.iter().rev().take(self.unread);
        let writes_it = |UncommittedChange { collection: own, change, .. }: &UncommittedChange| {
            own.id == collection && change.row_key.as_deref() == Some(row_key)
        };
        if unread.any(writes_it) {
            self.materialise_rows()?;
        }
        Lookup::applied(&self.state.view(), self.read_at(), collection, row_key)
    }

    /// Adds the transaction's latest writes to the in-memory overlay on its snapshot, so that its
    /// own reads see them.
    fn materialise_rows(&mut self) -> Result<()> {
        if self.unread == 0 {
            return Ok(());
        }
        let created = self.changes.len().saturating_sub(self.unread);
        let unread = self.changes.iter().skip(created);
        let effects: Vec<Effect> = unread.map(UncommittedChange::effect).collect();
        self.state.apply(&effects).map_err(local_failure)?;
        (self.unread, self.unread_bytes) = (0, 0);
        Ok(())
    }

    /// Frees the in-memory overlay through which the transaction reads its own writes. The commit
    /// does not need it, so this is called after the last statement.
    pub fn release_rows(&mut self) {
        (self.unread, self.unread_bytes) = (0, 0);
        self.state.discard_rows();
    }

    /// Returns the catalog as the transaction sees it, including its own changes.
    pub fn catalog(&self) -> &Arc<Catalog> {
        self.state.catalog()
    }

    pub fn read_at(&self) -> Timestamp {
        self.state.read_at()
    }

    /// Returns the transaction's approximate size in the log, plus the size of updated documents
    /// that are logged only as diffs but held in memory until applied.
    pub fn pending_bytes(&self) -> usize {
        self.log_bytes.saturating_add(self.left_out_bytes)
    }

    pub(crate) fn apply_cost(&self) -> ApplyCost {
        let changes = ApplyCost::of_changes(self.changes.len(), self.pending_bytes());
        ApplyCost::ENTRY + changes + ApplyCost::of_keys(self.key_cost)
    }

    /// Fails if the transaction's index changes exceed `capacity` bytes or the per-transaction
    /// limit.
    pub fn check_key_cost(&self, capacity: usize) -> Result<()> {
        let limit = capacity.min(TRANSACTION_KEY_COST_MAX);
        if self.key_cost <= limit {
            return Ok(());
        }
        let message = format!(
            "the transaction changes more than {limit} bytes of index entries; split it into smaller transactions"
        );
        Err(CommandError::new(Code::TransactionTooLargeForCache, message))
    }

    /// Returns the transaction's approximate memory usage in bytes.
    pub fn bytes(&self) -> usize {
        let rows = self.state.bytes().saturating_add(self.unread_bytes);
        rows.saturating_add(self.pending_bytes()).saturating_add(self.change_bytes)
    }

    pub fn has_written(&self) -> bool {
        !self.changes.is_empty() || !self.created.is_empty()
    }

    /// Returns true if the transaction has written to the database.
    pub fn writes_in(&self, database: &str) -> bool {
        self.changes.iter().any(|change| change.collection.namespace.database() == database)
    }

    /// Returns true if the transaction holds write locks that can block other writers.
    pub fn has_locks(&self) -> bool {
        self.locked > 0
    }

    /// Returns true if this transaction created the collection.
    pub fn has_created(&self, collection: CollectionId) -> bool {
        self.created_ids.contains(&collection)
    }

    /// Returns the namespaces of the collections that this transaction created.
    pub fn created_collections(&self) -> impl Iterator<Item = &Namespace> {
        self.created.iter().filter_map(|effect| match effect {
            Effect::CreateCollection { namespace, .. } => Some(namespace),
            _ => None,
        })
    }

    /// Loads the stored data that the commit validates against, if the disk is slow. It needs any only for a
    /// unique index that is being built, because the build ignores write locks.
    pub fn prefetch_for_commit(&self, live: &ReadView) {
        if self.building_index_keys == 0 {
            return;
        }
        live.prefetch(|| {
            for UncommittedChange { collection, change, .. } in &self.changes {
                change.read_unique_values(live, collection);
            }
        });
    }

    /// Returns the collection id of each change that is not locked yet.
    pub fn unlocked_collections(&self) -> impl Iterator<Item = CollectionId> {
        self.changes.iter().skip(self.locked).map(|change| change.collection.id)
    }

    /// Creates collections and indexes within the transaction, using ids from
    /// [`ConcurrencyControl::reserve_ids`].
    pub fn create(&mut self, effects: Vec<Effect>) -> Result<()> {
        check_catalog_change(self.catalog(), &effects)?;
        let oplog_bytes =
            effects.iter().map(|effect| effect.encoded_bytes() + OPLOG_OVERHEAD_BYTES);
        self.creation_oplog_bytes += oplog_bytes.sum::<usize>();
        self.check_first_oplog_entry()?;

        self.materialise_rows()?;
        self.state.apply(&effects).map_err(local_failure)?;
        self.add_bytes(&effects);
        for collection in effects.iter().filter_map(Effect::collection) {
            // Discard the cached collection definition, so that later writes maintain the new
            // indexes.
            self.written.remove(&collection);
        }
        let last = effects.last().and_then(Effect::collection);
        for effect in &effects {
            if let Effect::CreateCollection { id, .. } = effect {
                self.created_ids.insert(*id);
            }
        }
        self.created.extend(effects);
        last.map_or(Ok(()), |collection| self.recheck_changes(collection))
    }

    /// Revalidates a collection's buffered changes against its current indexes. A commit creates
    /// indexes before writing rows, so every buffered document must be indexable, even if it was
    /// later deleted.
    fn recheck_changes(&mut self, id: CollectionId) -> Result<()> {
        let Some(collection) = self.catalog().collection(id).cloned() else { return Ok(()) };
        for n in 0..self.changes.len() {
            if self.changes[n].collection.id != id {
                continue;
            }
            let mut change = self.changes[n].change.clone();
            change.key_cost = 0;
            change.compute_new_keys(&collection)?;
            change.unindexable.map_or(Ok(()), Err)?;
            // Count the document's index keys twice towards the transaction's limit: once for
            // adding them and once for removing them.
            self.key_cost += 2 * change.key_cost;
            self.check_key_cost(usize::MAX)?;
        }
        Ok(())
    }

    /// Applies changes in order, stopping at the first failure, which aborts the transaction. The
    /// caller must acquire the write locks before reporting the result to the client.
    pub fn write(
        &mut self,
        collection: &Arc<Collection>,
        changes: Vec<RowChange>,
    ) -> Result<Vec<ChangeVerdict>> {
        // Keep using the collection definition from the transaction's first write. Later versions
        // differ only in internal bookkeeping, which the commit recomputes.
        let collection = self.written.entry(collection.id).or_insert_with(|| collection.clone());
        let collection = &collection.clone();
        let (rules, count) = (rules_of(collection)?, changes.len());
        let mut verdicts = Vec::with_capacity(count);
        let changes =
            unique::prepare(collection, &rules, changes, self.row_logging, ApplyCost::UNLIMITED)?;
        if count > 1 {
            let view = self.state.view();
            view.prefetch(|| {
                changes.iter().for_each(|change| change.read_inputs(&view, collection))
            });
        }
        for change in changes {
            let verdict = self.write_one(collection, change)?;
            let holds = matches!(verdict, ChangeVerdict::Accepted);
            verdicts.push(verdict);
            if !holds {
                verdicts.resize(count, ChangeVerdict::Skipped);
                break;
            }
        }
        verdicts.resize(count, ChangeVerdict::Deferred);
        Ok(verdicts)
    }

    fn write_one(
        &mut self,
        collection: &Arc<Collection>,
        mut change: PreparedChange,
    ) -> Result<ChangeVerdict> {
        if let Some(error) = change.unindexable.take() {
            return Ok(ChangeVerdict::Unindexable(error));
        }
        self.key_cost += change.key_cost;
        self.check_key_cost(usize::MAX)?;
        self.count_building_index_keys(collection, &change)?;
        if change.takes_keys()
            && let Some(duplicate) = unique::find_duplicate_in(&self.view()?, collection, &change)?
        {
            return Ok(ChangeVerdict::Duplicate(duplicate));
        }
        if change.seen.is_none() {
            change.absent_at = Some(self.read_at());
        }
        let (in_log, left_out) = change.effect_bytes();
        // The oplog repeats the `_id`, which is one of the keys.
        let oplog_bytes = in_log + change.longest_key_bytes() + OPLOG_OVERHEAD_BYTES;
        self.change_oplog_bytes = self.change_oplog_bytes.max(oplog_bytes);
        self.check_first_oplog_entry()?;

        self.last = self.last.next();
        let revision = self.last;
        self.log_bytes = self.log_bytes.saturating_add(in_log);
        self.left_out_bytes = self.left_out_bytes.saturating_add(left_out);
        // The old row is logged only at commit, but already counts towards the
        // transaction's size.
        self.add_bytes(&change.old_row_effects(collection));
        change.drop_old_document(collection);
        self.change_bytes += CHANGE_BYTES + change.locked_key_bytes();
        // Apply inserts immediately, so that later inserts detect duplicates. Also apply writes
        // that make an index multikey, since later statements read that flag.
        let may_wait = change.seen.is_some() && !change.marks_multikey;
        self.changes.push(UncommittedChange { collection: collection.clone(), revision, change });
        self.unread += 1;
        self.unread_bytes = self.unread_bytes.saturating_add(in_log).saturating_add(left_out);
        if !may_wait || self.unread >= UNREAD_MAX {
            self.materialise_rows()?;
        }
        Ok(ChangeVerdict::Accepted)
    }

    /// Creations have no timestamps of their own, so they share one oplog entry with the first change.
    fn check_first_oplog_entry(&self) -> Result<()> {
        let bytes = self.creation_oplog_bytes + self.change_oplog_bytes;
        if self.creation_oplog_bytes == 0 || bytes <= BYTES_MAX {
            return Ok(());
        }
        Err(CommandError::new(
            Code::TransactionTooLarge,
            "the transaction's new collections and indexes, together with its largest document, \
             exceed 16 MB; create them before the transaction",
        ))
    }

    fn count_building_index_keys(
        &mut self,
        collection: &Collection,
        change: &PreparedChange,
    ) -> Result<()> {
        let indexes = change.new_values().filter_map(|(index, _)| collection.index(*index));
        self.building_index_keys +=
            indexes.filter(|index| index.state != IndexState::Ready).count();
        if self.building_index_keys <= BUILDING_INDEX_KEYS_MAX {
            return Ok(());
        }

        let message = format!(
            "the transaction adds more than {BUILDING_INDEX_KEYS_MAX} keys to a unique index that is being built; \
             split it, or repeat it after the build"
        );
        Err(CommandError::new(Code::TransactionTooLargeForCache, message))
    }

    fn add_bytes(&mut self, effects: &[Effect]) {
        let bytes = effects.iter().map(Effect::encoded_bytes);
        self.log_bytes = bytes.fold(self.log_bytes, usize::saturating_add);
        let left_out = effects.iter().map(Effect::omitted_bytes);
        self.left_out_bytes = left_out.fold(self.left_out_bytes, usize::saturating_add);
    }
}

impl ConcurrencyControl {
    /// Starts a transaction that reads from the snapshot in `state`, which must have no uncommitted
    /// changes yet.
    pub fn begin_transaction(
        &mut self,
        state: UncommittedState,
        (session, txn_number): (SessionKey, i64),
        row_logging: RowLogging,
    ) -> Transaction {
        Transaction {
            id: self.locks.next_id(),
            session,
            txn_number,
            epoch: self.progress.epoch,
            // The next checkpoint reports an interruption. Stopping here would leave half a change.
            state: state.yielding(|| _ = checkpoint()),
            created: Vec::new(),
            created_ids: HashSet::new(),
            changes: Vec::new(),
            change_bytes: 0,
            unread: 0,
            unread_bytes: 0,
            written: HashMap::new(),
            locked: 0,
            unchecked: Vec::new(),
            last: PROVISIONAL_BASE,
            log_bytes: 0,
            left_out_bytes: 0,
            key_cost: 0,
            building_index_keys: 0,
            creation_oplog_bytes: 0,
            change_oplog_bytes: 0,
            row_logging,
        }
    }
}
