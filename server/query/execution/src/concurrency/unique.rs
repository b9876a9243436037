//! Unique index checks. Also generates a write's index keys, before the write takes the lock that
//! orders all writes.

use super::duplicate_key::DuplicateKey;
use super::evicted_keys::EvictedKeys;
use super::key_limits::{
    UNIQUE_KEYS_MAX, check_key_cost, check_key_length, check_unique_key_count,
};
use super::key_reservation::KeyReservation;
use super::pending::{AcceptedChange, Pending};
use super::{
    ApplyCost, ConcurrencyControl, CurrentRow, ENTRY_KEY_COST_TARGET, RowChange, UNIQUE_KEYS_TARGET,
};
use crate::DocumentRules;
use quire_bson::{DocBuf, RawDoc};
use quire_documents::{
    Collection, CollectionId, Direction, Effect, Index, IndexId, IndexKeys, IndexState,
    IndexStorage, KeyError, KeyGenerator, Layout, MeasurementKey, PriorRow, PriorVersion, Range,
    ReadView, RowDifference, RowLogging, TextError, UpdatedRow, has_same_id, id_document,
    indexed_fields,
};
use quire_errors::{Code, CommandError, Result};
use quire_log::Timestamp;
use quire_query::interruption::checkpoint;
use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;

/// A row change with its index keys computed, ready for validation.
#[derive(Clone, Debug)]
pub(super) struct PreparedChange {
    /// The document's storage key. It is `None` only for an insert into a collection whose
    /// documents are keyed by their write timestamp, which is not assigned yet.
    pub(super) row_key: Option<Vec<u8>>,
    pub(super) seen: Option<CurrentRow>,
    /// Size of the old document, stored so that the document itself can be dropped.
    seen_bytes: usize,
    /// The length of the old document's longest index key, which stays allowed if the limit is lowered.
    seen_key_bytes: usize,
    /// The old document's indexed fields, if they are logged as a [`PriorVersion`].
    seen_indexed: Option<Arc<DocBuf>>,
    pub(super) unindexable: Option<CommandError>,
    /// True if the change marks an index field as multikey in the catalog.
    pub(super) marks_multikey: bool,
    /// A timestamp at which no other row had the change's new unique values or, for an insert, its
    /// row key.
    pub(super) absent_at: Option<Timestamp>,
    pub(super) reservation: Option<Box<KeyReservation>>,
    /// Approximate size in bytes of the index keys generated for the old and the new document.
    pub(super) key_cost: usize,
    doc: Option<Arc<DocBuf>>,
    /// True if the change leaves the `_id` index as it is, so that its keys are not generated.
    keeps_id: bool,
    /// For an update, the diff from the old document.
    difference: Option<RowDifference>,
    partial: Vec<IndexId>,
    /// The old document's unique index keys, sorted and without the row key.
    released: Vec<(IndexId, Vec<u8>)>,
    pub(super) held: Vec<(IndexId, Vec<u8>)>,
}

/// Generates the index keys for a prefix of `changes`: as many as fit into one log entry, and at
/// least one. The entry is full once it costs `cost_target`. A change with very many new unique values
/// is alone in its entry.
pub(super) fn prepare(
    collection: &Collection,
    rules: &DocumentRules,
    changes: Vec<RowChange>,
    row_logging: RowLogging,
    cost_target: ApplyCost,
) -> Result<Vec<PreparedChange>> {
    let mut prepared = Vec::with_capacity(changes.len());
    let mut key_cost = 0;
    let mut unique_keys = 0;
    let mut cost = ApplyCost::ENTRY;
    for change in changes {
        let change = prepare_one(collection, rules, change, row_logging)?;
        if change.has_many_new_values() && !prepared.is_empty() {
            break;
        }

        key_cost += change.key_cost;
        unique_keys += change.held.len();
        cost = cost + change.apply_cost();
        prepared.push(change);
        if key_cost >= ENTRY_KEY_COST_TARGET
            || unique_keys >= UNIQUE_KEYS_TARGET
            || cost >= cost_target
        {
            break;
        }
    }
    Ok(prepared)
}

