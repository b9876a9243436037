//! Key generation for the ordinary fields of a compound special index, such as a wildcard index.

use super::expansion::expand_fields;
use super::{IndexKeys, KeyBudget, KeyError};
use quire_bson::RawDoc;
use quire_keys::{IndexField, IndexSpec, skip_value};

/// Returns the keys of the fields for which `is_special` is false. Sets a bit in `multikey` for
/// each such field that contains an array.
pub(super) fn ordinary_field_keys(
    spec: &IndexSpec,
    is_special: impl Fn(usize) -> bool,
    doc: RawDoc<'_>,
    multikey: &mut u32,
    budget: &mut KeyBudget,
) -> Result<IndexKeys, KeyError> {
    let positions = || (0..spec.fields.len()).filter(|n| !is_special(*n));
    let ordinary: Vec<IndexField> =
        positions().filter_map(|n| spec.fields.get(n)).cloned().collect();
    let mut keys = IndexKeys::default();
    expand_fields(&ordinary, &spec.order, doc, &mut keys, budget)?;
    for (_, position) in positions().enumerate().filter(|(n, _)| keys.multikey & bit(*n) != 0) {
        *multikey |= bit(position);
    }
    Ok(keys)
}

pub(super) fn bit(n: usize) -> u32 {
    u32::try_from(n).ok().and_then(|n| 1_u32.checked_shl(n)).unwrap_or(0)
}

/// Splits encoded values into two slices, with `count` values in the first.
pub(super) fn split_values(values: &[u8], count: usize) -> (&[u8], &[u8]) {
    let end = (0..count).fold(0, |end, _| {
        let next = values.get(end..).and_then(skip_value);
        next.map_or(values.len(), |length| end.saturating_add(length))
    });
    values.split_at_checked(end).unwrap_or((values, &[]))
}
