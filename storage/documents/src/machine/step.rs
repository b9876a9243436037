//! Converts the row and catalog changes of log entries into one storage write batch (a `Step`).
//!
//! Also builds a transaction's view of its own writes. Each change sees the earlier ones. If a
//! change does not match the stored data, a corruption error is returned and nothing is written.

mod index_entries;
mod named_snapshots;
mod rows;
mod sessions;
mod staging;

pub(super) use rows::read_rows;
pub(super) use sessions::EntryOrigin;

use super::layer_source::LayerSource;
use crate::catalog::{Catalog, Collection};
use crate::counts::CollectionCounts;
use crate::effect::{Effect, PriorVersion, SharedDoc, UpdatedRow};
use crate::engine_keys::space;
use crate::open::put_applied;
use crate::session::{SessionHeaderCache, WrittenSessions};
use crate::{CollectionId, Namespace};
use quire_allocator::MemoryAccount;
use quire_engine::{Batch, EngineError, Read};
use quire_keys::{Key, KeySpace, Range};
use quire_log::{AppliedPosition, Timestamp};
use quire_records::Row;
use quire_records::codec::BinaryWriter;
use rows::{Patch, WrittenRows};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

pub(super) struct Step<'a> {
    /// Reads the data as it was before this batch.
    below: &'a dyn Read,
    /// The copy-on-write layers before this batch. Set only for an entry that changes named
    /// snapshots, which must be alone in its batch.
    layers: Option<LayerSource<'a>>,
    /// The logged old version of the row that the next row change modifies.
    logged_version: Option<PriorVersion>,
    batch: Batch,
    before: Arc<Catalog>,
    catalog: Arc<Catalog>,
    /// Collections whose catalog record must be written or deleted.
    edited: BTreeSet<CollectionId>,
    counts_before: &'a BTreeMap<CollectionId, CollectionCounts>,
    /// The new document counts of changed collections; `None` for a dropped collection.
    counts: BTreeMap<CollectionId, Option<CollectionCounts>>,
    rows: WrittenRows,
    /// The session records written by this batch.
    sessions: WrittenSessions,
    recent_sessions: Option<&'a SessionHeaderCache>,
    /// The named snapshots that this batch creates, changes or drops.
    snapshots: BTreeSet<Arc<str>>,
    origin: EntryOrigin,
    configuration: Option<Arc<[u8]>>,
    /// Whether this batch is the first to skip data changes, as an arbiter does; the store is then
    /// marked as having no data.
    skips_effects: bool,
    /// False for a transaction's view of its own writes.
    is_committed: bool,
    /// Whether the entries must hold the old rows that they need.
    requires_self_contained_entries: bool,
    key: Vec<u8>,
}

pub(super) struct StepOutcome {
    pub(super) batch: Batch,
    /// The new catalog, if it changed.
    pub(super) catalog: Option<Arc<Catalog>>,
    /// The new document counts of changed collections; `None` for a dropped collection.
    pub(super) counts: BTreeMap<CollectionId, Option<CollectionCounts>>,
    pub(super) sessions: WrittenSessions,
    /// Whether users or roles may have changed.
    pub(super) changes_user_data: bool,
}