pub(super) fn prepare_one(
    collection: &Collection,
    rules: &DocumentRules,
    change: RowChange,
    row_logging: RowLogging,
) -> Result<PreparedChange> {
    let mut prepared = PreparedChange::without_keys(collection, change, row_logging);
    let partial_before = match &prepared.seen {
        Some(seen) => rules.partial_of(seen.doc.as_raw())?,
        None => Vec::new(),
    };
    prepared.compute_old_keys(collection, &partial_before)?;
    prepared.compute_new_keys(collection)?;
    limit_releases(collection, &mut prepared.released, &prepared.held);
    Ok(prepared)
}

/// Omits most of the values that a document releases if it exceeds the limit on unique keys, because each
/// takes time under the sequencer's lock. Keeps its `_id`, and the values that the new version has.
///
/// Such a document was stored before its index became unique. It is therefore no pending owner, and
/// validation ignores the stored entries of a row with a pending write.
pub(super) fn limit_releases(
    collection: &Collection,
    released: &mut Vec<(IndexId, Vec<u8>)>,
    held: &[(IndexId, Vec<u8>)],
) {
    if count_unique_keys(collection, released) > UNIQUE_KEYS_MAX {
        let id_index = collection.id_index().map(|index| index.id);
        let held: HashSet<&(IndexId, Vec<u8>)> = held.iter().collect();
        released.retain(|value| Some(value.0) == id_index || held.contains(value));
    }
}

/// Returns the number of values outside the `_id` index.
fn count_unique_keys(collection: &Collection, values: &[(IndexId, Vec<u8>)]) -> usize {
    let id_index = collection.id_index().map(|index| index.id);
    values.iter().filter(|(index, _)| Some(*index) != id_index).count()
}

impl PreparedChange {
    pub(super) fn without_keys(
        collection: &Collection,
        change: RowChange,
        row_logging: RowLogging,
    ) -> PreparedChange {
        // Reading a measurement decodes its whole column block, which is too slow for applying an entry.
        let is_measurement =
            !matches!(change, RowChange::Insert { .. }) && collection.time_series().is_some();
        let row_logging = if is_measurement { RowLogging::SelfContained } else { row_logging };

        let keeps_id = match &change {
            RowChange::Update { seen, doc, .. } | RowChange::Replace { seen, doc, .. } => {
                collection.stored_id_index().is_none()
                    || has_same_id(seen.doc.as_raw(), doc.as_raw())
            }
            RowChange::Insert { .. } | RowChange::Delete { .. } => false,
        };
        let difference = match &change {
            // An update that changes the type of `_id` is logged as a replacement: see `PriorRow`.
            RowChange::Update { seen, doc, replaced_paths, .. } if keeps_id => {
                Some(RowDifference::between(
                    seen.doc.as_raw(),
                    doc.as_raw(),
                    replaced_paths.as_ref(),
                    row_logging,
                ))
            }
            _ => None,
        };
        let (row_key, seen, doc, partial) = match change {
            RowChange::Insert { doc, partial } => {
                let row_key = match collection.layout {
                    Layout::ById => Some(collection.row_key(doc.as_raw(), Timestamp::ZERO)),
                    Layout::ByRecordId | Layout::View => None,
                };
                (row_key, None, Some(doc), partial)
            }
            RowChange::Update { row_key, seen, doc, partial, .. }
            | RowChange::Replace { row_key, seen, doc, partial } => {
                (Some(row_key), Some(seen), Some(doc), partial)
            }
            RowChange::Delete { row_key, seen } => (Some(row_key), Some(seen), None, Vec::new()),
        };
        let seen_bytes = seen.as_ref().map_or(0, |seen| seen.doc.as_bytes().len());
        let mut prepared = PreparedChange {
            row_key,
            seen,
            seen_bytes,
            seen_key_bytes: 0,
            seen_indexed: None,
            absent_at: None,
            reservation: None,
            unindexable: None,
            marks_multikey: false,
            key_cost: 0,
            doc,
            keeps_id,
            difference,
            partial,
            released: Vec::new(),
            held: Vec::new(),
        };
        if row_logging == RowLogging::SelfContained {
            prepared.seen_indexed = prepared.needed_old_fields(collection);
        }
        prepared
    }

    pub(super) fn puts_row(&self) -> bool {
        self.doc.is_some()
    }

