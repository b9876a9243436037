//! The replicated state machine: applies log entries and provides read views.
//!
//! A log entry's rows, index entries, counts, catalog changes and log position are written in one
//! storage engine batch, together with neighbouring entries. A catalog change is published under
//! the same lock that readers hold to take a view, so a reader never pairs a catalog with data from
//! another state. A large batch is written outside the lock, while readers see the previous
//! snapshot.
//!
//! A transaction that spans several log entries is also written as one batch, which makes it
//! atomic. On every member, applying it needs about three times its size in memory, and takes about
//! a second per few hundred megabytes. Reads and heartbeats continue during that time, up to a time
//! limit derived from [`StateMachine::weight`].
//!
//! Applying never waits for object storage (design record 0023). It reads [`RESIDENT_SPACES`], and other
//! data only if it is cached. A debug assertion checks every read.

mod block_merge;
mod eviction_safety;
mod journal;
mod layer_source;
mod prefetch;
mod proposed;
mod sizes;
mod step;
#[cfg(test)]
pub(crate) mod tests;
mod uncommitted;

pub use eviction_safety::EvictionSafety;
pub use journal::{JournalContent, RowJournal};
pub use sizes::StoredBytes;
pub use uncommitted::UncommittedState;

use crate::catalog::{Catalog, Collection};
use crate::counts::CollectionCounts;
use crate::effect::Effects;
use crate::engine_keys::{key_range, space};
use crate::layers::{KeyLayer, LayeredReader, route_to_layers};
use crate::open::{OpenError, StoreMetadata, StoreState, check_format, decode_applied};
use crate::read::StoredBlocks;
use crate::session::{SessionHeaderCache, WrittenSessions};
use crate::snapshot::SnapshotInstallState;
use crate::time_series::{
    BlockLayers, ColumnBlockReader, DecodedBlockCache, StoredKeys, compress_batch, deferred,
};
use crate::{CollectionId, EngineStats, FormatVersion, ReadView, SessionHeader, SessionKey};
use block_merge::SweepPosition;
use journal::{ChangedKeys, RowJournals};
use layer_source::LayerSource;
use parking_lot::{Mutex, RwLock};
use proposed::ProposedEffects;
use quire_engine::{
    Batch, CompactionBacklog, Durability, Engine, EngineError, KeysById, Read, Space,
    forbid_remote_reads,
};
use quire_keys::{Key, KeySpace};
use quire_log::{
    AppliedPosition, Bytes, Completeness, Entry, EntryKind, Fatal, FatalKind, LogIndex,
    PrefetchJob, SnapshotExport, StateMachine, Timestamp,
};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use step::{EntryOrigin, Step, StepOutcome};

/// Soft limit on the size of one storage write batch. The size of the log entries cannot predict
/// it, because a small diff rewrites a whole document.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// Readers wait while a batch with a catalog change is written, if it has at most this many operations and bytes.
const BLOCKING_OPERATIONS_MAX: usize = 1000;
const BLOCKING_BYTES_MAX: usize = 1 << 20;

/// The key spaces that applying a log entry depends on. They must stay on the local disk.
pub const RESIDENT_SPACES: &[Space] = &[space(KeySpace::Meta), space(KeySpace::Sessions)];

/// The keys that are range-deleted when a collection or index is dropped.
pub const KEYS_BY_ID: &[KeysById] = &[
    KeysById { space: space(KeySpace::Rows), prefix: &[] },
    KeysById { space: space(KeySpace::Index), prefix: &[] },
    KeysById { space: space(KeySpace::Meta), prefix: &KeySpace::Rows.deferred_change_prefix() },
    KeysById { space: space(KeySpace::Meta), prefix: &KeySpace::Index.deferred_change_prefix() },
];

/// The key spaces in which other ranges are deleted, and later written again.
pub const RANGE_DELETED_SPACES: &[Space] = &[space(KeySpace::Sessions)];

