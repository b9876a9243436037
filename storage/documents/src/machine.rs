//! The replicated state machine: applies log entries and provides read views.
//!
//! An entry's rows, index entries, counts, catalog changes and log position are written in one
//! engine batch, together with neighbouring entries. A catalog change is published under the lock
//! that views are taken under, so a reader never pairs a catalog with keys from another state. A
//! large batch is written outside the lock, while readers see the previous snapshot.
//!
//! A multi-entry transaction is also one batch, which makes it atomic. Every member needs about
//! three times its size in memory, and about a second per few hundred megabytes. Reads and
//! heartbeats continue meanwhile, for as long as [`StateMachine::weight`] allows.

mod proposed;
mod sizes;
mod step;
#[cfg(test)]
mod tests;
mod uncommitted;

pub use sizes::StoredBytes;
pub use uncommitted::UncommittedState;

use crate::catalog::{Catalog, Collection};
use crate::counts::CollectionCounts;
use crate::effect::Effects;
use crate::engine_keys::{key_range, space};
use crate::layers::{KeyLayer, LayeredReader, place};
use crate::open::{OpenError, StoreState, Stored, check_format, decode_applied};
use crate::packs::{PackReader, RecentPacks, StoredKeys, pack};
use crate::session::{RecentSessions, WrittenSessions};
use crate::snapshot::InstalledSoFar;
use crate::{CollectionId, EngineStats, ReadView, SessionHeader, SessionKey};
use parking_lot::{Mutex, RwLock};
use proposed::ProposedEffects;
use quire_engine::{Batch, Durability, Engine, EngineError, Read};
use quire_keys::{Key, KeySpace};
use quire_log::{
    AppliedPosition, Bytes, Completeness, Entry, EntryKind, Fatal, FatalKind, LogIndex,
    SnapshotExport, StateMachine, Timestamp,
};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use step::{EntryOrigin, Step, StepOutcome};

/// Soft limit on the size of one engine batch. Entry sizes cannot predict it, because a small diff
/// rewrites a whole document.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// The replicated document store.
pub struct Documents {
    engine: Arc<dyn Engine>,
    shown: RwLock<ShownState>,
    store_state: RwLock<StoreState>,
    /// Document counts, matching the engine's contents. Locked while applying.
    counts: Mutex<BTreeMap<CollectionId, CollectionCounts>>,
    /// The progress of the Raft snapshot being installed.
    arrival: Mutex<Option<InstalledSoFar>>,
    /// Incremented when the catalog or an `admin.system.*` collection changes.
    server_data_version: AtomicU64,
    written_bytes: AtomicU64,
    /// Set after a failed write, which may nevertheless have taken effect.
    doubtful: AtomicBool,
    /// The applied index at the start of the current attempt, retained while failed entries are
    /// retried.
    tried_from: Mutex<Option<LogIndex>>,
    proposed: ProposedEffects,
    recent_packs: Arc<RecentPacks>,
    recent_sessions: RecentSessions,
}

/// The state that readers see.
struct ShownState {
    catalog: Arc<Catalog>,
    /// The snapshot that matches `catalog` while a large catalog-changing batch is being written.
    /// Otherwise readers use the engine directly.
    before: Option<Arc<dyn Read>>,
}

impl ShownState {
    fn of(catalog: Arc<Catalog>) -> ShownState {
        ShownState { catalog, before: None }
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
        let stored = Stored::load(engine.as_ref())?;
        Ok(Documents::from_stored(engine, stored))
    }

    pub(crate) fn from_stored(engine: Arc<dyn Engine>, stored: Stored) -> Documents {
        Documents {
            engine,
            shown: RwLock::new(ShownState::of(Arc::new(stored.catalog))),
            store_state: RwLock::new(stored.store_state),
            counts: Mutex::new(stored.counts),
            arrival: Mutex::new(None),
            server_data_version: AtomicU64::new(0),
            written_bytes: AtomicU64::new(0),
            doubtful: AtomicBool::new(false),
            tried_from: Mutex::new(None),
            proposed: ProposedEffects::default(),
            recent_packs: Arc::default(),
            recent_sessions: RecentSessions::default(),
        }
    }