    /// Returns true if the change can cause a duplicate key error: it inserts a row or acquires a
    /// unique value.
    pub(super) fn takes_keys(&self) -> bool {
        self.seen.is_none() || self.new_values().next().is_some()
    }

    /// Returns the unique values that the new document has and the old one lacks.
    pub(super) fn new_values(&self) -> impl Iterator<Item = &(IndexId, Vec<u8>)> {
        self.held.iter().filter(|value| self.released.binary_search(value).is_err())
    }

    /// Returns true if the new values are too many to look up under the sequencer's lock.
    pub(super) fn has_many_new_values(&self) -> bool {
        self.held.len() > UNIQUE_KEYS_TARGET && self.new_values().nth(UNIQUE_KEYS_TARGET).is_some()
    }

    /// Returns the unique values that a transaction locks for the change. A delete locks those that
    /// it releases, so that an insert of the same `_id` waits for the transaction's outcome.
    pub(super) fn locked_values(&self) -> &[(IndexId, Vec<u8>)] {
        if self.puts_row() { &self.held } else { &self.released }
    }

    /// Estimates the memory of the change's keys, and of their copies in the lock table.
    pub(super) fn locked_key_bytes(&self) -> usize {
        const VALUE_OVERHEAD_BYTES: usize = 160;

        let values = self.held.iter().chain(&self.released).map(|(_, value)| value);
        let key_bytes: usize =
            values.chain(&self.row_key).map(|key| key.capacity() + key.len()).sum();
        key_bytes + self.locked_values().len() * VALUE_OVERHEAD_BYTES
    }

    /// Returns the length of the longest of the change's unique keys and row key.
    pub(super) fn longest_key_bytes(&self) -> usize {
        let values = self.held.iter().chain(&self.released).map(|(_, value)| value);
        values.chain(&self.row_key).map(Vec::len).max().unwrap_or(0)
    }

    /// Reads the stored data that validating this change reads, for prefetching. Ignores the results.
    pub(super) fn read_inputs(&self, view: &ReadView, collection: &Collection) {
        if let Some(row_key) = &self.row_key {
            let _ = view.get_row(collection.id, row_key, &mut |_| ());
        }
        self.read_unique_values(view, collection);
    }

    /// Like [`PreparedChange::read_inputs`], without the row.
    pub(super) fn read_unique_values(&self, view: &ReadView, collection: &Collection) {
        let row_key = self.row_key.as_deref();
        for (id, value) in self.new_values().take_while(|_| checkpoint().is_ok()) {
            if let Some(index) = collection.index(*id) {
                let _ = view.find_row_with_key(index, value, row_key);
            }
        }
    }

    /// Checks that the row is still the one that the writer saw, so that validation looks it up only if it
    /// may have been written after `read_at`. Other readers can evict prefetched rows faster than a writer
    /// can load them again one at a time. `view` must include all writes up to `read_at`.
    pub(super) fn confirm_seen_row(
        &mut self,
        view: &ReadView,
        read_at: Timestamp,
        collection: &Collection,
    ) -> Result<()> {
        let (Some(seen), Some(row_key)) = (&mut self.seen, &self.row_key) else { return Ok(()) };
        let mut stored = None;
        view.get_row(collection.id, row_key, &mut |row| stored = Some(row.revision))
            .map_err(crate::local_failure)?;

        if stored == Some(seen.revision) {
            seen.read_at = seen.read_at.max(read_at);
        }
        Ok(())
    }

