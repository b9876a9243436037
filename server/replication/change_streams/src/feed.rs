//! Shared log reader and entry cache for change streams.
//!
//! Recent entries are decoded once and cached for all streams; a stream that lags further behind
//! reads the log directly. Nothing is read while no stream is open, and the write path is not
//! involved.
//!
//! ```text
//! applied ─► follow: reads each entry once ─► watchers: affected scopes ─wake─► streams ─► read: cache hit
//! ```

#[cfg(test)]
mod tests;

use crate::change::LoggedChange;
use crate::images::EventImages;
use crate::options::StreamOptions;
use crate::scope::StreamScope;
use crate::watchers::{WatchRegistration, Watchers};
use parking_lot::Mutex;
use quire_bson::DocBuf;
use quire_documents::{Effect, Effects};
use quire_errors::{Code, CommandError, Result};
use quire_groups::RaftGroup;
use quire_log::{AppliedPosition, Entry, EntryKind, LogError, LogStore, Timestamp};
use quire_oplog::oplog_view::effects_of;
use quire_query::abort::AbortShield;
use quire_tasks::Next;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// Maximum bytes per log read, unless a single entry is larger.
const READ_BYTES: usize = 256 << 10;

/// Capacity of the entry cache. The newest entry is cached even if it exceeds this.
const RECENT_BYTES_MAX: usize = 16 << 20;

/// Maximum size of a cached change event, and the size charged per cached change. Each stream
/// rebuilds larger events, which costs little more than a copy.
const RECENT_EVENT_BYTES: usize = 2 << 10;

/// Maximum number of cached entries returned by one read.
const CACHED_BATCH_MAX: usize = 64;

/// Pause between batches of stream wake-ups.
const PAUSE: Duration = Duration::from_millis(1);

/// How many entries to examine for the log's first timestamp. The empty entry that starts a Raft
/// term may have none.
const FIRST_ENTRIES: u64 = 8;

/// A decoded log entry, shared by change streams.
pub(crate) struct WatchedEntry {
    pub(crate) index: u64,
    pub(crate) time: Timestamp,
    pub(crate) bytes: usize,
    content: Effects,
    /// Cached change events for streams with default options, one per change. Large events are
    /// omitted.
    plain: Box<[OnceLock<DocBuf>]>,
}

impl WatchedEntry {
    fn read(entry: &Entry) -> Result<WatchedEntry> {
        let content = match entry.kind {
            EntryKind::Effects => effects_of(entry)?,
            EntryKind::TermStart | EntryKind::Configuration => Effects::default(),
        };
        let plain = content.effects.iter().map(|_| OnceLock::new()).collect();
        let (index, time, bytes) = (entry.index.0, entry.timestamp, entry.payload.len());
        Ok(WatchedEntry { index, time, bytes, content, plain })
    }

    /// Returns the number of row and catalog changes in the log entry, each of which may produce an
    /// event.
    pub(crate) fn len(&self) -> usize {
        self.content.effects.len()
    }

    /// Returns whether the log entry is one part of a large transaction that was split over several
    /// entries, and which may never commit.
    pub(crate) fn is_part(&self) -> bool {
        self.content.part().is_some()
    }

    /// If this entry commits a multi-entry transaction, returns how many preceding entries belong
    /// to the transaction.
    pub(crate) fn parts(&self) -> Option<u64> {
        self.content.published_parts().map(u64::from).filter(|parts| *parts > 0)
    }

    pub(crate) fn change(&self, position: usize) -> Option<LoggedChange<'_>> {
        LoggedChange::at(position, &self.content, self.time)
    }

    /// Returns the change stream scopes (collection, database, cluster) that the log entry affects,
    /// possibly with duplicates.
    fn scopes(&self) -> impl Iterator<Item = StreamScope> {
        // In a transaction that spans several log entries, only the commit entry wakes change
        // streams. It lists all affected collections.
        let content = (!self.is_part()).then_some(&self.content);
        let names = content.into_iter().flat_map(|content| content.names.collections());
        let known = names.map(|known| &known.namespace);
        let effects = content.into_iter().flat_map(|content| &content.effects);
        let new = effects.filter_map(|effect| match effect {
            Effect::CreateCollection { namespace, .. } => Some(namespace),
            Effect::RenameCollection { to, .. } => Some(to),
            _ => None,
        });
        known.chain(new).flat_map(StreamScope::containing)
    }

    /// Returns the event for the change at `position` with default options, using the cache.
    pub(crate) fn plain_event(&self, position: usize, change: &LoggedChange<'_>) -> DocBuf {
        let cache = self.plain.get(position);
        if let Some(event) = cache.and_then(OnceLock::get) {
            return event.clone();
        }
        let event = change.document(&StreamOptions::default(), &EventImages::default());
        if let Some(cache) = cache.filter(|_| event.as_bytes().len() <= RECENT_EVENT_BYTES) {
            // A concurrent caller may already have stored the same event.
            let _ = cache.set(event.clone());
        }
        event
    }

    /// Returns the size charged to the entry cache.
    fn weight(&self) -> usize {
        self.bytes.saturating_add(self.len().saturating_mul(RECENT_EVENT_BYTES))
    }
}

