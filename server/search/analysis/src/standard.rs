//! The standard tokenizer: [Unicode word boundaries](https://www.unicode.org/reports/tr29/).

use crate::budget::TOKEN_WORK;
use crate::pattern::LazyRegex;
use crate::stream::{TokenFlow, TokenSink};
use std::ops::Range;
use unicode_segmentation::UnicodeSegmentation;

static WORD: LazyRegex = LazyRegex::new(
    r"(?x) [\p{wb=ALetter}\p{wb=Hebrew_Letter}\p{wb=Numeric}\p{wb=Katakana}\p{Han}\p{Hiragana}]
    | \p{Extended_Pictographic} | ^\p{Emoji_Modifier} | \p{Regional_Indicator}{2}
    | [\#*]\x{FE0F}?\x{20E3}",
);
/// Scripts that are written without spaces. Lucene makes one token of each run.
static SOUTHEAST_ASIAN: LazyRegex = LazyRegex::new(
    r"(?x) ^[[\p{Thai}\p{Lao}\p{Myanmar}\p{Khmer}\p{Tai_Le}\p{New_Tai_Lue}\p{Tai_Tham}\p{Tai_Viet}]
    &&[\p{L}\p{M}]]",
);
static URL_OR_EMAIL: LazyRegex = LazyRegex::new(
    r"(?xi-u) (?:https?|ftp|file)://[\w\-.~:/?\#@!$&*+,;=%]*[\w/=\#]
    | \w[\w.+%'\-]{0,63}@(?:[a-z0-9\-]+\.)+[a-z]{2,}
    | \b(?:[a-z0-9][a-z0-9\-]*\.)+(?:com|org|net|edu|gov|info|[a-z]{2})\b
      (?::\d+)?(?:/(?:[\w\-.~:/?\#@!$&*+,;=%]*[\w/=\#])?)?",
);
/// Longer runs without white space are not searched for URLs, which keeps the time linear.
const URL_BYTES_MAX: usize = 2048;

pub(crate) fn split(
    text: &str,
    max_length: usize,
    keep_urls: bool,
    sink: &mut TokenSink<'_>,
) -> TokenFlow {
    let mut start = 0;
    for chunk in text.as_bytes().split(u8::is_ascii_whitespace) {
        let end = start + chunk.len();
        if chunk.iter().all(u8::is_ascii_alphanumeric) {
            sink.append_word(text, start..end, max_length)?;
        } else {
            while keep_urls
                && chunk.len() <= URL_BYTES_MAX
                && let Some(url) = URL_OR_EMAIL.find(&text[start..end])
            {
                split_words(text, start..start + url.start, max_length, sink)?;
                sink.append_word(text, start + url.start..start + url.end, max_length)?;
                start += url.end;
            }
            split_words(text, start..end, max_length, sink)?;
        }
        start = end + 1;
    }
    Ok(())
}

fn split_words(
    text: &str,
    range: Range<usize>,
    max_length: usize,
    sink: &mut TokenSink<'_>,
) -> TokenFlow {
    let chunk = &text[range.clone()];
    let budget = sink.remaining.budget;
    budget.spend(chunk.len())?;

    let mut emit = |at: usize, length: usize| {
        sink.append_word(text, range.start + at..range.start + at + length, max_length)
    };
    if chunk.is_ascii() {
        return chunk.unicode_word_indices().try_for_each(|(at, word)| emit(at, word.len()));
    }
    let is_unspaced = |segment: &str| SOUTHEAST_ASIAN.find(segment).is_some();
    let mut segments = chunk.split_word_bound_indices().peekable();
    while let Some((at, segment)) = segments.next() {
        budget.spend(TOKEN_WORK)?;
        let mut length = segment.len();
        if is_unspaced(segment) {
            while let Some((_, next)) = segments.next_if(|(_, next)| is_unspaced(next)) {
                budget.spend(TOKEN_WORK)?;
                length += next.len();
            }
        } else if WORD.find(segment).is_none() {
            continue;
        }
        emit(at, length)?;
    }
    Ok(())
}
