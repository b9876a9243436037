//! Computes the `$v: 2` diff of two document versions in one pass.
//!
//! A changed subdocument or array becomes a nested diff, unless an update operator replaced it or,
//! in other updates, none of its old content remains.

use super::ReplacedPaths;
use crate::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue};
use std::collections::BTreeSet;

const INITIAL_CAPACITY: usize = 96;

/// The maximum number of changed elements per array, and of nested diffs per document. This bounds
/// memory use: beyond the limit, values are recorded in full instead of as diffs.
const CHANGES_MAX: usize = 10_000;

/// Returns the diff that turns `before` into `after`.
pub fn between(before: RawDoc<'_>, after: RawDoc<'_>) -> DocBuf {
    encode_diff(before, after, DiffMode::Minimal)
}

/// Returns an update's diff in MongoDB's oplog format. Assigned values are recorded in full: oplog
/// consumers expect them, and some do not support array truncation.
pub fn by_operators(before: RawDoc<'_>, after: RawDoc<'_>, whole: &ReplacedPaths) -> DocBuf {
    encode_diff(before, after, DiffMode::Replaced(whole))
}

fn encode_diff(before: RawDoc<'_>, after: RawDoc<'_>, mode: DiffMode<'_>) -> DocBuf {
    let mut out = DocBuilder::in_buffer(Vec::with_capacity(INITIAL_CAPACITY));
    DocumentDiff::between(before, after, mode).write(&mut out);
    out.finish()
}

/// Selects which nested values are recorded in full instead of as nested diffs.
#[derive(Clone, Copy)]
enum DiffMode<'w> {
    /// Use nested diffs, unless the new value shares nothing with the old one.
    Minimal,
    /// Record the values at these paths in full, and all other changes as nested diffs.
    Replaced(&'w ReplacedPaths),
}

impl<'w> DiffMode<'w> {
    /// Returns the diff mode for the contents of the field `name`, or `None` if the field's new
    /// value must be recorded in full.
    fn within(self, name: &str) -> Option<DiffMode<'w>> {
        match self {
            DiffMode::Minimal => Some(self),
            DiffMode::Replaced(values) => values.below(name).map(DiffMode::Replaced),
        }
    }

    fn is_minimal(self) -> bool {
        matches!(self, DiffMode::Minimal)
    }
}

#[derive(Default)]
struct DocumentDiff<'a> {
    deleted: Vec<RawElement<'a>>,
    updated: Vec<RawElement<'a>>,
    inserted: Vec<RawElement<'a>>,
    within: Vec<(RawElement<'a>, NestedDiff<'a>)>,
    /// Whether any field of the old document is still in the same position in the new document.
    keeps_some: bool,
}

#[derive(Default)]
struct ArrayDiff<'a> {
    /// The new length, if the array was truncated.
    length: Option<usize>,
    /// Changed elements, in ascending index order.
    changed: Vec<(usize, RawElement<'a>, Option<NestedDiff<'a>>)>,
    /// True if part of the old array remains in the new one, or if either array is empty.
    keeps_some: bool,
}

