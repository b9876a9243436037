//! The value ranges by which `$bucket` groups documents.

use crate::expression::{Env, Evaluated, Expression};
use quire_bson::{DocBuf, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};

/// Consecutive half-open ranges between `$bucket` boundaries.
#[derive(Debug)]
pub(super) struct ValueRanges {
    pub(super) by: Expression,
    /// The boundaries in ascending order, each wrapped in its own document.
    pub(super) boundaries: Vec<DocBuf>,
    /// The key for values outside all ranges.
    pub(super) default: Option<DocBuf>,
    pub(super) order: ValueOrder,
}

impl ValueRanges {
    /// Returns the lower boundary of the range that contains the document's value, or the default.
    pub(super) fn look_up<'d>(&'d self, env: Env<'d>) -> Result<Evaluated<'d>> {
        let begun = self.by.look_up(env)?.with_raw(|value| {
            self.boundaries
                .partition_point(|begin| self.order.compare(unwrapped(begin), value).is_le())
        });
        // The last `$bucket` boundary is the exclusive end of the last range, and does not start a
        // range of its own.
        let at = begun.checked_sub(1).filter(|_| begun < self.boundaries.len());
        let found = at.and_then(|at| self.boundaries.get(at)).or(self.default.as_ref());
        found.map(|found| Evaluated::Borrowed(unwrapped(found))).ok_or_else(|| {
            CommandError::location(
                40066,
                "$switch could not find a matching branch for an input, and no default was specified.",
            )
        })
    }
}

fn unwrapped(value: &DocBuf) -> RawValue<'_> {
    value.as_raw().nth(0).map_or(RawValue::Null, |element| element.value())
}