    fn key_generator<'d>(&self, collection: &Collection, doc: &'d DocBuf) -> KeyGenerator<'d> {
        // The cost must not be lower than when the change is applied, where exceeding it is fatal.
        let row_key_bytes = match &self.row_key {
            Some(row_key) => row_key.len(),
            None if collection.time_series().is_some() => MeasurementKey::BYTES,
            None => size_of::<Timestamp>(),
        };
        KeyGenerator::new(doc.as_raw(), row_key_bytes).interruptible(|| checkpoint().is_ok())
    }

    /// Generates the old document's index keys, to record their size and the unique index values
    /// that the write releases. `partial_before` lists the partial indexes that currently contain
    /// the row.
    fn compute_old_keys(
        &mut self,
        collection: &Collection,
        partial_before: &[IndexId],
    ) -> Result<()> {
        let Some(seen) = &self.seen else { return Ok(()) };
        let mut generator = self.key_generator(collection, &seen.doc);
        for index in affected_indexes(collection, self.keeps_id) {
            match generator.keys(index) {
                Ok(keys) if is_member(index, partial_before) => {
                    self.seen_key_bytes =
                        keys.iter().map(<[u8]>::len).fold(self.seen_key_bytes, usize::max);
                    if is_unique(index) {
                        self.released.extend(named(index, &keys));
                    }
                }
                Err(error @ KeyError::Interrupted) => return Err(key_error(&error)),
                // If key generation fails, the old document has no entries in this index to remove.
                Ok(_) | Err(_) => {}
            }
        }
        self.released.sort_unstable();
        self.key_cost += generator.cost();
        Ok(())
    }

    /// Like [`PreparedChange::compute_old_keys`], for an evicted row whose keys are known. Runs under the
    /// sequencer's lock, and so evaluates no partial filter.
    pub(super) fn set_evicted_keys(&mut self, keys: EvictedKeys, pending: &Pending) {
        self.key_cost = keys.cost;
        self.released = keys.unique;

        // If a partial index excludes this row, another row may own the value. A stored owner is found
        // despite a release, but a pending one would be hidden.
        let row_key = self.row_key.as_deref();
        self.released.retain(|(index, value)| {
            pending.holder(*index, value).is_none_or(|holder| Some(holder) == row_key)
        });
    }

    /// Generates the new document's index keys, recording their size, unique values and any error.
    pub(super) fn compute_new_keys(&mut self, collection: &Collection) -> Result<()> {
        let Some(doc) = &self.doc else { return Ok(()) };
        let mut generator = self.key_generator(collection, doc);
        self.held.clear();
        for index in affected_indexes(collection, self.keeps_id) {
            // Generate keys even if a partial index excludes the document, to count their cost: a
            // later delete generates them too.
            match generator.keys(index) {
                Err(error @ KeyError::Interrupted) => return Err(key_error(&error)),
                _ if !is_member(index, &self.partial) => {}
                Ok(keys) => {
                    let mut longer = keys.iter().filter(|key| key.len() > self.seen_key_bytes);
                    if let Err(error) = longer.try_for_each(check_key_length) {
                        let context = format!("cannot add a key to index {}", index.spec.name);
                        self.unindexable = Some(key_error(&error).context(&context));
                    }
                    self.marks_multikey |= keys.multikey() & !index.multikey != 0;
                    if is_unique(index) {
                        self.held.extend(named(index, &keys));
                    }
                }
                Err(error) => self.unindexable = Some(key_error(&error)),
            }
        }
        let new_row_key = self.row_key.as_deref().filter(|_| self.seen.is_none());
        let affordable = check_key_cost(generator.cost())
            .and_then(|()| new_row_key.map_or(Ok(()), check_key_length))
            .map_err(|error| key_error(&error));
        let unique_keys = count_unique_keys(collection, &self.held);
        if let Err(error) = affordable.and_then(|()| check_unique_key_count(unique_keys)) {
            self.held.clear();
            self.unindexable = Some(error);
        }
        self.key_cost += generator.cost();
        Ok(())
    }

    /// Returns the old document's indexed fields, unless the change's own effect is enough to
    /// maintain the indexes.
    fn needed_old_fields(&self, collection: &Collection) -> Option<Arc<DocBuf>> {
        let old = &self.seen.as_ref()?.doc;
        let logs_old_id =
            if self.puts_row() { self.keeps_id } else { old.as_raw().get("_id").is_some() };
        (collection.has_secondary_entries() || !logs_old_id)
            .then(|| indexed_fields(collection, old))
    }

    /// Returns the effects that precede the change in the log and describe the old row: its indexed
    /// fields, and its pre-image if the collection has change stream pre-images enabled.
    pub(super) fn old_row_effects(&self, collection: &Collection) -> Vec<Effect> {
        let mut effects = Vec::new();
        let Some(seen) = &self.seen else { return effects };

        if let Some(indexed) = &self.seen_indexed {
            let row = PriorRow { bytes: self.seen_bytes, inserted_at: seen.inserted_at };
            effects
                .push(Effect::PriorVersion(PriorVersion { row, indexed: indexed.clone().into() }));
        }
        if collection.stores_pre_images() {
            effects
                .push(Effect::PreImage { collection: collection.id, doc: seen.doc.clone().into() });
        }
        effects
    }

    /// Reduces the old document to its `_id`, unless a pre-image is needed.
    pub(super) fn drop_old_document(&mut self, collection: &Collection) {
        if let Some(seen) = self.seen.as_mut().filter(|_| !collection.stores_pre_images()) {
            seen.doc = Arc::new(id_document(seen.doc.as_raw()).unwrap_or_default());
        }
    }

    /// Returns the change's estimated size in the log, and the new document's size if only a diff
    /// is logged (otherwise 0).
    pub(super) fn effect_bytes(&self) -> (usize, usize) {
        const FIXED: usize = 32;
        let length = |doc: &DocBuf| doc.as_bytes().len();
        let doc = self.doc.as_deref().map_or(0, length);
        let (documents, left_out) = match &self.difference {
            Some(RowDifference { document, diff_only_id: Some(id) }) => {
                (length(document) + length(id), doc)
            }
            Some(RowDifference { document, diff_only_id: None }) => (length(document) + doc, 0),
            None => (doc, 0),
        };
        let row_key = self.row_key.as_ref().map_or(0, Vec::len);
        (FIXED + row_key + documents + 4 * self.partial.len(), left_out)
    }

    pub(super) fn apply_cost(&self) -> ApplyCost {
        // Even a small change may read or log a large old document.
        let (logged, omitted) = self.effect_bytes();
        let bytes = self.seen_bytes.max(logged + omitted);
        ApplyCost::of_changes(1, bytes) + ApplyCost::of_keys(self.key_cost)
    }

    /// Converts a validated row change into a pending write and a log record.
    pub(super) fn into_effect(
        self,
        collection: &Collection,
        revision: Timestamp,
    ) -> (AcceptedChange, Effect) {
        let is_new_record = self.row_key.is_none();
        let row_key: Arc<[u8]> = match self.row_key {
            Some(row_key) => row_key.into(),
            None => {
                let doc = self.doc.as_ref().map_or(RawDoc::EMPTY, |doc| doc.as_raw());
                collection.row_key(doc, revision).into()
            }
        };
        let seen_bytes = self.seen_bytes;
        let doc_bytes = self.doc.as_ref().map_or(0, |doc| doc.as_bytes().len());
        let growth = (
            i64::from(self.doc.is_some()) - i64::from(self.seen.is_some()),
            doc_bytes as i64 - seen_bytes as i64,
        );
        let inserted = self.seen.is_none();
        let before = self.seen.as_ref();
        let before =
            before.map(|seen| PriorRow { bytes: seen_bytes, inserted_at: seen.inserted_at });
        let arrival = before.map_or(revision, |before| before.inserted_at);
        let deleted = self.seen.as_ref().filter(|_| self.doc.is_none());
        let id = deleted.and_then(|seen| id_document(seen.doc.as_raw()));
        let accepted = AcceptedChange {
            collection: collection.id,
            row_key: row_key.clone(),
            is_new_record,
            revision,
            row: self.doc.clone().map(|doc| (arrival, doc)),
            released: self.released,
            held: self.held,
            growth,
        };
        let (collection, partial) = (collection.id, self.partial);
        let effect = match (self.doc, self.difference.zip(self.seen).zip(before)) {
            (None, _) => {
                let row_key = row_key.to_vec();
                Effect::DeleteRow { collection, row_key, revision, id, before }
            }
            (Some(doc), _) if inserted => {
                Effect::InsertRow { collection, revision, doc: doc.into(), partial }
            }
            (Some(doc), Some(((difference, seen), before))) => {
                let row = match difference.diff_only_id {
                    Some(id) => {
                        let bytes = doc.as_bytes().len();
                        let result = Some((doc.into(), before));
                        UpdatedRow::Patched { seen: seen.revision, bytes, id, result }
                    }
                    None => UpdatedRow::Full { doc: doc.into(), before },
                };
                let (row_key, difference) = (row_key.to_vec(), difference.document);
                Effect::UpdateRow { collection, row_key, revision, difference, partial, row }
            }
            (Some(doc), None) => {
                let (row_key, doc) = (row_key.to_vec(), doc.into());
                let before = before.filter(|_| self.keeps_id);
                Effect::ReplaceRow { collection, row_key, revision, doc, partial, before }
            }
        };
        (accepted, effect)
    }
}