    /// Caches the effects of a proposed entry, so that applying it need not decode the payload.
    pub fn keep_proposed(&self, timestamp: Timestamp, payload: Bytes, effects: Effects) {
        self.proposed.keep(timestamp, payload, effects);
    }

    /// Returns a snapshot of the current state.
    pub fn view(&self) -> ReadView {
        let shown = self.shown.read();
        // The lock blocks catalog-changing batches, so the snapshot matches the catalog.
        let reader = shown.before.as_ref().map_or_else(|| self.engine.snapshot(), Arc::clone);
        let reader = self.as_shown(StoredKeys::Still(reader), &shown.catalog);
        ReadView::new(reader, Arc::clone(&shown.catalog))
    }

    /// Returns a view that reads the latest state on each call, with the current catalog. Cheaper
    /// than a snapshot for one lookup; the sequencer checks constraints with it. Two reads may see
    /// different states.
    pub fn live(&self) -> ReadView {
        let catalog = self.catalog();
        ReadView::new(self.as_shown(self.live_keys(), &catalog), catalog)
    }

    fn live_keys(&self) -> StoredKeys {
        StoredKeys::Live(Arc::clone(&self.engine))
    }

    /// Wraps the engine in a reader that resolves layers and column blocks.
    fn as_shown(&self, stored: StoredKeys, catalog: &Catalog) -> Arc<dyn Read> {
        let reader = self.unpacked(stored, catalog);
        match catalog.layers() {
            Some(layers) => Arc::new(LayeredReader::new(reader, Arc::clone(layers))),
            None => reader,
        }
    }

