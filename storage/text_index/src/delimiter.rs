//! Token delimiters for full-text search.
//!
//! The list is fixed because it determines stored index terms. It covers Unicode's immutable
//! Pattern_Syntax set, white space, and the dashes, quotation marks and sentence terminators of
//! other scripts.

/// Inclusive ranges of non-ASCII delimiters, in ascending order.
const DELIMITER_RANGES: &[(char, char)] = &[
    ('\u{A1}', '\u{A7}'),
    ('\u{A9}', '\u{A9}'),
    ('\u{AB}', '\u{AC}'),
    ('\u{AE}', '\u{AE}'),
    ('\u{B0}', '\u{B1}'),
    ('\u{B6}', '\u{B6}'),
    ('\u{BB}', '\u{BB}'),
    ('\u{BF}', '\u{BF}'),
    ('\u{D7}', '\u{D7}'),
    ('\u{F7}', '\u{F7}'),
    ('\u{37E}', '\u{37E}'),
    ('\u{387}', '\u{387}'),
    ('\u{589}', '\u{58A}'),
    ('\u{5BE}', '\u{5BE}'),
    ('\u{5C3}', '\u{5C3}'),
    ('\u{60C}', '\u{60C}'),
    ('\u{61B}', '\u{61B}'),
    ('\u{61F}', '\u{61F}'),
    ('\u{6D4}', '\u{6D4}'),
    ('\u{964}', '\u{965}'),
    ('\u{2010}', '\u{2027}'),
    ('\u{2030}', '\u{203E}'),
    ('\u{2041}', '\u{2053}'),
    ('\u{2055}', '\u{205E}'),
    ('\u{2190}', '\u{245F}'),
    ('\u{2500}', '\u{2775}'),
    ('\u{2794}', '\u{2BFF}'),
    ('\u{2E00}', '\u{2E7F}'),
    ('\u{3001}', '\u{3003}'),
    ('\u{3008}', '\u{3020}'),
    ('\u{3030}', '\u{3030}'),
    ('\u{FD3E}', '\u{FD3F}'),
    ('\u{FE45}', '\u{FE46}'),
    ('\u{FE50}', '\u{FE58}'),
    ('\u{FF01}', '\u{FF02}'),
    ('\u{FF07}', '\u{FF07}'),
    ('\u{FF0C}', '\u{FF0E}'),
    ('\u{FF1A}', '\u{FF1B}'),
    ('\u{FF1F}', '\u{FF1F}'),
    ('\u{FF61}', '\u{FF64}'),
];

/// Returns whether `c` separates tokens. In English an apostrophe does not: `isn't` is one token.
pub(crate) fn is_delimiter(c: char, english: bool) -> bool {
    if c.is_ascii() {
        return match c {
            '_' => false,
            '\'' => !english,
            _ => c.is_ascii_punctuation() || c.is_whitespace(),
        };
    }
    if english && c == '\u{2019}' {
        return false;
    }
    let after = DELIMITER_RANGES.partition_point(|(first, _)| *first <= c);
    let run = after.checked_sub(1).and_then(|at| DELIMITER_RANGES.get(at));
    run.is_some_and(|(_, last)| c <= *last) || c.is_whitespace()
}

#[cfg(test)]
mod tests {
    use super::{DELIMITER_RANGES, is_delimiter};

    #[test]
    fn delimiter_ranges_are_sorted_and_disjoint() {
        assert!(DELIMITER_RANGES.iter().all(|(first, last)| first <= last));
        assert!(DELIMITER_RANGES.windows(2).all(|pair| pair[0].1 < pair[1].0));
    }

    #[test]
    fn punctuation_and_whitespace_are_delimiters() {
        for c in " \t\n.,;-/\"@\u{A0}«»—。、？".chars() {
            assert!(is_delimiter(c, true) && is_delimiter(c, false), "{c:?}");
        }
        for c in "a_9éяक中ß".chars() {
            assert!(!is_delimiter(c, true) && !is_delimiter(c, false), "{c:?}");
        }
        assert!(!is_delimiter('\'', true) && is_delimiter('\'', false));
    }
}
