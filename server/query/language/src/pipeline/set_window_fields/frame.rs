//! Computes the window frame of each document in a partition.
//!
//! Frames only move forwards, so the start and the end of the frame each pass over every document
//! only once.

use super::bounds::{WindowBounds, WindowEdge};
use crate::expression::TimeUnit;
use crate::pipeline::axis_point::AxisPoint;
use quire_bson::Number;
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::Range;

pub(super) struct WindowFrame {
    bounds: WindowBounds,
    /// The number of documents read so far from the partition.
    read: usize,
    is_complete: bool,
    /// Index of the document whose frame is computed next.
    current: usize,
    window: Range<usize>,
    /// For range windows, the `sortBy` values of the documents from index `first_point` onwards.
    points: VecDeque<AxisPoint>,
    first_point: usize,
}

impl WindowFrame {
    pub(super) fn new(bounds: WindowBounds) -> WindowFrame {
        WindowFrame {
            bounds,
            read: 0,
            is_complete: false,
            current: 0,
            window: 0..0,
            points: VecDeque::new(),
            first_point: 0,
        }
    }

    pub(super) fn read(&mut self, point: AxisPoint) {
        self.read += 1;
        if matches!(self.bounds, WindowBounds::Range(..)) {
            self.points.push_back(point.as_decimal());
        }
    }

    pub(super) fn end(&mut self) {
        self.is_complete = true;
    }

    pub(super) fn bytes(&self) -> usize {
        self.points.len().saturating_mul(size_of::<AxisPoint>())
    }

    /// Returns the current document's frame, or `None` if more input is needed to determine it.
    pub(super) fn window(&mut self) -> Result<Option<Range<usize>>> {
        if self.current >= self.read {
            return Ok(None);
        }
        match self.bounds {
            WindowBounds::Documents([from, to]) => Ok(self.by_number(from, to)),
            WindowBounds::Range([from, to], unit) => {
                let is_known = self.move_by_range(from, to, unit)?;
                Ok(is_known.then(|| self.window.clone()))
            }
        }
    }

    /// Returns whether the frame is cumulative (unbounded to current) and the current document is
    /// the last one read.
    pub(super) fn is_cumulative_at_last_row(&self) -> bool {
        let grows = matches!(
            self.bounds,
            WindowBounds::Documents([WindowEdge::Unbounded, WindowEdge::Current])
        );
        grows && self.current + 1 == self.read
    }

    pub(super) fn advance(&mut self) {
        self.current += 1;
        let needed = match self.bounds {
            WindowBounds::Documents(_) => return,
            WindowBounds::Range([WindowEdge::Unbounded, _], _) => self.window.end,
            WindowBounds::Range(..) => self.window.start,
        };
        while self.first_point < needed.min(self.current) && self.points.pop_front().is_some() {
            self.first_point += 1;
        }
    }

    fn by_number(&self, from: WindowEdge, to: WindowEdge) -> Option<Range<usize>> {
        let at = |distance: Number, more: isize| {
            let distance = isize::try_from(distance.to_i64_clamped()).unwrap_or(isize::MAX);
            self.current.saturating_add_signed(distance.saturating_add(more))
        };
        let end = match to {
            WindowEdge::Unbounded => usize::MAX,
            WindowEdge::Current => self.current + 1,
            WindowEdge::At(distance) => at(distance, 1),
        };
        if end > self.read && !self.is_complete {
            return None;
        }
        let end = end.min(self.read);
        let start = match from {
            WindowEdge::Unbounded => 0,
            WindowEdge::Current => self.current,
            WindowEdge::At(distance) => at(distance, 0),
        };
        Some(start.min(end)..end)
    }

    /// Advances the window's bounds over the documents read so far. Returns true if further input
    /// cannot move them.
    fn move_by_range(
        &mut self,
        from: WindowEdge,
        to: WindowEdge,
        unit: Option<TimeUnit>,
    ) -> Result<bool> {
        let Some(base) = self.point(self.current) else { return Ok(false) };
        check_type(base, unit)?;
        let mut is_known = true;
        self.window.start = match from {
            WindowEdge::Unbounded => 0,
            WindowEdge::Current => self.current,
            WindowEdge::At(distance) => {
                let least = offset_by(base, distance, unit)?;
                let start = self
                    .pass(self.window.start, |point| point.compare(least) == Some(Ordering::Less));
                is_known &= self.is_known(start);
                start
            }
        };
        let first = self.window.end.max(self.window.start);
        self.window.end = match to {
            WindowEdge::Current => self.current + 1,
            WindowEdge::Unbounded => self.pass(first, |point| point.compare(base).is_some()),
            WindowEdge::At(distance) => {
                let most = offset_by(base, distance, unit)?;
                self.pass(first, |point| point.compare(most).is_some_and(Ordering::is_le))
            }
        };
        let is_at_current = matches!(to, WindowEdge::Current);
        Ok(is_known && (is_at_current || self.is_known(self.window.end)))
    }

    /// Advances the index while the predicate holds, at most to the end of the documents read so
    /// far.
    fn pass(&self, mut at: usize, is_passed: impl Fn(AxisPoint) -> bool) -> usize {
        while self.point(at).is_some_and(&is_passed) {
            at += 1;
        }
        at
    }

    /// Returns whether a window bound at this index is final, regardless of further input.
    fn is_known(&self, at: usize) -> bool {
        at < self.read || self.is_complete
    }

    fn point(&self, at: usize) -> Option<AxisPoint> {
        self.points.get(at.checked_sub(self.first_point)?).copied()
    }
}

/// Rejects a `sortBy` value whose type does not match the range window.
fn check_type(base: AxisPoint, unit: Option<TimeUnit>) -> Result<()> {
    let found = |point: AxisPoint| match point {
        AxisPoint::Number(number) => crate::expression::type_name(Some(&number.to_bson())),
        AxisPoint::Date(_) => "date",
        AxisPoint::Other(name) => name,
    };
    let (code, message) = match (base, unit) {
        (AxisPoint::Date(_), Some(_)) | (AxisPoint::Number(_), None) => return Ok(()),
        (_, Some(_)) => (
            5_429_513,
            format!(
                "Invalid range: Expected the sortBy field to be a Date, but it was {}",
                found(base)
            ),
        ),
        (AxisPoint::Date(_), None) => (
            5_429_413,
            "Invalid range: For windows that involve date or time ranges, a unit must be provided."
                .to_owned(),
        ),
        (AxisPoint::Other(name), None) => (
            5_429_414,
            format!("Invalid range: Expected the sortBy field to be a number, but it was {name}"),
        ),
    };
    Err(CommandError::location(code, message))
}

/// Returns `base` offset by `distance`. Numbers are added as decimals to avoid binary rounding
/// errors.
fn offset_by(base: AxisPoint, distance: Number, unit: Option<TimeUnit>) -> Result<AxisPoint> {
    Ok(match (base, unit) {
        (AxisPoint::Date(at), Some(unit)) => {
            AxisPoint::Date(unit.shift(at, distance.to_i64_clamped())?)
        }
        (AxisPoint::Number(number), _) => {
            AxisPoint::Number(Number::Decimal(number.to_decimal() + distance.to_decimal()))
        }
        _ => base,
    })
}
