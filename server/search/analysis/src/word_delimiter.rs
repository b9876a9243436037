//! The `wordDelimiterGraph` filter, which splits terms at punctuation, case changes and digits.
//! The output is flat: a concatenation has the position of its first part.

use crate::stream::{PendingToken, TokenFlow, TokenSink};
use crate::token_filter::WordSet;
use std::ops::Range;
use unicode_normalization::char::is_combining_mark;

#[derive(Debug)]
pub(crate) struct WordDelimiter {
    pub word_parts: bool,
    pub number_parts: bool,
    pub concatenate_words: bool,
    pub concatenate_numbers: bool,
    pub concatenate_all: bool,
    pub preserve_original: bool,
    pub split_on_case: bool,
    pub split_on_numerics: bool,
    pub stem_possessive: bool,
    pub ignore_keywords: bool,
    pub protected: WordSet,
}

impl WordDelimiter {
    pub fn apply(&self, terms: Vec<PendingToken>, sink: &mut TokenSink<'_>) -> TokenFlow {
        let mut shift = 0;
        for mut term in terms {
            sink.spend(1 + term.text.len())?;
            term.position = term.position.saturating_add(shift);
            let parts = self.parts(&term.text);
            if parts.first() == Some(&(0..term.text.len()))
                || (self.ignore_keywords && term.keyword)
                || self.protected.contains(&term.text)
            {
                sink.push(term)?;
            } else {
                self.emit(&term, &parts, &mut shift, sink)?;
            }
        }
        Ok(())
    }

    /// Adds the number of extra positions used to `shift`.
    fn emit(
        &self,
        term: &PendingToken,
        parts: &[Range<usize>],
        shift: &mut u32,
        sink: &mut TokenSink<'_>,
    ) -> TokenFlow {
        if self.preserve_original {
            sink.push(term.clone())?;
        }
        let is_number = |part: &Range<usize>| term.text[part.clone()].starts_with(char::is_numeric);
        let mut join = |parts: &[Range<usize>], index: u32| {
            let mut joined = term
                .with_text(String::from_iter(parts.iter().map(|part| &term.text[part.clone()])));
            joined.position = term.position.saturating_add(index);
            if let (Some(first), Some(last)) = (parts.first(), parts.last())
                && term.offsets.len() == term.text.len()
            {
                joined.offsets = term.offsets.start + first.start..term.offsets.start + last.end;
            }
            sink.push(joined)
        };
        if parts.len() == 1 {
            return join(parts, 0);
        }
        if self.concatenate_all && !parts.is_empty() {
            join(parts, 0)?;
        }
        let mut index = 0;
        for run in parts.chunk_by(|a, b| is_number(a) == is_number(b)) {
            let (generate, concatenate) = if run.iter().any(is_number) {
                (self.number_parts, self.concatenate_numbers)
            } else {
                (self.word_parts, self.concatenate_words)
            };
            let duplicate =
                (generate && run.len() == 1) || (self.concatenate_all && run.len() == parts.len());
            if concatenate && !duplicate {
                join(run, index)?;
                index += u32::from(!generate);
            }
            for part in run.chunks(1).filter(|_| generate) {
                join(part, index)?;
                index += 1;
            }
        }
        *shift += index.saturating_sub(1);
        Ok(())
    }

    fn parts(&self, text: &str) -> Vec<Range<usize>> {
        let mut parts: Vec<Range<usize>> = Vec::new();
        let mut previous = ' ';
        for (at, c) in
            text.char_indices().filter(|&(_, c)| c.is_alphanumeric() || is_combining_mark(c))
        {
            let end = at + c.len_utf8();
            let splits = (self.split_on_case && previous.is_lowercase() && c.is_uppercase())
                || (self.split_on_numerics && previous.is_numeric() != c.is_numeric());
            let is_possessive = |from: usize| {
                matches!(&text[from..end], "'s" | "'S")
                    && previous.is_alphabetic()
                    && !text[end..].starts_with(char::is_alphanumeric)
            };
            match parts.last_mut() {
                Some(last) if last.end == at && !splits => last.end = end,
                Some(last) if self.stem_possessive && is_possessive(last.end) => {}
                _ => parts.push(at..end),
            }
            previous = c;
        }
        parts
    }
}