impl<'a> Step<'a> {
    /// Starts an empty write batch. `bytes` is the size of the log entries to apply, used to
    /// reserve capacity.
    pub(super) fn new(
        below: &'a dyn Read,
        catalog: Arc<Catalog>,
        counts: &'a BTreeMap<CollectionId, CollectionCounts>,
        bytes: usize,
    ) -> Step<'a> {
        Step {
            below,
            layers: None,
            logged_version: None,
            // Leave extra capacity for row keys and batch overhead.
            batch: Batch::with_capacity(bytes.saturating_add(bytes / 8 + 256)),
            before: Arc::clone(&catalog),
            catalog,
            edited: BTreeSet::new(),
            counts_before: counts,
            counts: BTreeMap::new(),
            rows: WrittenRows::default(),
            sessions: WrittenSessions::new(),
            recent_sessions: None,
            snapshots: BTreeSet::new(),
            origin: EntryOrigin::default(),
            configuration: None,
            skips_effects: false,
            is_committed: false,
            requires_self_contained_entries: false,
            key: Vec::new(),
        }
    }

    /// Declares that the changes are committed, so that new definitions count for their database's memory.
    pub(super) fn committed(self) -> Step<'a> {
        Step { is_committed: true, ..self }
    }

    /// Declares whether an earlier batch has applied [`Effect::RequireSelfContainedEntries`].
    pub(super) fn with_self_contained_entries(self, are_required: bool) -> Step<'a> {
        Step { requires_self_contained_entries: are_required, ..self }
    }

    pub(super) fn requires_self_contained_entries(&self) -> bool {
        self.requires_self_contained_entries
    }

    /// Records that log entries were skipped rather than applied, as on an arbiter, so the store
    /// holds no valid data.
    pub(super) fn mark_effects_skipped(&mut self) {
        self.skips_effects = true;
    }

    pub(super) fn set_format(&mut self, version: crate::FormatVersion) {
        self.batch.put(space(KeySpace::Meta), &Key::FinalisedFormat.encode(), &[version.0]);
    }

    pub(super) fn set_configuration(&mut self, payload: Option<Arc<[u8]>>) {
        self.configuration = payload;
    }

    pub(super) fn bytes(&self) -> usize {
        const RECORD_BYTES: usize = 24;
        self.batch.bytes() + self.batch.len() * RECORD_BYTES
    }

    pub(super) fn apply(&mut self, effect: &Effect) -> Result<(), EngineError> {
        match effect {
            Effect::InsertRow { collection, revision, doc, partial } => {
                self.insert(*collection, new_row(*revision, doc), partial)
            }
            Effect::ReplaceRow { collection, row_key, revision, doc, partial, before } => {
                self.replace(*collection, row_key, new_row(*revision, doc), partial, *before)
            }
            Effect::UpdateRow { collection, row_key, revision, difference, partial, row } => {
                match row {
                    UpdatedRow::Full { doc, before }
                    | UpdatedRow::Patched { result: Some((doc, before)), .. } => {
                        let new = new_row(*revision, doc);
                        self.replace(*collection, row_key, new, partial, Some(*before))
                    }
                    &UpdatedRow::Patched { seen, bytes, .. } => {
                        let patch = Patch { seen, revision: *revision, difference, bytes };
                        self.patch(*collection, row_key, &patch, partial)
                    }
                }
            }
            Effect::DeleteRow { collection, row_key, id, before, .. } => {
                self.delete(*collection, row_key, before.zip(id.as_ref()))
            }
            Effect::PriorVersion(prior) => {
                self.logged_version = Some(prior.clone());
                Ok(())
            }
            Effect::IndexEntries { collection, index, entries } => {
                self.add_built_entries(*collection, *index, entries)
            }
            Effect::RecordStatements { session, txn_number, revision, statements } => {
                self.record_statements(*session, *txn_number, *revision, statements)
            }
            Effect::RemoveSession { session, revision } => self.remove_session(*session, *revision),
            Effect::CreateSnapshot { .. }
            | Effect::ForkCollection(_)
            | Effect::DropSnapshot { .. } => self.apply_snapshot_effect(effect),
            // The caller stores the version, because an arbiter must do so too.
            Effect::RaiseFormat(_) => Ok(()),
            Effect::RequireSelfContainedEntries => {
                self.batch.put(space(KeySpace::Meta), &Key::SelfContainedEntries.encode(), &[]);
                self.requires_self_contained_entries = true;
                Ok(())
            }
            // These effects write nothing here. `apply_entry` handles `StagePart` and
            // `PublishParts`.
            Effect::StagePart(_)
            | Effect::PublishParts { .. }
            | Effect::LayerContents(_)
            | Effect::PreImage { .. }
            | Effect::DropDatabase { .. }
            | Effect::Noop { .. } => Ok(()),
            Effect::CreateCollection { .. }
            | Effect::DropCollection { .. }
            | Effect::RenameCollection { .. }
            | Effect::ModifyCollection { .. }
            | Effect::SetSearchIndexes { .. }
            | Effect::CreateIndex { .. }
            | Effect::IndexReady { .. }
            | Effect::DropIndex { .. }
            | Effect::ModifyIndex { .. } => self.change_catalog(effect),
        }
    }

    /// Writes the changed metadata and the applied position, and returns the outcome.
    pub(super) fn finish(mut self, position: AppliedPosition) -> StepOutcome {
        let meta = space(KeySpace::Meta);
        let is_layered = self.before.layers().is_some() || !self.snapshots.is_empty();
        if is_layered && !Arc::ptr_eq(&self.catalog, &self.before) {
            Arc::make_mut(&mut self.catalog).rebuild_layer_map();
        }
        for name in &self.snapshots {
            let key = Key::NamedSnapshot { name: name.as_bytes() }.encode();
            match self.catalog.named_snapshot(name) {
                Some(state) => self.batch.put(meta, &key, &state.encode()),
                None => self.batch.delete(meta, &key),
            }
        }
        for id in &self.edited {
            let key = Key::Collection { collection: id.0 }.encode();
            match self.catalog.collection(*id) {
                Some(collection) => {
                    let made_at = position.timestamp.seconds();
                    collection.indexes.iter().for_each(|index| index.uses.record_creation(made_at));
                    self.batch.put(meta, &key, &collection.encode());
                }
                None => self.batch.delete(meta, &key),
            }
        }
        for (id, counts) in &self.counts {
            // Skip writing unchanged counts, since most updates do not change the document's size.
            if self.counts_before.get(id) == counts.as_ref() {
                continue;
            }
            let key = Key::Counts { collection: id.0 };
            match counts {
                Some(counts) => {
                    let value =
                        |out: &mut Vec<u8>| BinaryWriter::append(out, |out| counts.write(out));
                    self.batch.put_with(meta, |out| key.encode_into(out), value);
                }
                None => self.batch.delete(meta, &key.encode()),
            }
        }
        if self.catalog.next_ids() != self.before.next_ids() {
            let ids = self.catalog.next_ids().encode();
            self.batch.put(meta, &Key::Counters.encode(), &ids);
        }
        if let Some(payload) = &self.configuration {
            self.batch.put(meta, &Key::Configuration.encode(), payload);
        }
        if self.skips_effects {
            self.batch.put(meta, &Key::NoData.encode(), &[]);
        }
        put_applied(&mut self.batch, position);
        let changed = !Arc::ptr_eq(&self.catalog, &self.before);
        let changes_user_data =
            self.counts.keys().chain(&self.edited).any(|id| self.may_hold_user_data(*id));
        let Step { batch, catalog, counts, sessions, .. } = self;
        let catalog = changed.then_some(catalog);
        StepOutcome { batch, catalog, counts, sessions, changes_user_data }
    }

    /// Returns whether the collection is one of `admin.system.*`, or was before this batch.
    fn may_hold_user_data(&self, id: CollectionId) -> bool {
        let versions = [&self.before, &self.catalog].map(|catalog| catalog.collection(id));
        versions.into_iter().flatten().any(|collection| {
            collection.namespace.is_system() && collection.namespace.database() == "admin"
        })
    }

    fn namespace_of(&self, id: CollectionId) -> Option<Namespace> {
        self.catalog.collection(id).map(|collection| collection.namespace.clone())
    }

    /// Runs `edit`. If it is committed, its allocations count for the definitions of the namespace's database.
    /// Named snapshots belong to no database.
    fn edit_catalog<T>(
        &mut self,
        namespace: Option<Namespace>,
        edit: impl FnOnce(&mut Catalog) -> T,
    ) -> T {
        let catalog = Arc::make_mut(&mut self.catalog);
        if !self.is_committed {
            return edit(catalog);
        }

        let account = match namespace {
            Some(namespace) => catalog.account_of(namespace.database()),
            None => MemoryAccount::unevictable(),
        };
        account.enter(|| edit(catalog))
    }

    fn change_catalog(&mut self, effect: &Effect) -> Result<(), EngineError> {
        let dropped = match effect {
            Effect::DropCollection { id } => Some(*id),
            Effect::RenameCollection { drop_target, .. } => *drop_target,
            _ => None,
        };
        let dropped = dropped.and_then(|id| self.catalog.collection(id)).cloned();

        let namespace = match effect {
            Effect::CreateCollection { namespace, .. } => Some(namespace.clone()),
            _ => effect.collection().and_then(|id| self.namespace_of(id)),
        };
        self.edit_catalog(namespace, |catalog| catalog.change(effect)).map_err(catalog_mismatch)?;

        self.edited.extend(effect.collection());
        if let Some(dropped) = dropped {
            self.edited.insert(dropped.id);
            self.drop_keys(&dropped);
        }
        if let Effect::CreateCollection { id, .. } = effect {
            self.count(*id, |_| {});
        }
        if let Effect::DropIndex { index, .. } = effect {
            self.delete_range(KeySpace::Index, &Key::entries_of(index.0));
        }
        Ok(())
    }

    /// Deletes the rows and index entries of a dropped collection.
    fn drop_keys(&mut self, collection: &Collection) {
        let counts = self.counts.insert(collection.id, None);
        let counts = counts.unwrap_or_else(|| self.counts_before.get(&collection.id).copied());
        if collection.is_view() || has_no_keys(collection, counts) {
            return;
        }
        self.delete_range(KeySpace::Rows, &Key::rows_of(collection.id.0));
        for index in collection.indexes.iter().filter(|index| index.is_maintained()) {
            self.delete_range(KeySpace::Index, &Key::entries_of(index.id.0));
        }
    }

    /// Deletes all keys of one collection or index. The range is always bounded, because the
    /// maximum id is never assigned.
    fn delete_range(&mut self, key_space: KeySpace, range: &Range) {
        if let (Bound::Included(from), Bound::Excluded(to)) = (&range.lower, &range.upper) {
            self.batch.delete_range(space(key_space), from, to);
        }
    }

    fn count<T>(&mut self, id: CollectionId, change: impl FnOnce(&mut CollectionCounts) -> T) -> T {
        let before = self.counts_before.get(&id).copied();
        let counts = self.counts.entry(id).or_insert(before);
        change(counts.get_or_insert_default())
    }

    /// Subtracts one document of the given size from its collection's counts.
    fn subtract_count(&mut self, id: CollectionId, bytes: usize) -> Result<(), EngineError> {
        let subtracted = self.count(id, |counts| counts.subtract(bytes));
        subtracted.ok_or_else(|| {
            mismatch(format!(
                "the document count or data size of collection {id} would become negative"
            ))
        })
    }

    /// Returns the collection that a row change refers to, which must exist and not be a view.
    fn collection_with_rows(&self, id: CollectionId) -> Result<Arc<Collection>, EngineError> {
        let found = self.catalog.collection(id).filter(|c| !c.is_view()).cloned();
        found.ok_or_else(|| mismatch(format!("collection {id} does not exist")))
    }
}

/// Returns the corruption error for a logged change that does not match the stored data: this
/// member has diverged, or the leader has a bug.
fn mismatch(why: impl std::fmt::Display) -> EngineError {
    EngineError::Corruption(format!(
        "a change in a log entry does not match the stored data: {why}"
    ))
}

fn catalog_mismatch(error: crate::CatalogError) -> EngineError {
    mismatch(format!("catalog change failed: {error}"))
}

/// Returns whether a dropped collection has no stored keys and so needs no range tombstone, which
/// would slow reads until compaction.
fn has_no_keys(collection: &Collection, counts: Option<CollectionCounts>) -> bool {
    // Layers and column blocks can still hold deleted rows.
    let keeps_deleted_rows = !collection.layers.is_empty() || collection.time_series().is_some();
    counts.is_some_and(|counts| counts.documents == 0) && !keeps_deleted_rows
}

/// Returns a newly inserted row, whose insertion time equals its last-write timestamp.
fn new_row(revision: Timestamp, doc: &SharedDoc) -> Row<'_> {
    Row { revision, inserted_at: revision, doc: doc.as_raw() }
}
