//! Scans in `$natural` order, using an internal index on each row's insertion time.
//!
//! Each index entry needs a random row lookup, which is several times slower than a sequential
//! scan. For selective filters the scan switches to a *sweep*: it scans all rows sequentially,
//! collects the matches, and returns them in insertion order.

use super::access::NaturalOrderLimit;
use super::interruptible::scan_rows;
use super::step::ScanContext;
use super::{Hit, VisitHit, range_after};
use crate::local_failure;
use quire_documents::{
    Direction, Index, InsertionOrderState, Range, insertion_timestamp_at, resume_position_after,
};
use quire_errors::Result;
use quire_log::Timestamp;
use quire_query::pipeline::{Flow, Stopped};
use std::collections::BinaryHeap;
use std::ops::ControlFlow;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(super) struct InsertionOrderScan {
    /// The state of the insertion-order index when the query was planned. This scan treats rows
    /// that are backfilled into the index later as unindexed.
    pub(super) insertion_order: Arc<InsertionOrderState>,
    pub(super) order: Arc<Index>,
    pub(super) direction: Direction,
    pub(super) limit: Option<NaturalOrderLimit>,
}

/// A natural-order scan switches to a sequential scan only after examining this many rows and `1 /
/// WALKED_PART` of the collection.
const WALKED_MIN: u64 = 1000;
const WALKED_PART: u64 = 32;

/// Switch from index lookups to a sequential scan only if at most one in this many documents
/// matches.
const SWEEP_SELECTIVITY: u64 = 8;

/// Maximum number of matches that a sequential scan buffers to sort into insertion order. If more
/// match, the earliest are kept.
const SWEEP_MATCHES_MAX: usize = 4096;

#[derive(Default)]
pub(super) struct NaturalScanState {
    /// The number of rows read through the insertion-time index since the last sequential scan.
    /// `found` counts the matches among them.
    examined: u64,
    found: u64,
    /// The total number of rows that the scan has examined through the insertion-time index.
    walked: u64,
    /// The insertion timestamp at which the scan stopped following insertion order.
    left_at: Option<Timestamp>,
    sweep: Option<Sweep>,
}

impl NaturalScanState {
    pub(super) fn left_at(&self) -> Option<Timestamp> {
        self.left_at
    }

    /// Runs the natural-order scan until it must stop. Returns the reason, or `None` if it reached
    /// the last row.
    pub(super) fn run(
        &mut self,
        index_scan: &InsertionOrderScan,
        walk: &mut ScanContext<'_>,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        if self.sweep.is_none() && self.is_slow(walk)? {
            self.sweep = Some(Sweep::begin(index_scan, walk)?);
        }
        if let Some(sweep) = &mut self.sweep {
            if let Some(stopped) = sweep.run(index_scan, walk, visit)? {
                return Ok(Some(stopped));
            }
            *walk.after = Some(sweep.end(index_scan.direction));
            *self = NaturalScanState { walked: self.walked, ..NaturalScanState::default() };
        }
        walk.limit = match index_scan.limit {
            Some(limit) if self.walked < limit.rows => limit.rows - self.walked,
            Some(limit) if is_larger(walk, limit.bytes)? => {
                self.left_at = walk.after.as_deref().and_then(insertion_timestamp_at);
                return Ok(None);
            }
            _ => u64::MAX,
        };
        let rest = range_after(Range::ALL, walk.after.clone(), index_scan.direction);
        let mut found = 0;
        let mut count = |hit: Hit<'_>| {
            found += 1;
            visit(hit)
        };
        let stopped = walk.entries(
            &index_scan.order,
            std::slice::from_ref(&rest),
            index_scan.direction,
            &mut count,
        )?;
        self.found = self.found.saturating_add(found);
        self.examined = self.examined.saturating_add(walk.examined);
        self.walked = self.walked.saturating_add(walk.examined);
        Ok(stopped)
    }

    /// Returns true if a sequential scan is likely to beat further index lookups, judging by the
    /// filter's selectivity so far.
    fn is_slow(&self, walk: &ScanContext<'_>) -> Result<bool> {
        if self.examined < WALKED_MIN
            || self.found.saturating_mul(SWEEP_SELECTIVITY) > self.examined
        {
            return Ok(false);
        }
        let all = walk.view.counts(walk.collection).map_err(local_failure)?.documents;
        let expected = self.found.saturating_mul(all) / self.examined;
        Ok(self.examined >= all / WALKED_PART
            && self.examined < all / 2
            && expected < 4 * SWEEP_MATCHES_MAX as u64)
    }
}

fn is_larger(walk: &ScanContext<'_>, bytes: u64) -> Result<bool> {
    Ok(walk.view.counts(walk.collection).map_err(local_failure)?.bytes > bytes)
}

