//! Checks individual index keys against the bounds that key ranges cannot express, and tells the
//! scan where to skip ahead.
//!
//! In a compound index, bounds on the fields after the first non-equality field do not select a
//! contiguous key range. Checking each key avoids fetching documents, and gives the next position
//! to seek to. Geospatial cells in a key are also tested more precisely than key ranges allow.

use super::interval::Intervals;
use super::ranges;
use quire_geometry::GeoCellFilter;
use quire_keys::{IndexField, Range, decode_integer, skip_value, successor};
use std::ops::Bound;

/// Constraints on individual fields of an index key.
#[derive(Clone, Debug, Default)]
pub struct KeyChecks {
    /// The index fields to check, in index order. Each pair holds the field's position and the
    /// sorted ranges that its encoded value may fall in.
    fields: Vec<(usize, Vec<Range>)>,
    cells: Vec<(usize, GeoCellFilter)>,
}

impl KeyChecks {
    /// Builds checks for the index bounds that the scanned key ranges do not already enforce.
    pub(crate) fn for_residual_bounds(fields: &[IndexField], bounds: &[Intervals]) -> KeyChecks {
        let left = fields.iter().zip(bounds).enumerate().skip(ranges::ranged_field_count(bounds));
        let left = left.filter(|(_, (_, bounds))| !bounds.is_all());
        let check = |(position, (field, bounds)): (usize, (&IndexField, &Intervals))| {
            (position, ranges::of_fields([(field.order, bounds)]))
        };
        KeyChecks { fields: left.map(check).collect(), cells: Vec::new() }
    }

    pub(crate) fn and_cells(self, cells: &[(usize, GeoCellFilter)]) -> KeyChecks {
        KeyChecks { cells: cells.to_vec(), ..self }
    }

    pub fn is_empty(&self) -> bool {
        self.fields.is_empty() && self.cells.is_empty()
    }

    /// Returns whether a document with this key may match. Fields that cannot be decoded pass.
    pub fn accepts(&self, key: &[u8]) -> bool {
        let mut rest = key;
        let mut skipped = 0;
        for (position, ranges) in &self.fields {
            while let Some((field, after)) = split(rest) {
                rest = after;
                skipped += 1;
                if skipped > *position {
                    if !is_in(field, ranges) {
                        return false;
                    }
                    break;
                }
            }
        }
        let passes = |(position, check): &(usize, GeoCellFilter)| {
            cell_in(key, *position).is_none_or(|cell| check.may_match(cell))
        };
        self.cells.iter().all(passes)
    }

    /// Returns the key to which a scan should seek after `key` failed the bounds checks, skipping
    /// keys that cannot match. Returns `None` if the very next key may match.
    pub fn next_seek_key(&self, key: &[u8], backwards: bool) -> Option<Vec<u8>> {
        let (mut before, mut fields) = (0, 0);
        for (position, ranges) in &self.fields {
            while fields < *position {
                before += skip_value(key.get(before..)?)?;
                fields += 1;
            }
            let (prefix, rest) = key.split_at_checked(before)?;
            let (value, _) = split(rest)?;
            if !is_in(value, ranges) {
                return if backwards {
                    seek_key_before(prefix, value, ranges)
                } else {
                    seek_key_after(prefix, value, ranges)
                };
            }
        }
        None
    }
}

/// Returns the key to seek to in a forward scan: `prefix` plus the start of the next range, or the
/// first key past `prefix` if no range is left.
fn seek_key_after(prefix: &[u8], value: &[u8], ranges: &[Range]) -> Option<Vec<u8>> {
    let next = ranges.partition_point(|range| ranges::start(range) <= value);
    match ranges.get(next) {
        Some(next) => Some([prefix, ranges::start(next)].concat()),
        None => successor(prefix),
    }
}

/// Returns the seek key for a backward scan: `prefix` followed by the upper bound of the last range
/// before `value`, if any.
fn seek_key_before(prefix: &[u8], value: &[u8], ranges: &[Range]) -> Option<Vec<u8>> {
    let after = ranges.partition_point(|range| ranges::start(range) <= value);
    match after.checked_sub(1).and_then(|last| ranges.get(last)).map(|last| &last.upper) {
        Some(Bound::Included(end) | Bound::Excluded(end)) => {
            Some([prefix, end.as_slice()].concat())
        }
        Some(Bound::Unbounded) => None,
        None => Some(prefix.to_vec()),
    }
}

/// Decodes the geospatial cell in the key field at `position`.
fn cell_in(key: &[u8], position: usize) -> Option<i64> {
    let mut rest = key;
    for _ in 0..position {
        (_, rest) = split(rest)?;
    }
    split(rest).and_then(|(cell, _)| decode_integer(cell))
}

fn split(key: &[u8]) -> Option<(&[u8], &[u8])> {
    key.split_at_checked(skip_value(key)?)
}

fn is_in(value: &[u8], ranges: &[Range]) -> bool {
    let after = ranges.partition_point(|range| ranges::start(range) <= value);
    after.checked_sub(1).and_then(|last| ranges.get(last)).is_some_and(|last| last.contains(value))
}
