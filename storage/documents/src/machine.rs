//! The state machine: applies entries and hands out views.
//!
//! Owns what is visible when. Rows, index entries, counts, catalogue and position of an entry become
//! durable and visible in one engine batch, with those of the entries beside it. When the catalogue changes, batch and catalogue are
//! exchanged under a lock that views are taken under too, so no reader ever combines an old
//! catalogue with newer keys or the other way round. A batch that takes long is written outside of it, while
//! readers get the state before it.
//!
//! A transaction that takes several entries is one batch too, which is how it takes effect at once. That batch
//! is as large as the transaction may be (`execution/open_transaction`), and so is the memory that every
//! member needs for it: three times that, with the engine's own copies. It takes about a second for a few hundred
//! megabytes. Readers do not wait for it, and heartbeats go on (`consensus/keepalive`), as long as
//! [`StateMachine::weight`] says that it may take.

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

/// What one batch writes, but for the entry that fills it. An update of a few bytes writes its whole
/// document, so the length of entries does not tell how much they write.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// The replicated documents.
pub struct Documents {
    engine: Arc<dyn Engine>,
    shown: RwLock<ShownState>,
    store_state: RwLock<StoreState>,
    /// Held while applying; equal to what the engine holds.
    counts: Mutex<BTreeMap<CollectionId, CollectionCounts>>,
    /// The copy that is coming in.
    arrival: Mutex<Option<InstalledSoFar>>,
    /// Grows with each change of what `admin` keeps for the server, and of the catalogue.
    server_data_version: AtomicU64,
    written_bytes: AtomicU64,
    /// Set when a write has failed: it may have taken effect all the same.
    doubtful: AtomicBool,
    /// The position from which entries are tried again, while they fail.
    tried_from: Mutex<Option<LogIndex>>,
    proposed: ProposedEffects,
    recent_packs: Arc<RecentPacks>,
    recent_sessions: RecentSessions,
}

/// What readers get.
struct ShownState {
    catalog: Arc<Catalog>,
    /// The state that goes with it, while a batch is written that changes the catalogue and takes long;
    /// otherwise the engine has it.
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
    /// Opens the store in `engine`, whose spaces are those of [`KeySpace::ALL`]. An empty engine
    /// becomes an empty store.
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

    /// An entry with this time and payload is on its way into the log. When it comes back from there, its
    /// effects need not be read.
    pub fn keep_proposed(&self, timestamp: Timestamp, payload: Bytes, effects: Effects) {
        self.proposed.keep(timestamp, payload, effects);
    }

    /// The state as it is now, unchanged by what is applied later.
    pub fn view(&self) -> ReadView {
        let shown = self.shown.read();
        // while the lock is held no batch that changes the catalogue can be written
        let reader = shown.before.as_ref().map_or_else(|| self.engine.snapshot(), Arc::clone);
        let reader = self.as_shown(StoredKeys::Still(reader), &shown.catalog);
        ReadView::new(reader, Arc::clone(&shown.catalog))
    }

    /// The state as it is at each call: cheaper than a snapshot for a single lookup, and what a
    /// sequencer checks constraints against. Two calls may see different states, and the catalogue
    /// is that of now.
    pub fn live(&self) -> ReadView {
        let catalog = self.catalog();
        ReadView::new(self.as_shown(self.live_keys(), &catalog), catalog)
    }

    fn live_keys(&self) -> StoredKeys {
        StoredKeys::Live(Arc::clone(&self.engine))
    }

    /// The state in the engine as collections show it.
    fn as_shown(&self, stored: StoredKeys, catalog: &Catalog) -> Arc<dyn Read> {
        let reader = self.unpacked(stored, catalog);
        match catalog.layers() {
            Some(layers) => Arc::new(LayeredReader::new(reader, Arc::clone(layers))),
            None => reader,
        }
    }

    /// The keys of each layer, with time series packs expanded.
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

