//! In-memory state of the segmented log: its end position, segments and cached entry indexes.
//!
//! Performs no I/O. A query that needs the index of a closed segment returns that segment for the
//! caller to load. Readers receive copies of entry locations, so they never block the writer during
//! I/O.

use super::contents::{EntryLocation, SegmentIndex, TimeBoundary};
use super::corruption;
use super::files::SegmentFile;
use super::format::{FramePosition, SegmentHeader};
use super::segment::{ActiveSegment, ClosedSegment, Segment, SegmentEnd};
use crate::{LogError, LogIndex, Term, Timestamp};
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Maximum number of closed segments whose entry index is cached.
const MAX_CACHED_INDEXES: usize = 8;

pub(super) struct SegmentsState {
    /// The closed segments, oldest first.
    closed: Vec<ClosedSegment>,
    newest: ActiveSegment,
    /// The closed segments whose table of entry offsets is cached, in eviction order.
    known: VecDeque<u64>,
    pub(super) log_end: SegmentEnd,
}

pub(super) enum SegmentQueryResult<Found> {
    Found(Found),
    /// The caller must load this closed segment's entry offsets and retry.
    NeedsIndex(Segment),
}

/// Segment offset tables held by one reader, because the shared cache may be too small to keep them
/// all.
#[derive(Default)]
pub(super) struct LoadedIndexes(BTreeMap<u64, Arc<SegmentIndex>>);

impl LoadedIndexes {
    pub(super) fn add(&mut self, segment: u64, contents: Arc<SegmentIndex>) {
        self.0.insert(segment, contents);
    }
}

/// The entry locations to read, grouped by segment.
pub(super) type ReadPlan = Vec<SegmentRead>;

pub(super) struct SegmentRead {
    pub(super) head: SegmentHeader,
    /// The open file, if this is the active segment. The reader opens other segments itself.
    pub(super) file: Option<Arc<dyn SegmentFile>>,
    pub(super) locations: Vec<(u64, EntryLocation)>,
}

struct SegmentView<'a> {
    segment: &'a Segment,
    contents: Option<&'a SegmentIndex>,
    file: Option<&'a Arc<dyn SegmentFile>>,
}

impl SegmentsState {
    pub(super) fn new(
        older: Vec<Segment>,
        newest: ActiveSegment,
        log_end: SegmentEnd,
    ) -> SegmentsState {
        let closed =
            older.into_iter().map(|segment| ClosedSegment { segment, contents: None }).collect();
        SegmentsState { closed, newest, known: VecDeque::new(), log_end }
    }

    pub(super) fn newest(&self) -> &ActiveSegment {
        &self.newest
    }

    fn segments(&self) -> impl DoubleEndedIterator<Item = &Segment> {
        let closed = self.closed.iter().map(|closed| &closed.segment);
        closed.chain(std::iter::once(&self.newest.segment))
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.segments().map(|segment| segment.head.bytes).sum()
    }

    /// Returns whether the segment is still part of the log.
    pub(super) fn has(&self, number: u64) -> bool {
        self.segments().any(|segment| segment.head.number == number)
    }

    /// Replaces the active segment. Returns the old segment's number and file.
    pub(super) fn roll_over(&mut self, begun: ActiveSegment) -> (u64, Arc<dyn SegmentFile>) {
        let ActiveSegment { segment, file, contents } = std::mem::replace(&mut self.newest, begun);
        let number = segment.head.number;
        self.closed.push(ClosedSegment { segment, contents: Some(Arc::new(contents)) });
        let end = self.newest.segment.head.last.0.0.saturating_add(1);
        for closed in &mut self.closed {
            closed.segment.end = closed.segment.end.min(end);
        }
        self.touch_cached(number);
        (number, file)
    }

