//! A single change stream: tracks its log position and produces its events.

use super::catch_up::{CatchUpPlace, CatchUpStep};
use super::change::{ChangeKind, LoggedChange};
use super::feed::{ChangeFeed, WatchedEntry, forgotten};
use super::images::EventImages;
use super::options::{StreamOptions, StreamStart};
use super::resume_token::{EventPlace, ResumeToken};
use super::resumption::Resumption;
use super::scope::StreamScope;
use super::watchers::Watching;
use quire_bson::DocBuf;
use quire_documents::{Collection, Layout, ReadView};
use quire_errors::{Code, Result};
use quire_execution::wait::Signal;
use quire_execution::{DocumentMaker, local_failure};
use quire_log::{AppliedPosition, Timestamp};
use quire_query::interruption::checkpoint;
use std::collections::VecDeque;
use std::sync::Arc;

/// Maximum bytes of events produced per call, unless a single event is larger.
const MADE_BYTES: usize = 64 << 10;

/// Bytes of log scanned before yielding the thread, and the fixed cost counted per entry. Keeps a
/// stream that finds no events from starving other tasks.
const LOOKED_BYTES: usize = 256 << 10;
const ENTRY_BYTES: usize = 256;

/// The next log entry and effect to examine.
#[derive(Clone, Copy)]
struct LogPlace {
    entry: u64,
    effect: usize,
    /// While replaying the parts of a large transaction, the index of its commit entry.
    commit: Option<u64>,
}

impl LogPlace {
    fn at(entry: u64) -> LogPlace {
        LogPlace { entry, effect: 0, commit: None }
    }

    /// Returns the position after the current entry.
    fn behind(self) -> LogPlace {
        let next = self.entry + 1;
        match self.commit {
            Some(commit) if commit == next => LogPlace::at(next + 1),
            commit => LogPlace { commit, ..LogPlace::at(next) },
        }
    }
}

/// A change stream. Events are produced on demand; between batches it holds only its position.
pub struct ChangeStream {
    feed: Arc<ChangeFeed>,
    watching: Watching,
    scope: StreamScope,
    options: StreamOptions,
    /// Set until the stream has passed its resume point.
    resumption: Option<Resumption>,
    /// Set while the stream catches up from a resume point that is no longer in the log.
    catch_up: Option<CatchUpPlace>,
    /// `None` until the start position has been located.
    next: Option<LogPlace>,
    /// Read-ahead buffer, starting at the next entry.
    ahead: VecDeque<Arc<WatchedEntry>>,
    /// Resume token after everything scanned so far.
    token: ResumeToken,
    /// Whether applied entries remain to be scanned.
    is_behind: bool,
    is_over: bool,
}

impl ChangeStream {
    /// Opens a stream. `applied` is the current applied position of the log.
    pub fn open(
        feed: Arc<ChangeFeed>,
        scope: StreamScope,
        options: StreamOptions,
        applied: AppliedPosition,
    ) -> ChangeStream {
        let now = ResumeToken::of_time(applied.timestamp.next());
        let (token, is_new) = match &options.start {
            StreamStart::Now => (now, true),
            StreamStart::At(time) => (ResumeToken::of_time(*time), false),
            StreamStart::After(token) => (token.clone(), false),
        };
        ChangeStream {
            watching: feed.watch(&scope),
            feed,
            scope,
            catch_up: options.catch_up.as_ref().and_then(|at| CatchUpPlace::parse(at.as_raw())),
            options,
            resumption: (!is_new).then(|| Resumption::behind(token.clone())),
            next: is_new.then(|| LogPlace::at(applied.index.next().0)),
            ahead: VecDeque::new(),
            token,
            is_behind: false,
            is_over: false,
        }
    }

    /// Locates the start of a stream that may catch up, and starts catch-up if the resume point is
    /// no longer in the log.
    fn find_beginning(&mut self, view: &ReadView, applied: AppliedPosition) -> Result<()> {
        let Some(from) = self.resumption.as_ref().map(Resumption::token) else { return Ok(()) };
        let (place, uuid) = (from.place(), from.uuid());
        let collection = self.watched(view);
        let is_same = uuid == collection.map(|found| found.uuid);
        let refused = match self.feed.seek(place.time, applied) {
            Ok(entry) if is_same || self.catch_up.is_none() => {
                self.next = Some(LogPlace::at(entry));
                return Ok(());
            }
            // The catch-up progress refers to a different collection.
            Ok(_) => forgotten(),
            Err(refused) => refused,
        };
        let is_in_order = collection.is_none_or(|found| found.layout == Layout::ById);
        if refused.code() != Code::ChangeStreamHistoryLost || !is_in_order {
            return Err(refused);
        }
        self.catch_up = Some(match &self.catch_up {
            Some(former) if is_same => former.begin_again(),
            None if is_same => CatchUpPlace::since(place.time),
            // A renamed collection may hold documents of any age, so report them all.
            _ => CatchUpPlace::since(Timestamp::ZERO),
        });
        self.next = Some(LogPlace::at(applied.index.next().0));
        self.resumption = None;
        Ok(())
    }