    /// What a short look at the catalogue finds, which nobody else has to know of. It must not ask for more
    /// here: another catalogue waits until it is over.
    pub fn look_in_catalog<T>(&self, look: impl FnOnce(&Catalog) -> T) -> T {
        look(&self.shown.read().catalog)
    }

    /// The beginning of what is recorded of a session, as it is now.
    pub fn session_header(
        &self,
        session: &SessionKey,
    ) -> Result<Option<SessionHeader>, EngineError> {
        match self.recent_sessions.header(session) {
            Some(known) => Ok(Some(known)),
            None => self.live().session_header(session),
        }
    }

    /// Grows with each change of the collections `admin.system.…`, where users and their roles are, and
    /// of the catalogue. Whoever keeps what he made of them asks it before he reads them: while it stays,
    /// they are as they were.
    pub fn server_data_version(&self) -> u64 {
        self.server_data_version.load(Ordering::Acquire)
    }

    /// To be called when the change can be read, and not before.
    fn note_server_data(&self) {
        self.server_data_version.fetch_add(1, Ordering::Release);
    }

    /// Gives back the disk space that a collection and its indexes do not need any more.
    pub fn compact(&self, collection: &Collection) -> Result<(), EngineError> {
        for layer in collection.all_layers() {
            self.engine.compact(layer.space(), key_range(&layer.range()))?;
        }
        Ok(())
    }

    /// Where keys of an id lie.
    fn layers_behind(&self, own: KeyLayer) -> Vec<KeyLayer> {
        self.look_in_catalog(|catalog| match catalog.layers() {
            Some(layers) => layers.behind(own),
            None => vec![own],
        })
    }

    /// The bytes that applied entries have written to the engine since startup.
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

    /// Writes a batch that puts another state in the place of this one, and shows that state.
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

    /// Shows what a write that failed has left. Should that remain unknown, nothing here counts.
    pub(crate) fn look_again(&self) {
        let mut counts = self.counts.lock();
        self.doubtful.store(true, Ordering::Relaxed);
        if self.settle(&mut counts).is_err() {
            self.show(Stored::arriving(), &mut counts, &mut self.shown.write());
        }
    }

    /// What was loaded is what everybody sees from now on.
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

    /// What it writes of sessions is known before anybody sees that it is applied.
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

    /// Moves the position over entries, and does with their effects what is said.
    fn advance(&self, entries: &[Entry], manner: Manner) -> Result<(), Fatal> {
        let mut counts = self.counts.lock();
        let first = *self.tried_from.lock().get_or_insert(self.applied().index);
        self.settle(&mut counts)?;
        let store_state = self.store_state();
        if store_state.completeness != Completeness::Whole {
            // Before the log begins behind a copy, a restart would drop these entries from it.
            return Err(stopped("its state is a copy that is not in use yet".to_owned()));
        }
        if store_state.no_data && manner == Manner::CarryOut {
            return Err(stopped(
                "effects were left out of its state, which needs a copy".to_owned(),
            ));
        }
        let position = store_state.applied.index;
        // Entries are repeated after failures only; then those that took effect are left out.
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

    /// Reads entries that follow a position. Those without effects to carry out have none.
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

    /// Carries out the first of these entries, as many as one batch takes, and shows what came of them.
    /// Gives how many that were.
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
            // What waits is carried out from the store, so it has to be there.
            let reads_staged = content.published_parts().is_some() && written > 0;
            // What is saved has to be there too, and whatever follows is written in other layers.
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

    /// Finds out what a failed write has left. Without this a repeated entry would be counted twice.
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

/// What becomes of the effects of entries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Manner {
    CarryOut,
    LeaveOut,
}

/// What entries weigh together.
fn payload_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.payload.len()).fold(0, usize::saturating_add)
}

impl StoreState {
    /// The bytes that wait for an entry with this content.
    fn published_by(&self, content: Option<&Effects>) -> usize {
        let publishes = content.is_some_and(|content| content.published_parts().is_some());
        self.staged.filter(|_| publishes).map_or(0, |staged| staged.bytes)
    }

    /// Moves along with an entry.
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
        // Whatever else takes effect with an entry is among these entries itself.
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