pub(super) fn affected_indexes(
    collection: &Collection,
    keeps_id: bool,
) -> impl Iterator<Item = &Arc<Index>> {
    let stored = collection.indexes.iter().filter(|index| index.storage == IndexStorage::Entries);
    stored.filter(move |index| !(keeps_id && index.is_on_id()))
}

pub(super) fn is_unique(index: &Index) -> bool {
    index.spec.unique || index.spec.prepare_unique
}

/// Returns whether a document belongs in the index. `partial` lists the partial indexes that the
/// document matches.
pub(super) fn is_member(index: &Index, partial: &[IndexId]) -> bool {
    index.spec.partial_filter.is_none() || partial.contains(&index.id)
}

pub(super) fn named<'a>(
    index: &'a Index,
    keys: &'a IndexKeys,
) -> impl Iterator<Item = (IndexId, Vec<u8>)> + 'a {
    keys.iter().map(|key| (index.id, key.to_vec()))
}

pub fn key_error(error: &KeyError) -> CommandError {
    let code = match error {
        KeyError::ParallelArrays { .. } => Code::CannotIndexParallelArrays,
        KeyError::AmbiguousField { .. } => Code::Location(16746),
        KeyError::HashedArray { .. } => Code::Location(16766),
        KeyError::ArrayInTextIndex { .. } => Code::CannotBuildIndexKeys,
        KeyError::Text(TextError::LanguageType) => Code::Location(17261),
        KeyError::Text(TextError::Language(_)) => Code::Location(17262),
        KeyError::Text(TextError::Terms) => Code::Location(16732),
        KeyError::Text(TextError::TermBytes) => Code::Location(16733),
        KeyError::InvalidGeometry(_) => Code::Location(16755),
        KeyError::InvalidCoordinatePair(_) => Code::Location(13026),
        KeyError::InvalidLocationArray => Code::Location(16804),
        KeyError::PointOutOfBounds { .. } => Code::Location(13027),
        KeyError::TooLarge | KeyError::KeyTooLong { .. } => Code::TransactionTooLargeForCache,
        // Repeat the interruption check to learn why the operation was interrupted.
        KeyError::Interrupted => match checkpoint() {
            Err(reason) => return reason,
            Ok(()) => Code::Interrupted,
        },
    };
    CommandError::new(code, error.to_string())
}

