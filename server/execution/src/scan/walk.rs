//! One range of a plan, walked as far as one turn goes.
//!
//! Owns what happens to a row on the way: the filter, the memory of what was shown before, and the
//! place to go on from, which is noted where a walk stops and not at each step.

use super::access::ScanLeaf;
use super::natural::turn;
use super::ranges::from_place;
use super::stoppable::{scan_index_ranges, scan_rows};
use super::told::AskedEntries;
use super::{Hit, RepeatableKey, Seen, ShowHit};
use crate::local_failure;
use crate::{TimeSlice, Watch};
use hashbrown::HashSet;
use quire_bson::RawDoc;
use quire_documents::{Arrivals, CollectionId, Direction, Index, IndexEntry, Range, ReadView};
use quire_errors::Result;
use quire_log::Timestamp;
use quire_query::expression::{Env, Variables};
use quire_query::filter::Filter;
use quire_query::pipeline::{Flow, Stopped};
use quire_query::plan::{KeyChecks, KeyFilter};
use std::borrow::Cow;
use std::ops::{Bound, ControlFlow};

/// Rows looked up in one go at the most.
const LOOKUPS_MAX: u64 = 128;

/// So many entries are passed in one go whose rows nobody has to look up.
const PASSED_MAX: u32 = 1024;

/// After so many keys in a row that are not let pass, the next place is sought where some may be. That takes as
/// long.
const STRAYS_MAX: u32 = 16;

/// What all walks of a turn have in common.
pub(super) struct WalkContext<'w> {
    pub(super) view: &'w ReadView,
    pub(super) collection: CollectionId,
    pub(super) filter: &'w Filter,
    /// Those that the filter asks for.
    pub(super) variables: &'w Variables,
    pub(super) watch: &'w dyn Watch,
    pub(super) slice: &'w mut TimeSlice,
    /// So many documents will be taken at the least, if there are so many.
    pub(super) wanted: u64,
    /// Only for scans that may come by a document twice.
    pub(super) seen: &'w mut Option<Seen>,
    /// The last key that counts as visited.
    pub(super) after: &'w mut Option<Vec<u8>>,
    /// The end of the range is a place to go on from, too.
    pub(super) notes_end: bool,
    pub(super) part: WalkedRows<'w>,
    /// What the keys of an index have to be like.
    pub(super) checks: Option<&'w KeyChecks>,
    /// What its entries are asked before their rows are looked up.
    pub(super) key_filter: Option<&'w KeyFilter>,
    /// Rows that an index led to, and how many there may be in this turn.
    pub(super) examined: u64,
    pub(super) most: u64,
}

/// What is called for each entry that a walk comes by, with whether its key is let pass.
type VisitWalked<'v, W> = dyn FnMut(&mut W, IndexEntry<'_>, bool) -> ControlFlow<()> + 'v;