    /// Returns the watched collection if catch-up is enabled.
    fn watched<'v>(&self, view: &'v ReadView) -> Option<&'v Arc<Collection>> {
        let StreamScope::Collection(watched) = &self.scope else { return None };
        self.options.catch_up.as_ref()?;
        view.catalog().find(watched).filter(|found| !found.is_view())
    }

    /// Runs one catch-up step. All log entries included in `view` must already have been reported.
    fn go_on_catching_up(
        &mut self,
        (view, applied): (&ReadView, Timestamp),
        made: &mut Vec<DocBuf>,
    ) -> Result<()> {
        let uuid = self.watched(view).map(|found| &found.uuid);
        let StreamScope::Collection(watched) = &self.scope else { return Ok(()) };
        let Some(place) = &self.catch_up else { return Ok(()) };
        self.token.advance_to(applied.next(), uuid);
        let (options, token) = (&self.options, &self.token);
        self.catch_up = CatchUpStep { view, watched, options, token }.tell(place, made)?;
        // If the step produced no events, yield before the next one.
        self.is_behind = made.is_empty() && self.catch_up.is_some();
        Ok(())
    }

    /// Returns the next entry to scan and the position in it, or `None` if it is not applied yet.
    fn entry(&mut self, applied: AppliedPosition) -> Result<Option<(Arc<WatchedEntry>, LogPlace)>> {
        let mut place = match (self.next, &self.resumption) {
            (Some(place), _) => place,
            (None, Some(from)) => LogPlace::at(self.feed.seek(from.token().place().time, applied)?),
            (None, None) => return Ok(None),
        };
        let is_read = self.ahead.front().is_some_and(|first| first.index == place.entry);
        let may_pass_by = place.effect == 0 && place.commit.is_none() && self.resumption.is_none();
        let mut through = applied.index.0;
        if !is_read && may_pass_by {
            let (first, last) = self.watching.first_from(place.entry);
            (place.entry, through) = (first, through.min(last));
        }
        self.next = Some(place);
        if place.entry > applied.index.0 {
            return Ok(None);
        }
        if !is_read {
            self.ahead = match place.commit {
                Some(commit) => self.feed.read_parts(place.entry, commit - 1)?,
                // `through` excludes entries that cannot affect this stream.
                None => self.feed.read(place.entry, through)?,
            };
        }
        Ok(self.ahead.front().map(|entry| (entry.clone(), place)))
    }

    /// Scans an entry from the given effect and produces up to one batch of events.
    fn look_through(
        &mut self,
        (entry, place): (&WatchedEntry, LogPlace),
        moment: (&ReadView, Timestamp),
        made: &mut Vec<DocBuf>,
    ) -> Result<()> {
        if let Some(parts) = entry.parts() {
            // A commit entry: go back and replay the parts of its transaction.
            let first = LogPlace::at(entry.index.saturating_sub(parts));
            self.next = Some(LogPlace { commit: Some(entry.index), ..first });
            return Ok(());
        }
        // Skip a staged part until its transaction commits.
        let is_told = place.commit.is_some() || !entry.is_part();
        let end = if is_told { entry.len() } else { 0 };
        let (mut bytes, mut last, mut effect) = (0_usize, None, place.effect);
        while effect < end && !self.is_over && bytes <= MADE_BYTES {
            if let Some(change) = entry.change(effect) {
                checkpoint()?;
                let before = made.len();
                let plain = || entry.plain_event(effect, &change);
                let told = match self.tell(&change, plain, moment, made) {
                    // Return the earlier events first; the error recurs on the next call.
                    Err(_) if !made.is_empty() => break,
                    told => told?,
                };
                let new = made.iter().skip(before).map(|event| event.as_bytes().len());
                bytes = new.fold(bytes, usize::saturating_add);
                last = told.map(|place| (change, place)).or(last);
            }
            effect += 1;
        }
        if let Some((change, place)) = last {
            self.token = change.token_at(place);
        }
        self.next = Some(if effect < end {
            LogPlace { effect, ..place }
        } else {
            self.ahead.pop_front();
            place.behind()
        });
        Ok(())
    }

    /// Appends the events for a change: its own if in scope, then `invalidate` if it ends the
    /// stream. Returns the position of the last one.
    fn tell(
        &mut self,
        change: &LoggedChange<'_>,
        plain: impl FnOnce() -> DocBuf,
        moment: (&ReadView, Timestamp),
        made: &mut Vec<DocBuf>,
    ) -> Result<Option<EventPlace>> {
        let mut last = None;
        let is_passed = self.is_passed(change, change.place)?;
        let is_invalidation_passed = self.is_passed(change, change.invalidation())?;
        let comes_later = || self.catch_up.as_ref().is_some_and(|place| !place.has_passed(change));
        if is_passed && self.is_told(change) && !comes_later() {
            let images = EventImages::of(change, &self.options, moment)?;
            let is_plain = images.are_unwanted() && self.options.tell_plainly();
            let event = if is_plain { plain() } else { change.document(&self.options, &images) };
            made.push(match &self.catch_up {
                Some(place) => place.mark_event(event.as_raw(), &change.token_at(change.place)),
                None => event,
            });
            last = Some(change.place);
        }
        if is_invalidation_passed && self.is_last(change) {
            made.push(change.invalidate());
            last = Some(change.invalidation());
            self.is_over = true;
            self.catch_up = None;
        }
        Ok(last)
    }

    /// Returns whether the event at this position comes after the resume point.
    fn is_passed(&mut self, change: &LoggedChange<'_>, place: EventPlace) -> Result<bool> {
        let Some(resumption) = &mut self.resumption else { return Ok(true) };
        let is_passed = resumption.is_passed(place, || change.token_at(place))?;
        if is_passed {
            self.resumption = None;
        }
        Ok(is_passed)
    }

    fn is_told(&self, change: &LoggedChange<'_>) -> bool {
        match change.kind {
            _ if change.is_of_view() && !self.hears_of_views() => false,
            // Writes to time series collections are never reported.
            _ if change.is_of_view() && change.kind.is_of_document() => false,
            ChangeKind::Expanded { .. } if !self.options.expanded => false,
            ChangeKind::DropDatabase(name) => self.scope.includes_database(name),
            ChangeKind::Rename { to, .. } if self.scope.includes(to) => true,
            _ => change.namespace().is_some_and(|namespace| self.scope.includes(namespace)),
        }
    }

    /// Returns whether view events are reported. A collection stream never reports them.
    fn hears_of_views(&self) -> bool {
        self.options.expanded && !matches!(self.scope, StreamScope::Collection(_))
    }

    /// Returns whether the change invalidates the stream.
    fn is_last(&self, change: &LoggedChange<'_>) -> bool {
        match (&self.scope, &change.kind) {
            _ if change.is_of_view() => false,
            (StreamScope::Collection(watched), ChangeKind::Drop) => {
                change.namespace() == Some(watched)
            }
            (StreamScope::Collection(watched), ChangeKind::Rename { to, .. }) => {
                change.namespace() == Some(watched) || *to == watched
            }
            (StreamScope::Database(watched), ChangeKind::DropDatabase(name)) => watched == name,
            _ => false,
        }
    }
}

