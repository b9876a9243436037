//! Filling in of empty timestamps when a document is stored.
//!
//! A top-level `Timestamp(0, 0)` in an inserted or replacement document is set to the time of the
//! write. `_id` is exempt.

use crate::Constants;
use quire_bson::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue};

const TIMESTAMP: u8 = 0x11;

/// Returns the command's time as a timestamp (seconds and increment).
pub(super) fn now(constants: &Constants) -> (u32, u32) {
    constants.cluster_time.unwrap_or_else(|| {
        let seconds = constants.now_millis.max(0) / 1000;
        (u32::try_from(seconds).unwrap_or(u32::MAX), 1)
    })
}

/// Returns the document with its empty timestamps filled in, or `None` if it has none.
pub fn fill_timestamps(doc: RawDoc<'_>, constants: &Constants) -> Option<DocBuf> {
    if !doc.iter().any(is_empty_timestamp) {
        return None;
    }
    let (time, first) = now(constants);
    let mut increment = first;
    let mut out = DocBuilder::in_buffer(Vec::with_capacity(doc.as_bytes().len()));
    for element in doc {
        if is_empty_timestamp(element) {
            out.append(element.key(), RawValue::Timestamp { time, increment });
            // Give each field a distinct timestamp, as successive clock ticks would.
            increment = increment.saturating_add(1);
        } else {
            out.append_element(element);
        }
    }
    Some(out.finish())
}

/// Returns whether a field other than `_id` is `Timestamp(0, 0)`. Compares raw bytes for speed.
fn is_empty_timestamp(element: RawElement<'_>) -> bool {
    element.tag() == TIMESTAMP && element.value_bytes() == [0; 8] && element.key_bytes() != b"_id"
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{Bson, Timestamp, doc};

    fn timestamp(time: u32, increment: u32) -> Bson {
        Bson::Timestamp(Timestamp { time, increment })
    }

    #[test]
    fn only_top_level_empty_timestamps_are_filled() {
        let constants = Constants { cluster_time: Some((7, 3)), ..Constants::default() };
        let before = doc! {
            "_id": timestamp(0, 0), "a": timestamp(0, 0), "b": timestamp(0, 1),
            "c": timestamp(0, 0), "d": { "e": timestamp(0, 0) },
        };
        let after = fill_timestamps(DocBuf::from(&before).as_raw(), &constants).unwrap();
        let expected = doc! {
            "_id": timestamp(0, 0), "a": timestamp(7, 3), "b": timestamp(0, 1),
            "c": timestamp(7, 4), "d": { "e": timestamp(0, 0) },
        };
        assert_eq!(after.as_raw().to_document(), expected);
    }

    #[test]
    fn document_without_empty_timestamps_is_unchanged() {
        let doc = DocBuf::from(&doc! { "a": 1 });
        assert!(fill_timestamps(doc.as_raw(), &Constants::default()).is_none());
    }
}
