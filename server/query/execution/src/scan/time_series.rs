//! The collection scan of a time series, which decodes only the needed blocks and fields.
//!
//! Rows are sorted by series and time, so the scan seeks to the query's time range in each series.
//! It skips a column block if the block's summary rules out a match, and otherwise decodes only the
//! needed fields. If the query has a [`SeriesReduction`], the scan also skips the blocks behind the
//! first measurements of a series, or returns a block's bounds instead of its rows.

use super::interruptible::check_interrupt;
use super::step::ScanContext;
use super::{Hit, VisitHit};
use crate::local_failure;
use quire_bson::{DocBuilder, RawDoc};
use quire_documents::{
    BlockSummary, Direction, FieldTest, MeasurementKey, Measurements, PathSummary, Row,
};
use quire_errors::Result;
use quire_log::Timestamp;
use quire_query::NeededFields;
use quire_query::pipeline::Stopped;
use quire_query::plan::{BlockMatch, SeriesReduction};
use std::ops::{ControlFlow, RangeInclusive};

/// The scan seeks after stepping over this many single rows of one series.
const SKIPPED_MAX: u32 = 8;

#[derive(Clone, Debug)]
pub struct SeriesScan {
    pub(crate) time_field: String,
    pub(crate) meta_field: Option<String>,
    /// The scan returns no measurement outside this range of milliseconds, except from a block that
    /// overlaps it.
    pub(crate) times: RangeInclusive<i64>,
    pub(crate) direction: Direction,
    pub(crate) needed: Option<NeededFields>,
    pub(crate) reduction: Option<SeriesReduction>,
}

/// The consecutive results that belong to one series and have the same meta value. A scan that
/// resumes starts a new run, which only makes it return more than necessary.
#[derive(Default)]
struct Run {
    series: Option<u32>,
    /// The BSON type and bytes of the meta value, if there is one.
    meta: Option<(u8, Vec<u8>)>,
    returned: u64,
    /// The rows stepped over since the last seek.
    skipped: u32,
}

/// Why a storage scan ended before the end of the collection.
enum Interruption {
    Seek,
    Stopped(Stopped),
}