impl DocumentMaker for ChangeStream {
    fn more(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let applied = view.applied().map_err(local_failure)?;
        let (mut made, mut looked, mut seen) = (Vec::new(), 0_usize, applied.timestamp);
        self.is_behind = false;
        if self.next.is_none() && self.options.catch_up.is_some() {
            if self.token.place() > EventPlace::before(applied.timestamp.next()) {
                // This member lags behind the resume token, so its documents are too old for
                // catch-up.
                return Ok(made);
            }
            self.find_beginning(view, applied)?;
        }
        while made.is_empty() && !self.is_over && !self.is_behind {
            checkpoint()?;
            let Some((entry, place)) = self.entry(applied)? else { break };
            self.look_through((&entry, place), (view, applied.timestamp), &mut made)?;
            looked = looked.saturating_add(entry.bytes).saturating_add(ENTRY_BYTES);
            self.is_behind = made.is_empty() && looked > LOOKED_BYTES;
            if self.is_behind {
                seen = entry.time;
            }
        }
        if made.is_empty() && !self.is_over && !self.is_behind {
            self.go_on_catching_up((view, applied.timestamp), &mut made)?;
        }
        if made.is_empty() && !self.is_over {
            let uuid = match self.is_behind {
                // The name may refer to a different collection by now.
                true => self.token.uuid().filter(|_| self.options.catch_up.is_some()),
                false => self.watched(view).map(|found| found.uuid),
            };
            self.token.advance_to(seen, uuid.as_ref());
        }
        Ok(made)
    }

    fn resume_token(&self) -> Option<DocBuf> {
        Some(match &self.catch_up {
            Some(place) => place.mark(&self.token),
            None => self.token.to_doc(),
        })
    }

    fn is_behind(&self) -> bool {
        self.is_behind
    }

    fn is_over(&self) -> bool {
        self.is_over
    }

    fn news(&self) -> Option<Arc<Signal>> {
        self.watching.signal()
    }

    fn may_have_more(&self) -> bool {
        self.next.is_none_or(|place| self.watching.is_called(place.entry))
    }

    fn rest(&mut self) {
        self.ahead = VecDeque::new();
    }
}
