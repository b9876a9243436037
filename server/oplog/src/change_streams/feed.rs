//! The log, read once for all who watch.
//!
//! Owns the newest entries in the form in which streams tell of them: the first stream that comes to an
//! entry reads it, and the others find it here. Who is further behind reads the log for himself until he
//! has caught up. Nothing is read where nobody watches, and no writer comes by.
//!
//! ```text
//! applied ─► follow: reads each entry once ─► watchers: whom it concerns ─call─► streams ─► read: finds it here
//! ```

#[cfg(test)]
mod tests;

use super::change::LoggedChange;
use super::images::EventImages;
use super::options::StreamOptions;
use super::scope::StreamScope;
use super::watchers::{Watchers, Watching};
use crate::oplog_view::effects_of;
use parking_lot::Mutex;
use quire_bson::DocBuf;
use quire_documents::{Effect, Effects};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::yield_now;
use quire_groups::RaftGroup;
use quire_log::{AppliedPosition, Entry, EntryKind, LogError, LogStore, Timestamp};
use quire_request::host::Host;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// Bytes of entries that are read at once, unless one alone takes more.
const READ_BYTES: usize = 256 << 10;

/// Bytes of entries that are kept for others, unless the newest alone takes more.
const RECENT_BYTES_MAX: usize = 16 << 20;

/// What a change counts among them besides its own bytes. Its event is kept as well if it takes no more, as
/// most do. To make a long one takes hardly longer than to copy it, and it can be far longer than what the
/// log has of it.
const RECENT_EVENT_BYTES: usize = 2 << 10;

/// Entries that a stream takes at once of those that are kept.
const TAKEN_MAX: usize = 64;

/// Between calls of streams that are called one after the other.
const PAUSE: Duration = Duration::from_millis(1);

/// Where the first time of a log is looked for: the start of a term has none.
const FIRST_ENTRIES: u64 = 8;

/// An entry of the log.
pub(super) struct WatchedEntry {
    pub(super) index: u64,
    pub(super) time: Timestamp,
    pub(super) bytes: usize,
    content: Effects,
    /// The short ones of its events as most streams want them, each made for the first one that comes to it.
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

    /// How many places it has at which there may be a change.
    pub(super) fn len(&self) -> usize {
        self.content.effects.len()
    }

    /// Whether it waits for the commit of its transaction, which may never have come.
    pub(super) fn is_part(&self) -> bool {
        self.content.part().is_some()
    }

    /// How many parts right before it take effect with it.
    pub(super) fn parts(&self) -> Option<u64> {
        self.content.published_parts().map(u64::from).filter(|parts| *parts > 0)
    }

    pub(super) fn change(&self, position: usize) -> Option<LoggedChange<'_>> {
        LoggedChange::at(position, &self.content, self.time)
    }

    /// Whom it concerns; some perhaps more than once.
    fn scopes(&self) -> impl Iterator<Item = StreamScope> {
        // A part concerns nobody before its transaction commits, by an entry with the same names.
        let content = Some(&self.content).filter(|_| !self.is_part());
        let names = content.into_iter().flat_map(|content| &content.names.collections);
        let known = names.map(|known| &known.namespace);
        let effects = content.into_iter().flat_map(|content| &content.effects);
        let new = effects.filter_map(|effect| match effect {
            Effect::CreateCollection { namespace, .. } => Some(namespace),
            Effect::RenameCollection { to, .. } => Some(to),
            _ => None,
        });
        known.chain(new).flat_map(StreamScope::around)
    }

    /// The event of a change that stands there, for a stream without wishes.
    pub(super) fn plain_event(&self, position: usize, change: &LoggedChange<'_>) -> DocBuf {
        let kept = self.plain.get(position);
        if let Some(event) = kept.and_then(OnceLock::get) {
            return event.clone();
        }
        let event = change.document(&StreamOptions::default(), &EventImages::default());
        if let Some(kept) = kept.filter(|_| event.as_bytes().len() <= RECENT_EVENT_BYTES) {
            // Whoever was quicker has made the same.
            let _ = kept.set(event.clone());
        }
        event
    }

    /// What it takes to keep it.
    fn weight(&self) -> usize {
        self.bytes.saturating_add(self.len().saturating_mul(RECENT_EVENT_BYTES))
    }
}

/// The log as streams read it.
pub struct ChangeFeed {
    log: Arc<dyn LogStore>,
    recent: Mutex<RecentEntries>,
    /// Parts of a transaction that are read once more, now that it has committed.
    parts: Mutex<RecentEntries>,
    watchers: Arc<Watchers>,
}

