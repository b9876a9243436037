//! Row and index scans that stay interruptible while skipping deleted entries.
//!
//! Callers check for interruption only on visited rows. Rows deleted since a named snapshot remain
//! stored but are not visited, and there may be millions, so these wrappers check while skipping
//! them.

use crate::local_failure;
use quire_documents::{CollectionId, Direction, Index, Range, ReadView, Row, VisitEntry};
use quire_errors::Result;
use quire_query::abort::abort_point;
use quire_query::interruption::checkpoint;
use std::ops::ControlFlow;

/// Interruptible version of [`ReadView::scan_rows`].
pub(super) fn scan_rows(
    view: &ReadView,
    (collection, range, direction): (CollectionId, &Range, Direction),
    visit: &mut impl FnMut(&[u8], Row<'_>) -> ControlFlow<()>,
) -> Result<()> {
    let mut status = Ok(());
    let pass = &mut |_: &[u8]| check_interrupt(&mut status);
    view.scan_rows_yielding(collection, range, direction, visit, pass).map_err(local_failure)?;
    status
}

/// Interruptible version of [`ReadView::scan_index`].
pub(super) fn scan_index(
    view: &ReadView,
    (index, range, direction): (&Index, &Range, Direction),
    visit: &mut VisitEntry<'_>,
) -> Result<()> {
    scan_index_ranges(view, (index, std::slice::from_ref(range), direction), visit)
}

/// Interruptibly scans several index ranges, which must be sorted in scan direction.
pub(crate) fn scan_index_ranges(
    view: &ReadView,
    (index, ranges, direction): (&Index, &[Range], Direction),
    visit: &mut VisitEntry<'_>,
) -> Result<()> {
    let mut status = Ok(());
    let pass = &mut |_: &[u8]| check_interrupt(&mut status);

    // Many callers buffer a number of entries between their checkpoints, and keys can be long.
    let visit: &mut VisitEntry<'_> = &mut |entry| {
        abort_point();
        visit(entry)
    };
    view.scan_index_yielding(index, ranges, direction, visit, pass).map_err(local_failure)?;
    status
}

pub(super) fn check_interrupt(status: &mut Result<()>) -> ControlFlow<()> {
    *status = checkpoint();
    if status.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
}
