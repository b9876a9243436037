//! Executes one step of a scan over a range.
//!
//! Applies the filter, deduplicates rows, and records the resume position when the step stops.

use super::access::ScanLeaf;
use super::covered_scan::EntryFilter;
use super::interruptible::{scan_index_ranges, scan_rows};
use super::natural::rank;
use super::ranges::from_position;
use super::{Hit, RepeatableKey, Seen, VisitHit};
use crate::{TimeSlice, Watch, local_failure};
use hashbrown::HashSet;
use quire_bson::RawDoc;
use quire_documents::{
    CollectionId, Direction, Index, IndexEntry, InsertionOrderState, Range, ReadView,
};
use quire_errors::Result;
use quire_log::Timestamp;
use quire_query::expression::{Env, Variables};
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use quire_query::plan::{KeyChecks, KeyFilter};
use std::borrow::Cow;
use std::ops::{Bound, ControlFlow};

/// Maximum number of rows fetched in one batch.
const LOOKUPS_MAX: u64 = 128;

/// Maximum number of rejected index entries per batch.
const SKIPPED_MAX: u32 = 1024;

/// Skip scan: after this many consecutive keys fail the key checks, seek to the next possible
/// match, which costs about the same.
const MISSES_MAX: u32 = 16;

/// State shared by all range scans in one step.
pub(super) struct ScanContext<'w> {
    pub(super) view: &'w ReadView,
    pub(super) collection: CollectionId,
    pub(super) filter: &'w Filter,
    /// Values of the variables that the filter references.
    pub(super) variables: &'w Variables,
    pub(super) watch: &'w dyn Watch,
    pub(super) slice: &'w mut TimeSlice,
    /// The minimum number of documents that the caller will accept.
    pub(super) wanted: u64,
    /// Row keys already visited. Set only if the scan can reach a document twice.
    pub(super) seen: &'w mut Option<Seen>,
    /// The last key visited, after which the scan resumes.
    pub(super) after: &'w mut Option<Vec<u8>>,
    /// Whether to record the position even at the end of the range, for tailable cursors.
    pub(super) records_end: bool,
    pub(super) part: RowSubset<'w>,
    /// Conditions on index keys beyond the scan ranges.
    pub(super) checks: Option<&'w KeyChecks>,
    /// Filter evaluated on index entries before fetching their rows.
    pub(super) key_filter: Option<&'w KeyFilter>,
    /// Rows fetched through an index in this step, and the limit on that number.
    pub(super) examined: u64,
    pub(super) limit: u64,
}

/// Callback for each index entry scanned. The flag is true if the key passes the key checks.
type VisitScanned<'v, W> = dyn FnMut(&mut W, IndexEntry<'_>, bool) -> ControlFlow<()> + 'v;