    /// Records the entry locations of an append that was written to the active segment. An append
    /// may contain no entries.
    pub(super) fn record_frame(&mut self, first: u64, at: Vec<EntryLocation>, next_frame: u64) {
        // Remove the entries that this append overwrites from the closed segments. Segments are
        // ordered by their end index, so stop at the first unaffected one.
        for closed in self.closed.iter_mut().rev() {
            if closed.segment.end <= first {
                break;
            }
            closed.segment.end = first;
        }
        self.newest.record_frame(first, at, next_frame);
    }

    /// Caches the entry index of a closed segment.
    pub(super) fn cache_index(&mut self, number: u64, contents: Arc<SegmentIndex>) {
        let found = self.closed.iter_mut().find(|closed| closed.segment.head.number == number);
        // The segment may have been purged concurrently.
        if let Some(closed) = found {
            closed.contents = Some(contents);
            self.touch_cached(number);
        }
    }

    fn touch_cached(&mut self, number: u64) {
        self.known.retain(|known| *known != number);
        self.known.push_back(number);
        while self.known.len() > MAX_CACHED_INDEXES {
            let evicted = self.known.pop_front();
            let mut closed = self.closed.iter_mut();
            let found = closed.find(|closed| Some(closed.segment.head.number) == evicted);
            if let Some(closed) = found {
                closed.contents = None;
            }
        }
    }

    /// Removes closed segments without live entries and returns their numbers.
    pub(super) fn drop_purged(&mut self) -> Vec<u64> {
        let first = self.first().0;
        // Remove segments only from the start of the log, because each segment header refers to its
        // predecessor.
        let is_obsolete = |segment: &Segment| segment.end <= first.max(segment.first);
        let obsolete = self.closed.iter().take_while(|closed| is_obsolete(&closed.segment)).count();
        let dropped = self.closed.drain(..obsolete);
        dropped.map(|closed| closed.segment.head.number).collect()
    }

    pub(super) fn oldest(&self) -> u64 {
        self.closed.first().map_or(&self.newest.segment, |closed| &closed.segment).head.number
    }

    /// Returns the index of the first retained entry.
    pub(super) fn first(&self) -> LogIndex {
        self.log_end.mark.compacted.0.next()
    }