/// Checks for duplicate `_id`s and unique values before taking the global write lock, so that only
/// later writes need checking under the lock. Skips a change whose keys must be reserved first.
pub(super) fn check_keys_absent(
    read: &ReadView,
    read_at: Timestamp,
    collection: &Collection,
    prepared: &mut [PreparedChange],
) -> Result<()> {
    for change in prepared {
        if change.takes_keys() && !change.has_many_new_values() {
            change.absent_at = taken_key(read, collection, change)?.is_none().then_some(read_at);
        }
    }
    Ok(())
}

impl ConcurrencyControl {
    /// Returns a duplicate key error if another document has the change's `_id` or one of its
    /// unique index values. Also checks writes that are accepted but not yet applied.
    pub(super) fn find_duplicate(
        &self,
        read: &ReadView,
        collection: &Collection,
        change: &PreparedChange,
    ) -> Result<Option<DuplicateKey>> {
        let Some(doc) = &change.doc else { return Ok(None) };
        if let Some(KeyReservation { duplicate: Some(found), .. }) = change.reservation.as_deref() {
            return Ok(Some(found.clone()));
        }
        if change.seen.is_none()
            && let Some(row_key) = &change.row_key
            && !change.absent_at.is_some_and(|read_at| {
                self.pending.is_untouched_since(read_at, collection.id, row_key)
            })
            && self.lookups.spend(|| self.row_revision(read, collection.id, row_key))?.is_some()
            && let Some(index) = collection.id_index()
        {
            return Ok(Some(DuplicateKey::new(collection, index, doc, row_key)));
        }
        for (id, value) in change.new_values() {
            if let Some(index) = collection.index(*id)
                && self.value_holder(read, collection, change, index, value)?.is_some()
            {
                return Ok(Some(DuplicateKey::new(collection, index, doc, value)));
            }
        }
        Ok(None)
    }

