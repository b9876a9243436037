//! Character filters, which rewrite the text before it is tokenized.

use crate::budget::LimitReached;
use crate::folding::{fold_case, fold_width};
use crate::html;
use crate::stream::{Limits, TokenFlow};
use crate::token_filter::WordSet;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use unicode_segmentation::UnicodeSegmentation;

/// A longer run of combining marks is folded in parts, between which the filter can be interrupted.
const GRAPHEME_BYTES_MAX: usize = 1024;

/// The work of segmenting and folding one byte, or of one lookup in a mapping.
const LOOKUP_WORK: usize = 8;

#[derive(Debug)]
pub(crate) enum CharFilter {
    HtmlStrip {
        ignored_tags: WordSet,
    },
    IcuNormalize,
    CjkWidth,
    /// Replaces the longest matching key. Keys are not empty.
    Mapping(BTreeMap<String, String>),
}

impl CharFilter {
    pub fn normalizes(&self) -> bool {
        !matches!(self, Self::HtmlStrip { .. })
    }

    pub fn apply(&self, text: &str, limits: Limits<'_>) -> (String, OffsetMap) {
        let mut editor = TextEditor {
            input: text,
            read: 0,
            output: String::new(),
            edits: Vec::new(),
            remaining: limits,
        };
        let (Ok(()) | Err(LimitReached)) = match self {
            Self::HtmlStrip { ignored_tags } => html::strip(&mut editor, ignored_tags),
            Self::IcuNormalize => fold_graphemes(&mut editor, fold_case),
            Self::CjkWidth => fold_graphemes(&mut editor, fold_width),
            Self::Mapping(mappings) => map(&mut editor, mappings),
        };
        (editor.output, OffsetMap(editor.edits))
    }
}

fn fold_graphemes(editor: &mut TextEditor<'_>, fold: fn(&str) -> String) -> TokenFlow {
    // Segmenting only the remaining text avoids look-behind over long runs of flags.
    loop {
        let rest = editor.rest();
        let window = &rest[..rest.floor_char_boundary(GRAPHEME_BYTES_MAX)];
        let Some(grapheme) = window.graphemes(true).next() else { return Ok(()) };

        let folded = fold(grapheme);
        editor.remaining.budget.spend(grapheme.len().max(folded.len()) * LOOKUP_WORK)?;
        editor.replace(grapheme.len(), &folded)?;
    }
}

fn map(editor: &mut TextEditor<'_>, mappings: &BTreeMap<String, String>) -> TokenFlow {
    // Limits the total work on partial matches of long keys.
    let mut lookups = editor.remaining.bytes * 2;
    while let Some(first) = editor.rest().chars().next() {
        let rest = editor.rest();
        let (mut length, mut replacement) = (first.len_utf8(), &rest[..first.len_utf8()]);
        for (at, c) in rest.char_indices() {
            let prefix = &rest[..at + c.len_utf8()];
            lookups = lookups.checked_sub(1).ok_or(LimitReached)?;
            editor.remaining.budget.spend(LOOKUP_WORK)?;
            match mappings.range::<str, _>((Bound::Included(prefix), Bound::Unbounded)).next() {
                Some((key, value)) if key == prefix => (length, replacement) = (key.len(), value),
                Some((key, _)) if key.starts_with(prefix) => {}
                _ => break,
            }
        }
        editor.replace(length, replacement)?;
    }
    Ok(())
}

/// Builds a filter's output and records the replacements that shift offsets.
pub(crate) struct TextEditor<'a> {
    input: &'a str,
    read: usize,
    output: String,
    edits: Vec<Edit>,
    remaining: Limits<'a>,
}

impl<'a> TextEditor<'a> {
    pub fn rest(&self) -> &'a str {
        self.input.get(self.read..).unwrap_or_default()
    }

    /// Consumes `length` bytes of the input and writes `replacement`.
    pub fn replace(&mut self, length: usize, replacement: &str) -> TokenFlow {
        let shifts = length != replacement.len();
        self.remaining.budget.spend(length)?;
        self.remaining.charge(usize::from(shifts), replacement.len())?;
        if shifts {
            let output = self.output.len()..self.output.len() + replacement.len();
            self.edits.push(Edit { input: self.read..self.read + length, output });
        }
        self.output.push_str(replacement);
        self.read += length;
        Ok(())
    }
}

struct Edit {
    input: Range<usize>,
    output: Range<usize>,
}

pub(crate) struct OffsetMap(Vec<Edit>);

impl OffsetMap {
    /// Maps a range of the filter's output to its input.
    pub fn original(&self, range: Range<usize>) -> Range<usize> {
        let last_before =
            |at: usize| self.0[..self.0.partition_point(|edit| edit.output.start < at)].last();
        let start = last_before(range.start + 1).map_or(range.start, |edit| {
            range
                .start
                .checked_sub(edit.output.end)
                .map_or(edit.input.start, |distance| edit.input.end + distance)
        });
        let end = last_before(range.end)
            .map_or(range.end, |edit| edit.input.end + range.end.saturating_sub(edit.output.end));
        start..end
    }
}
