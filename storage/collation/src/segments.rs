//! Splits very long strings into segments, which are collated one after the other.
//!
//! A call of the collator cannot be interrupted, and buffers over ten bytes for each byte of its input.
//! Segments bound its time and memory. The first pair of segments that differ decides the order, so the
//! result can differ from MongoDB's only if the first segments have the same base letters.

/// Counts characters rather than bytes, so that strings that differ in case or accents are split alike.
pub(crate) const SEGMENT_CHARACTERS: usize = 1 << 18;

/// Joins the keys of a string's segments. It sorts before every byte of a key.
pub(crate) const KEY_SEPARATOR: u8 = 0;

/// Returns the segments of `text`. An empty string has one.
pub(crate) fn segments(text: &str) -> impl Iterator<Item = &str> {
    let mut unread = Some(text);
    std::iter::from_fn(move || {
        let text = unread.take()?;
        if text.len() <= SEGMENT_CHARACTERS {
            return Some(text);
        }

        let mut characters = text.chars();
        characters.nth(SEGMENT_CHARACTERS - 1);
        let (segment, rest) = text.split_at(text.len() - characters.as_str().len());
        unread = (!rest.is_empty()).then_some(rest);
        Some(segment)
    })
}