    /// Returns the key of the row, other than the change's own, that owns one of the change's new
    /// unique values.
    pub(super) fn value_holder(
        &self,
        read: &ReadView,
        collection: &Collection,
        change: &PreparedChange,
        index: &Index,
        value: &[u8],
    ) -> Result<Option<Vec<u8>>> {
        let row_key = change.row_key.as_deref();
        if let Some(holder) = self.pending.holder(index.id, value) {
            return Ok((Some(holder) != row_key).then(|| holder.to_vec()));
        }

        // An index build adds entries without a write that would be recorded.
        let absent_at = change.absent_at.filter(|_| index.state == IndexState::Ready);
        if absent_at.is_some_and(|at| !self.pending.may_be_stored_since(at, collection.id, value)) {
            return Ok(None);
        }
        self.lookups.spend(|| self.stored_holder(read, collection, index, value, row_key))
    }

    /// Returns the key of the stored row, other than `row_key`, that still owns a unique value.
    fn stored_holder(
        &self,
        read: &ReadView,
        collection: &Collection,
        index: &Index,
        value: &[u8],
        row_key: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>> {
        if index.is_on_id() {
            // A pending update leaves the stored entry valid. Only a pending delete releases it.
            return match self.pending.last_holder(index.id, value) {
                Some(_) => Ok(None),
                None => read.find_row_with_key(index, value, row_key).map_err(crate::local_failure),
            };
        }
        let mut found = None;
        read.scan_index(index, &Range::of_prefix(value), Direction::Forward, &mut |entry| {
            let holder = entry.row_key;
            // Ignore the stored index entries of a document with an accepted but unapplied write.
            // They are outdated, and its new unique values were checked above.
            let pending = self.pending.row(collection.id, holder).is_some();
            if pending || Some(holder) == row_key {
                return ControlFlow::Continue(());
            }
            found = Some(holder.to_vec());
            ControlFlow::Break(())
        })
        .map_err(crate::local_failure)?;
        Ok(found)
    }

    /// Returns true if the row has not been inserted, modified or deleted since `change` was
    /// prepared.
    pub(super) fn is_unchanged(
        &self,
        read: &ReadView,
        collection: CollectionId,
        row_key: &[u8],
        change: &PreparedChange,
    ) -> Result<bool> {
        let seen_at = change.seen.as_ref().map_or(change.absent_at, |seen| Some(seen.read_at));
        if seen_at.is_some_and(|at| self.pending.is_untouched_since(at, collection, row_key)) {
            return Ok(true);
        }
        let now = self.row_revision(read, collection, row_key)?;
        Ok(now == change.seen.as_ref().map(|seen| seen.revision))
    }
}

/// Returns a duplicate key error if another document in `view` has the change's `_id` or one of its
/// unique index values. Ignores writes that are accepted but not yet applied.
pub(super) fn find_duplicate_in(
    view: &ReadView,
    collection: &Collection,
    change: &PreparedChange,
) -> Result<Option<DuplicateKey>> {
    let taken = taken_key(view, collection, change)?.zip(change.doc.as_ref());
    Ok(taken.map(|((index, key), doc)| DuplicateKey::new(collection, index, doc, key)))
}

/// Returns the first of the change's new keys that another document in `view` has, and its index.
fn taken_key<'c>(
    view: &ReadView,
    collection: &'c Collection,
    change: &'c PreparedChange,
) -> Result<Option<(&'c Index, &'c [u8])>> {
    checkpoint()?;
    let row_key = change.row_key.as_deref();
    if let (Some(row_key), None) = (row_key, &change.seen)
        && let Some(index) = collection.id_index()
        && view.get_row(collection.id, row_key, &mut |_| ()).map_err(crate::local_failure)?
    {
        return Ok(Some((index, row_key)));
    }
    for (id, value) in change.new_values() {
        checkpoint()?;
        if let Some(index) = collection.index(*id)
            && view
                .find_row_with_key(index, value, row_key)
                .map_err(crate::local_failure)?
                .is_some()
        {
            return Ok(Some((index, value)));
        }
    }
    Ok(None)
}
