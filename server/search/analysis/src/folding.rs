//! Case, diacritic and width folding.

use crate::pattern::LazyRegex;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

static IGNORABLE: LazyRegex = LazyRegex::new(r"\p{Default_Ignorable_Code_Point}");
static DIACRITIC: LazyRegex =
    LazyRegex::new(r"[\p{Diacritic}\x{300}-\x{36F}\x{640}\x{653}-\x{655}]");

/// Returns the work of normalising or folding `text`, which needs several lookups per character
/// unless it is ASCII.
pub fn folding_work(text: &str) -> usize {
    const WORK_PER_BYTE: usize = 16;
    if text.is_ascii() { text.len() } else { text.len() * WORK_PER_BYTE }
}

/// Converts each code point to lower case, without context and without changing their number.
pub fn lowercase(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_lowercase() } else { text.chars().map(lower).collect() }
}

fn lower(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}

/// Folds diacritics, case and compatibility forms, like the `icuFolding` filter.
pub fn fold_diacritics(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut out = String::with_capacity(text.len());
    for c in fold_case(text).nfd().filter(|&c| c.is_ascii() || !DIACRITIC.matches_char(c)) {
        match ascii_equivalent(c) {
            Some(ascii) => out.push_str(ascii),
            None => out.push(c),
        }
    }
    out.nfc().collect()
}

/// Unicode's `NFKC_Casefold`. A round trip through upper case expands `ß` and unifies sigmas.
pub(crate) fn fold_case(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.nfkd() {
        if c.is_ascii() || c == 'ı' {
            out.push(c.to_ascii_lowercase());
        } else if !IGNORABLE.matches_char(c) {
            out.extend(lower(c).to_uppercase().map(lower));
        }
    }
    out.nfc().collect()
}

/// Replaces the characters that have an ASCII equivalent, preserving case.
pub(crate) fn fold_to_ascii(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        // Lucene leaves spaces, ordinal indicators and letter-like symbols unchanged.
        if c.is_ascii()
            || c.is_whitespace()
            || matches!(c, 'ª' | 'º' | '¼'..='¾' | '…' | '\u{2100}'..='\u{218f}')
        {
            out.push(c);
            continue;
        }
        let start = out.len();
        for base in c.nfkd().filter(|&c| !is_combining_mark(c)) {
            match ascii_equivalent(lower(base)) {
                Some(ascii) if base.is_uppercase() => out.push_str(&ascii.to_ascii_uppercase()),
                Some(ascii) => out.push_str(ascii),
                None => out.push(base),
            }
        }
        if out[start..].trim().is_empty() || !out[start..].is_ascii() {
            out.truncate(start);
            out.push(c);
        }
    }
    out
}

/// Covers the lower-case letters and the punctuation that Unicode does not decompose.
fn ascii_equivalent(c: char) -> Option<&'static str> {
    Some(match c {
        'æ' => "ae",
        'ƀ' | 'ɓ' => "b",
        'ƈ' | 'ȼ' => "c",
        'ð' | 'đ' | 'ɖ' | 'ɗ' => "d",
        'ɛ' | 'ǝ' => "e",
        'ƒ' => "f",
        'ǥ' | 'ɠ' => "g",
        'ħ' => "h",
        'ı' | 'ɨ' => "i",
        'ƙ' => "k",
        'ł' | 'ƚ' => "l",
        'ŋ' | 'ɲ' => "n",
        'ø' | 'ɔ' => "o",
        'œ' => "oe",
        'ß' => "ss",
        'ŧ' => "t",
        'þ' => "th",
        'ʉ' => "u",
        'ƴ' => "y",
        'ƶ' | 'ȥ' => "z",
        '‘'..='‛' | '′' | '‹' | '›' => "'",
        '“'..='„' | '«' | '»' => "\"",
        '‐'..='—' | '−' => "-",
        '⁄' => "/",
        _ => return None,
    })
}

/// Converts full-width ASCII and half-width katakana to their usual forms.
pub(crate) fn fold_width(text: &str) -> String {
    if text.starts_with(|c| matches!(c, '\u{ff01}'..='\u{ff5e}' | '\u{ff65}'..='\u{ff9f}')) {
        text.nfkc().collect()
    } else {
        text.to_owned()
    }
}
