//! Computes the `$v: 2` diff of two document versions in one pass.
//!
//! A changed subdocument or array is recorded either in full or as a nested diff. For operator
//! updates the modified paths decide; otherwise it is recorded in full if nothing of the old value
//! remains.

use super::WholeValues;
use crate::{DocBuf, DocBuilder, RawDoc, RawElement, RawValue};
use std::collections::BTreeSet;

/// Initial buffer capacity, enough for most diffs.
const BYTES_USUAL: usize = 96;

/// Limit on changed elements per array and nested diffs per document, which bounds memory use.
/// Beyond it, values are recorded in full.
const TOLD_MAX: usize = 10_000;

/// Returns the diff that turns `before` into `after`.
pub fn between(before: RawDoc<'_>, after: RawDoc<'_>) -> DocBuf {
    told(before, after, Telling::Briefly)
}

/// Returns the diff of an operator update in the shape of MongoDB's oplog. Assigned values are
/// recorded in full, because oplog consumers look for them and not all support array truncation.
pub fn by_operators(before: RawDoc<'_>, after: RawDoc<'_>, whole: &WholeValues) -> DocBuf {
    told(before, after, Telling::Whole(whole))
}

fn told(before: RawDoc<'_>, after: RawDoc<'_>, telling: Telling<'_>) -> DocBuf {
    let mut out = DocBuilder::in_buffer(Vec::with_capacity(BYTES_USUAL));
    Fields::between(before, after, telling).write(&mut out);
    out.finish()
}

/// Selects which nested values are recorded in full instead of as nested diffs.
#[derive(Clone, Copy)]
enum Telling<'w> {
    /// Record a value in full only if nothing of the old value remains.
    Briefly,
    /// Record exactly the values at these paths in full.
    Whole(&'w WholeValues),
}

impl<'w> Telling<'w> {
    /// Returns the mode for changes inside the field `name`, or `None` if the field is recorded in
    /// full.
    fn within(self, name: &str) -> Option<Telling<'w>> {
        match self {
            Telling::Briefly => Some(self),
            Telling::Whole(values) => values.below(name).map(Telling::Whole),
        }
    }

    fn is_brief(self) -> bool {
        matches!(self, Telling::Briefly)
    }
}

/// The diff of a document.
#[derive(Default)]
struct Fields<'a> {
    gone: Vec<RawElement<'a>>,
    other: Vec<RawElement<'a>>,
    behind: Vec<RawElement<'a>>,
    within: Vec<(RawElement<'a>, Within<'a>)>,
    /// Whether any field kept its position.
    keeps_some: bool,
}

/// The diff of an array.
#[derive(Default)]
struct Items<'a> {
    /// The new length, if the array was truncated.
    length: Option<usize>,
    /// Changed elements, in ascending index order.
    changed: Vec<(usize, RawElement<'a>, Option<Within<'a>>)>,
    /// Whether part of the old array remains, or either version is empty.
    keeps_some: bool,
}

enum Within<'a> {
    Document(Fields<'a>),
    Array(Items<'a>),
}

impl<'a> Fields<'a> {
    /// Compares values while the field names match. Old fields that do not match the next new name
    /// are deleted, and new fields left unmatched are inserted at the end.
    fn between(before: RawDoc<'a>, after: RawDoc<'a>, telling: Telling<'_>) -> Fields<'a> {
        let mut found = Fields::default();
        let (mut olds, mut news) = (before.iter(), after.iter());
        while let Some(old) = olds.next() {
            let mut behind = news.clone();
            match behind.next().filter(|new| new.key_bytes() == old.key_bytes()) {
                Some(new) => {
                    found.keeps_some = true;
                    news = behind;
                    if new == old {
                        continue;
                    }
                    found.change(old, new, telling);
                }
                None => found.gone.push(old),
            }
            // Fast path: the remaining bytes are usually identical.
            if olds.rest() == news.rest() {
                found.keeps_some |= !olds.rest().is_empty();
                return found;
            }
        }
        found.behind.extend(news);
        if !found.gone.is_empty() && !found.behind.is_empty() {
            // Inserting a field implicitly removes it from its old position.
            let names: BTreeSet<&[u8]> = found.behind.iter().map(|new| new.key_bytes()).collect();
            found.gone.retain(|old| !names.contains(old.key_bytes()));
        }
        found
    }

    fn change(&mut self, old: RawElement<'a>, new: RawElement<'a>, telling: Telling<'_>) {
        match Within::between(old, new, telling) {
            Some(within) if self.within.len() < TOLD_MAX => self.within.push((new, within)),
            _ => self.other.push(new),
        }
    }

    fn write(&self, out: &mut DocBuilder) {
        if !self.gone.is_empty() {
            out.append_with("d", |names| {
                for old in &self.gone {
                    names.append_bool(old.key(), false);
                }
            });
        }
        for (section, fields) in [("u", &self.other), ("i", &self.behind)] {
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

impl<'a> Items<'a> {
    /// Returns `None` if too many elements changed.
    fn between(before: RawDoc<'a>, after: RawDoc<'a>, telling: Telling<'_>) -> Option<Items<'a>> {
        let keeps_some = before.is_empty() || after.is_empty();
        let mut found = Items { keeps_some, ..Items::default() };
        let mut rest = before.iter();
        let mut length = 0;
        for (place, new) in after.iter().enumerate() {
            length = place + 1;
            let old = rest.next();
            if old.is_some_and(|old| is_same_value(old, new)) {
                found.keeps_some = true;
                continue;
            }
            let within = old.and_then(|old| Within::between(old, new, telling));
            found.keeps_some |= within.is_some();
            found.changed.push((place, new, within));
            if found.changed.len() > TOLD_MAX {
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
        for (place, new, within) in &self.changed {
            match within {
                Some(within) => {
                    out.append_with(&format!("s{place}"), |out| within.write(out));
                }
                None => {
                    out.append_raw(format!("u{place}").as_bytes(), new.tag(), new.value_bytes());
                }
            }
        }
    }
}

impl<'a> Within<'a> {
    /// Returns `None` if the value must be recorded in full.
    fn between(
        old: RawElement<'a>,
        new: RawElement<'a>,
        telling: Telling<'_>,
    ) -> Option<Within<'a>> {
        let within = telling.within(new.key())?;
        match (old.value(), new.value()) {
            (RawValue::Document(old), RawValue::Document(new)) => {
                let fields = Fields::between(old, new, within);
                let keeps_some = fields.keeps_some || old.is_empty() || new.is_empty();
                (keeps_some || !telling.is_brief()).then_some(Within::Document(fields))
            }
            (RawValue::Array(old), RawValue::Array(new)) => {
                let items = Items::between(old, new, within)?;
                (items.keeps_some || !telling.is_brief()).then_some(Within::Array(items))
            }
            _ => None,
        }
    }

    fn write(&self, out: &mut DocBuilder) {
        match self {
            Within::Document(fields) => fields.write(out),
            Within::Array(items) => items.write(out),
        }
    }
}

fn is_same_value(old: RawElement<'_>, new: RawElement<'_>) -> bool {
    old.tag() == new.tag() && old.value_bytes() == new.value_bytes()
}
