//! The cutoff of a top-k sort: the value of the worst document that it currently keeps.
//!
//! A top-k sort rejects most of its input. When it sorts by one numeric field, comparing that
//! number with the cutoff avoids encoding a sort key.

use super::{SortPattern, SortSource};
use quire_bson::{RawDoc, RawValue};
use quire_keys::leading_number;

/// The worst sort value that a top-k sort currently keeps, rounded towards zero to a double.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SortBound(f64);

impl SortPattern {
    /// Returns the cutoff of a top-k sort. `last` is the sort key of the worst retained document.
    /// Returns `None` for a compound sort.
    pub(crate) fn bound(&self, last: &[u8]) -> Option<SortBound> {
        self.only_field()?;
        leading_number(last).map(SortBound)
    }

    /// Returns true if the document certainly sorts after the top-k cutoff and can be discarded. If
    /// false, its full sort key must be compared.
    pub(crate) fn is_past_cutoff(&self, doc: RawDoc<'_>, bound: SortBound) -> bool {
        let Some((name, direction)) = self.only_field() else { return false };
        // Only doubles and 32-bit integers are compared with the cutoff, because other numeric
        // types may not convert to a double exactly.
        let number = match doc.get(name) {
            Some(RawValue::Double(number)) => number,
            Some(RawValue::Int32(number)) => f64::from(number),
            _ => return false,
        };
        if direction < 0 { number < bound.0 } else { number > bound.0 }
    }

    /// Returns the field and direction, if the pattern is a single top-level field.
    fn only_field(&self) -> Option<(&str, i32)> {
        match (self.sources.as_slice(), self.fields.as_slice()) {
            ([SortSource::Path(path)], [(_, direction)]) => match path.as_slice() {
                [name] => Some((name.as_str(), *direction)),
                _ => None,
            },
            _ => None,
        }
    }
}