/// Selects rows by their membership in the insertion-order index.
#[derive(Clone, Copy)]
pub(super) enum RowSubset<'w> {
    All,
    Indexed(&'w InsertionOrderState),
    Unindexed(&'w InsertionOrderState),
    /// Rows in the insertion-order index that follow this insertion timestamp.
    After(&'w InsertionOrderState, Timestamp, Direction),
}

impl<'w> RowSubset<'w> {
    /// `left_at` is the timestamp at which the scan stopped following insertion order.
    pub(super) fn of(leaf: &'w ScanLeaf, left_at: Option<Timestamp>) -> RowSubset<'w> {
        match leaf {
            ScanLeaf::Rest { direction, arrivals } => {
                left_at.map_or(RowSubset::All, |at| RowSubset::After(arrivals, at, *direction))
            }
            ScanLeaf::InsertionOrder(index_scan) => RowSubset::Indexed(&index_scan.arrivals),
            ScanLeaf::Unindexed { arrivals, .. } => RowSubset::Unindexed(arrivals),
            ScanLeaf::Rows { .. }
            | ScanLeaf::Lookups { .. }
            | ScanLeaf::Index { .. }
            | ScanLeaf::Merged { .. }
            | ScanLeaf::Intersection(_)
            | ScanLeaf::FastCount => RowSubset::All,
        }
    }

    fn has(self, Hit { row_key, row }: Hit<'_>) -> bool {
        match self {
            RowSubset::All => true,
            RowSubset::Indexed(arrivals) => arrivals.is_indexed(row.inserted_at, row_key),
            RowSubset::Unindexed(arrivals) => !arrivals.is_indexed(row.inserted_at, row_key),
            RowSubset::After(arrivals, at, direction) => {
                rank(row.inserted_at, direction) > rank(at, direction)
                    && arrivals.is_indexed(row.inserted_at, row_key)
            }
        }
    }
}

impl ScanContext<'_> {
    /// Scans a range of rows. Returns why it stopped, or `None` at the end of the range.
    pub(super) fn rows(
        &mut self,
        range: &Range,
        direction: Direction,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut examined = 0u64;
        let mut outcome = Ok(None);
        let view = self.view;
        let rows = (self.collection, range, direction);
        let walked = scan_rows(view, rows, &mut |row_key, row| {
            examined += 1;
            let stopped = self.offer_row(Hit { row_key, row }, show);
            let continues = matches!(stopped, Ok(None));
            if !continues || self.records_end {
                self.set_position(row_key);
            }
            if continues {
                return ControlFlow::Continue(());
            }
            outcome = stopped;
            ControlFlow::Break(())
        });
        self.watch.examined(0, examined);
        walked?;
        outcome
    }

    /// Scans the rows that predate the insertion-order index, if any remain. Includes rows
    /// backfilled since planning.
    pub(super) fn unindexed(
        &mut self,
        range: &Range,
        direction: Direction,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let counts = self.view.counts(self.collection).map_err(local_failure)?;
        let now = self.view.catalog().collection(self.collection);
        let is_as_planned = match self.part {
            RowSubset::Unindexed(planned) => {
                now.and_then(|now| now.insertion_order.as_ref()) == Some(planned)
            }
            _ => false,
        };
        if counts.unindexed == 0 && is_as_planned {
            return Ok(None);
        }
        self.rows(range, direction, show)
    }

    /// Passes each entry in the ranges to `visit`, with the result of its key checks. Seeks ahead
    /// after a run of failing keys.
    pub(super) fn each_entry(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitScanned<'_, Self>,
    ) -> Result<()> {
        let (view, checks) = (self.view, self.checks);
        let mut rest = Cow::Borrowed(ranges);
        while !rest.is_empty() {
            let (mut misses, mut next) = (0, None);
            scan_index_ranges(view, (index, &rest, direction), &mut |entry| {
                let passes = checks.is_none_or(|checks| checks.accepts(entry.fields));
                misses = if passes { 0 } else { misses + 1 };
                visit(self, entry, passes)?;
                if misses == MISSES_MAX {
                    let backwards = direction == Direction::Backward;
                    let position = checks.and_then(|it| it.next_seek_key(entry.fields, backwards));
                    // Never seek backwards, even if a key is corrupt.
                    next = position.filter(|next| (next.as_slice() <= entry.key) == backwards);
                }
                if next.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            let Some(next) = next else { break };
            let position = match direction {
                Direction::Forward => Bound::Included(next),
                Direction::Backward => Bound::Excluded(next),
            };
            rest = Cow::Owned(from_position(&rest, &position, direction));
        }
        Ok(())
    }

    /// Scans index entries and fetches their rows in batches.
    pub(super) fn entries(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        // Entries of the insertion-order index do not count towards `keysExamined`.
        let mut ahead = match index.spec.fields.is_empty() {
            true => EntryBuffer::default(),
            false => EntryBuffer::of_keys(),
        };
        let mut at_once = self.lookups_at_once();
        let mut outcome = Ok(None);
        let mut entry_filter = self
            .key_filter
            .map(|entry_filter| EntryFilter::new(index, entry_filter, self.variables));
        // Row keys in the current batch, for scans that need deduplication.
        let mut named: HashSet<RepeatableKey> =
            HashSet::with_capacity(if self.seen.is_some() { at_once } else { 0 });
        self.each_entry(index, ranges, direction, &mut |walk, entry, passes| {
            let may_match = passes
                && entry_filter.as_mut().is_none_or(|entry_filter| entry_filter.may_match(&entry));
            let is_wanted = may_match
                && !walk.has_seen(entry.row_key)
                && (walk.seen.is_none() || named.insert(RepeatableKey::from_slice(entry.row_key)));
            ahead.push(entry, is_wanted);
            if ahead.len() < at_once && ahead.skipped < SKIPPED_MAX {
                return ControlFlow::Continue(());
            }
            named.clear();
            outcome = walk.visit(&mut ahead, true, show);
            at_once = at_once.saturating_mul(2).min(walk.left_at_once());
            match outcome {
                Ok(None) => ControlFlow::Continue(()),
                _ => ControlFlow::Break(()),
            }
        })?;
        match outcome {
            Ok(None) => self.visit(&mut ahead, false, show),
            outcome => outcome,
        }
    }

    /// Fetches rows by key, adding the number processed to `visited`.
    pub(super) fn lookups(
        &mut self,
        row_keys: &[Vec<u8>],
        visited: &mut usize,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut chunks = row_keys.chunks(self.lookups_at_once()).peekable();
        while let Some(keys) = chunks.next() {
            let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
            let (count, outcome) = self.look_up(&keys, show);
            *visited += count;
            self.watch.examined(count as u64, count as u64);
            if !matches!(outcome, Ok(None)) {
                return outcome;
            }
            if chunks.peek().is_some() && self.slice.is_over() {
                return Ok(Some(Stopped::Yield));
            }
        }
        Ok(None)
    }

    pub(super) fn lookups_at_once(&self) -> usize {
        (self.wanted.max(1) as usize).min(self.left_at_once())
    }

    pub(super) fn left_at_once(&self) -> usize {
        self.limit.saturating_sub(self.examined).clamp(1, LOOKUPS_MAX) as usize
    }

    /// Fetches and visits the buffered rows, and records the resume position. Checks the time slice
    /// only if `more_follow` is set.
    pub(super) fn visit(
        &mut self,
        ahead: &mut EntryBuffer,
        more_follow: bool,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let keys: Vec<&[u8]> = ahead.rows.iter().map(|row| ahead.row_key(row)).collect();
        let (count, mut outcome) = self.look_up(&keys, show);
        self.examined = self.examined.saturating_add(count as u64);
        let last = match outcome {
            Ok(None) => ahead.newest,
            _ => count.checked_sub(1).and_then(|last| ahead.rows.get(last)).copied(),
        };
        if matches!(outcome, Ok(None))
            && (self.examined >= self.limit || more_follow && self.slice.is_over())
        {
            outcome = Ok(Some(Stopped::Yield));
        }
        if let Some(last) = last.filter(|_| self.records_end || !matches!(outcome, Ok(None))) {
            self.set_position(ahead.entry(&last));
        }
        self.watch.examined(last.map_or(0, |last| last.position), count as u64);
        ahead.clear();
        outcome
    }

    /// Fetches rows and visits them in the order of `row_keys` until stopped. Returns the number
    /// processed.
    pub(super) fn look_up(
        &mut self,
        row_keys: &[&[u8]],
        show: &mut VisitHit<'_>,
    ) -> (usize, Result<Option<Stopped>>) {
        let mut count = 0usize;
        let mut outcome = Ok(None);
        let view = self.view;
        let looked_up = view.get_rows(self.collection, row_keys, &mut |n, row| {
            if !matches!(outcome, Ok(None)) {
                return;
            }
            count = n + 1;
            if let Some((row, row_key)) = row.zip(row_keys.get(n)) {
                outcome = self.offer_looked_up(Hit { row_key, row }, show);
            }
        });
        match looked_up.map_err(local_failure) {
            Ok(()) => (count, outcome),
            Err(error) => (count, Err(error)),
        }
    }

    /// Filters before deduplicating: most rows appear once, so only matches need to be recorded.
    fn offer_row(&mut self, hit: Hit<'_>, show: &mut VisitHit<'_>) -> Result<Option<Stopped>> {
        let shows = self.part.has(hit) && self.matches(hit.row.doc)? && self.is_new(hit.row_key)?;
        self.emit_if(shows, hit, show)
    }

    /// What an index names often is looked at once.
    fn offer_looked_up(
        &mut self,
        hit: Hit<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let shows = self.part.has(hit) && self.is_new(hit.row_key)? && self.matches(hit.row.doc)?;
        self.emit_if(shows, hit, show)
    }

    pub(super) fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        self.filter.matches_in(&Env::new(doc, self.variables))
    }

    /// Returns true if the row was already visited.
    pub(super) fn has_seen(&self, row_key: &[u8]) -> bool {
        self.seen.as_ref().is_some_and(|seen| seen.has(row_key))
    }

    fn is_new(&mut self, row_key: &[u8]) -> Result<bool> {
        match self.seen {
            Some(seen) => seen.add(row_key),
            None => Ok(true),
        }
    }

    #[inline]
    pub(super) fn emit_if(
        &mut self,
        shows: bool,
        hit: Hit<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let stopped = if shows { offer(hit, show)? } else { None };
        Ok(stopped.or_else(|| self.slice.is_over().then_some(Stopped::Yield)))
    }

    pub(super) fn set_position(&mut self, key: &[u8]) {
        let after = self.after.get_or_insert_default();
        after.clear();
        after.extend_from_slice(key);
    }
}

/// Passes a row to the consumer. Returns the reason to stop, if the consumer requests it.
#[inline]
fn offer(hit: Hit<'_>, show: &mut VisitHit<'_>) -> Result<Option<Stopped>> {
    Ok(match show(hit)? {
        Flow::More => None,
        Flow::Full => Some(Stopped::Full),
        Flow::Pause => Some(Stopped::Yield),
        Flow::End => Some(Stopped::End),
    })
}

/// Read-ahead buffer of index entries whose rows have not been fetched yet.
#[derive(Default)]
pub(super) struct EntryBuffer {
    /// The concatenated entry keys.
    bytes: Vec<u8>,
    /// The entries whose rows must be fetched.
    rows: Vec<Entry>,
    /// The most recent entry, whether or not its row is needed.
    newest: Option<Entry>,
    /// Number of entries whose rows are not needed.
    skipped: u32,
    /// How much each entry adds to `keysExamined`: 0 or 1.
    counted: u64,
}

/// The offsets of an entry in the read-ahead buffer.
#[derive(Clone, Copy)]
struct Entry {
    start: usize,
    row_key: usize,
    end: usize,
    /// Number of keys examined up to and including this entry.
    position: u64,
}

impl EntryBuffer {
    /// Creates a buffer whose entries count towards `keysExamined`.
    pub(super) fn of_keys() -> EntryBuffer {
        EntryBuffer { counted: 1, ..EntryBuffer::default() }
    }

    /// Returns the number of rows to fetch.
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn push(&mut self, entry: IndexEntry<'_>, is_wanted: bool) {
        // Of the unneeded entries, only the latest is retained, as a resume position.
        let kept = self.rows.last().map_or(0, |last| last.end);
        self.bytes.truncate(kept);
        let start = self.bytes.len();
        self.bytes.extend_from_slice(entry.key);
        let position = self.newest.map_or(0, |newest| newest.position) + self.counted;
        let end = self.bytes.len();
        let row_key = end - entry.row_key.len();
        let entry = Entry { start, row_key, end, position };
        if is_wanted {
            self.rows.push(entry);
        } else {
            self.skipped += 1;
        }
        self.newest = Some(entry);
    }

    fn entry(&self, entry: &Entry) -> &[u8] {
        self.bytes.get(entry.start..entry.end).unwrap_or_default()
    }

    fn row_key(&self, entry: &Entry) -> &[u8] {
        self.bytes.get(entry.row_key..entry.end).unwrap_or_default()
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.rows.clear();
        self.newest = None;
        self.skipped = 0;
    }
}