/// The replicated document store.
pub struct Documents {
    engine: Arc<dyn Engine>,
    uses_object_storage: bool,
    visible: RwLock<VisibleState>,
    store_state: RwLock<StoreState>,
    /// The document counts of each collection, as stored. The lock is held while log entries are
    /// applied.
    counts: Mutex<BTreeMap<CollectionId, CollectionCounts>>,
    /// The progress of the Raft snapshot being installed.
    installation: Mutex<Option<SnapshotInstallState>>,
    catalog_version: AtomicU64,
    user_data_version: AtomicU64,
    written_bytes: AtomicU64,
    range_deletions: AtomicU64,
    apply_time: Mutex<Duration>,
    /// Set after a storage write returned an error, since the write may nevertheless have taken
    /// effect.
    is_write_uncertain: AtomicBool,
    /// The applied index before a failed batch, so that a retry can skip entries already applied.
    retry_from: Mutex<Option<LogIndex>>,
    proposed: ProposedEffects,
    recent_blocks: Arc<DecodedBlockCache>,
    recent_sessions: SessionHeaderCache,
    journals: RowJournals,
    merge_sweep: Mutex<Option<SweepPosition>>,
}

/// The state that readers see.
#[derive(Clone)]
struct VisibleState {
    catalog: Arc<Catalog>,
    /// The layers that may have deferred time series changes. A layer is added before its first such
    /// change is written, and removed after its last one is merged.
    deferred_layers: Arc<BlockLayers>,
    /// A snapshot that matches `catalog`, served to readers while a large batch of catalog changes
    /// is being written. If `None`, readers use the engine directly.
    before: Option<Arc<dyn Read>>,
}

impl VisibleState {
    fn of(catalog: Catalog, deferred_layers: BlockLayers) -> VisibleState {
        VisibleState {
            catalog: Arc::new(catalog),
            deferred_layers: Arc::new(deferred_layers),
            before: None,
        }
    }
}

impl fmt::Debug for Documents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Documents").finish_non_exhaustive()
    }
}

impl Documents {
    /// Opens the store in `engine`, which must have the spaces of [`KeySpace::ALL`]. Initialises an
    /// empty engine.
    pub fn open(engine: Arc<dyn Engine>) -> Result<Documents, OpenError> {
        check_format(engine.as_ref())?;
        let stored = StoreMetadata::load(engine.as_ref())?;
        Ok(Documents::from_stored(engine, stored))
    }

    pub(crate) fn from_stored(engine: Arc<dyn Engine>, stored: StoreMetadata) -> Documents {
        Documents {
            uses_object_storage: engine.stats().bucket.is_some(),
            engine,
            visible: RwLock::new(VisibleState::of(stored.catalog, stored.deferred_layers)),
            store_state: RwLock::new(stored.store_state),
            counts: Mutex::new(stored.counts),
            installation: Mutex::new(None),
            catalog_version: AtomicU64::new(0),
            user_data_version: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
            range_deletions: AtomicU64::new(0),
            apply_time: Mutex::default(),
            is_write_uncertain: AtomicBool::new(false),
            retry_from: Mutex::new(None),
            proposed: ProposedEffects::default(),
            recent_blocks: Arc::default(),
            recent_sessions: SessionHeaderCache::default(),
            journals: RowJournals::default(),
            merge_sweep: Mutex::default(),
        }
    }

    /// Caches the decoded row and catalog changes of a proposed log entry, so that applying it need
    /// not decode the payload.
    pub fn cache_proposed(&self, timestamp: Timestamp, payload: Bytes, effects: Effects) {
        self.proposed.insert(timestamp, payload, effects);
    }

    /// Returns a snapshot of the current state.
    pub fn view(&self) -> ReadView {
        self.view_and_snapshot().0
    }

