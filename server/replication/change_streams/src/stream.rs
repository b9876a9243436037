//! A single change stream: tracks its log position and produces its events.

use crate::catch_up::{CatchUpPosition, CatchUpStep};
use crate::change::{ChangeKind, LoggedChange};
use crate::feed::{ChangeFeed, WatchedEntry, history_lost};
use crate::images::EventImages;
use crate::options::{StreamOptions, StreamStart};
use crate::resume_token::{EventPosition, ResumeToken};
use crate::resumption::Resumption;
use crate::scope::StreamScope;
use crate::update_description::{self, DESCRIPTION_BYTES_MAX};
use crate::watchers::WatchRegistration;
use quire_bson::{DocBuf, RawDoc, shell_text};
use quire_documents::{Collection, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_execution::wait::Signal;
use quire_execution::{DocumentGenerator, local_failure};
use quire_log::{AppliedPosition, Timestamp};
use quire_query::interruption::checkpoint;
use quire_query::pipeline::Pipeline;
use std::collections::VecDeque;
use std::sync::Arc;

/// Maximum bytes of events produced per call, unless a single event is larger.
const EVENT_BATCH_BYTES: usize = 64 << 10;

/// A change stream yields the thread after scanning this many bytes of log, counting a fixed
/// overhead for each entry. This keeps a stream that finds no events from starving other tasks.
const SCAN_BYTES: usize = 256 << 10;
const ENTRY_BYTES: usize = 256;

/// A change stream's position in the log: the next entry, and the next change within that entry.
#[derive(Clone, Copy)]
struct StreamLogPosition {
    entry: u64,
    effect: usize,
    /// The log index of the commit entry, while a multi-entry transaction is being replayed.
    commit: Option<u64>,
}

impl StreamLogPosition {
    fn at(entry: u64) -> StreamLogPosition {
        StreamLogPosition { entry, effect: 0, commit: None }
    }

    fn after_entry(self) -> StreamLogPosition {
        let next = self.entry + 1;
        match self.commit {
            Some(commit) if commit == next => StreamLogPosition::at(next + 1),
            commit => StreamLogPosition { commit, ..StreamLogPosition::at(next) },
        }
    }
}

/// A change stream. Events are produced on demand; between batches it holds only its position.
pub struct ChangeStream {
    feed: Arc<ChangeFeed>,
    watching: WatchRegistration,
    scope: StreamScope,
    options: StreamOptions,
    /// The stages that consume the events.
    pipeline: Pipeline,
    /// The state for skipping events up to the client's resume token; `None` once the stream has
    /// passed the token.
    resumption: Option<Resumption>,
    /// The position of the `catchUp` collection scan, which reports current documents in place of
    /// events that are no longer in the log.
    catch_up: Option<CatchUpPosition>,
    /// The next log position to scan; `None` until the stream's start has been located.
    next: Option<StreamLogPosition>,
    /// Log entries read ahead, starting with the next one to scan.
    ahead: VecDeque<Arc<WatchedEntry>>,
    /// The resume token for the position that the stream has scanned up to.
    token: ResumeToken,
    /// Whether there are applied log entries that this stream has not scanned yet.
    is_behind: bool,
    is_over: bool,
}

impl ChangeStream {
    /// Opens a stream. `applied` is the current applied position of the log.
    pub fn open(
        feed: Arc<ChangeFeed>,
        scope: StreamScope,
        options: StreamOptions,
        pipeline: Pipeline,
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
            catch_up: options.catch_up.as_ref().and_then(|at| CatchUpPosition::parse(at.as_raw())),
            options,
            pipeline,
            resumption: (!is_new).then(|| Resumption::after(token.clone())),
            next: is_new.then(|| StreamLogPosition::at(applied.index.next().0)),
            ahead: VecDeque::new(),
            token,
            is_behind: false,
            is_over: false,
        }
    }

    /// Locates the resume point of a stream opened with the `catchUp` option. If that point is no
    /// longer in the log, starts reporting the collection's current documents in place of the lost
    /// events.
    fn locate_start(&mut self, view: &ReadView, applied: AppliedPosition) -> Result<()> {
        let Some(from) = self.resumption.as_ref().map(Resumption::token) else { return Ok(()) };
        let (position, uuid) = (from.position(), from.uuid());
        let collection = self.watched(view);
        let is_same = uuid == collection.map(|found| found.uuid);
        let error = match self.feed.seek(position.time, applied) {
            Ok(entry) if is_same || self.catch_up.is_none() => {
                self.next = Some(StreamLogPosition::at(entry));
                return Ok(());
            }
            // The resume token records an unfinished scan of a collection. A different collection
            // now has that name, so the scan cannot continue.
            Ok(_) => history_lost(),
            Err(error) => error,
        };
        let is_in_order =
            collection.is_none_or(|found| found.has_binary_id_keys() && found.capped().is_none());
        if error.code() != Code::ChangeStreamHistoryLost || !is_in_order {
            return Err(error);
        }
        self.catch_up = Some(match &self.catch_up {
            Some(former) if is_same => former.restart(),
            None if is_same => CatchUpPosition::since(position.time),
            // A different collection was renamed to the watched name. Its documents may be of any
            // age, so report all of them.
            _ => CatchUpPosition::since(Timestamp::ZERO),
        });
        self.next = Some(StreamLogPosition::at(applied.index.next().0));
        self.resumption = None;
        Ok(())
    }

    /// Returns the watched collection, if the stream was opened with the `catchUp` option.
    fn watched<'v>(&self, view: &'v ReadView) -> Option<&'v Arc<Collection>> {
        let StreamScope::Collection(watched) = &self.scope else { return None };
        self.options.catch_up.as_ref()?;
        view.catalog().find(watched).filter(|found| !found.is_view())
    }

    /// Reports the next batch of current documents for the `catchUp` option. All log entries
    /// visible in the snapshot must already have been reported.
    fn continue_catch_up(
        &mut self,
        (view, applied): (&ReadView, Timestamp),
        events: &mut Vec<DocBuf>,
    ) -> Result<()> {
        let uuid = self.watched(view).map(|found| &found.uuid);
        let StreamScope::Collection(watched) = &self.scope else { return Ok(()) };
        let Some(position) = &self.catch_up else { return Ok(()) };
        self.token.advance_to(applied.next(), uuid);
        let (options, token) = (&self.options, &self.token);
        self.catch_up =
            CatchUpStep { view, watched, options, token }.emit_events(position, events)?;
        // If the batch of scanned documents produced no events, yield before scanning the next
        // batch.
        self.is_behind = events.is_empty() && self.catch_up.is_some();
        Ok(())
    }

    /// Returns the next log entry to scan and the stream's position within it, or `None` if that
    /// entry has not been applied yet.
    fn entry(
        &mut self,
        applied: AppliedPosition,
    ) -> Result<Option<(Arc<WatchedEntry>, StreamLogPosition)>> {
        let mut position = match (self.next, &self.resumption) {
            (Some(position), _) => position,
            (None, Some(from)) => {
                StreamLogPosition::at(self.feed.seek(from.token().position().time, applied)?)
            }
            (None, None) => return Ok(None),
        };
        let is_read = self.ahead.front().is_some_and(|first| first.index == position.entry);
        let may_skip =
            position.effect == 0 && position.commit.is_none() && self.resumption.is_none();
        let mut through = applied.index.0;
        if !is_read && may_skip {
            let (first, last) = self.watching.first_from(position.entry);
            (position.entry, through) = (first, through.min(last));
        }
        self.next = Some(position);
        if position.entry > applied.index.0 {
            return Ok(None);
        }
        if !is_read {
            self.ahead = match position.commit {
                Some(commit) => self.feed.read_parts(position.entry, commit - 1)?,
                // Read only the run of consecutive log entries that may affect this change stream.
                None => self.feed.read(position.entry, through)?,
            };
        }
        Ok(self.ahead.front().map(|entry| (entry.clone(), position)))
    }

    /// Produces up to one batch of events from a log entry, starting at the given change within it.
    fn scan_entry(
        &mut self,
        (entry, position): (&WatchedEntry, StreamLogPosition),
        snapshot: (&ReadView, Timestamp),
        events: &mut Vec<DocBuf>,
    ) -> Result<()> {
        if let Some(parts) = entry.parts() {
            // This entry commits a transaction that spans several log entries, so go back and
            // report the changes in those entries.
            let first = StreamLogPosition::at(entry.index.saturating_sub(parts));
            self.next = Some(StreamLogPosition { commit: Some(entry.index), ..first });
            return Ok(());
        }
        // Skip the entries of a multi-entry transaction until its commit entry is reached.
        let is_reported = position.commit.is_some() || !entry.is_part();
        let end = if is_reported { entry.len() } else { 0 };
        let (mut bytes, mut last, mut effect) = (0_usize, None, position.effect);
        while effect < end && !self.is_over && bytes <= EVENT_BATCH_BYTES {
            if let Some(change) = entry.change(effect) {
                checkpoint()?;
                let before = events.len();
                let plain = || entry.plain_event(effect, &change);
                let emitted = match self.emit_events(&change, plain, snapshot, events) {
                    // Return the events produced before the error first. The error recurs on the
                    // next call.
                    Err(_) if !events.is_empty() => break,
                    emitted => emitted?,
                };
                let new = events.iter().skip(before).map(|event| event.as_bytes().len());
                bytes = new.fold(bytes, usize::saturating_add);
                last = emitted.map(|position| (change, position)).or(last);
            }
            effect += 1;
        }
        if let Some((change, position)) = last {
            self.token = change.token_at(position);
        }
        self.next = Some(if effect < end {
            StreamLogPosition { effect, ..position }
        } else {
            self.ahead.pop_front();
            position.after_entry()
        });
        Ok(())
    }

    /// Appends the change's event if it is watched, then `invalidate` if the change ends the
    /// stream. Returns the last event's position.
    fn emit_events(
        &mut self,
        change: &LoggedChange<'_>,
        plain: impl FnOnce() -> DocBuf,
        snapshot: (&ReadView, Timestamp),
        events: &mut Vec<DocBuf>,
    ) -> Result<Option<EventPosition>> {
        let mut last = None;
        let is_passed = self.is_passed(change, change.event_position)?;
        let is_invalidation_passed = self.is_passed(change, change.invalidation())?;
        let comes_later =
            || self.catch_up.as_ref().is_some_and(|position| !position.has_passed(change));
        if is_passed && self.is_reported(change) && !comes_later() {
            let images = EventImages::of(change, &self.options, snapshot)?;
            let is_plain = images.none_requested() && self.options.uses_default_format();
            let event = if is_plain { plain() } else { change.document(&self.options, &images) };
            let event = match &self.catch_up {
                Some(position) => {
                    position.mark_event(event.as_raw(), &change.token_at(change.event_position))
                }
                None => event,
            };
            if self.should_emit(change, event.as_raw())? {
                events.push(event);
            }
            last = Some(change.event_position);
        }
        if is_invalidation_passed && self.is_invalidated_by(change) {
            events.push(change.invalidate());
            last = Some(change.invalidation());
            self.is_over = true;
            self.catch_up = None;
        }
        Ok(last)
    }

    /// Returns whether to pass an event to the pipeline. An event that lacks an oversized `updateDescription` which
    /// the pipeline needs is skipped if the pipeline would discard it anyway, and is an error otherwise.
    fn should_emit(&self, change: &LoggedChange<'_>, event: RawDoc<'_>) -> Result<bool> {
        let field = update_description::FIELD;
        let is_described =
            matches!(change.kind, ChangeKind::Update { .. }) && !self.options.raw_differences;
        if !is_described || event.get(field).is_some() || !self.pipeline.needs_field(field) {
            return Ok(true);
        }

        if self.pipeline.discards_regardless_of(field, event)? {
            return Ok(false);
        }
        Err(CommandError::new(
            Code::BSONObjectTooLarge,
            format!(
                "the {field} of the change event {} exceeds {DESCRIPTION_BYTES_MAX} bytes; remove \
                 that field with $unset before any stage reads it, or use showRawUpdateDescription",
                shell_text(change.summary().as_raw())
            ),
        ))
    }

    /// Returns whether the event at this position comes after the resume point.
    fn is_passed(&mut self, change: &LoggedChange<'_>, position: EventPosition) -> Result<bool> {
        let Some(resumption) = &mut self.resumption else { return Ok(true) };
        let is_passed = resumption.is_passed(position, || change.token_at(position))?;
        if is_passed {
            self.resumption = None;
        }
        Ok(is_passed)
    }

    fn is_reported(&self, change: &LoggedChange<'_>) -> bool {
        match change.kind {
            _ if change.is_of_view() && !self.reports_views() => false,
            // Writes to time series collections are never reported.
            _ if change.is_of_view() && change.kind.is_of_document() => false,
            ChangeKind::Expanded { .. } if !self.options.expanded => false,
            ChangeKind::DropDatabase(name) => self.scope.includes_database(name),
            ChangeKind::Rename { to, .. } if self.scope.includes(to) => true,
            _ => change.namespace().is_some_and(|namespace| self.scope.includes(namespace)),
        }
    }

    /// Returns whether view events are reported. A collection stream never reports them.
    fn reports_views(&self) -> bool {
        self.options.expanded && !matches!(self.scope, StreamScope::Collection(_))
    }

    fn is_invalidated_by(&self, change: &LoggedChange<'_>) -> bool {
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

impl DocumentGenerator for ChangeStream {
    fn next_batch(&mut self, view: &ReadView) -> Result<Vec<DocBuf>> {
        let applied = view.applied().map_err(local_failure)?;
        let (mut events, mut scanned, mut seen) = (Vec::new(), 0_usize, applied.timestamp);
        self.is_behind = false;
        if self.next.is_none() && self.options.catch_up.is_some() {
            if self.token.position() > EventPosition::before(applied.timestamp.next()) {
                // `catchUp` must wait until this member has replicated up to the resume token.
                return Ok(events);
            }
            self.locate_start(view, applied)?;
        }
        while events.is_empty() && !self.is_over && !self.is_behind {
            checkpoint()?;
            let Some((entry, position)) = self.entry(applied)? else { break };
            self.scan_entry((&entry, position), (view, applied.timestamp), &mut events)?;
            scanned = scanned.saturating_add(entry.bytes).saturating_add(ENTRY_BYTES);
            self.is_behind = events.is_empty() && scanned > SCAN_BYTES;
            if self.is_behind {
                seen = entry.time;
            }
        }
        if events.is_empty() && !self.is_over && !self.is_behind {
            self.continue_catch_up((view, applied.timestamp), &mut events)?;
        }
        if events.is_empty() && !self.is_over {
            let uuid = match self.is_behind {
                // The stream has not reached the end of the log, so keep the collection UUID in its
                // resume token. The watched name may refer to a different collection by now.
                true => self.token.uuid().filter(|_| self.options.catch_up.is_some()),
                false => self.watched(view).map(|found| found.uuid),
            };
            self.token.advance_to(seen, uuid.as_ref());
        }
        Ok(events)
    }

    fn resume_token(&self) -> Option<DocBuf> {
        Some(match &self.catch_up {
            Some(position) => position.mark(&self.token),
            None => self.token.to_doc(),
        })
    }

    fn has_backlog(&self) -> bool {
        self.is_behind
    }

    fn is_exhausted(&self) -> bool {
        self.is_over
    }

    fn wake_signal(&self) -> Option<Arc<Signal>> {
        self.watching.signal()
    }

    fn may_have_more(&self) -> bool {
        self.next.is_none_or(|position| self.watching.was_woken(position.entry))
    }

    fn release_memory(&mut self) {
        self.ahead = VecDeque::new();
    }
}