enum NestedDiff<'a> {
    Document(DocumentDiff<'a>),
    Array(ArrayDiff<'a>),
}

impl<'a> DocumentDiff<'a> {
    /// Walks both documents in field order, comparing the values of fields with the same name. An
    /// old field whose name differs from the next new field's is recorded as deleted. Leftover new
    /// fields are recorded as inserted.
    fn between(before: RawDoc<'a>, after: RawDoc<'a>, mode: DiffMode<'_>) -> DocumentDiff<'a> {
        let mut found = DocumentDiff::default();
        let (mut olds, mut news) = (before.iter(), after.iter());
        while let Some(old) = olds.next() {
            let mut inserted = news.clone();
            match inserted.next().filter(|new| new.key_bytes() == old.key_bytes()) {
                Some(new) => {
                    found.keeps_some = true;
                    news = inserted;
                    if new == old {
                        continue;
                    }
                    found.change(old, new, mode);
                }
                None => found.deleted.push(old),
            }
            // Fast path: the remaining bytes are usually identical.
            if olds.rest() == news.rest() {
                found.keeps_some |= !olds.rest().is_empty();
                return found;
            }
        }
        found.inserted.extend(news);
        if !found.deleted.is_empty() && !found.inserted.is_empty() {
            // In a diff, inserting a field implicitly removes it from its old position, so it need
            // not also be listed as deleted.
            let names: BTreeSet<&[u8]> = found.inserted.iter().map(|new| new.key_bytes()).collect();
            found.deleted.retain(|old| !names.contains(old.key_bytes()));
        }
        found
    }

    fn change(&mut self, old: RawElement<'a>, new: RawElement<'a>, mode: DiffMode<'_>) {
        match NestedDiff::between(old, new, mode) {
            Some(within) if self.within.len() < CHANGES_MAX => self.within.push((new, within)),
            _ => self.updated.push(new),
        }
    }

    fn write(&self, out: &mut DocBuilder) {
        if !self.deleted.is_empty() {
            out.append_with("d", |names| {
                for old in &self.deleted {
                    names.append_bool(old.key(), false);
                }
            });
        }
        for (section, fields) in [("u", &self.updated), ("i", &self.inserted)] {
            if !fields.is_empty() {
                out.append_with(section, |values| {
                    for new in fields {
                        values.append_element(*new);
                    }
                });
            }
        }
        for (new, within) in &self.within {
            out.append_with(&format!("s{}", new.key()), |out| within.write(out));
        }
    }
}

impl<'a> ArrayDiff<'a> {
    /// Computes the diff of two arrays. Returns `None` if too many elements changed.
    fn between(before: RawDoc<'a>, after: RawDoc<'a>, mode: DiffMode<'_>) -> Option<ArrayDiff<'a>> {
        let keeps_some = before.is_empty() || after.is_empty();
        let mut found = ArrayDiff { keeps_some, ..ArrayDiff::default() };
        let mut rest = before.iter();
        let mut length = 0;
        for (index, new) in after.iter().enumerate() {
            length = index + 1;
            let old = rest.next();
            if old.is_some_and(|old| is_same_value(old, new)) {
                found.keeps_some = true;
                continue;
            }
            let within = old.and_then(|old| NestedDiff::between(old, new, mode));
            found.keeps_some |= within.is_some();
            found.changed.push((index, new, within));
            if found.changed.len() > CHANGES_MAX {
                return None;
            }
        }
        found.length = rest.next().map(|_| length);
        Some(found)
    }

    fn write(&self, out: &mut DocBuilder) {
        out.append_bool("a", true);
        if let Some(length) = self.length {
            out.append_i32("l", i32::try_from(length).unwrap_or(i32::MAX));
        }
        for (index, new, within) in &self.changed {
            match within {
                Some(within) => {
                    out.append_with(&format!("s{index}"), |out| within.write(out));
                }
                None => {
                    out.append_raw(format!("u{index}").as_bytes(), new.tag(), new.value_bytes());
                }
            }
        }
    }
}

impl<'a> NestedDiff<'a> {
    /// Computes the nested diff of a changed subdocument or array. Returns `None` if the new value
    /// must be recorded in full.
    fn between(
        old: RawElement<'a>,
        new: RawElement<'a>,
        mode: DiffMode<'_>,
    ) -> Option<NestedDiff<'a>> {
        let within = mode.within(new.key())?;
        match (old.value(), new.value()) {
            (RawValue::Document(old), RawValue::Document(new)) => {
                let fields = DocumentDiff::between(old, new, within);
                let keeps_some = fields.keeps_some || old.is_empty() || new.is_empty();
                (keeps_some || !mode.is_minimal()).then_some(NestedDiff::Document(fields))
            }
            (RawValue::Array(old), RawValue::Array(new)) => {
                let items = ArrayDiff::between(old, new, within)?;
                (items.keeps_some || !mode.is_minimal()).then_some(NestedDiff::Array(items))
            }
            _ => None,
        }
    }

    fn write(&self, out: &mut DocBuilder) {
        match self {
            NestedDiff::Document(fields) => fields.write(out),
            NestedDiff::Array(items) => items.write(out),
        }
    }
}

fn is_same_value(old: RawElement<'_>, new: RawElement<'_>) -> bool {
    old.tag() == new.tag() && old.value_bytes() == new.value_bytes()
}
