//! JSON output helpers. Strings are escaped so that no value can break out of its string or line.

use std::fmt::Write as _;

pub(crate) fn push_string(out: &mut String, text: &str) {
    out.push('"');
    push_escaped(out, text);
    out.push('"');
}

fn push_escaped(out: &mut String, text: &str) {
    for letter in text.chars() {
        match letter {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            // Also escape non-ASCII terminal control characters and JavaScript's line separators.
            '\u{2028}' | '\u{2029}' => {
                let _ = write!(out, "\\u{:04x}", u32::from(letter));
            }
            letter if letter.is_control() => {
                let _ = write!(out, "\\u{:04x}", u32::from(letter));
            }
            letter => out.push(letter),
        }
    }
}

/// Appends a number. Non-finite values become strings, since JSON cannot represent them.
pub(crate) fn push_double(out: &mut String, number: f64) {
    if number.is_finite() {
        let _ = write!(out, "{number:?}");
    } else {
        push_string(out, &number.to_string());
    }
}

/// Returns whether the text is a single valid JSON value.
pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

/// Appends valid JSON text on one line. Raw control characters can occur only as whitespace between
/// tokens, so replacing them is safe.
pub(crate) fn push_json(out: &mut String, text: &str) {
    out.extend(text.chars().map(|letter| if letter.is_ascii_control() { ' ' } else { letter }));
}

pub(crate) fn truncate(text: &str, bytes_max: usize) -> &str {
    let mut end = bytes_max.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}