    /// Wraps the engine in a reader that expands time series column blocks, without resolving
    /// layers.
    fn unpacked(&self, stored: StoredKeys, catalog: &Catalog) -> Arc<dyn Read> {
        let packed = catalog.packed_layers();
        match packed.is_empty() {
            true => stored.into_reader(),
            false => {
                let recent = Arc::clone(&self.recent_packs);
                Arc::new(PackReader::new(stored, Arc::clone(packed), recent))
            }
        }
    }

    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.shown.read().catalog)
    }

    /// Runs a short closure on the catalog without cloning its `Arc`. It holds a read lock, so the
    /// closure must not call back into this store.
    pub fn look_in_catalog<T>(&self, look: impl FnOnce(&Catalog) -> T) -> T {
        look(&self.shown.read().catalog)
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

    /// Returns a counter that increases when the catalog or an `admin.system.*` collection (users,
    /// roles) changes. A cache reads it before loading, and stays valid while it is unchanged.
    pub fn server_data_version(&self) -> u64 {
        self.server_data_version.load(Ordering::Acquire)
    }

    /// Increments the server data version. Call only after the change is visible.
    fn note_server_data(&self) {
        self.server_data_version.fetch_add(1, Ordering::Release);
    }

    /// Compacts a collection and its indexes, to reclaim disk space.
    pub fn compact(&self, collection: &Collection) -> Result<(), EngineError> {
        for layer in collection.all_layers() {
            self.engine.compact(layer.space(), key_range(&layer.range()))?;
        }
        Ok(())
    }

    /// Returns the layer stack of a logical id.
    fn layers_behind(&self, own: KeyLayer) -> Vec<KeyLayer> {
        self.look_in_catalog(|catalog| match catalog.layers() {
            Some(layers) => layers.behind(own),
            None => vec![own],
        })
    }

    /// Returns the bytes that applied entries have written to the engine since startup.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes.load(Ordering::Relaxed)
    }

    pub fn engine_stats(&self) -> EngineStats {
        self.engine.stats()
    }

    pub(crate) fn engine(&self) -> &dyn Engine {
        self.engine.as_ref()
    }

    pub(crate) fn arrival(&self) -> &Mutex<Option<InstalledSoFar>> {
        &self.arrival
    }

    pub(crate) fn store_state(&self) -> StoreState {
        self.store_state.read().clone()
    }

    pub(crate) fn set_completeness(&self, completeness: Completeness) {
        self.store_state.write().completeness = completeness;
    }

    /// Writes a batch that replaces the whole state, and publishes the new state.
    pub(crate) fn exchange(
        &self,
        stored: Stored,
        batch: &Batch,
        durability: Durability,
    ) -> Result<(), Fatal> {
        let mut counts = self.counts.lock();
        let mut shown = self.shown.write();
        self.engine.write(batch, durability).map_err(fatal)?;
        self.show(stored, &mut counts, &mut shown);
        self.doubtful.store(false, Ordering::Relaxed);
        *self.tried_from.lock() = None;
        Ok(())
    }

    /// Reloads the state after a failed write. If that fails too, marks the store as incomplete.
    pub(crate) fn look_again(&self) {
        let mut counts = self.counts.lock();
        self.doubtful.store(true, Ordering::Relaxed);
        if self.settle(&mut counts).is_err() {
            self.show(Stored::arriving(), &mut counts, &mut self.shown.write());
        }
    }

    /// Publishes a freshly loaded state to readers.
    fn show(
        &self,
        stored: Stored,
        counts: &mut BTreeMap<CollectionId, CollectionCounts>,
        shown: &mut ShownState,
    ) {
        self.recent_sessions.forget();
        *counts = stored.counts;
        *shown = ShownState::of(Arc::new(stored.catalog));
        *self.store_state.write() = stored.store_state;
        self.note_server_data();
    }

    /// Writes the outcome of a step and makes it visible.
    fn publish(&self, outcome: StepOutcome, after: StoreState) -> Result<(), Fatal> {
        match outcome.catalog {
            None => {
                self.write(&outcome.batch, outcome.sessions)?;
                *self.store_state.write() = after;
            }
            Some(changed) if outcome.batch.bytes() > BATCH_BYTES_MAX => {
                let before = self.engine.snapshot();
                self.shown.write().before = Some(before);
                self.write(&outcome.batch, outcome.sessions)?;
                let mut shown = self.shown.write();
                *shown = ShownState::of(changed);
                *self.store_state.write() = after;
            }
            Some(changed) => {
                let mut shown = self.shown.write();
                self.write(&outcome.batch, outcome.sessions)?;
                shown.catalog = changed;
                *self.store_state.write() = after;
            }
        }
        Ok(())
    }

    /// Writes a batch and updates the session cache, before the new applied position becomes
    /// visible.
    fn write(&self, batch: &Batch, sessions: WrittenSessions) -> Result<(), Fatal> {
        if let Err(error) = self.engine.write(batch, Durability::Unsynced) {
            self.recent_sessions.forget();
            self.doubtful.store(true, Ordering::Relaxed);
            return Err(fatal(error));
        }
        self.recent_sessions.note(sessions);
        self.written_bytes.fetch_add(batch.bytes() as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Advances the applied position over `entries`, applying or skipping their effects.
    fn advance(&self, entries: &[Entry], manner: Manner) -> Result<(), Fatal> {
        let mut counts = self.counts.lock();
        let first = *self.tried_from.lock().get_or_insert(self.applied().index);
        self.settle(&mut counts)?;
        let store_state = self.store_state();
        if store_state.completeness != Completeness::Whole {
            // Until the log is reset to follow the installed snapshot, a restart would discard
            // these entries.
            return Err(stopped("cannot apply entries: the installed snapshot is not active yet".to_owned()));
        }
        if store_state.no_data && manner == Manner::CarryOut {
            return Err(stopped(
                "cannot apply entries: earlier effects were skipped, so an initial sync is \
                 required".to_owned(),
            ));
        }
        let position = store_state.applied.index;
        // Entries are repeated only after a failure. Skip those that already took effect.
        let done = |entry: &&Entry| entry.index > first && entry.index <= position;
        let skipped = entries.iter().take_while(done).count();
        let left = &entries[skipped..];
        let payloads = self.decode(left, manner, position)?;
        let mut written = 0;
        while let Some(left @ [_, ..]) = left.get(written..) {
            let payloads = &payloads[written..];
            written += self.write_first(left, payloads, manner, &mut counts)?;
        }
        *self.tried_from.lock() = None;
        Ok(())
    }

    /// Decodes the entries that follow `position`. Entries with nothing to apply yield empty
    /// effects.
    fn decode(
        &self,
        entries: &[Entry],
        manner: Manner,
        mut position: LogIndex,
    ) -> Result<Vec<Effects>, Fatal> {
        let mut payloads = Vec::with_capacity(entries.len());
        for entry in entries {
            if entry.index != position.next() {
                let (next, last) = (entry.index, position);
                return Err(stopped(format!("entry {next} does not follow entry {last}")));
            }
            position = entry.index;
            payloads.push(match (entry.kind, manner) {
                (EntryKind::Effects, Manner::CarryOut) => match self.proposed.take(entry) {
                    Some(effects) => effects,
                    None => Effects::decode(&entry.payload)
                        .map_err(|why| stopped(format!("entry {}: {why}", entry.index)))?,
                },
                _ => Effects::default(),
            });
        }
        Ok(payloads)
    }

    /// Applies and publishes as many leading entries as fit one batch. Returns their number.
    fn write_first(
        &self,
        entries: &[Entry],
        payloads: &[Effects],
        manner: Manner,
        counts: &mut BTreeMap<CollectionId, CollectionCounts>,
    ) -> Result<usize, Fatal> {
        let mut after = self.store_state();
        let (known, had_no_data) = (after.configuration.clone(), after.no_data);
        let bytes = payload_bytes(entries).saturating_add(after.published_by(payloads.first()));
        let catalog = self.catalog();
        let shown = self.as_shown(self.live_keys(), &catalog);
        let step = Step::new(shown.as_ref(), Arc::clone(&catalog), counts, bytes);
        let mut step = step.over(&*self.engine).knowing(&self.recent_sessions);
        let (mut written, mut is_apart) = (0, false);
        for (entry, content) in entries.iter().zip(payloads) {
            // A commit reads its staged parts from the engine, so they must be written first.
            let reads_staged = content.published_parts().is_some() && written > 0;
            // A named snapshot entry needs its own batch: it captures stored data, and later writes
            // go to other layers.
            let is_between = written > 0 && (is_apart || content.changes_states());
            if reads_staged || is_between || step.bytes() > BATCH_BYTES_MAX {
                break;
            }
            is_apart = content.changes_states();
            step.stand_apart(is_apart);
            after.follow(entry, manner);
            step.enter(EntryOrigin { term: entry.term, wall_millis: content.wall_millis });
            step.carry_out(entry, content, &mut after.staged).map_err(|error| {
                let Fatal { reason, kind } = fatal(error);
                Fatal { reason: format!("entry {}: {reason}", entry.index), kind }
            })?;
            written += 1;
        }
        if after.configuration != known {
            step.set_configuration(after.configuration.clone());
        }
        if after.no_data && !had_no_data {
            step.leave_out();
        }
        let merged =
            is_apart.then(|| step.merge_layers(&*self.unpacked(self.live_keys(), &catalog)));
        let merged = merged.transpose().map_err(fatal)?;
        let mut outcome = step.finish(after.applied);
        let layers_before = catalog.layers();
        let layers_after = outcome.catalog.as_ref().unwrap_or(&catalog).layers();
        if layers_before.is_some() || layers_after.is_some() {
            let layers = (layers_before, layers_after);
            let batch = std::mem::take(&mut outcome.batch);
            let placed = place(batch, layers, (&*self.engine, is_apart));
            outcome.batch = placed.map_err(fatal)?;
        }
        if let Some(merged) = merged {
            outcome.batch.append(&merged);
        }
        let packed = outcome.catalog.as_ref().unwrap_or(&catalog).packed_layers();
        if !packed.is_empty() {
            let batch = std::mem::take(&mut outcome.batch);
            outcome.batch = pack(batch, packed, &*self.engine).map_err(fatal)?;
        }
        let changed_counts = std::mem::take(&mut outcome.counts);
        let changes_server_data = outcome.changes_server_data;
        self.publish(outcome, after)?;
        if changes_server_data {
            self.note_server_data();
        }
        for (collection, changed) in changed_counts {
            match changed {
                Some(changed) => counts.insert(collection, changed),
                None => counts.remove(&collection),
            };
        }
        Ok(written)
    }

    /// Reloads the state if a write failed, so that a retried entry is not counted twice.
    fn settle(&self, counts: &mut BTreeMap<CollectionId, CollectionCounts>) -> Result<(), Fatal> {
        if self.doubtful.load(Ordering::Relaxed) {
            let mut shown = self.shown.write();
            let stored = Stored::load(self.engine.as_ref()).map_err(|error| match error {
                OpenError::Engine(error) => fatal(error),
                other => stopped(other.to_string()),
            })?;
            self.show(stored, counts, &mut shown);
            self.doubtful.store(false, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Whether the effects of entries are applied or skipped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Manner {
    CarryOut,
    LeaveOut,
}

/// Returns the total payload size of the entries.
fn payload_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.payload.len()).fold(0, usize::saturating_add)
}

impl StoreState {
    /// Returns the size of the staged transaction parts that this entry commits.
    fn published_by(&self, content: Option<&Effects>) -> usize {
        let publishes = content.is_some_and(|content| content.published_parts().is_some());
        self.staged.filter(|_| publishes).map_or(0, |staged| staged.bytes)
    }

    /// Updates the applied position and the configuration for an entry.
    fn follow(&mut self, entry: &Entry, manner: Manner) {
        match entry.kind {
            EntryKind::Effects => self.no_data |= manner == Manner::LeaveOut,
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

    fn staged_bytes(&self) -> usize {
        self.store_state.read().staged.map_or(0, |staged| staged.bytes)
    }

    fn weight(&self, entries: &[Entry]) -> usize {
        let staged = self.staged_bytes();
        let publishes = |entry: &Entry| {
            entry.kind == EntryKind::Effects
                && Effects::decode(&entry.payload)
                    .is_ok_and(|content| content.published_parts().is_some())
        };
        // Any parts not staged yet are among `entries`, and so already counted.
        let more = if staged > 0 && entries.iter().any(publishes) { staged } else { 0 };
        payload_bytes(entries).saturating_add(more)
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        self.advance(entries, Manner::CarryOut)
    }

    fn pass(&self, entries: &[Entry]) -> Result<(), Fatal> {
        self.advance(entries, Manner::LeaveOut)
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
        Ok(Box::new(self.start_export_of_position()?))
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        self.start_install()
    }

    fn install_chunk(&self, chunk: &[u8]) -> Result<(), Fatal> {
        self.take_chunk(chunk)
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        self.end_install()
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        self.put_to_use()
    }
}

pub(crate) fn stopped(reason: String) -> Fatal {
    Fatal::retryable(reason)
}

pub(crate) fn fatal(error: EngineError) -> Fatal {
    let kind = match error {
        EngineError::NoSpace(_) => FatalKind::NoSpace,
        EngineError::Corruption(_) => FatalKind::Corruption,
        EngineError::InUse(_) | EngineError::Io(_) => FatalKind::Retryable,
    };
    Fatal { reason: error.to_string(), kind }
}