    /// Like [`Documents::view`], but also returns the engine snapshot below the view.
    pub(crate) fn view_and_snapshot(&self) -> (ReadView, Arc<dyn Read>) {
        let visible = self.visible.read();
        // Holding the lock keeps catalog changes from being written, so the storage snapshot
        // matches the catalog.
        let reader = visible.before.as_ref().map_or_else(|| self.engine.snapshot(), Arc::clone);
        let has_blocks = !visible.catalog.column_block_layers().is_empty();
        let stored = has_blocks.then(|| StoredBlocks {
            reader: Arc::clone(&reader),
            deferred_layers: Arc::clone(&visible.deferred_layers),
        });
        let logical = self.logical_reader(StoredKeys::Snapshot(reader.clone()), &visible);
        (ReadView::new(logical, Arc::clone(&visible.catalog)).with_stored(stored), reader)
    }

    /// Returns a view that reads the latest data on each call, with the current catalog. It is
    /// cheaper than a snapshot for a single lookup, such as a unique constraint check, but two
    /// reads may see different states. The data can also be newer than the catalog, so that a replaced
    /// collection looks empty. [`Documents::read_latest`] prevents that.
    pub fn live(&self) -> ReadView {
        let visible = self.visible.read();
        ReadView::new(self.logical_reader(self.live_keys(), &visible), Arc::clone(&visible.catalog))
    }

    /// Runs a single lookup in a [live view](Documents::live). If the catalog changes meanwhile, runs it again
    /// in a snapshot, so the result is always based on a catalog and rows from the same log position.
    pub fn read_latest<T>(&self, read: impl Fn(&ReadView) -> T) -> T {
        let live = self.live();
        let result = read(&live);
        if self.is_catalog_current(&live) { result } else { read(&self.view()) }
    }

    fn is_catalog_current(&self, live: &ReadView) -> bool {
        let visible = self.visible.read();
        visible.before.is_none() && Arc::ptr_eq(&visible.catalog, live.catalog())
    }

    fn live_keys(&self) -> StoredKeys {
        StoredKeys::Live(Arc::clone(&self.engine))
    }

    /// Wraps the engine in a reader that merges copy-on-write layers and expands time series column
    /// blocks into rows.
    fn logical_reader(&self, stored: StoredKeys, visible: &VisibleState) -> Arc<dyn Read> {
        let reader = self.block_reader(stored, visible);
        match visible.catalog.layers() {
            Some(layers) => Arc::new(LayeredReader::new(reader, Arc::clone(layers))),
            None => reader,
        }
    }

