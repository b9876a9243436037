//! Character n-grams, word n-grams (shingles) and CJK bigrams.

use crate::pattern::LazyRegex;
use crate::stream::{PendingToken, TokenFlow, TokenSink};
use std::iter::repeat_n;
use std::ops::{Range, RangeInclusive};

static CJK: LazyRegex = LazyRegex::new(r"^[\p{Han}\p{Hiragana}\p{wb=Katakana}\p{Hangul}]+$");

#[derive(Debug)]
pub(crate) struct Grams {
    pub sizes: RangeInclusive<usize>,
    pub prefixes_only: bool,
}

impl Grams {
    pub fn for_each(
        &self,
        text: &str,
        mut visit: impl FnMut(Range<usize>) -> TokenFlow,
    ) -> TokenFlow {
        for (start, _) in text.char_indices() {
            let chars = text[start..].char_indices().take(*self.sizes.end());
            let mut last_chars = chars.skip(self.sizes.start() - 1).peekable();
            let exhausted = last_chars.peek().is_none();
            last_chars.try_for_each(|(at, c)| visit(start..start + at + c.len_utf8()))?;
            if exhausted || self.prefixes_only {
                break;
            }
        }
        Ok(())
    }
}

/// Joins consecutive terms. As in Lucene, `_` stands for a removed term.
pub(crate) fn shingles(
    terms: &[PendingToken],
    sizes: &RangeInclusive<usize>,
    sink: &mut TokenSink<'_>,
) -> TokenFlow {
    let slots = terms.iter().scan(0, |expected, term| {
        let gap = term.position.saturating_sub(*expected) as usize;
        *expected = term.position.saturating_add(1);
        Some(repeat_n(None, gap.min(sizes.end() - 1)).chain([Some(term)]))
    });
    let slots: Vec<Option<&PendingToken>> = slots.flatten().take(sink.remaining.tokens).collect();
    for first in 0..(slots.len() + 1).saturating_sub(*sizes.start()) {
        sink.spend(*sizes.end())?;
        let mut text = String::new();
        let mut offsets: Option<Range<usize>> = None;
        for (size, slot) in (1..=*sizes.end()).zip(&slots[first..]) {
            text.push_str(slot.map_or("_", |term| &term.text));
            if let Some(term) = slot {
                offsets.get_or_insert(term.offsets.clone()).end = term.offsets.end;
            }
            if let Some(offsets) = offsets.clone().filter(|_| sizes.contains(&size)) {
                sink.push(PendingToken {
                    text: text.clone(),
                    position: first as u32,
                    offsets,
                    keyword: false,
                })?;
            }
            text.push(' ');
        }
    }
    Ok(())
}

/// Replaces each run of adjacent CJK characters with its overlapping pairs.
pub(crate) fn cjk_bigrams(terms: &[PendingToken], sink: &mut TokenSink<'_>) -> TokenFlow {
    let budget = sink.remaining.budget;
    let is_cjk = |term: &PendingToken| {
        budget.spend(term.text.len()).is_ok() && CJK.find(&term.text).is_some()
    };
    for run in terms.chunk_by(|a, b| a.offsets.end == b.offsets.start && is_cjk(a) && is_cjk(b)) {
        if let [term] = run
            && (!is_cjk(term) || term.text.chars().count() == 1)
        {
            sink.append(term.text.clone(), term.offsets.clone())?;
            continue;
        }
        let chars = run
            .iter()
            .flat_map(|term| term.text.char_indices().map(|(at, c)| (term.offsets.start + at, c)));
        for ((start, first), (at, second)) in chars.clone().zip(chars.skip(1)) {
            sink.append(String::from_iter([first, second]), start..at + second.len_utf8())?;
        }
    }
    Ok(())
}