/// Reads and caches log entries on behalf of all change streams.
pub struct ChangeFeed {
    log: Arc<dyn LogStore>,
    recent: Mutex<RecentEntries>,
    /// Cache for the log entries of large transactions, which are reread after the commit.
    parts: Mutex<RecentEntries>,
    watchers: Arc<Watchers>,
}

/// A cache of consecutive log entries.
#[derive(Default)]
struct RecentEntries {
    entries: VecDeque<Arc<WatchedEntry>>,
    bytes: usize,
}

impl ChangeFeed {
    pub fn new(log: Arc<dyn LogStore>) -> ChangeFeed {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let processors = u32::try_from(processors).unwrap_or(u32::MAX);
        ChangeFeed {
            log,
            recent: Mutex::default(),
            parts: Mutex::default(),
            watchers: Arc::new(Watchers::new(processors)),
        }
    }

    pub fn open_streams(&self) -> usize {
        self.watchers.count()
    }

    pub(crate) fn watch(&self, scope: &StreamScope) -> WatchRegistration {
        WatchRegistration::begin(&self.watchers, scope)
    }

    /// Runs one round of the background task that scans newly applied entries and wakes the affected
    /// streams.
    pub fn follow(&self, group: &RaftGroup) -> Next {
        if !self.watchers.has_streams() {
            self.release_if_idle();
            let watchers = self.watchers.clone();
            return Next::on(async move { watchers.first().await });
        }

        let signal = group.sequencer.applied_signal().clone();
        let generation = signal.generation();
        let applied = group.replica().applied().index.0;
        let unread = self.watchers.begin(applied);
        if let Some(first) = unread {
            self.scan_entries(first, applied);
        }

        if self.watchers.wake_due(Instant::now()) {
            Next::After(PAUSE)
        } else if unread.is_some() {
            Next::NOW
        } else {
            Next::on(async move { signal.changed_since(generation).await })
        }
    }

    /// Clears the caches, except one that is being filled, so that the caller never waits for the disk.
    pub fn try_clear_caches(&self) {
        for cache in [&self.recent, &self.parts] {
            // The entries are freed outside the lock.
            let _evicted = cache.try_lock().map(|mut entries| std::mem::take(&mut *entries));
        }
    }

    /// Clears the caches if no stream is open.
    fn release_if_idle(&self) {
        if !self.watchers.has_streams() {
            for cache in [&self.recent, &self.parts] {
                *cache.lock() = RecentEntries::default();
            }
        }
    }

    /// Reads one batch of log entries from index `next`, and records which collections and
    /// databases they affect.
    fn scan_entries(&self, next: u64, applied: u64) {
        let entries = self.read(next, applied).unwrap_or_default();
        let Some(last) = entries.back() else {
            // The log was truncated or replaced by a Raft snapshot. Streams that missed entries
            // will fail.
            self.watchers.skip(applied + 1);
            return;
        };
        let touched = entries.iter().flat_map(|entry| {
            let index = entry.index;
            entry.scopes().map(move |scope| (index, scope))
        });
        self.watchers.note(last.index + 1, &touched.collect::<Vec<_>>());
    }

    /// Returns one batch of entries in `next..=through`.
    pub(crate) fn read(&self, next: u64, through: u64) -> Result<VecDeque<Arc<WatchedEntry>>> {
        self.read_shared(&self.recent, next, through)
    }

    /// Reads the log entries of a committed multi-entry transaction. Uses a separate cache, so that
    /// they do not evict recent entries.
    pub(crate) fn read_parts(
        &self,
        next: u64,
        through: u64,
    ) -> Result<VecDeque<Arc<WatchedEntry>>> {
        self.read_shared(&self.parts, next, through)
    }

