//! Splits very long strings into segments, which are collated one after the other.
//!
//! A call of the collator cannot be interrupted, and buffers over ten bytes for each byte of its input.
//! Segments bound its time and memory. The first pair of segments that differ decides the order, so the
//! result can differ from MongoDB's only if the first segments have the same base letters.

use unicode_normalization::char::is_combining_mark;

/// Counts characters rather than bytes, so that strings that differ in case or accents are split alike.
pub(crate) const SEGMENT_CHARACTERS: usize = 1 << 18;

/// A segment grows by up to this many characters to include the rest of a number or a letter's accents.
/// Otherwise a number's inner zeros would be ignored as leading ones. The collator itself splits numbers
/// after 254 digits.
const EXTENSION_CHARACTERS_MAX: usize = 1024;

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
        let nominal_end = text.len() - characters.as_str().len();
        let extension = characters
            .take(EXTENSION_CHARACTERS_MAX)
            .take_while(|character| character.is_numeric() || is_combining_mark(*character));

        let (segment, rest) =
            text.split_at(nominal_end + extension.map(char::len_utf8).sum::<usize>());
        unread = (!rest.is_empty()).then_some(rest);
        Some(segment)
    })
}
