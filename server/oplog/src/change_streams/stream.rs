//! One stream: its place in the log, and what it tells of each change.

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

/// Bytes of events that are made at once, unless one alone takes more.
const MADE_BYTES: usize = 64 << 10;

/// Bytes of entries that are looked through in one turn on the thread, and what an entry counts besides its
/// own. A stream that finds nothing in a long log lets others have their turns.
const LOOKED_BYTES: usize = 256 << 10;
const ENTRY_BYTES: usize = 256;

/// What is to be looked at next.
#[derive(Clone, Copy)]
struct LogPlace {
    entry: u64,
    effect: usize,
    /// The entry is a part of the transaction that this one commits, and told in its place.
    commit: Option<u64>,
}

impl LogPlace {
    fn at(entry: u64) -> LogPlace {
        LogPlace { entry, effect: 0, commit: None }
    }

    /// The place behind the entry.
    fn behind(self) -> LogPlace {
        let next = self.entry + 1;
        match self.commit {
            Some(commit) if commit == next => LogPlace::at(next + 1),
            commit => LogPlace { commit, ..LogPlace::at(next) },
        }
    }
}

/// The events of a stream, made while they are asked for. Between two batches it holds its place and
/// nothing else.
pub struct ChangeStream {
    feed: Arc<ChangeFeed>,
    watching: Watching,
    scope: StreamScope,
    options: StreamOptions,
    /// Until the place is behind it from which the stream goes on.
    resumption: Option<Resumption>,
    /// While it tells what has changed since a time that the log has forgotten.
    catch_up: Option<CatchUpPlace>,
    /// `None` until its beginning was looked for.
    next: Option<LogPlace>,
    /// Entries from the next one on.
    ahead: VecDeque<Arc<WatchedEntry>>,
    /// Behind all that was looked at.
    token: ResumeToken,
    /// There is more to look through that is applied.
    is_behind: bool,
    is_over: bool,
}

impl ChangeStream {
    /// A stream that is opened when so much of the log is applied.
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

    /// Looks for the beginning of a stream that may catch up, and begins with that where the log has forgotten it.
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
            // The documents that it has come by were others.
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
            // Its documents may have been there for long, under another name.
            _ => CatchUpPlace::since(Timestamp::ZERO),
        });
        self.next = Some(LogPlace::at(applied.index.next().0));
        self.resumption = None;
        Ok(())
    }

    /// The collection that is watched, for a stream that may catch up.
    fn watched<'v>(&self, view: &'v ReadView) -> Option<&'v Arc<Collection>> {
        let StreamScope::Collection(watched) = &self.scope else { return None };
        self.options.catch_up.as_ref()?;
        view.catalog().find(watched).filter(|found| !found.is_view())
    }

    /// Takes a step among the documents. Everything in the log that the view knows of is told.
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
        // Where a step tells nothing, others have their turn before the next one.
        self.is_behind = made.is_empty() && self.catch_up.is_some();
        Ok(())
    }

    /// The entry to be looked at next, and from where on; `None` where it is not applied yet.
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
                // What lies between is not even taken along.
                None => self.feed.read(place.entry, through)?,
            };
        }
        Ok(self.ahead.front().map(|entry| (entry.clone(), place)))
    }

    /// Looks through an entry from one of its effects on, and makes as many events as should be made at
    /// once.
    fn look_through(
        &mut self,
        (entry, place): (&WatchedEntry, LogPlace),
        moment: (&ReadView, Timestamp),
        made: &mut Vec<DocBuf>,
    ) -> Result<()> {
        if let Some(parts) = entry.parts() {
            // Its transaction is told by going through these once more.
            let first = LogPlace::at(entry.index.saturating_sub(parts));
            self.next = Some(LogPlace { commit: Some(entry.index), ..first });
            return Ok(());
        }
        // A part is passed by until its transaction commits.
        let is_told = place.commit.is_some() || !entry.is_part();
        let end = if is_told { entry.len() } else { 0 };
        let (mut bytes, mut last, mut effect) = (0_usize, None, place.effect);
        while effect < end && !self.is_over && bytes <= MADE_BYTES {
            if let Some(change) = entry.change(effect) {
                checkpoint()?;
                let before = made.len();
                let plain = || entry.plain_event(effect, &change);
                let told = match self.tell(&change, plain, moment, made) {
                    // Those before it are given first. It fails again when it is its turn.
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

    /// Makes the events of a change: none, its own, or behind that the one that ends the stream. Gives the
    /// place of the last one.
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

    /// Whether the event that a change has at this place is behind that where the stream goes on.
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
            // No stream tells of measurements.
            _ if change.is_of_view() && change.kind.is_of_document() => false,
            ChangeKind::Expanded { .. } if !self.options.expanded => false,
            ChangeKind::DropDatabase(name) => self.scope.includes_database(name),
            ChangeKind::Rename { to, .. } if self.scope.includes(to) => true,
            _ => change.namespace().is_some_and(|namespace| self.scope.includes(namespace)),
        }
    }

    /// Who watches a collection does not, whatever else has its name.
    fn hears_of_views(&self) -> bool {
        self.options.expanded && !matches!(self.scope, StreamScope::Collection(_))
    }

    /// Whether what is watched is gone by a change.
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
                // Documents are older on this member than the client knows them.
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
                // The name may be another collection's by now.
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
