//! Formats index bounds for `explain`: `{a: ["[5, 5]"], b: ["[MinKey, MaxKey]"]}`.

use super::interval::{Interval, Intervals};
use crate::document::render;
use quire_bson::{DocBuf, DocBuilder, RawValue, call_checkpoint_hook, hex_text};
use quire_keys::{FieldOrder, IndexSpec};

/// Formats each field's bounds in scan order, so a descending scan lists them reversed.
pub(crate) fn bounds(index: &IndexSpec, intervals: &[Intervals], backwards: bool) -> DocBuf {
    // A collated index stores collation keys instead of strings.
    let collated = index.order.collation().is_some();
    let mut builder = DocBuilder::new();
    for (field, intervals) in index.fields.iter().zip(intervals) {
        let downwards = (field.order == FieldOrder::Descending) != backwards;
        let is_value = field.order != FieldOrder::Paths;
        let mut texts: Vec<String> =
            intervals.iter().map(|i| interval(i, downwards, collated && is_value)).collect();
        if downwards {
            texts.reverse();
        }
        builder.append_array(&field.path, |list| {
            for text in &texts {
                list.push(RawValue::String(text));
            }
        });
    }
    builder.finish()
}

fn interval(interval: &Interval, downwards: bool, collated: bool) -> String {
    call_checkpoint_hook();
    let show = |value: RawValue<'_>| match value {
        // Show a collation key in hex. `quire_collation` stores each byte of the key as one
        // character of the string.
        RawValue::String(key) if collated && !key.is_empty() => {
            let bytes: Vec<u8> = key.chars().map(|c| c as u8).collect();
            format!("CollationKey(0x{})", hex_text(&bytes))
        }
        value => render::value(value),
    };
    let low = (show(interval.low.value()), interval.low_included);
    let high = (show(interval.high.value()), interval.high_included);
    let ((first, first_in), (last, last_in)) = if downwards { (high, low) } else { (low, high) };
    let open = if first_in { '[' } else { '(' };
    let close = if last_in { ']' } else { ')' };
    format!("{open}{first}, {last}{close}")
}
