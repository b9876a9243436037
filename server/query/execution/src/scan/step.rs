//! Executes one step of a collection or index scan, up to the point where the scan yields or its
//! batch is full.
//!
//! Applies the filter, deduplicates documents, and records the position from which the next step
//! resumes.

use super::covered_scan::EntryFilter;
use super::interruptible::{scan_index_ranges, scan_rows};
use super::ranges::from_position;
use super::seek_policy::SeekPolicy;
use super::{Hit, RepeatableKey, Seen, VisitHit};
use crate::{TimeSlice, Watch, local_failure};
use hashbrown::HashSet;
use quire_bson::RawDoc;
use quire_documents::{CollectionId, Direction, Index, IndexEntry, Range, ReadView};
use quire_errors::Result;
use quire_query::expression::{Env, Variables};
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use quire_query::plan::{KeyChecks, KeyCutoff, KeyFilter};
use std::borrow::Cow;
use std::ops::{Bound, ControlFlow};

/// Maximum number of rows fetched in one batch.
const LOOKUPS_MAX: usize = 128;

/// The size of its index entries at which a batch ends early.
const ENTRY_BYTES_MAX: usize = 128 << 10;

/// Maximum number of non-matching index entries that a scan reads in one batch.
const SKIPPED_MAX: u32 = 1024;

/// State shared by all key ranges that a scan reads before it next yields.
pub(super) struct ScanContext<'w> {
    pub(super) view: &'w ReadView,
    pub(super) collection: CollectionId,
    pub(super) filter: &'w Filter,
    pub(super) variables: &'w Variables,
    pub(super) watch: &'w dyn Watch,
    pub(super) slice: &'w mut TimeSlice,
    /// The number of documents that the caller is certain to need, which limits read-ahead.
    pub(super) wanted: u64,
    /// Row keys already visited. Set only if the scan can reach a document twice.
    pub(super) seen: &'w mut Option<Seen>,
    /// The last key visited, after which the scan resumes.
    pub(super) after: &'w mut Option<Vec<u8>>,
    /// Whether to record the position even at the end of the range, for tailable cursors.
    pub(super) records_end: bool,
    /// Conditions on index keys that the scanned key ranges cannot express.
    pub(super) checks: Option<&'w KeyChecks>,
    /// Filter evaluated on index entries before fetching their rows.
    pub(super) key_filter: Option<&'w KeyFilter>,
    /// Rejects index entries that the consumer's top-k sort would discard.
    pub(super) cutoff: Option<&'w mut KeyCutoff>,
    /// The number of measurements that a time series scan has examined and not yet reported.
    pub(super) examined: u64,
}