/// Entries side by side.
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

    pub(super) fn watch(&self, scope: &StreamScope) -> Watching {
        Watching::begin(&self.watchers, scope)
    }

    /// Looks through what is applied, for those who watch. Ends with the server.
    pub async fn follow(&self, group: &RaftGroup, host: &dyn Host) {
        let signal = group.sequencer.applied_signal();
        loop {
            self.let_go();
            self.watchers.first().await;
            let generation = signal.generation();
            let applied = group.replica().applied().index.0;
            let next = self.watchers.begin(applied);
            if let Some(next) = next {
                self.look_through(next, applied);
            }
            if self.watchers.call(Instant::now()) {
                host.sleep(PAUSE).await;
            } else if next.is_some() {
                yield_now().await;
            } else {
                signal.changed_since(generation).await;
            }
        }
    }

    /// Keeps nothing for others where nobody watches.
    fn let_go(&self) {
        if !self.watchers.are_there() {
            for kept in [&self.recent, &self.parts] {
                *kept.lock() = RecentEntries::default();
            }
        }
    }

    /// Looks through some entries, the first of which is `next`.
    fn look_through(&self, next: u64, applied: u64) {
        let entries = self.read(next, applied).unwrap_or_default();
        let Some(last) = entries.back() else {
            // The log was cut, or replaced by a copy. Streams that miss something get an error.
            self.watchers.skip(applied + 1);
            return;
        };
        let touched = entries.iter().flat_map(|entry| {
            let index = entry.index;
            entry.scopes().map(move |scope| (index, scope))
        });
        self.watchers.note(last.index + 1, &touched.collect::<Vec<_>>());
    }

    /// Entries from `next` on, as many as should be read at once; none behind `through`.
    pub(super) fn read(&self, next: u64, through: u64) -> Result<VecDeque<Arc<WatchedEntry>>> {
        self.read_shared(&self.recent, next, through)
    }

    /// The same for parts of a transaction, while others go on with what is new.
    pub(super) fn read_parts(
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
        let behind = recent.entries.back().map_or(next, |last| last.index + 1);
        let first = recent.entries.front().map_or(next, |first| first.index);
        if next < first {
            drop(recent);
            return self.read_log(next, through);
        }
        if next >= behind {
            // Others who wait meanwhile wait for these very entries.
            let read = self.read_log(next, through)?;
            recent.extend(next == behind, &read);
            return Ok(read);
        }
        let known = recent.entries.iter().skip((next - first) as usize);
        let known = known.take_while(|entry| entry.index <= through).take(TAKEN_MAX);
        Ok(known.cloned().collect())
    }

    fn read_log(&self, next: u64, through: u64) -> Result<VecDeque<Arc<WatchedEntry>>> {
        let entries = match self.log.read(next..=through, READ_BYTES) {
            Err(LogError::Compacted(_)) => return Err(taken_away()),
            // A copy of the state has arrived, and the log does not begin behind it yet.
            Ok(entries) if entries.is_empty() && next <= through => return Err(taken_away()),
            entries => entries.map_err(unreadable)?,
        };
        entries.iter().map(|entry| WatchedEntry::read(entry).map(Arc::new)).collect()
    }

    /// The entry with which a stream begins that wants to know what happened from `time` on. Fails when
    /// some of it may be forgotten.
    pub(super) fn seek(&self, time: Timestamp, applied: AppliedPosition) -> Result<u64> {
        let found = self.log.first_since(time).map_err(unreadable)?;
        // Looked at afterwards, so that nothing was cut off in between.
        if time < self.kept_since(applied)? {
            return Err(forgotten());
        }
        // What is not applied may still be replaced by something else.
        Ok(found.min(applied.index.next()).0)
    }

    /// Nothing is forgotten of what happened from this time on.
    fn kept_since(&self, applied: AppliedPosition) -> Result<Timestamp> {
        loop {
            let first = self.log.first_index().0;
            if first <= 1 {
                return Ok(Timestamp::ZERO);
            }
            match self.log.read(first..=first.saturating_add(FIRST_ENTRIES), READ_BYTES) {
                // It was cut since it said where it begins.
                Err(LogError::Compacted(_)) => {}
                Err(error) => return Err(unreadable(error)),
                Ok(oldest) => {
                    let oldest = oldest.iter().find(|entry| entry.timestamp.seconds() > 0);
                    return oldest.map_or(Ok(applied.timestamp.next()), whole_since);
                }
            }
        }
    }
}

impl RecentEntries {
    /// Keeps entries that were read, with those before them if they follow.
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
        // The newest is the one that all who watch come for now. Each of them would read it for himself.
        while self.bytes > RECENT_BYTES_MAX
            && self.entries.len() > 1
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes = self.bytes.saturating_sub(oldest.weight());
        }
    }
}

/// The error for a stream whose next entry is gone. Its client begins again where it is, on a member that
/// still knows what came next.
fn taken_away() -> CommandError {
    CommandError::new(
        Code::RetryChangeStream,
        "the oplog was cut, or replaced by a copy, while a change stream read it",
    )
}

/// From when on nothing is missing of a log that begins with this entry.
fn whole_since(first: &Entry) -> Result<Timestamp> {
    let entry = WatchedEntry::read(first)?;
    Ok(match entry.content.part() {
        // What stood before belongs to the same transaction.
        Some(part) if part.effects_before > 0 => part.commit.next(),
        _ if entry.parts().is_some() => entry.time.next(),
        _ => entry.time,
    })
}

/// The error for a stream whose place the log does not have any more.
pub(super) fn forgotten() -> CommandError {
    CommandError::new(
        Code::ChangeStreamHistoryLost,
        "Resume of change stream was not possible, as the resume point may no longer be in the oplog.",
    )
}

fn unreadable(error: LogError) -> CommandError {
    match error {
        LogError::Compacted(_) => forgotten(),
        LogError::Corruption(_) => {
            CommandError::new(Code::DataCorruptionDetected, error.to_string())
        }
        other => CommandError::internal(other.to_string()),
    }
}
