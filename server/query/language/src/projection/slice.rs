//! The `$slice` projection operator of `find`.

use quire_bson::{Number, RawDoc, RawValue};
use quire_errors::{CommandError, Result};

/// An array slice: the number of elements to skip (from the end if negative) and to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ArraySlice {
    skip: i64,
    limit: i64,
}

impl ArraySlice {
    /// Parses `n` or `[skip, limit]`.
    pub(super) fn parse(value: RawValue<'_>) -> Result<ArraySlice> {
        if let Some(n) = integer(value) {
            let skip = if n < 0 { n } else { 0 };
            return Ok(ArraySlice { skip, limit: n.abs() });
        }
        let Some(pair) = value.as_array() else {
            return Err(CommandError::location(
                31273,
                "$slice only supports numbers and [skip, limit] arrays",
            ));
        };
        let (Some(skip), Some(limit), 2) = (pair.nth(0), pair.nth(1), pair.count()) else {
            return Err(CommandError::location(
                31272,
                "$slice array argument should be of form [skip, limit]",
            ));
        };
        let number = |code, what, value: RawValue<'_>| {
            integer(value).ok_or_else(|| {
                let found = value.type_name();
                let message =
                    format!("$slice expects the {what} argument to be a number, got {found}");
                CommandError::location(code, message)
            })
        };
        let skip = number(31257, "skip", skip.value())?;
        let limit = number(31258, "limit", limit.value())?;
        if limit <= 0 {
            let message = format!("$slice limit must be positive, got {limit}");
            return Err(CommandError::location(31259, message));
        }
        Ok(ArraySlice { skip, limit })
    }

    /// Returns the start and length of the slice within an array of `len` elements.
    pub(super) fn window(self, len: usize) -> (usize, usize) {
        let from_end = usize::try_from(self.skip.unsigned_abs()).unwrap_or(usize::MAX);
        let first = if self.skip < 0 { len.saturating_sub(from_end) } else { from_end.min(len) };
        let limit = usize::try_from(self.limit).unwrap_or(usize::MAX);
        (first, limit.min(len - first))
    }

    pub(super) fn of(self, array: RawDoc<'_>) -> impl Iterator<Item = quire_bson::RawElement<'_>> {
        let (first, count) = self.window(array.count());
        array.iter().skip(first).take(count)
    }
}

/// Converts a number to an integer clamped to 32 bits, as MongoDB does for `$slice`.
fn integer(value: RawValue<'_>) -> Option<i64> {
    let wide = match Number::from_raw(value)? {
        Number::Int32(n) => i64::from(n),
        Number::Int64(n) => n,
        // The cast to `i64` saturates, and turns NaN into zero.
        Number::Double(x) => x as i64,
        Number::Decimal(d) => d.to_f64() as i64,
    };
    Some(wide.clamp(i64::from(i32::MIN), i64::from(i32::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slice_is_clamped_to_array() {
        for ((skip, limit), len, window) in [
            ((0, 2), 5, (0, 2)),
            ((-2, 2), 5, (3, 2)),
            ((-9, 9), 5, (0, 5)),
            ((1, 2), 5, (1, 2)),
            ((4, 9), 5, (4, 1)),
            ((9, 1), 5, (5, 0)),
            ((-3, 2), 5, (2, 2)),
            ((0, 0), 5, (0, 0)),
        ] {
            assert_eq!(
                ArraySlice { skip, limit }.window(len),
                window,
                "[{skip}, {limit}] of {len}"
            );
        }
    }
}