/// A sequential scan in key order that collects matching rows.
struct Sweep {
    /// The insertion timestamp of the last row examined before the sequential collection scan
    /// began.
    from: Option<Timestamp>,
    /// The sequential collection scan ignores rows inserted after this timestamp. Those rows are
    /// returned by the index scan that runs afterwards.
    until: Timestamp,
    /// The key of the last row that the sequential collection scan read.
    after: Option<Vec<u8>>,
    earliest: BinaryHeap<Match>,
    /// True if matches were dropped because more than `SWEEP_MATCHES_MAX` were found.
    is_truncated: bool,
    results: Option<(Vec<Vec<u8>>, usize)>,
    last: Option<Timestamp>,
}

/// A matching row, sorted by its position in the scan's output order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Match {
    rank: u64,
    row_key: Vec<u8>,
}

/// Maps an insertion timestamp to its rank in scan order. Lower ranks come first.
pub(super) fn rank(inserted_at: Timestamp, direction: Direction) -> u64 {
    match direction {
        Direction::Forward => inserted_at.0,
        Direction::Backward => !inserted_at.0,
    }
}

impl Sweep {
    fn begin(index_scan: &InsertionOrderScan, walk: &ScanContext<'_>) -> Result<Sweep> {
        let from = walk.after.as_deref().and_then(insertion_timestamp_at);
        let until = match index_scan.direction {
            Direction::Forward => walk.view.applied().map_err(local_failure)?.timestamp,
            Direction::Backward => from.unwrap_or(Timestamp(u64::MAX)),
        };
        let (after, earliest, is_truncated) = (None, BinaryHeap::new(), false);
        Ok(Sweep { from, until, after, earliest, is_truncated, results: None, last: None })
    }

    fn run(
        &mut self,
        index_scan: &InsertionOrderScan,
        walk: &mut ScanContext<'_>,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        if self.results.is_none() {
            if let Some(stopped) = self.collect(index_scan, walk)? {
                return Ok(Some(stopped));
            }
            let earliest = std::mem::take(&mut self.earliest).into_sorted_vec();
            // `rank` is its own inverse, so applying it again recovers the insertion timestamp.
            let inserted_at =
                |last: &Match| Timestamp(rank(Timestamp(last.rank), index_scan.direction));
            self.last = earliest.last().map(inserted_at);
            self.results = Some((earliest.into_iter().map(|found| found.row_key).collect(), 0));
        }
        let Some((row_keys, shown)) = &mut self.results else { return Ok(None) };
        let until = self.until;
        // Skip a row that was deleted and reinserted in the meantime; it comes later in insertion
        // order.
        let mut visit = |hit: Hit<'_>| {
            if hit.row.inserted_at <= until { visit(hit) } else { Ok(Flow::More) }
        };
        let rest = row_keys.get(*shown..).unwrap_or_default();
        walk.lookups(rest, shown, &mut visit)
    }

    fn collect(
        &mut self,
        index_scan: &InsertionOrderScan,
        walk: &mut ScanContext<'_>,
    ) -> Result<Option<Stopped>> {
        let rest = range_after(Range::ALL, self.after.clone(), Direction::Forward);
        let from = self.from.map(|from| rank(from, index_scan.direction));
        let (view, filter, slice) = (walk.view, walk.filter, &mut *walk.slice);
        let mut examined = 0;
        let mut outcome = Ok(None);
        let rows = (walk.collection, &rest, Direction::Forward);
        let walked = scan_rows(view, rows, &mut |key, row| {
            examined += 1;
            let rank = rank(row.inserted_at, index_scan.direction);
            let is_ahead = from.is_none_or(|from| rank > from) && row.inserted_at <= self.until;
            if is_ahead
                && index_scan.insertion_order.is_indexed(row.inserted_at, key)
                && self.has_capacity(rank)
            {
                match filter.matches(row.doc) {
                    Ok(true) => self.keep(rank, key),
                    Ok(false) => {}
                    Err(error) => outcome = Err(error),
                }
            }
            if outcome.is_ok() && slice.is_over() {
                self.after = Some(key.to_vec());
                outcome = Ok(Some(Stopped::Yield));
            }
            if matches!(outcome, Ok(None)) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        walk.watch.examined(0, examined);
        walked?;
        outcome
    }

    /// Returns whether to buffer a row with this sort rank. Only the `SWEEP_MATCHES_MAX` lowest
    /// ranks are kept.
    fn has_capacity(&mut self, rank: u64) -> bool {
        let is_later = self.earliest.peek().is_some_and(|last| last.rank < rank);
        if self.earliest.len() >= SWEEP_MATCHES_MAX && is_later {
            self.is_truncated = true;
            return false;
        }
        true
    }

    fn keep(&mut self, rank: u64, row_key: &[u8]) {
        self.earliest.push(Match { rank, row_key: row_key.to_vec() });
        if self.earliest.len() > SWEEP_MATCHES_MAX {
            self.earliest.pop();
            self.is_truncated = true;
        }
    }

    /// Returns the key in the insertion-time index at which to resume after a full collection scan.
    fn end(&self, direction: Direction) -> Vec<u8> {
        let last = self.last.filter(|_| self.is_truncated);
        let end = match direction {
            Direction::Forward => self.until,
            Direction::Backward => Timestamp::ZERO,
        };
        resume_position_after(last.unwrap_or(end), direction)
    }
}
