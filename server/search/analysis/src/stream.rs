//! The tokens that pass between the stages of an analyser, and the limits on each stage's output.

use crate::budget::{AnalysisBudget, LimitReached, TOKEN_WORK};
use std::ops::Range;

/// Lucene's maximum term length. Longer tokens are dropped.
pub(crate) const TERM_BYTES_MAX: usize = 32_766;
const TOKENS_MAX: usize = 1_000_000;
const BYTES_MAX: usize = 16 << 20;
const TOKENS_PER_INPUT_BYTE: usize = 128;
const BYTES_PER_INPUT_BYTE: usize = 2048;

#[derive(Clone)]
pub(crate) struct PendingToken {
    pub text: String,
    pub position: u32,
    /// Bytes of the tokenizer's input.
    pub offsets: Range<usize>,
    /// Exempts the term from stemming.
    pub keyword: bool,
}

impl PendingToken {
    pub fn with_text(&self, text: impl Into<String>) -> PendingToken {
        PendingToken { text: text.into(), offsets: self.offsets.clone(), ..*self }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Limits<'a> {
    pub tokens: usize,
    pub bytes: usize,
    pub budget: &'a AnalysisBudget,
}

impl<'a> Limits<'a> {
    /// The limits are proportional to a short text, because a document can hold many of them.
    pub fn for_text(text: &str, budget: &'a AnalysisBudget) -> Limits<'a> {
        let length = text.len().max(1);
        Limits {
            tokens: length.saturating_mul(TOKENS_PER_INPUT_BYTE).min(TOKENS_MAX),
            bytes: length.saturating_mul(BYTES_PER_INPUT_BYTE).min(BYTES_MAX),
            budget,
        }
    }

    pub fn charge(&mut self, tokens: usize, bytes: usize) -> TokenFlow {
        self.tokens = self.tokens.checked_sub(tokens).ok_or(LimitReached)?;
        self.bytes = self.bytes.checked_sub(bytes).ok_or(LimitReached)?;
        self.budget.spend(tokens * TOKEN_WORK + bytes)
    }
}

pub(crate) type TokenFlow = Result<(), LimitReached>;

/// Collects the output of one stage.
pub(crate) struct TokenSink<'a> {
    terms: Vec<PendingToken>,
    next_position: u32,
    pub remaining: Limits<'a>,
}

impl TokenSink<'_> {
    pub fn collect(
        limits: Limits<'_>,
        stage: impl FnOnce(&mut TokenSink<'_>) -> TokenFlow,
    ) -> Vec<PendingToken> {
        let mut sink = TokenSink { terms: Vec::new(), next_position: 0, remaining: limits };
        let (Ok(()) | Err(LimitReached)) = stage(&mut sink);
        sink.terms
    }

    /// Records work that may produce no term.
    pub fn spend(&self, work: usize) -> TokenFlow {
        self.remaining.budget.spend(work)
    }

    pub fn push(&mut self, term: PendingToken) -> TokenFlow {
        self.remaining.charge(1, term.text.len())?;
        if term.text.len() <= TERM_BYTES_MAX {
            self.terms.push(term);
        }
        Ok(())
    }

    /// Appends a term at the next position.
    pub fn append(&mut self, text: String, offsets: Range<usize>) -> TokenFlow {
        let position = self.next_position;
        self.next_position += 1;
        self.push(PendingToken { text, position, offsets, keyword: false })
    }

    pub fn append_slice(&mut self, text: &str, range: Range<usize>) -> TokenFlow {
        self.append(text.get(range.clone()).unwrap_or_default().to_owned(), range)
    }

    /// Appends a non-empty slice in pieces of `max_length` UTF-16 code units.
    pub fn append_word(&mut self, text: &str, range: Range<usize>, max_length: usize) -> TokenFlow {
        let mut start = range.start;
        if range.len() > max_length {
            let mut length = 0;
            for (at, c) in text.get(range.clone()).unwrap_or_default().char_indices() {
                if length >= max_length {
                    self.append_slice(text, start..range.start + at)?;
                    (start, length) = (range.start + at, 0);
                }
                length += c.len_utf16();
            }
        }
        if range.is_empty() { self.spend(1) } else { self.append_slice(text, start..range.end) }
    }
}
