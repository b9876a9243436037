//! Field-order-insensitive document comparison, as JSON Schema requires.

use quire_bson::{RawDoc, RawElement, RawValue, call_checkpoint_hook, compare};
use std::cmp::Ordering;

/// Compares two values, ignoring the order of fields in documents. The BSON nesting limit bounds
/// the recursion.
pub(super) fn compare_unordered(a: RawValue<'_>, b: RawValue<'_>) -> Ordering {
    match (a, b) {
        (RawValue::Document(a), RawValue::Document(b)) => compare_fields(sorted(a), sorted(b)),
        (RawValue::Array(a), RawValue::Array(b)) => {
            compare_fields(a.iter().collect(), b.iter().collect())
        }
        _ => compare(a, b),
    }
}

fn sorted(doc: RawDoc<'_>) -> Vec<RawElement<'_>> {
    let mut fields: Vec<RawElement<'_>> = doc.iter().collect();
    fields.sort_by(|a, b| a.key_bytes().cmp(b.key_bytes()));
    fields
}

fn compare_fields(a: Vec<RawElement<'_>>, b: Vec<RawElement<'_>>) -> Ordering {
    // Both documents have been read in full, however early they differ.
    call_checkpoint_hook();

    let field = |(a, b): (&RawElement<'_>, &RawElement<'_>)| {
        a.key_bytes().cmp(b.key_bytes()).then_with(|| compare_unordered(a.value(), b.value()))
    };
    let first = a.iter().zip(&b).map(field).find(|order| order.is_ne());
    first.unwrap_or_else(|| a.len().cmp(&b.len()))
}
