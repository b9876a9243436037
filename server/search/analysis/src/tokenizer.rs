//! Tokenizers, which split a text into terms.

use crate::grams::Grams;
use crate::pattern::{AnalyzerPattern, LazyRegex};
use crate::standard;
use crate::stream::{TokenFlow, TokenSink};

pub(crate) const DEFAULT_MAX_LENGTH: usize = 255;

static LETTER: LazyRegex = LazyRegex::new(r"\p{L}");

#[derive(Debug)]
pub(crate) enum Tokenizer {
    Standard { max_length: usize, keep_urls: bool },
    Whitespace { max_length: usize },
    Letter,
    Keyword,
    Grams(Grams),
    RegexSplit(AnalyzerPattern),
    RegexGroup(AnalyzerPattern, usize),
}

impl Tokenizer {
    pub fn split(&self, text: &str, sink: &mut TokenSink<'_>) -> TokenFlow {
        match self {
            Self::Standard { max_length, keep_urls } => {
                standard::split(text, *max_length, *keep_urls, sink)
            }
            Self::Whitespace { max_length } => split_on(text, is_whitespace, *max_length, sink),
            Self::Letter => split_on(text, |c| !is_letter(c), DEFAULT_MAX_LENGTH, sink),
            Self::Keyword => sink.append_slice(text, 0..text.len()),
            Self::Grams(grams) => grams.for_each(text, |range| sink.append_slice(text, range)),
            Self::RegexSplit(pattern) => {
                let mut start = 0;
                pattern.matcher(sink.remaining)?.for_each(text, usize::MAX, |found, _| {
                    let before = std::mem::replace(&mut start, found.end)..found.start;
                    sink.append_word(text, before, usize::MAX)
                })?;
                sink.append_word(text, start..text.len(), usize::MAX)
            }
            Self::RegexGroup(pattern, group) => {
                pattern.matcher(sink.remaining)?.for_each(text, usize::MAX, |_, captures| {
                    let range = captures.get_group(*group).map_or(0..0, |span| span.range());
                    sink.append_word(text, range, usize::MAX)
                })
            }
        }
    }
}

fn split_on(
    text: &str,
    is_separator: impl Fn(char) -> bool,
    max_length: usize,
    sink: &mut TokenSink<'_>,
) -> TokenFlow {
    let mut start = 0;
    for (at, character) in text.char_indices() {
        sink.spend(character.len_utf8())?;
        if is_separator(character) {
            sink.append_word(text, start..at, max_length)?;
            start = at + character.len_utf8();
        }
    }
    sink.append_word(text, start..text.len(), max_length)
}

fn is_letter(c: char) -> bool {
    if c.is_ascii() { c.is_ascii_alphabetic() } else { LETTER.matches_char(c) }
}

/// Java's definition, which excludes no-break spaces.
pub(crate) fn is_whitespace(c: char) -> bool {
    match c {
        '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}' => false,
        '\u{1c}'..='\u{1f}' => true,
        _ => c.is_whitespace(),
    }
}