/// Which of the rows that it comes by a walk is about.
#[derive(Clone, Copy)]
pub(super) enum WalkedRows<'w> {
    All,
    Noted(&'w Arrivals),
    Unnoted(&'w Arrivals),
    /// Noted rows that come behind one that arrived then.
    Behind(&'w Arrivals, Timestamp, Direction),
}

impl<'w> WalkedRows<'w> {
    /// `left_at` is where the order of arrival was given up.
    pub(super) fn of(leaf: &'w ScanLeaf, left_at: Option<Timestamp>) -> WalkedRows<'w> {
        match leaf {
            ScanLeaf::Rest { direction, arrivals } => {
                left_at.map_or(WalkedRows::All, |at| WalkedRows::Behind(arrivals, at, *direction))
            }
            ScanLeaf::Noted(noted) => WalkedRows::Noted(&noted.arrivals),
            ScanLeaf::Unnoted { arrivals, .. } => WalkedRows::Unnoted(arrivals),
            ScanLeaf::Rows { .. }
            | ScanLeaf::Lookups { .. }
            | ScanLeaf::Index { .. }
            | ScanLeaf::Merged { .. }
            | ScanLeaf::Intersection(_)
            | ScanLeaf::Number => WalkedRows::All,
        }
    }

    fn has(self, Hit { row_key, row }: Hit<'_>) -> bool {
        match self {
            WalkedRows::All => true,
            WalkedRows::Noted(arrivals) => arrivals.has_noted(row.arrival, row_key),
            WalkedRows::Unnoted(arrivals) => !arrivals.has_noted(row.arrival, row_key),
            WalkedRows::Behind(arrivals, at, direction) => {
                turn(row.arrival, direction) > turn(at, direction)
                    && arrivals.has_noted(row.arrival, row_key)
            }
        }
    }
}

impl WalkContext<'_> {
    /// Straight over the rows. Gives why it stopped before the range's end, if it did.
    pub(super) fn rows(
        &mut self,
        range: &Range,
        direction: Direction,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut examined = 0u64;
        let mut outcome = Ok(None);
        let view = self.view;
        let rows = (self.collection, range, direction);
        let walked = scan_rows(view, rows, &mut |row_key, row| {
            examined += 1;
            let stopped = self.offer_row(Hit { row_key, row }, show);
            let goes_on = matches!(stopped, Ok(None));
            if !goes_on || self.notes_end {
                self.stand_at(row_key);
            }
            if goes_on {
                return ControlFlow::Continue(());
            }
            outcome = stopped;
            ControlFlow::Break(())
        });
        self.watch.examined(0, examined);
        walked?;
        outcome
    }

    /// [`WalkContext::rows`] over rows that are not noted, unless all of them are gone. What was noted since
    /// the scan was planned is still shown here.
    pub(super) fn unnoted(
        &mut self,
        range: &Range,
        direction: Direction,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let counts = self.view.counts(self.collection).map_err(local_failure)?;
        let now = self.view.catalog().collection(self.collection);
        let is_as_planned = match self.part {
            WalkedRows::Unnoted(planned) => {
                now.and_then(|now| now.arrivals.as_ref()) == Some(planned)
            }
            _ => false,
        };
        if counts.unnoted == 0 && is_as_planned {
            return Ok(None);
        }
        self.rows(range, direction, show)
    }

    /// Shows the entries of some ranges to `visit`, and whether their keys leave it open that their rows match. Where
    /// many in a row do not, it passes over what lies between the places where they may.
    pub(super) fn each_entry(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitWalked<'_, Self>,
    ) -> Result<()> {
        let (view, checks) = (self.view, self.checks);
        let mut rest = Cow::Borrowed(ranges);
        while !rest.is_empty() {
            let (mut strays, mut next) = (0, None);
            scan_index_ranges(view, (index, &rest, direction), &mut |entry| {
                let passes = checks.is_none_or(|checks| checks.let_pass(entry.fields));
                strays = if passes { 0 } else { strays + 1 };
                visit(self, entry, passes)?;
                if strays == STRAYS_MAX {
                    let backwards = direction == Direction::Backward;
                    let place = checks.and_then(|it| it.next_place(entry.fields, backwards));
                    // Whatever stands in a damaged key, the walk goes on and never back.
                    next = place.filter(|next| (next.as_slice() <= entry.key) == backwards);
                }
                if next.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            let Some(next) = next else { break };
            let place = match direction {
                Direction::Forward => Bound::Included(next),
                Direction::Backward => Bound::Excluded(next),
            };
            rest = Cow::Owned(from_place(&rest, &place, direction));
        }
        Ok(())
    }

    /// Over the entries of an index to the rows they name, some of which are looked up together.
    pub(super) fn entries(
        &mut self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        // The order of arrival is no index to those who count keys.
        let mut ahead = match index.spec.fields.is_empty() {
            true => Ahead::default(),
            false => Ahead::of_keys(),
        };
        let mut at_once = self.lookups_at_once();
        let mut outcome = Ok(None);
        let mut asked =
            self.key_filter.map(|asked| AskedEntries::new(index, asked, self.variables));
        // Those read ahead of, for scans that may come by a document twice.
        let mut named: HashSet<RepeatableKey> =
            HashSet::with_capacity(if self.seen.is_some() { at_once } else { 0 });
        self.each_entry(index, ranges, direction, &mut |walk, entry, passes| {
            let may_match = passes && asked.as_mut().is_none_or(|asked| asked.leave_open(&entry));
            let is_wanted = may_match
                && !walk.has_seen(entry.row_key)
                && (walk.seen.is_none() || named.insert(RepeatableKey::from_slice(entry.row_key)));
            ahead.push(entry, is_wanted);
            if ahead.len() < at_once && ahead.passed < PASSED_MAX {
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

    /// To rows that are known by their keys. Counts in `visited` how many it came by.
    pub(super) fn lookups(
        &mut self,
        row_keys: &[Vec<u8>],
        visited: &mut usize,
        show: &mut ShowHit<'_>,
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
        self.most.saturating_sub(self.examined).clamp(1, LOOKUPS_MAX) as usize
    }

    /// Shows the rows that were read ahead of, and stands where that stopped. Unless more follow, the time
    /// does not matter any more.
    pub(super) fn visit(
        &mut self,
        ahead: &mut Ahead,
        more_follow: bool,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let keys: Vec<&[u8]> = ahead.rows.iter().map(|row| ahead.row_key(row)).collect();
        let (count, mut outcome) = self.look_up(&keys, show);
        self.examined = self.examined.saturating_add(count as u64);
        let last = match outcome {
            Ok(None) => ahead.newest,
            _ => count.checked_sub(1).and_then(|last| ahead.rows.get(last)).copied(),
        };
        if matches!(outcome, Ok(None))
            && (self.examined >= self.most || more_follow && self.slice.is_over())
        {
            outcome = Ok(Some(Stopped::Yield));
        }
        if let Some(last) = last.filter(|_| self.notes_end || !matches!(outcome, Ok(None))) {
            self.stand_at(ahead.entry(&last));
        }
        self.watch.examined(last.map_or(0, |last| last.position), count as u64);
        ahead.clear();
        outcome
    }

    /// Looks rows up and shows them in the order of their keys, until it has to stop. Gives how many
    /// it came by.
    pub(super) fn look_up(
        &mut self,
        row_keys: &[&[u8]],
        show: &mut ShowHit<'_>,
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

    /// Most rows come up once, so that only those are remembered that were shown.
    fn offer_row(&mut self, hit: Hit<'_>, show: &mut ShowHit<'_>) -> Result<Option<Stopped>> {
        let shows = self.part.has(hit) && self.matches(hit.row.doc)? && self.is_new(hit.row_key)?;
        self.after_showing(shows, hit, show)
    }

    /// What an index names often is looked at once.
    fn offer_looked_up(&mut self, hit: Hit<'_>, show: &mut ShowHit<'_>) -> Result<Option<Stopped>> {
        let shows = self.part.has(hit) && self.is_new(hit.row_key)? && self.matches(hit.row.doc)?;
        self.after_showing(shows, hit, show)
    }

    pub(super) fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        self.filter.matches_in(&Env::new(doc, self.variables))
    }

    /// Whether the row came up before.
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
    pub(super) fn after_showing(
        &mut self,
        shows: bool,
        hit: Hit<'_>,
        show: &mut ShowHit<'_>,
    ) -> Result<Option<Stopped>> {
        let stopped = if shows { offer(hit, show)? } else { None };
        Ok(stopped.or_else(|| self.slice.is_over().then_some(Stopped::Yield)))
    }

    pub(super) fn stand_at(&mut self, key: &[u8]) {
        let after = self.after.get_or_insert_default();
        after.clear();
        after.extend_from_slice(key);
    }
}

/// Shows a row. Says why to stop, if whoever takes it wants that.
#[inline]
fn offer(hit: Hit<'_>, show: &mut ShowHit<'_>) -> Result<Option<Stopped>> {
    Ok(match show(hit)? {
        Flow::More => None,
        Flow::Full => Some(Stopped::Full),
        Flow::Pause => Some(Stopped::Yield),
        Flow::End => Some(Stopped::End),
    })
}

/// Entries of an index whose rows are still to be looked up.
#[derive(Default)]
pub(super) struct Ahead {
    /// The entries, one behind the other.
    bytes: Vec<u8>,
    /// Those whose rows are wanted.
    rows: Vec<Entry>,
    /// The newest one, wanted or not.
    newest: Option<Entry>,
    /// How many were not wanted.
    passed: u32,
    /// As how many keys each of them counts.
    counted: u64,
}

/// Where an entry lies.
#[derive(Clone, Copy)]
struct Entry {
    start: usize,
    row_key: usize,
    end: usize,
    /// How many keys were examined up to it.
    position: u64,
}

impl Ahead {
    /// For entries each of which counts as a key.
    pub(super) fn of_keys() -> Ahead {
        Ahead { counted: 1, ..Ahead::default() }
    }

    /// How many rows are to be looked up.
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn push(&mut self, entry: IndexEntry<'_>, is_wanted: bool) {
        // Of those that are not wanted only the last is a place to go on from.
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
            self.passed += 1;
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
        self.passed = 0;
    }
}