    /// Wraps the engine in a reader that expands time series column blocks into rows, but does not
    /// merge copy-on-write layers.
    fn block_reader(&self, stored: StoredKeys, visible: &VisibleState) -> Arc<dyn Read> {
        let packed = visible.catalog.column_block_layers();
        match packed.is_empty() {
            true => stored.into_reader(),
            false => {
                let recent = Arc::clone(&self.recent_blocks);
                let deferred = match stored {
                    StoredKeys::Snapshot(_) => Arc::clone(&visible.deferred_layers),
                    // Any layer can gain deferred changes while the reader exists.
                    StoredKeys::Live(_) => Arc::clone(packed),
                };
                Arc::new(ColumnBlockReader::new(stored, Arc::clone(packed), deferred, recent))
            }
        }
    }

    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.visible.read().catalog)
    }

    /// Runs a short closure on the catalog without cloning its `Arc`. It holds a read lock, so the
    /// closure must not call back into this store.
    pub fn with_catalog<T>(&self, f: impl FnOnce(&Catalog) -> T) -> T {
        f(&self.visible.read().catalog)
    }

    /// Returns the current header of a session's record.
    pub fn session_header(
        &self,
        session: &SessionKey,
    ) -> Result<Option<SessionHeader>, EngineError> {
        match self.recent_sessions.header(session) {
            Some(known) => Ok(Some(known)),
            None => self.live().session_header(session),
        }
    }

    /// Returns a counter of changes to the catalog. A cache must read the counter before loading,
    /// and stays valid until it changes.
    pub fn catalog_version(&self) -> u64 {
        self.catalog_version.load(Ordering::Acquire)
    }

    /// Like [`Self::catalog_version`], for the `admin.system.*` collections, which hold users and roles.
    pub fn user_data_version(&self) -> u64 {
        self.user_data_version.load(Ordering::Acquire)
    }

    /// Compacts a collection and its indexes, to reclaim disk space.
    pub fn compact(&self, collection: &Collection) -> Result<(), EngineError> {
        for layer in collection.all_layers() {
            self.engine.compact(layer.space(), key_range(&layer.range()))?;
        }
        Ok(())
    }

    /// Returns the copy-on-write layers that hold the keys of a collection or index, newest first.
    fn layer_stack(&self, own: KeyLayer) -> Vec<KeyLayer> {
        self.with_catalog(|catalog| match catalog.layers() {
            Some(layers) => layers.stack(own),
            None => vec![own],
        })
    }

    /// Returns the bytes that applied entries have written to the engine since startup.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of key ranges that applied entries have deleted since startup.
    pub fn range_deletions(&self) -> u64 {
        self.range_deletions.load(Ordering::Relaxed)
    }

    /// Returns the total time spent applying log entries since startup.
    pub fn apply_time(&self) -> Duration {
        *self.apply_time.lock()
    }

    pub fn format_version(&self) -> FormatVersion {
        self.store_state.read().format
    }

    /// Limits the engine's read caches to `bytes`, and evicts the excess.
    pub fn limit_caches(&self, bytes: usize) {
        self.engine.limit_caches(bytes);
    }

    /// Returns whether this member was started with object storage.
    pub fn uses_object_storage(&self) -> bool {
        self.uses_object_storage
    }

    /// Returns whether [`crate::Effect::RequireSelfContainedEntries`] has been applied.
    pub fn requires_self_contained_entries(&self) -> bool {
        self.store_state.read().requires_self_contained_entries
    }

    pub fn compaction_backlog(&self) -> Option<CompactionBacklog> {
        self.engine.compaction_backlog()
    }

    fn has_high_backlog(&self) -> bool {
        self.compaction_backlog().is_some_and(CompactionBacklog::is_high)
    }

    /// Returns the size of the cache of decoded column blocks.
    pub fn time_series_cache_bytes(&self) -> usize {
        self.recent_blocks.bytes()
    }

    pub fn clear_time_series_cache(&self) {
        self.recent_blocks.clear();
    }

    pub fn engine_stats(&self) -> EngineStats {
        self.engine.stats()
    }

    pub(crate) fn engine(&self) -> &dyn Engine {
        self.engine.as_ref()
    }

    pub(crate) fn installation(&self) -> &Mutex<Option<SnapshotInstallState>> {
        &self.installation
    }

    pub(crate) fn store_state(&self) -> StoreState {
        self.store_state.read().clone()
    }

    pub(crate) fn set_completeness(&self, completeness: Completeness) {
        self.store_state.write().completeness = completeness;
    }

    /// Writes a batch that replaces the whole state, and publishes the new state.
    pub(crate) fn replace_state(
        &self,
        stored: StoreMetadata,
        batch: &Batch,
        durability: Durability,
    ) -> Result<(), Fatal> {
        let mut counts = self.counts.lock();
        let mut visible = self.visible.write();
        self.engine.write(batch, durability).map_err(fatal)?;
        self.publish_loaded(stored, &mut counts, &mut visible);
        self.is_write_uncertain.store(false, Ordering::Relaxed);
        *self.retry_from.lock() = None;
        Ok(())
    }

    /// Runs `replace`, which returns whether it has exchanged the engine's content, and publishes the
    /// new state.
    pub fn replace_store(
        &self,
        replace: impl FnOnce() -> Result<bool, EngineError>,
    ) -> Result<(), Fatal> {
        let (mut counts, mut visible) = (self.counts.lock(), self.visible.write());
        if replace().map_err(fatal)? {
            // If loading fails, the store counts as incomplete.
            self.publish_loaded(StoreMetadata::while_installing(), &mut counts, &mut visible);
            let stored = StoreMetadata::load(self.engine.as_ref())
                .map_err(|it| retryable_error(it.to_string()))?;
            self.publish_loaded(stored, &mut counts, &mut visible);
        }
        Ok(())
    }

    /// Reloads the state after a failed write. If that fails too, marks the store as incomplete.
    pub(crate) fn reload_after_failure(&self) {
        let mut counts = self.counts.lock();
        self.is_write_uncertain.store(true, Ordering::Relaxed);
        if self.reload_if_uncertain(&mut counts).is_err() {
            self.publish_loaded(
                StoreMetadata::while_installing(),
                &mut counts,
                &mut self.visible.write(),
            );
        }
    }

    fn publish_loaded(
        &self,
        stored: StoreMetadata,
        counts: &mut BTreeMap<CollectionId, CollectionCounts>,
        visible: &mut VisibleState,
    ) {
        self.recent_sessions.clear();
        *counts = stored.counts;
        *visible = VisibleState::of(stored.catalog, stored.deferred_layers);
        self.journals.invalidate();
        *self.store_state.write() = stored.store_state;
        self.catalog_version.fetch_add(1, Ordering::Release);
        self.user_data_version.fetch_add(1, Ordering::Release);
    }

    /// Writes the batch produced by applying log entries to the storage engine, and makes it
    /// visible to readers.
    fn publish(
        &self,
        outcome: StepOutcome,
        after: StoreState,
        rows: ChangedKeys,
    ) -> Result<(), Fatal> {
        let advance = || {
            self.journals.append(rows);
            *self.store_state.write() = after;
        };
        let is_large = outcome.batch.len() > BLOCKING_OPERATIONS_MAX
            || outcome.batch.bytes() > BLOCKING_BYTES_MAX;
        match outcome.catalog {
            None => {
                self.write(&outcome.batch, outcome.sessions)?;
                advance();
            }
            Some(changed) if is_large => {
                let before = self.engine.snapshot();
                self.visible.write().before = Some(before);
                self.write(&outcome.batch, outcome.sessions)?;
                let mut visible = self.visible.write();
                visible.catalog = changed;
                visible.before = None;
                advance();
            }
            Some(changed) => {
                let mut visible = self.visible.write();
                self.write(&outcome.batch, outcome.sessions)?;
                visible.catalog = changed;
                advance();
            }
        }
        Ok(())
    }

    /// Writes a batch and updates the session cache, before the new applied position becomes
    /// visible.
    fn write(&self, batch: &Batch, sessions: WrittenSessions) -> Result<(), Fatal> {
        if let Err(error) = self.engine.write(batch, Durability::Unsynced) {
            self.recent_sessions.clear();
            self.is_write_uncertain.store(true, Ordering::Relaxed);
            return Err(fatal(error));
        }
        self.recent_sessions.update(sessions);
        self.written_bytes.fetch_add(batch.bytes() as u64, Ordering::Relaxed);
        self.range_deletions.fetch_add(batch.range_deletions() as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Advances the applied log position over `entries`. `mode` decides whether their data changes
    /// are applied or, on an arbiter, skipped.
    fn advance(&self, entries: &[Entry], mode: ApplyMode) -> Result<(), Fatal> {
        let mut counts = self.counts.lock();
        let first = *self.retry_from.lock().get_or_insert(self.applied().index);
        self.reload_if_uncertain(&mut counts)?;
        let store_state = self.store_state();
        if store_state.completeness != Completeness::Complete {
            // After a Raft snapshot is installed, the log must be reset to continue from it. Apply
            // no entries until then, because a restart would discard them.
            return Err(retryable_error(
                "cannot apply log entries: the Raft log has not yet been reset to continue after \
                 the installed snapshot"
                    .to_owned(),
            ));
        }
        if store_state.no_data && mode == ApplyMode::Apply {
            return Err(retryable_error(
                "cannot apply log entries: this member skipped the data changes of earlier \
                 entries, so an initial sync is required"
                    .to_owned(),
            ));
        }
        let position = store_state.applied.index;
        // When retrying after a failure, skip the entries that were already applied.
        let done = |entry: &&Entry| entry.index > first && entry.index <= position;
        let skipped = entries.iter().take_while(done).count();
        let left = &entries[skipped..];
        let payloads = self.decode(left, mode, position)?;
        let mut written = 0;
        while let Some(left @ [_, ..]) = left.get(written..) {
            let payloads = &payloads[written..];
            written += self.apply_batch(left, payloads, mode, &mut counts)?;
        }
        *self.retry_from.lock() = None;
        Ok(())
    }

    /// Decodes the row and catalog changes of the log entries after `position`. Entries with
    /// nothing to apply yield an empty list.
    fn decode(
        &self,
        entries: &[Entry],
        mode: ApplyMode,
        mut position: LogIndex,
    ) -> Result<Vec<Effects>, Fatal> {
        let mut payloads = Vec::with_capacity(entries.len());
        for entry in entries {
            if entry.index != position.next() {
                let (next, last) = (entry.index, position);
                return Err(retryable_error(format!("entry {next} does not follow entry {last}")));
            }
            position = entry.index;
            payloads.push(match (entry.kind, mode) {
                (EntryKind::Effects, ApplyMode::Apply) => match self.proposed.take(entry) {
                    Some(effects) => effects,
                    None => Effects::decode(&entry.payload)
                        .map_err(|why| retryable_error(format!("entry {}: {why}", entry.index)))?,
                },
                _ => Effects::default(),
            });
        }
        Ok(payloads)
    }

    /// Applies and publishes as many leading entries as fit one batch. Returns their number.
    fn apply_batch(
        &self,
        entries: &[Entry],
        payloads: &[Effects],
        mode: ApplyMode,
        counts: &mut BTreeMap<CollectionId, CollectionCounts>,
    ) -> Result<usize, Fatal> {
        let mut after = self.store_state();
        let (known, had_no_data) = (after.configuration.clone(), after.no_data);
        let bytes = payload_bytes(entries).saturating_add(after.published_by(payloads.first()));
        let visible = self.visible.read().clone();
        let catalog = &visible.catalog;
        let logical = self.logical_reader(self.live_keys(), &visible);
        let unmerged_layers = self.block_reader(self.live_keys(), &visible);
        let mut step = Step::new(logical.as_ref(), Arc::clone(catalog), counts, bytes)
            .committed()
            .with_self_contained_entries(after.requires_self_contained_entries)
            .with_session_cache(&self.recent_sessions);
        let (mut written, mut is_isolated) = (0, false);
        for (entry, content) in entries.iter().zip(payloads) {
            // Committing a multi-entry transaction reads its earlier entries from storage, so the
            // current batch must be written first.
            let reads_staged = content.published_parts().is_some() && written > 0;
            // An entry that changes named snapshots needs its own batch, because it freezes the
            // data written so far.
            let is_between = written > 0 && (is_isolated || content.changes_snapshots());
            if reads_staged || is_between || step.bytes() > BATCH_BYTES_MAX {
                break;
            }
            is_isolated = content.changes_snapshots();
            if is_isolated {
                let layers = LayerSource::of(content, &*unmerged_layers);
                debug_assert!(
                    matches!(layers, LayerSource::Logged(_))
                        || !step.requires_self_contained_entries(),
                    "the entry lacks the contents of its layers: it could wait for object storage"
                );
                step.isolate(layers);
            }
            after.advance_to(entry, mode);
            if let Some(raised) = FormatVersion::of_entry(entry).filter(|it| *it > after.format) {
                after.format = raised;
                step.set_format(raised);
            }
            step.set_origin(EntryOrigin { term: entry.term, wall_millis: content.wall_millis });
            step.apply_entry(entry, content, &mut after.staged).map_err(|error| {
                let Fatal { reason, kind } = fatal(error);
                Fatal { reason: format!("entry {}: {reason}", entry.index), kind }
            })?;
            written += 1;
        }
        after.requires_self_contained_entries = step.requires_self_contained_entries();
        if after.configuration != known {
            step.set_configuration(after.configuration.clone());
        }
        if after.no_data && !had_no_data {
            step.mark_effects_skipped();
        }
        let merged = step.merge_layers().map_err(fatal)?;
        let mut outcome = step.finish(after.applied);
        let rows = self.journals.changed_by(&outcome.batch);
        let layers_before = catalog.layers();
        let layers_after = outcome.catalog.as_ref().unwrap_or(catalog).layers();
        if layers_before.is_some() || layers_after.is_some() {
            let layers = (layers_before, layers_after);
            let batch = std::mem::take(&mut outcome.batch);
            let routed = route_to_layers(batch, layers, (&*self.engine, is_isolated));
            outcome.batch = routed.map_err(fatal)?;
        }
        outcome.batch.append(&merged);
        self.compress_time_series(&mut outcome, &visible).map_err(fatal)?;
        if let Some(changed) = &mut outcome.catalog {
            Arc::make_mut(changed).record_tombstones(outcome.batch.range_deletions());
        }

        let changed_counts = std::mem::take(&mut outcome.counts);
        let changes_catalog = outcome.catalog.is_some();
        let changes_user_data = outcome.changes_user_data;
        self.publish(outcome, after, rows)?;
        if changes_catalog {
            self.catalog_version.fetch_add(1, Ordering::Release);
        }
        if changes_user_data {
            self.user_data_version.fetch_add(1, Ordering::Release);
        }
        for (collection, changed) in changed_counts {
            match changed {
                Some(changed) => counts.insert(collection, changed),
                None => counts.remove(&collection),
            };
        }
        Ok(written)
    }

    /// Converts a batch's time series changes into writes of column blocks or deferred changes, and
    /// makes readers look for the latter.
    fn compress_time_series(
        &self,
        outcome: &mut StepOutcome,
        before: &VisibleState,
    ) -> Result<(), EngineError> {
        let block_layers =
            outcome.catalog.as_ref().unwrap_or(&before.catalog).column_block_layers();
        for dropped in before.deferred_layers.difference(block_layers) {
            if before.catalog.column_block_layers().contains(dropped) {
                deferred::remove_all(&mut outcome.batch, *dropped);
            }
        }
        if block_layers.is_empty() {
            return Ok(());
        }

        // A rewritten block can be thousands of times larger than the change that the write throttle counts.
        let defers_all = self.has_high_backlog();

        let mut deferred_layers = BlockLayers::clone(&before.deferred_layers);
        let batch = std::mem::take(&mut outcome.batch);
        outcome.batch =
            compress_batch(batch, block_layers, &mut deferred_layers, &*self.engine, defers_all)?;
        if deferred_layers.len() > before.deferred_layers.len() {
            self.visible.write().deferred_layers = Arc::new(deferred_layers);
        }
        Ok(())
    }

    /// Reloads the catalog and counts from the storage engine after a failed write, which may still
    /// have taken effect. Otherwise a retried log entry could be counted twice.
    fn reload_if_uncertain(
        &self,
        counts: &mut BTreeMap<CollectionId, CollectionCounts>,
    ) -> Result<(), Fatal> {
        if self.is_write_uncertain.load(Ordering::Relaxed) {
            let mut visible = self.visible.write();
            let stored =
                StoreMetadata::load(self.engine.as_ref()).map_err(|error| match error {
                    OpenError::Engine(error) => fatal(error),
                    other => retryable_error(other.to_string()),
                })?;
            self.publish_loaded(stored, counts, &mut visible);
            self.is_write_uncertain.store(false, Ordering::Relaxed);
        }
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ApplyMode {
    Apply,
    Skip,
}

fn payload_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.payload.len()).fold(0, usize::saturating_add)
}

impl StoreState {
    /// If this log entry commits a transaction that spans several entries, returns the stored size
    /// of the transaction's earlier entries. Otherwise returns zero.
    fn published_by(&self, content: Option<&Effects>) -> usize {
        let publishes = content.is_some_and(|content| content.published_parts().is_some());
        self.staged.filter(|_| publishes).map_or(0, |staged| staged.bytes)
    }

    /// Updates the applied position and the configuration for an entry.
    fn advance_to(&mut self, entry: &Entry, mode: ApplyMode) {
        match entry.kind {
            EntryKind::Effects => self.no_data |= mode == ApplyMode::Skip,
            EntryKind::Configuration => {
                self.configuration = Some(Arc::from(&entry.payload[..]));
            }
            EntryKind::TermStart => {}
        }
        self.applied = AppliedPosition {
            index: entry.index,
            term: entry.term,
            timestamp: entry.timestamp.max(self.applied.timestamp),
        };
    }
}

impl StateMachine for Documents {
    fn applied(&self) -> AppliedPosition {
        self.store_state.read().applied
    }

    fn durable(&self) -> Result<LogIndex, Fatal> {
        let key = Key::Applied.encode();
        match self.engine.get_durable(space(KeySpace::Meta), &key).map_err(fatal)? {
            Some(bytes) => Ok(decode_applied(&bytes).map_err(fatal)?.index),
            None => Ok(LogIndex::ZERO),
        }
    }

    fn computation_cost(&self, entries: &[Entry]) -> usize {
        // Applying a malformed entry reports its error.
        let writes = entries.iter().filter(|entry| entry.kind == EntryKind::Effects);
        let costs = writes.filter_map(|entry| Effects::computation_cost_of(&entry.payload).ok());
        costs.fold(0, usize::saturating_add)
    }

    fn postpones_flushes(&self) -> bool {
        self.has_high_backlog()
    }

    fn is_paused(&self) -> bool {
        self.compaction_backlog().is_some_and(CompactionBacklog::is_overrun)
    }

    fn weight(&self, entries: &[Entry]) -> usize {
        let staged = self.store_state.read().staged.map_or(0, |staged| staged.bytes);
        let publishes = |entry: &Entry| {
            entry.kind == EntryKind::Effects
                && Effects::decode(&entry.payload)
                    .is_ok_and(|content| content.published_parts().is_some())
        };
        // When a multi-entry transaction commits, include the size of its previously staged
        // entries.
        let more = if staged > 0 && entries.iter().any(publishes) { staged } else { 0 };
        payload_bytes(entries).saturating_add(more)
    }

    fn prefetch(&self, entries: &[Entry]) -> Option<PrefetchJob> {
        self.prefetch_job(entries)
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        let started = Instant::now();
        let applied =
            forbid_remote_reads(RESIDENT_SPACES, || self.advance(entries, ApplyMode::Apply));
        let mut total = self.apply_time.lock();
        *total = total.saturating_add(started.elapsed());
        applied
    }

    fn skip_entries(&self, entries: &[Entry]) -> Result<(), Fatal> {
        self.advance(entries, ApplyMode::Skip)
    }

    fn supports(&self, entry: &Entry) -> bool {
        FormatVersion::of_newer_entry(entry).is_none()
    }

    fn has_no_data(&self) -> bool {
        self.store_state.read().no_data
    }

    fn flush(&self) -> Result<(), Fatal> {
        self.engine.flush().map_err(fatal)
    }

    fn completeness(&self) -> Completeness {
        self.store_state.read().completeness
    }

    fn configuration(&self) -> Option<Vec<u8>> {
        self.store_state.read().configuration.as_deref().map(<[u8]>::to_vec)
    }

    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        Ok(Box::new(self.start_export()?))
    }

    fn export_position(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        Ok(Box::new(self.start_position_export()?))
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        self.start_install()
    }

    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        self.receive_chunk(chunk)
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        self.end_install()
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        self.activate_snapshot()
    }
}

pub(crate) fn retryable_error(reason: String) -> Fatal {
    Fatal::retryable(reason)
}

pub(crate) fn fatal(error: EngineError) -> Fatal {
    let kind = match error {
        EngineError::NoSpace(_) => FatalKind::NoSpace,
        EngineError::Corruption(_) => FatalKind::Corruption,
        EngineError::InUse(_)
        | EngineError::Unavailable(_)
        | EngineError::NotCached
        | EngineError::CompactionBacklog
        | EngineError::Io(_) => FatalKind::Retryable,
    };
    Fatal { reason: error.to_string(), kind }
}