impl SeriesScan {
    /// Continues the scan. Returns why it stopped, or `None` at the end of the collection.
    pub(super) fn run(
        &self,
        walk: &mut ScanContext<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let (view, collection, mut run) = (walk.view, walk.collection, Run::default());
        loop {
            let after = walk.after.clone();
            let (mut outcome, mut status) = (Ok(None), Ok(()));
            let mut unread_after = after.as_deref();
            let mut visit = |found: &Measurements<'_>| {
                outcome = self.visit(found, unread_after.take(), &mut run, walk, show);
                match outcome {
                    Ok(None) => ControlFlow::Continue(()),
                    _ => ControlFlow::Break(()),
                }
            };
            let (from, pass) = (after.as_deref(), &mut |_: &[u8]| check_interrupt(&mut status));
            let walked =
                view.scan_measurements(collection, (from, self.direction), &mut visit, pass);
            walk.watch.examined(0, std::mem::take(&mut walk.examined));
            walked.map_err(local_failure).and(status)?;
            match outcome? {
                None => return Ok(None),
                Some(Interruption::Stopped(stopped)) => return Ok(Some(stopped)),
                Some(Interruption::Seek) if walk.slice.is_over() => {
                    return Ok(Some(Stopped::Yield));
                }
                Some(Interruption::Seek) => {}
            }
        }
    }

    /// Handles a block or a single row. Rows up to the key `after` were visited before.
    fn visit(
        &self,
        found: &Measurements<'_>,
        after: Option<&[u8]>,
        run: &mut Run,
        walk: &mut ScanContext<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Interruption>> {
        if run.series != Some(found.first.series) {
            *run = Run { series: Some(found.first.series), ..Run::default() };
        }
        if let Some(position) = self.seek_position(found, run) {
            run.skipped += 1;
            if found.is_block() || run.skipped >= SKIPPED_MAX {
                run.skipped = 0;
                walk.set_position(&position.encode());
                return Ok(Some(Interruption::Seek));
            }
        } else if let Some(stopped) = self.read(found, after, run, walk, show)? {
            return Ok(Some(Interruption::Stopped(stopped)));
        }
        Ok(walk.slice.is_over().then(|| {
            walk.set_position(&self.end_of(found).encode());
            Interruption::Stopped(Stopped::Yield)
        }))
    }

    fn end_of(&self, found: &Measurements<'_>) -> MeasurementKey {
        if self.direction == Direction::Forward { found.last } else { found.first }
    }

    /// If the keys show that the measurements are not needed, returns an exclusive seek position:
    /// the edge of the time range or of the series. It never equals a row's key, because no row has
    /// the smallest or the largest insertion timestamp.
    fn seek_position(&self, found: &Measurements<'_>, run: &Run) -> Option<MeasurementKey> {
        let (start, end) = (*self.times.start(), *self.times.end());
        let (is_early, is_late) = (found.last.time < start, found.first.time > end);
        let is_done = matches!(
            self.reduction,
            Some(SeriesReduction::Ends { count, per_meta: false, .. }) if run.returned >= count
        );
        let (time, inserted_at) = match self.direction {
            Direction::Forward if is_late || is_done => (i64::MAX, u64::MAX),
            Direction::Forward if is_early => (start, 0),
            Direction::Backward if is_early || is_done => (i64::MIN, 0),
            Direction::Backward if is_late => (end, u64::MAX),
            Direction::Forward | Direction::Backward => return None,
        };
        Some(MeasurementKey { series: found.first.series, time, inserted_at })
    }

    fn read(
        &self,
        found: &Measurements<'_>,
        after: Option<&[u8]>,
        run: &mut Run,
        walk: &mut ScanContext<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let summary = found.summary().map_err(local_failure)?;
        let matching = match &summary {
            Some(summary) => BlockMatch::of(walk.filter, summary, &self.time_field)?,
            None => BlockMatch::Unknown,
        };
        let meta_field = self.meta_field.as_deref();
        // The summary, if all rows have the same meta value.
        let uniform = summary.filter(|it| meta_field.is_none_or(|meta| it.is_constant(meta)));
        let is_surplus = |run: &Run| uniform.is_some_and(|it| self.is_surplus(run, it.constants));
        if matching == BlockMatch::None || is_surplus(run) {
            return Ok(None);
        }
        if let (Some(SeriesReduction::Extremes(paths)), Some(summary)) = (&self.reduction, &uniform)
            && matching == BlockMatch::All
            && paths.iter().all(|path| !matches!(summary.path(path), PathSummary::Unknown))
        {
            return emit_bounds(summary, &self.end_of(found).encode(), walk, show);
        }
        let is_needed = self.needed.as_ref().map(|needed| |name: &[u8]| needed.has_field(name));
        let fields = is_needed.as_ref().map(|test| test as &FieldTest<'_>);
        let mut outcome = Ok(None);
        let visited = found.visit_rows(fields, self.direction, |row_key, row| {
            if after.is_some_and(|after| match self.direction {
                Direction::Forward => row_key <= after,
                Direction::Backward => row_key >= after,
            }) {
                return ControlFlow::Continue(());
            }
            outcome = self.offer(Hit { row_key, row }, matching, run, walk, show);
            if !matches!(outcome, Ok(None)) {
                walk.set_position(row_key);
                return ControlFlow::Break(());
            }
            if is_surplus(run) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        visited.map_err(local_failure).and(outcome)
    }

    #[inline]
    fn offer(
        &self,
        hit: Hit<'_>,
        matching: BlockMatch,
        run: &mut Run,
        walk: &mut ScanContext<'_>,
        show: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let doc = hit.row.doc;
        walk.examined += 1;
        let is_result =
            !self.is_surplus(run, doc) && (matching == BlockMatch::All || walk.matches(doc)?);
        if is_result && let Some(SeriesReduction::Ends { per_meta, .. }) = self.reduction {
            if per_meta && !self.has_meta_of(run, doc) {
                run.meta = self.meta_of(doc).map(|(tag, bytes)| (tag, bytes.to_vec()));
                run.returned = 0;
            }
            run.returned += 1;
        }
        walk.emit_if(is_result, hit, show)
    }

    /// Returns whether the scan has returned enough measurements with the meta value of `doc`.
    #[inline]
    fn is_surplus(&self, run: &Run, doc: RawDoc<'_>) -> bool {
        let Some(SeriesReduction::Ends { count, per_meta, .. }) = self.reduction else {
            return false;
        };
        run.returned >= count && (!per_meta || self.has_meta_of(run, doc))
    }

    fn has_meta_of(&self, run: &Run, doc: RawDoc<'_>) -> bool {
        run.meta.as_ref().map(|(tag, bytes)| (*tag, bytes.as_slice())) == self.meta_of(doc)
    }

    fn meta_of<'d>(&self, doc: RawDoc<'d>) -> Option<(u8, &'d [u8])> {
        let meta = doc.find(self.meta_field.as_deref()?)?;
        Some((meta.tag(), meta.value_bytes()))
    }
}

/// Returns two documents instead of a block's rows: one with the minimum of every field, and one
/// with the maximum. The consumer is a `$group`, which accepts both even if it asks for a pause.
fn emit_bounds(
    summary: &BlockSummary<'_>,
    row_key: &[u8],
    walk: &mut ScanContext<'_>,
    show: &mut VisitHit<'_>,
) -> Result<Option<Stopped>> {
    let mut stopped = None;
    for bounds in [summary.min, summary.max] {
        let mut doc = DocBuilder::new();
        doc.append_rest(&summary.constants.iter());
        doc.append_rest(&bounds.iter());
        let doc = doc.finish();
        let row =
            Row { revision: Timestamp::ZERO, inserted_at: Timestamp::ZERO, doc: doc.as_raw() };
        stopped = stopped.or(walk.emit_if(true, Hit { row_key, row }, show)?);
    }
    walk.examined += 1;
    walk.set_position(row_key);
    Ok(stopped)
}
