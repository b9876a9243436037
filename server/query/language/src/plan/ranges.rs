//! Converts index bounds (intervals of values) into ranges of encoded keys.
//!
//! Ranges are relative to the index: they start with the first encoded field, and the scan prepends
//! the index's key prefix.

use super::interval::{Interval, Intervals};
use quire_bson::{RawValue, call_checkpoint_hook};
use quire_keys::{FieldOrder, Range, encode_field, successor};
use std::ops::Bound;

/// The maximum number of key ranges produced by combining the value lists (such as `$in`) of
/// several index fields. Beyond it, later fields do not narrow the ranges. A single list may be
/// longer.
const COMBINATIONS_MAX: usize = 4096;

/// Maximum total size of the key prefixes that are copied into every range. If adding an index
/// field to the ranges would exceed this size, the filter checks that field instead.
const REPEATED_BYTES_MAX: usize = 64 << 20;

/// Returns the sorted key ranges that contain every key within the bounds of all fields.
pub(crate) fn of_fields<'a>(
    fields: impl IntoIterator<Item = (FieldOrder, &'a Intervals)>,
) -> Vec<Range> {
    let fields: Vec<(FieldOrder, &Intervals)> = fields.into_iter().collect();
    let kept = ranged_field_count(fields.iter().map(|(_, intervals)| *intervals));
    let mut prefixes: Vec<Vec<u8>> = vec![Vec::new()];
    let mut ranges: Option<Vec<Range>> = None;
    for (order, intervals) in fields.into_iter().take(kept) {
        if intervals.is_points() {
            prefixes = extended(&prefixes, order, intervals);
            continue;
        }
        let pairs = prefixes.iter().flat_map(|p| intervals.iter().map(move |i| (p, i)));
        ranges = Some(pairs.map(|(prefix, interval)| range(prefix, order, interval)).collect());
    }
    let mut ranges = ranges.unwrap_or_else(|| prefixes.iter().map(|p| of_prefix(p)).collect());
    ranges.retain(|range| !range.is_empty());
    ranges.sort_by(|a, b| start(a).cmp(start(b)));
    ranges
}

/// Returns the number of leading fields whose bounds are encoded in the ranges. The rest are
/// checked during the scan.
pub(crate) fn ranged_field_count<'a>(bounds: impl IntoIterator<Item = &'a Intervals>) -> usize {
    let (mut kept, mut prefixes, mut prefix_bytes) = (0, 1_usize, 0_usize);
    for intervals in bounds {
        let combined = prefixes.saturating_mul(intervals.len());
        if intervals.is_all() || prefixes > 1 && combined > COMBINATIONS_MAX {
            break;
        }
        let bytes = intervals.bytes();
        let repeated = prefix_bytes.saturating_mul(intervals.len().saturating_sub(1));
        let repeated = repeated.saturating_add(bytes.saturating_mul(prefixes.saturating_sub(1)));
        if repeated > REPEATED_BYTES_MAX {
            break;
        }
        prefix_bytes += repeated + bytes;
        kept += 1;
        if !intervals.is_points() {
            break;
        }
        prefixes = combined;
    }
    kept
}

/// Encodes a key prefix from one value per leading field.
pub(crate) fn prefix<'a>(fields: impl Iterator<Item = (FieldOrder, &'a Interval)>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (order, point) in fields {
        encode_field(&mut bytes, order, point.low.value());
    }
    bytes
}

/// Encodes each value of an interval set that consists only of single values.
pub(crate) fn points(intervals: &Intervals) -> Vec<Vec<u8>> {
    extended(&[Vec::new()], FieldOrder::Ascending, intervals)
}

fn extended(prefixes: &[Vec<u8>], order: FieldOrder, intervals: &Intervals) -> Vec<Vec<u8>> {
    let mut extended = Vec::with_capacity(prefixes.len().saturating_mul(intervals.len()));
    for prefix in prefixes {
        for interval in intervals.iter() {
            extended.push(with_value(prefix, order, interval.low.value()));
        }
    }
    extended
}

fn with_value(prefix: &[u8], order: FieldOrder, value: RawValue<'_>) -> Vec<u8> {
    call_checkpoint_hook();
    let mut bytes = prefix.to_vec();
    encode_field(&mut bytes, order, value);
    bytes
}

fn of_prefix(prefix: &[u8]) -> Range {
    if prefix.is_empty() { Range::ALL } else { Range::of_prefix(prefix) }
}

fn range(prefix: &[u8], order: FieldOrder, interval: &Interval) -> Range {
    let low = with_value(prefix, order, interval.low.value());
    let high = with_value(prefix, order, interval.high.value());
    let (first, first_in, last, last_in) = match order {
        FieldOrder::Descending => (high, interval.high_included, low, interval.low_included),
        _ => (low, interval.low_included, high, interval.high_included),
    };
    // `successor` returns `None` only for all-0xFF bytes, which no value encodes to.
    let lower = if first_in { Some(first) } else { successor(&first) };
    let upper = if last_in { successor(&last) } else { Some(last) };
    match (lower, upper) {
        (Some(lower), Some(upper)) => {
            Range { lower: Bound::Included(lower), upper: Bound::Excluded(upper) }
        }
        (Some(lower), None) => Range { lower: Bound::Included(lower), upper: Bound::Unbounded },
        (None, _) => Range::empty(),
    }
}

pub(crate) fn start(range: &Range) -> &[u8] {
    match &range.lower {
        Bound::Included(bytes) | Bound::Excluded(bytes) => bytes,
        Bound::Unbounded => &[],
    }
}