    fn read_shared(
        &self,
        recent: &Mutex<RecentEntries>,
        next: u64,
        through: u64,
    ) -> Result<VecDeque<Arc<WatchedEntry>>> {
        let mut recent = recent.lock();
        let end = recent.entries.back().map_or(next, |last| last.index + 1);
        let first = recent.entries.front().map_or(next, |first| first.index);
        if next < first {
            drop(recent);
            return self.read_log(next, through);
        }
        if next >= end {
            // Read the log while holding the cache's lock, because any stream that is waiting for
            // the lock needs these same entries. Decoding must therefore not wait for a CPU.
            let _shield = AbortShield::raise();
            let read = self.read_log(next, through)?;
            recent.extend(next == end, &read);
            return Ok(read);
        }
        let known = recent.entries.iter().skip((next - first) as usize);
        let known = known.take_while(|entry| entry.index <= through).take(CACHED_BATCH_MAX);
        Ok(known.cloned().collect())
    }

    fn read_log(&self, next: u64, through: u64) -> Result<VecDeque<Arc<WatchedEntry>>> {
        let entries = match self.log.read(next..=through, READ_BYTES) {
            Err(LogError::Compacted(_)) => return Err(log_truncated()),
            // The log can lag behind the data just after a Raft snapshot is installed.
            Ok(entries) if entries.is_empty() && next <= through => return Err(log_truncated()),
            entries => entries.map_err(unreadable)?,
        };
        entries.iter().map(|entry| WatchedEntry::read(entry).map(Arc::new)).collect()
    }

    /// Returns the index of the first entry at or after `time`. Fails with
    /// `ChangeStreamHistoryLost` if relevant entries may have been truncated.
    pub(crate) fn seek(&self, time: Timestamp, applied: AppliedPosition) -> Result<u64> {
        let found = self.log.first_since(time).map_err(unreadable)?;
        // Check the log's retained range after the search, to detect a truncation during the
        // search.
        if time < self.retained_since(applied)? {
            return Err(history_lost());
        }
        // Never return a position past the first unapplied entry, since unapplied entries may still
        // be overwritten.
        Ok(found.min(applied.index.next()).0)
    }

    /// Returns the earliest timestamp from which the log is complete.
    fn retained_since(&self, applied: AppliedPosition) -> Result<Timestamp> {
        loop {
            let first = self.log.first_index().0;
            if first <= 1 {
                return Ok(Timestamp::ZERO);
            }
            match self.log.read(first..=first.saturating_add(FIRST_ENTRIES), READ_BYTES) {
                Err(LogError::Compacted(_)) => {}
                Err(error) => return Err(unreadable(error)),
                Ok(oldest) => {
                    let oldest = oldest.iter().find(|entry| entry.timestamp.seconds() > 0);
                    return oldest.map_or(Ok(applied.timestamp.next()), complete_since);
                }
            }
        }
    }
}

impl RecentEntries {
    /// Adds log entries to the cache, clearing it first unless they directly follow the cached
    /// ones.
    fn extend(&mut self, follow: bool, read: &VecDeque<Arc<WatchedEntry>>) {
        if read.is_empty() {
            return;
        }
        if !follow {
            *self = RecentEntries::default();
        }
        for entry in read {
            self.bytes = self.bytes.saturating_add(entry.weight());
            self.entries.push_back(entry.clone());
        }
        // Never evict the newest entry: every stream is about to read it.
        while self.bytes > RECENT_BYTES_MAX
            && self.entries.len() > 1
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes = self.bytes.saturating_sub(oldest.weight());
        }
    }
}

/// Returns the resumable error for a stream whose next entry was truncated. The driver can resume
/// on a member that still has it.
fn log_truncated() -> CommandError {
    CommandError::new(
        Code::RetryChangeStream,
        "the oplog was truncated or replaced by a snapshot while a change stream was reading it",
    )
}

/// Returns the timestamp from which the history is complete. `first` is the oldest retained log
/// entry.
fn complete_since(first: &Entry) -> Result<Timestamp> {
    let entry = WatchedEntry::read(first)?;
    Ok(match entry.content.part() {
        // The transaction's earlier entries were truncated from the log.
        Some(part) if part.effects_before > 0 => part.commit.next(),
        _ if entry.parts().is_some() => entry.time.next(),
        _ => entry.time,
    })
}

pub(crate) fn history_lost() -> CommandError {
    CommandError::new(
        Code::ChangeStreamHistoryLost,
        "Resume of change stream was not possible, as the resume point may no longer be in the oplog.",
    )
}

fn unreadable(error: LogError) -> CommandError {
    match error {
        LogError::Compacted(_) => history_lost(),
        LogError::Corruption(_) => {
            CommandError::new(Code::DataCorruptionDetected, error.to_string())
        }
        other => CommandError::internal(other.to_string()),
    }
}