/// A callback for each index entry. The flag is true if the entry passes the scan's key filters.
type VisitScanned<'v, W> = dyn FnMut(&mut W, IndexEntry<'_>, bool) -> ControlFlow<()> + 'v;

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

    /// Passes each index entry in the ranges to `visit`, with a flag for whether it meets the key
    /// conditions. Seeks past long runs of keys that fail them.
    pub(super) fn each_entry(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitScanned<'_, Self>,
    ) -> Result<()> {
        let (view, checks) = (self.view, self.checks);
        let mut rest = Cow::Borrowed(ranges);
        let mut policy = SeekPolicy::default();
        while !rest.is_empty() {
            let mut next = None;
            scan_index_ranges(view, (index, &rest, direction), &mut |entry| {
                let passes = checks.is_none_or(|checks| checks.accepts(entry.fields));
                visit(self, entry, passes)?;
                if passes {
                    policy.end_run();
                } else if policy.should_seek() {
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
        let mut ahead = EntryBuffer::default();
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
                && walk
                    .cutoff
                    .as_mut()
                    .is_none_or(|cutoff| cutoff.admits(entry.key, entry.row_key))
                && !walk.has_seen(entry.row_key)
                && (walk.seen.is_none() || named.insert(RepeatableKey::from(entry.row_key)));
            ahead.push(entry, is_wanted);
            if !ahead.is_full(at_once) && ahead.skipped < SKIPPED_MAX {
                return ControlFlow::Continue(());
            }
            named.clear();
            outcome = walk.visit(&mut ahead, true, show);
            at_once = at_once.saturating_mul(2).min(walk.lookups_max());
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

    /// Fetches documents by `_id`, adding the number of `_id`s processed to `visited`.
    pub(super) fn lookups(
        &mut self,
        id_keys: &[Vec<u8>],
        visited: &mut usize,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let view = self.view;
        let collection = view.catalog().collection(self.collection);
        let index = collection.and_then(|collection| collection.stored_id_index());
        let mut chunks = id_keys.chunks(self.lookups_at_once()).peekable();
        while let Some(keys) = chunks.next() {
            let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
            let (count, outcome) = match index {
                Some(index) => self.look_up_ids(index, &keys, show)?,
                None => {
                    let (count, outcome) = self.look_up(&keys, show);
                    self.watch.examined(count as u64, count as u64);
                    (count, outcome?)
                }
            };
            *visited += count;
            if outcome.is_some() {
                return Ok(outcome);
            }
            if chunks.peek().is_some() && self.slice.is_over() {
                return Ok(Some(Stopped::Yield));
            }
        }
        Ok(None)
    }

    /// Finds a batch of keys in the `_id` index, then fetches and visits their rows until stopped.
    /// Returns the number of keys processed.
    fn look_up_ids(
        &mut self,
        index: &Index,
        id_keys: &[&[u8]],
        show: &mut VisitHit<'_>,
    ) -> Result<(usize, Option<Stopped>)> {
        let record_ids = self.view.record_ids(index, id_keys).map_err(local_failure)?;
        let row_keys: Vec<&[u8]> = record_ids.iter().flatten().map(|id| id.as_slice()).collect();
        let (fetched, outcome) = self.look_up(&row_keys, show);
        self.watch.examined(fetched as u64, fetched as u64);
        // Resume at the first document that exists and was not visited.
        let mut existing = record_ids.iter().enumerate().filter(|(_, id)| id.is_some());
        Ok((existing.nth(fetched).map_or(id_keys.len(), |(next, _)| next), outcome?))
    }

    pub(super) fn lookups_at_once(&self) -> usize {
        usize::try_from(self.wanted).unwrap_or(usize::MAX).clamp(1, self.lookups_max())
    }

    pub(super) fn lookups_max(&self) -> usize {
        self.view.rows_per_fetch(self.collection).min(LOOKUPS_MAX)
    }

    /// Fetches and visits the documents of the buffered index entries, and records the resume
    /// position. Yields if the time slice has expired and more entries remain.
    pub(super) fn visit(
        &mut self,
        ahead: &mut EntryBuffer,
        more_follow: bool,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        if let Some(cutoff) = &mut self.cutoff {
            // Later entries of the batch may have displaced earlier ones.
            let mut rows = std::mem::take(&mut ahead.rows);
            rows.retain(|row| cutoff.admits(ahead.entry(row), ahead.row_key(row)));
            ahead.rows = rows;
        }
        let keys: Vec<&[u8]> = ahead.rows.iter().map(|row| ahead.row_key(row)).collect();
        let (count, mut outcome) = self.look_up(&keys, show);
        let last = match outcome {
            Ok(None) => ahead.newest,
            _ => count.checked_sub(1).and_then(|last| ahead.rows.get(last)).copied(),
        };
        if matches!(outcome, Ok(None)) && more_follow && self.slice.is_over() {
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

    /// Passes a document from a collection scan to the consumer if it matches and is not a
    /// duplicate. The filter runs first, so that only matching documents need to be remembered.
    fn offer_row(&mut self, hit: Hit<'_>, show: &mut VisitHit<'_>) -> Result<Option<Stopped>> {
        let is_result = self.matches(hit.row.doc)? && self.is_new(hit.row_key)?;
        self.emit_if(is_result, hit, show)
    }

    /// Emits a row found through an index if it matches the filter. A row with several index
    /// entries is considered only once.
    fn offer_looked_up(
        &mut self,
        hit: Hit<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let is_result = self.is_new(hit.row_key)? && self.matches(hit.row.doc)?;
        self.emit_if(is_result, hit, show)
    }

    pub(super) fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        self.filter.matches_in(&Env::new(doc, self.variables))
    }

    pub(super) fn has_seen(&self, row_key: &[u8]) -> bool {
        self.seen.as_ref().is_some_and(|seen| seen.has(row_key))
    }

    pub(super) fn is_new(&mut self, row_key: &[u8]) -> Result<bool> {
        match self.seen {
            Some(seen) => seen.add(row_key),
            None => Ok(true),
        }
    }

    #[inline]
    pub(super) fn emit_if(
        &mut self,
        is_result: bool,
        hit: Hit<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let stopped = if is_result { offer(hit, show)? } else { None };
        Ok(stopped.or_else(|| self.slice.is_over().then_some(Stopped::Yield)))
    }

    pub(super) fn set_position(&mut self, key: &[u8]) {
        let after = self.after.get_or_insert_default();
        after.clear();
        after.extend_from_slice(key);
    }
}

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
    bytes: Vec<u8>,
    rows: Vec<Entry>,
    /// The last index entry read, even if its document need not be fetched.
    newest: Option<Entry>,
    skipped: u32,
}

/// The position in the buffer of an entry's key, which is followed by its row key.
#[derive(Clone, Copy)]
struct Entry {
    start: usize,
    row_key: usize,
    end: usize,
    /// Number of keys examined up to and including this entry.
    position: u64,
}

impl EntryBuffer {
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn is_full(&self, rows_max: usize) -> bool {
        self.rows.len() >= rows_max || self.bytes.len() >= ENTRY_BYTES_MAX
    }

    /// Returns the number of buffered keys that count towards `keysExamined`.
    pub(super) fn keys(&self) -> u64 {
        self.newest.map_or(0, |newest| newest.position)
    }

    pub(super) fn push(&mut self, entry: IndexEntry<'_>, is_wanted: bool) {
        // Discard the previous entry unless its document must be fetched. It was kept only as the
        // scan's resume position.
        let kept = self.rows.last().map_or(0, |last| last.end);
        self.bytes.truncate(kept);
        let start = self.bytes.len();
        self.bytes.extend_from_slice(entry.key);
        let position = self.keys() + 1;
        let row_key = self.bytes.len();
        self.bytes.extend_from_slice(entry.row_key);
        let end = self.bytes.len();
        let entry = Entry { start, row_key, end, position };
        if is_wanted {
            self.rows.push(entry);
        } else {
            self.skipped += 1;
        }
        self.newest = Some(entry);
    }

    fn entry(&self, entry: &Entry) -> &[u8] {
        self.bytes.get(entry.start..entry.row_key).unwrap_or_default()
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