    fn view_closed<'a>(
        &'a self,
        closed: &'a ClosedSegment,
        loaded: &'a LoadedIndexes,
    ) -> SegmentView<'a> {
        let segment = &closed.segment;
        let contents = closed.contents.as_ref().or_else(|| loaded.0.get(&segment.head.number));
        SegmentView { segment, contents: contents.map(Arc::as_ref), file: None }
    }

    fn view_newest(&self) -> SegmentView<'_> {
        let ActiveSegment { segment, file, contents } = &self.newest;
        SegmentView { segment, contents: Some(contents), file: Some(file) }
    }

    fn segment_of<'a>(
        &'a self,
        index: u64,
        loaded: &'a LoadedIndexes,
    ) -> Result<SegmentView<'a>, LogError> {
        if self.newest.segment.contains(index) {
            return Ok(self.view_newest());
        }
        let position = self.closed.partition_point(|closed| closed.segment.end <= index);
        let found = self.closed.get(position).filter(|closed| closed.segment.contains(index));
        let found = found.ok_or_else(|| corruption(format!("entry {index} is missing")))?;
        Ok(self.view_closed(found, loaded))
    }

    pub(super) fn term_of(
        &self,
        index: LogIndex,
        loaded: &LoadedIndexes,
    ) -> Result<SegmentQueryResult<Option<Term>>, LogError> {
        let SegmentEnd { last, mark, .. } = self.log_end;
        if index < mark.compacted.0 {
            return Err(LogError::Compacted(index));
        }
        if index > last.0 {
            return Ok(SegmentQueryResult::Found(None));
        }
        let known = [last, mark.compacted].into_iter().find(|at| at.0 == index);
        if let Some((_, term)) = known {
            return Ok(SegmentQueryResult::Found(Some(term)));
        }
        let met = self.segment_of(index.0, loaded)?;
        match met.contents {
            Some(contents) => Ok(SegmentQueryResult::Found(Some(contents.location(index.0)?.term))),
            None => Ok(SegmentQueryResult::NeedsIndex(*met.segment)),
        }
    }

    /// Returns the latest log position up to `through` whose term is known without I/O.
    pub(super) fn known_up_to(&self, through: LogIndex) -> FramePosition {
        if let Ok(SegmentQueryResult::Found(Some(term))) =
            self.term_of(through, &LoadedIndexes::default())
        {
            return (through, term);
        }
        let before = self.segments().filter_map(Segment::before).filter(|at| at.0 <= through);
        before.max_by_key(|at| at.0).unwrap_or_default()
    }

    /// Returns the index following the last entry that is older than `time`.
    pub(super) fn first_since(
        &self,
        time: Timestamp,
        loaded: &LoadedIndexes,
    ) -> SegmentQueryResult<LogIndex> {
        let (first, end) = (self.first().0, self.log_end.last.0.next().0);
        let mut after_older = first;
        let later = self.segments().skip(1).map(|next| next.head.time);
        for (closed, newest_time) in self.closed.iter().zip(later) {
            let SegmentView { segment, contents, .. } = self.view_closed(closed, loaded);
            let (from, end) = (segment.first.max(after_older), segment.end.min(end));
            if end <= from {
                continue;
            }
            // A zero timestamp means unknown.
            if newest_time != Timestamp::ZERO && newest_time < time {
                after_older = end;
                continue;
            }
            let Some(contents) = contents else { return SegmentQueryResult::NeedsIndex(*segment) };
            match contents.find_time_boundary(from, end, time) {
                TimeBoundary::At(index) => return SegmentQueryResult::Found(LogIndex(index)),
                TimeBoundary::NotBefore(index) => after_older = index,
            }
        }
        let newest = &self.newest;
        if newest.segment.first < end {
            let from = newest.segment.first.max(after_older);
            let (TimeBoundary::At(index) | TimeBoundary::NotBefore(index)) =
                newest.contents.find_time_boundary(from, end, time);
            after_older = index;
        }
        SegmentQueryResult::Found(LogIndex(after_older))
    }

    /// Estimates the total size of the entries from `first` on.
    pub(super) fn bytes_from(&self, first: LogIndex) -> u64 {
        let first = first.max(self.first()).0;
        let end = self.log_end.last.0.next().0;
        let closed = self.closed.iter().map(|ClosedSegment { segment, contents }| {
            segment.bytes_of(contents.as_ref().map(Arc::as_ref), first, end)
        });
        let newest = self.newest.segment.bytes_of(Some(&self.newest.contents), first, end);
        closed.sum::<u64>().saturating_add(newest)
    }

    /// Locates the entries in `range`, up to `bytes_max` in total but at least one.
    pub(super) fn plan(
        &self,
        range: &RangeInclusive<u64>,
        bytes_max: usize,
        loaded: &LoadedIndexes,
    ) -> Result<SegmentQueryResult<ReadPlan>, LogError> {
        let mut plan = ReadPlan::new();
        if range.is_empty() {
            return Ok(SegmentQueryResult::Found(plan));
        }
        let mut next = *range.start();
        if next < self.first().0 {
            return Err(LogError::Compacted(LogIndex(next)));
        }
        let (through, mut bytes) = (self.log_end.last.0.0.min(*range.end()), 0_usize);
        while next <= through {
            let SegmentView { segment, contents, file } = self.segment_of(next, loaded)?;
            let Some(contents) = contents else {
                return Ok(SegmentQueryResult::NeedsIndex(*segment));
            };
            let (mut locations, end) = (Vec::new(), segment.end.min(through.saturating_add(1)));
            while next < end {
                let location = contents.location(next)?;
                bytes = bytes.saturating_add(location.bytes());
                if bytes > bytes_max && next > *range.start() {
                    break;
                }
                locations.push((next, location));
                next += 1;
            }
            plan.push(SegmentRead { head: segment.head, file: file.cloned(), locations });
            if next < end {
                break;
            }
        }
        Ok(SegmentQueryResult::Found(plan))
    }
}
