//! Write conflict detection for transactions, and building of their commit log entries.

use super::{PROVISIONAL_BASE, Transaction, UncommittedChange};
use crate::catalog_check::{check_catalog_change, check_index_ids};
use crate::concurrency::batch::Draft;
use crate::concurrency::unique::PreparedChange;
use crate::concurrency::{
    BatchRejection, ChangeVerdict, ConcurrencyControl, MANY_KEYS, PlannedEntry, TransactionId,
};
use crate::local_failure;
use quire_documents::{
    Catalog, Collection, CollectionId, Effect, IndexId, Layout, NextIds, ReadView, Statements,
    cache_only,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use quire_query::interruption::checkpoint;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

impl Transaction {
    /// Completes the conflict check of changes with very many unique values, which are locked before they
    /// are looked up. Call it without the sequencer's lock. `live` must show the current data.
    pub fn look_up_locked_values(&mut self, live: &ReadView) -> Result<()> {
        if self.unchecked.is_empty() {
            return Ok(());
        }

        let mut own_rows = HashSet::new();
        for own in &self.changes {
            checkpoint()?;
            own_rows.extend(own.change.row_key.as_deref().map(|key| (own.collection.id, key)));
        }

        for position in &self.unchecked {
            let UncommittedChange { collection, change, .. } = &self.changes[*position];
            for (index, value) in change.new_values() {
                checkpoint()?;
                let Some(index) = collection.index(*index) else { continue };
                let holder = live.find_row_with_key(index, value, None).map_err(local_failure)?;
                if holder.is_some_and(|holder| !own_rows.contains(&(collection.id, &holder))) {
                    return Err(conflict());
                }
            }
        }
        self.unchecked.clear();
        Ok(())
    }
}

impl ConcurrencyControl {
    /// Reserves ids for one collection and the given number of indexes. They stay unused if the
    /// transaction aborts.
    pub fn reserve_ids(
        &mut self,
        catalog: &Catalog,
        indexes: u32,
    ) -> Result<NextIds, BatchRejection> {
        self.check_not_busy()?;
        let mut next = catalog.next_ids();
        next.collection = next.collection.max(self.reserved.collection);
        next.index = next.index.max(self.reserved.index);

        let end = NextIds {
            collection: CollectionId(next.collection.0.saturating_add(1)),
            index: IndexId(next.index.0.saturating_add(indexes)),
        };
        check_index_ids(next.index..end.index)?;
        self.reserved = end;
        Ok(next)
    }

    /// Ensures that no index id below `first` is assigned.
    pub fn start_index_ids_at(&mut self, first: IndexId) {
        self.reserved.index = self.reserved.index.max(first);
    }

    /// Returns the catalog for planning a catalog change. Collection and index ids reserved by open
    /// transactions are marked as used in it.
    pub fn with_reserved_ids(&self, catalog: Arc<Catalog>) -> Arc<Catalog> {
        let next = catalog.next_ids();
        if next.collection >= self.reserved.collection && next.index >= self.reserved.index {
            return catalog;
        }
        let mut own = Catalog::clone(&catalog);
        own.reserve(self.reserved);
        Arc::new(own)
    }

    /// Acquires write locks for the transaction's new changes. `read` must show the current data,
    /// not the transaction's snapshot. Afterwards, call [`Transaction::look_up_locked_values`].
    pub fn acquire_locks(
        &mut self,
        read: &ReadView,
        transaction: &mut Transaction,
    ) -> Result<(), BatchRejection> {
        self.check_alive(transaction)?;
        self.check_not_busy()?;
        let id = transaction.id;
        let mut checked = HashSet::new();
        while let Some(next) = transaction.changes.get(transaction.locked) {
            let UncommittedChange { collection, change, .. } = next;
            if !transaction.has_created(collection.id) {
                if checked.insert(collection.id) {
                    check_same(read.catalog(), collection)?;
                }
                if !self.may_write(read, id, collection, change)? {
                    return Err(conflict().into());
                }
                self.locks.add(id, (collection.id, contested_row(change)), change.locked_values());
                if change.has_many_new_values() {
                    transaction.unchecked.push(transaction.locked);
                }
            }
            transaction.locked += 1;
        }
        Ok(())
    }

    /// Returns true if no other writer has modified or locked the row, or its new unique index
    /// values, since the transaction read the row.
    fn may_write(
        &self,
        read: &ReadView,
        id: TransactionId,
        collection: &Collection,
        change: &PreparedChange,
    ) -> Result<bool> {
        if let Some(row_key) = contested_row(change) {
            let lock_holder = self.locks.row(collection.id, row_key);
            let is_own = lock_holder == Some(id)
                || change.seen.as_ref().is_some_and(|seen| seen.revision > PROVISIONAL_BASE);
            let is_others = lock_holder.is_some_and(|lock_holder| lock_holder != id);
            if is_others || !is_own && !self.is_unchanged(read, collection.id, row_key, change)? {
                return Ok(false);
            }
        }
        let checks_storage_later = change.has_many_new_values();
        for (index, value) in change.new_values() {
            match self.locks.value(*index, value) {
                Some(lock_holder) if lock_holder == id => continue,
                Some(_) => return Ok(false),
                None => {}
            }
            let Some(index) = collection.index(*index) else { continue };
            // The unique key was unused in the transaction's snapshot. A row that has it now is a
            // conflict, unless this transaction wrote that row.
            let holder = if checks_storage_later {
                self.pending.holder(index.id, value).map(<[u8]>::to_vec)
            } else {
                self.value_holder(read, collection, change, index, value)?
            };
            if holder.is_some_and(|holder| self.locks.row(collection.id, &holder) != Some(id)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Fails if another writer has locked the change's row or one of its new unique values. The
    /// error names the writer to wait for.
    pub(in crate::concurrency) fn check_unlocked(
        &self,
        collection: CollectionId,
        change: &PreparedChange,
    ) -> Result<(), BatchRejection> {
        if self.locks.is_empty() {
            return Ok(());
        }
        let own = change.reservation.as_ref().map(|reservation| reservation.owner);
        let row = (collection, change.row_key.as_deref());
        let by = self.locks.other_holder(own, row, change.new_values());
        by.map_or(Ok(()), |by| Err(BatchRejection::Locked { by, collection }))
    }

    /// Fails if a catalog change affects a collection that an open transaction has written to,
    /// since those writes were planned against the current definition.
    pub fn check_collections_unlocked(&self, effects: &[Effect]) -> Result<(), BatchRejection> {
        let touches_rows = |effect: &&Effect| {
            let is_apart =
                matches!(effect, Effect::CreateCollection { .. } | Effect::IndexReady { .. });
            effect.changes_catalog() && !is_apart
        };
        let touched = effects.iter().filter(touches_rows);
        let mut collections =
            touched.flat_map(|e| [e.collection(), e.other_collection()]).flatten();
        let locked = |collection| Some((self.locks.in_collection(collection)?, collection));
        match collections.find_map(locked) {
            Some((by, collection)) => Err(BatchRejection::Locked { by, collection }),
            None => Ok(()),
        }
    }

    pub fn lock_holder_in(&self, collection: CollectionId) -> Option<TransactionId> {
        self.locks.in_collection(collection)
    }

    /// Returns the number of transactions that have written and not yet committed.
    pub fn lock_holder_count(&self) -> usize {
        self.locks.holder_count()
    }

    /// Returns true if the transaction holds locks in the collection.
    pub fn has_locks_in(&self, id: TransactionId, collection: CollectionId) -> bool {
        self.locks.is_in(id, collection)
    }

    /// Returns true if releasing locks, or growing their table, can take tens of milliseconds.
    pub fn has_many_locks(&self) -> bool {
        self.locks.key_count() >= MANY_KEYS
    }

    pub fn has_locks(&self, id: TransactionId) -> bool {
        self.locks.has(id)
    }

    pub fn end_transaction(&mut self, id: TransactionId) {
        self.locks.release(id);
    }

    /// Validates a transaction and plans the log entry that commits it. Any failure other than
    /// `CatalogBusy` aborts the transaction.
    pub fn commit(
        &mut self,
        read: &ReadView,
        transaction: &mut Transaction,
        now_millis: i64,
    ) -> Result<PlannedEntry, BatchRejection> {
        self.check_alive(transaction)?;
        self.check_not_busy()?;
        if !transaction.unchecked.is_empty() {
            return Err(conflict().into());
        }
        self.confirm_locked_changes(transaction);
        self.locks.release(transaction.id);
        transaction.locked = 0;
        check_created(read.catalog(), &transaction.created)?;
        let changes = std::mem::take(&mut transaction.changes);
        let size = (transaction.pending_bytes(), changes.len());
        let first_part = self.reserve_part_times(size, now_millis);
        let mut draft = Draft::new(changes.len(), now_millis);
        draft.effects.extend(transaction.created.iter().cloned());

        // The other writers must not wait for a slow disk, so the client repeats the transaction instead.
        let (drafted, misses) =
            cache_only(|| self.draft_changes(read, transaction, changes, &mut draft));
        if let Err(rejection) = drafted {
            self.withdraw();
            return Err(if misses.is_empty() { rejection } else { conflict().into() });
        }

        let mut effects = draft.effects;
        let changes_catalog = effects.iter().any(Effect::changes_catalog);
        let (session, txn_number) = (transaction.session, transaction.txn_number);
        let revision = self.next_timestamp(now_millis);
        let entry = if let Some(first) = first_part {
            let times = (first, now_millis);
            self.entry_in_parts(read.catalog(), (session, txn_number), effects, times)
        } else {
            let statements = Statements::commit_marker();
            effects.push(Effect::RecordStatements { session, txn_number, revision, statements });
            self.entry(read.catalog(), effects, now_millis)
        };
        Ok(PlannedEntry { changes_catalog, ..entry.with_key_cost(transaction.key_cost) })
    }

    /// Records that the locks have kept other writers from the transaction's rows and unique values until now,
    /// so that the commit does not look them up again. A collection that the transaction created needs no locks.
    fn confirm_locked_changes(&mut self, transaction: &mut Transaction) {
        // After a restart or failover, the table of recent writes only starts at the next timestamp.
        self.last = self.last.next();

        let has_locks = self.locks.has(transaction.id);
        for locked in transaction.changes.iter_mut().take(transaction.locked) {
            if !has_locks && !transaction.created_ids.contains(&locked.collection.id) {
                continue;
            }

            locked.change.absent_at = Some(Timestamp(u64::MAX));
            if let Some(seen) = &mut locked.change.seen {
                // The transaction's own writes get later timestamps, so they are still validated.
                seen.read_at = self.last;
            }
        }
    }

    fn draft_changes(
        &mut self,
        read: &ReadView,
        transaction: &Transaction,
        changes: Vec<UncommittedChange>,
        draft: &mut Draft,
    ) -> Result<(), BatchRejection> {
        let mut real_revisions = HashMap::new();
        let mut checked = HashSet::new();
        for UncommittedChange { collection, revision, mut change } in changes {
            if !transaction.has_created(collection.id) && checked.insert(collection.id) {
                check_same(read.catalog(), &collection)?;
            }
            self.resolve_provisional(&collection, &mut change, &real_revisions);
            let is_new_record = change.row_key.is_none();
            let verdict = self.admit_one(read, &collection, change, draft)?;
            if !matches!(verdict, ChangeVerdict::Accepted) {
                return Err(conflict().into());
            }
            if is_new_record {
                real_revisions.insert(revision.0.to_be_bytes(), self.last);
            }
        }
        Ok(())
    }

    /// Replaces a row's placeholder timestamp at commit, including in a timestamp-based row key.
    fn resolve_provisional(
        &self,
        collection: &Collection,
        change: &mut PreparedChange,
        real_revisions: &HashMap<[u8; 8], Timestamp>,
    ) {
        let Some(row_key) = &mut change.row_key else { return };
        if collection.layout == Layout::ByRecordId
            && let Some(real) = real_revisions.get(row_key.as_slice())
        {
            *row_key = real.0.to_be_bytes().to_vec();
        }
        if let Some(seen) = &mut change.seen
            && seen.revision > PROVISIONAL_BASE
            && let Some(Some(row)) = self.pending.row(collection.id, row_key)
        {
            *seen = row;
        }
    }

    fn check_alive(&self, transaction: &Transaction) -> Result<(), BatchRejection> {
        if transaction.epoch == self.progress.epoch {
            return Ok(());
        }
        Err(BatchRejection::Error(CommandError::new(
            Code::InterruptedDueToReplStateChange,
            "transaction was interrupted because pending writes were lost or a new primary was \
             elected",
        )))
    }
}

/// Returns the row key to lock, or `None` if the transaction inserted the row itself. Such a row
/// may have a placeholder key that other transactions also use, so locking it would cause false
/// conflicts.
fn contested_row(change: &PreparedChange) -> Option<&[u8]> {
    let is_own = change.seen.as_ref().is_some_and(|seen| seen.inserted_at > PROVISIONAL_BASE);
    change.row_key.as_deref().filter(|_| !is_own)
}

/// Fails if the collection's name, options or indexes changed since the transaction started.
pub(in crate::concurrency) fn check_same(
    catalog: &Catalog,
    then: &Collection,
) -> Result<(), BatchRejection> {
    let is_same = |now: &Arc<Collection>| {
        let mut indexes = now.indexes.iter().zip(&then.indexes);
        now.namespace == then.namespace
            && now.options == then.options
            && now.indexes.len() == then.indexes.len()
            && indexes.all(|(now, then)| now.id == then.id && now.spec == then.spec)
    };
    if catalog.collection(then.id).is_some_and(is_same) {
        return Ok(());
    }
    Err(BatchRejection::Error(CommandError::new(
        Code::WriteConflict,
        format!(
            "Unable to write to collection '{}' due to catalog changes; please retry the operation",
            then.namespace
        ),
    )))
}

/// Fails if a collection or index created by the transaction now conflicts with the catalog: the
/// same name, a database name differing only in case, or (after a leader change) the same id.
/// Also fails if the catalog has no room left for them.
fn check_created(catalog: &Catalog, created: &[Effect]) -> Result<(), BatchRejection> {
    if created.is_empty() {
        return Ok(());
    }

    let indexes = catalog.collections().flat_map(|collection| &collection.indexes);
    let index_ids: HashSet<IndexId> = indexes.map(|index| index.id).collect();
    let is_taken = |effect: &Effect| match effect {
        Effect::CreateIndex { id, .. } => index_ids.contains(id),
        Effect::CreateCollection { id, namespace, id_index, .. } => {
            catalog.collection(*id).is_some()
                || index_ids.contains(id_index)
                || catalog.find(namespace).is_some()
                || catalog.database_in_other_case(namespace.database()).is_some()
        }
        _ => false,
    };
    if created.iter().any(is_taken) {
        return Err(conflict().into());
    }

    Ok(check_catalog_change(catalog, created)?)
}

fn conflict() -> CommandError {
    CommandError::new(
        Code::WriteConflict,
        "Caused by :: Write conflict during plan execution and yielding is disabled. :: Please retry your \
         operation or multi-document transaction.",
    )
}
