//! Sets of top-level fields that a stage or expression reads or writes, for dependency analysis.
//!
//! Only the first path component is tracked: writing `a.b` can affect a query on `a.c`, because `a`
//! may be an array or may not have been a document.

use crate::document::row::PipelineRow;
use crate::limits::interruption::yield_point;
use quire_bson::{DocBuilder, FieldName, RawDoc, RawElement, ScratchBuffer};
use std::collections::BTreeSet;

/// A set of top-level fields, given by inclusion or exclusion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FieldSet {
    Of(BTreeSet<Box<str>>),
    AllBut(BTreeSet<Box<str>>),
}

impl FieldSet {
    pub(crate) const NONE: FieldSet = FieldSet::Of(BTreeSet::new());
    pub(crate) const ALL: FieldSet = FieldSet::AllBut(BTreeSet::new());

    pub(crate) fn of<'n>(names: impl IntoIterator<Item = &'n str>) -> FieldSet {
        FieldSet::Of(names.into_iter().map(Box::from).collect())
    }

    pub(crate) fn all_but<'n>(names: impl IntoIterator<Item = &'n str>) -> FieldSet {
        FieldSet::AllBut(names.into_iter().map(Box::from).collect())
    }

    pub(crate) fn add(&mut self, name: &str) {
        yield_point();
        match self {
            FieldSet::Of(names) if names.contains(name) => {}
            FieldSet::Of(names) => _ = names.insert(name.into()),
            FieldSet::AllBut(excluded) => _ = excluded.remove(name),
        }
    }

    pub(crate) fn extend(&mut self, other: &FieldSet) {
        match (&mut *self, other) {
            (_, FieldSet::Of(names)) => names.iter().for_each(|name| self.add(name)),
            (FieldSet::Of(names), FieldSet::AllBut(excluded)) => {
                *self = FieldSet::AllBut(excluded - &*names);
            }
            (FieldSet::AllBut(excluded), FieldSet::AllBut(others)) => {
                excluded.retain(|name| others.contains(name));
            }
        }
    }

    #[must_use]
    pub(crate) fn without(&self, other: &FieldSet) -> FieldSet {
        match (self, other) {
            (FieldSet::Of(names), FieldSet::Of(others)) => FieldSet::Of(names - others),
            (FieldSet::Of(names), FieldSet::AllBut(excluded)) => FieldSet::Of(names & excluded),
            (FieldSet::AllBut(excluded), FieldSet::Of(others)) => {
                FieldSet::AllBut(excluded | others)
            }
            (FieldSet::AllBut(excluded), FieldSet::AllBut(others)) => {
                FieldSet::Of(others - excluded)
            }
        }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        match self {
            FieldSet::Of(names) => names.contains(name),
            FieldSet::AllBut(excluded) => !excluded.contains(name),
        }
    }

    pub(crate) fn intersects(&self, other: &FieldSet) -> bool {
        match (self, other) {
            (FieldSet::Of(a), FieldSet::Of(b)) => !a.is_disjoint(b),
            (FieldSet::Of(few), FieldSet::AllBut(excluded))
            | (FieldSet::AllBut(excluded), FieldSet::Of(few)) => !few.is_subset(excluded),
            // Two sets of the form "all fields except these" always overlap.
            (FieldSet::AllBut(_), FieldSet::AllBut(_)) => true,
        }
    }
}

/// Maximum number of field names for which a linear search is used.
const LINEAR_MAX: usize = 64;

/// Copies a subset of a document's top-level fields. If a document repeats a field name, only the
/// first occurrence counts.
#[derive(Clone)]
pub(crate) struct FieldPicker {
    /// The field names to match. Kept sorted only if there are more than [`LINEAR_MAX`].
    names: Box<[FieldName]>,
    excludes: bool,
    picked: ScratchBuffer,
}

impl FieldPicker {
    pub(crate) fn new(fields: &FieldSet) -> FieldPicker {
        let (FieldSet::Of(names) | FieldSet::AllBut(names)) = fields;
        FieldPicker {
            names: names.iter().cloned().map(FieldName::new).collect(),
            excludes: matches!(fields, FieldSet::AllBut(_)),
            picked: ScratchBuffer::default(),
        }
    }

    pub(crate) fn picks_all(&self) -> bool {
        self.excludes && self.names.is_empty()
    }

    /// Returns the document with only the selected fields, in their original order.
    pub(crate) fn pick<'d>(&'d mut self, doc: RawDoc<'d>) -> RawDoc<'d> {
        if self.names.is_empty() {
            return if self.excludes { doc } else { RawDoc::EMPTY };
        }
        let FieldPicker { names, excludes, picked } = self;
        picked.make(|picked| append_picked(names, *excludes, doc, picked))
    }

    /// Serialises a row with only the selected fields and appends it to `parts`, for stages that
    /// buffer rows.
    #[inline]
    pub(crate) fn keep(&mut self, row: PipelineRow<'_>, parts: &mut Vec<u8>) {
        match (&*self.names, row.meta.is_empty() && !self.excludes) {
            ([only], true) => append_document_of(encoded_element(row.doc, only), parts),
            _ => row.with(self.pick(row.doc)).append_parts(parts),
        }
    }

    pub(crate) fn append(&mut self, doc: RawDoc<'_>, out: &mut DocBuilder) {
        append_picked(&mut self.names, self.excludes, doc, out);
    }
}

#[inline]
fn append_document_of(elements: &[u8], out: &mut Vec<u8>) {
    let length = elements.len().saturating_add(RawDoc::EMPTY.as_bytes().len());
    out.extend_from_slice(&i32::try_from(length).unwrap_or(i32::MAX).to_le_bytes());
    out.extend_from_slice(elements);
    out.push(0);
}

/// Copies the named fields, or all other fields if `excludes` is set.
fn append_picked(names: &mut [FieldName], excludes: bool, doc: RawDoc<'_>, out: &mut DocBuilder) {
    if names.len() > LINEAR_MAX {
        return append_picked_of_many(names, excludes, doc, out);
    }
    let (mut left, mut elements) = (names.len(), doc.iter());
    let mut first = elements.clone();
    while left > 0 {
        let here = elements.clone();
        let Some(element) = elements.next() else { return out.append_between(&first, &here) };
        if is_found(names, &mut left, element) == excludes {
            out.append_between(&first, &here);
            first = elements.clone();
        }
    }
    match excludes {
        true => out.append_rest(&first),
        false => out.append_between(&first, &elements),
    }
}

#[cold]
fn append_picked_of_many(
    names: &[FieldName],
    excludes: bool,
    doc: RawDoc<'_>,
    out: &mut DocBuilder,
) {
    let mut found = BTreeSet::new();
    for element in doc {
        let at = names.binary_search_by(|known| known.as_str().as_bytes().cmp(element.key_bytes()));
        if at.is_ok_and(|at| found.insert(at)) != excludes {
            out.append_element(element);
        }
    }
}

/// Finds the element's name among the unmatched names, and marks it as matched.
fn is_found(names: &mut [FieldName], left: &mut usize, element: RawElement<'_>) -> bool {
    let found = names.iter().take(*left).position(|name| name.matches(element));
    let Some(at) = found else { return false };
    *left -= 1;
    names.swap(at, *left);
    true
}

/// Returns the first encoded element with this name, or an empty slice.
fn encoded_element<'d>(doc: RawDoc<'d>, name: &FieldName) -> &'d [u8] {
    let mut elements = doc.iter();
    loop {
        let here = elements.clone();
        match elements.next() {
            Some(element) if name.matches(element) => return here.until(&elements),
            Some(_) => {}
            None => return &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{FieldPicker, FieldSet};
    use crate::document::row::PipelineRow;
    use quire_bson::{DocBuf, Document, doc};

    #[test]
    fn picked_fields_keep_document_order() {
        let document = DocBuf::from(&doc! { "b": 1, "a": 2, "c": 3 });
        for (fields, expected) in [
            (FieldSet::ALL, doc! { "b": 1, "a": 2, "c": 3 }),
            (FieldSet::of(["a", "b", "x"]), doc! { "b": 1, "a": 2 }),
            (FieldSet::all_but(["a", "x"]), doc! { "b": 1, "c": 3 }),
            (FieldSet::NONE, doc! {}),
        ] {
            let mut picker = FieldPicker::new(&fields);
            assert_eq!(picker.pick(document.as_raw()).to_document(), expected, "{fields:?}");
        }
    }

    #[test]
    fn picker_handles_varying_field_order() {
        let documents = [
            doc! { "a": 1, "x": 2, "b": 3, "y": 4 },
            doc! { "y": 1, "b": 2, "a": 3, "x": 4 },
            doc! { "b": 1 },
            doc! {},
            doc! { "a": 1, "b": "eleven byte" },
            doc! { "b": "twelve bytes", "a": 1 },
            doc! { "x": 1, "a": 2, "y": 3, "b": 4 },
        ];
        for (fields, picks) in [
            (FieldSet::of(["a", "b", "c"]), ["a", "b"]),
            (FieldSet::of(["x", "y"]), ["x", "y"]),
            (FieldSet::all_but(["a", "b"]), ["x", "y"]),
            (FieldSet::all_but(["c", "y", "x"]), ["a", "b"]),
            (FieldSet::of(["b"]), ["b", "b"]),
        ] {
            let mut picker = FieldPicker::new(&fields);
            for document in documents.iter().chain(&documents) {
                let picked = document.iter().filter(|(name, _)| picks.contains(&name.as_str()));
                let expected: Document =
                    picked.map(|(name, value)| (name.clone(), value.clone())).collect();
                let document = DocBuf::from(document);
                assert_eq!(picker.pick(document.as_raw()).to_document(), expected, "{fields:?}");
                for meta in [DocBuf::from(&doc! {}), DocBuf::from(&doc! { "score": 1 })] {
                    let row = PipelineRow { doc: document.as_raw(), meta: meta.as_raw() };
                    let mut parts = Vec::new();
                    picker.keep(row, &mut parts);
                    let kept = PipelineRow::of_parts(&parts);
                    assert_eq!(kept.doc.to_document(), expected, "{fields:?}");
                    assert_eq!(kept.meta, row.meta);
                }
            }
        }
    }

    #[test]
    fn names_with_common_prefix_are_distinct() {
        let document = DocBuf::from(&doc! { "delivery": 1, "delivery1": 2, "delivery2": 3 });
        for (name, value) in [("delivery", 1), ("delivery1", 2), ("delivery2", 3)] {
            let mut picker = FieldPicker::new(&FieldSet::of([name]));
            assert_eq!(picker.pick(document.as_raw()).to_document(), doc! { name: value });
        }
    }

    #[test]
    fn set_operations_handle_inclusion_and_exclusion() {
        let of = |names: &[&str]| FieldSet::of(names.iter().copied());
        let but = |names: &[&str]| FieldSet::all_but(names.iter().copied());
        for (a, b, joined, meet) in [
            (of(&["a"]), of(&["b"]), of(&["a", "b"]), false),
            (of(&["a", "b"]), of(&["b"]), of(&["a", "b"]), true),
            (of(&["a"]), but(&["a", "b"]), but(&["b"]), false),
            (of(&["a", "c"]), but(&["a", "b"]), but(&["b"]), true),
            (but(&["a", "b"]), but(&["b", "c"]), but(&["b"]), true),
            (FieldSet::NONE, FieldSet::ALL, FieldSet::ALL, false),
            (of(&["a"]), FieldSet::ALL, FieldSet::ALL, true),
        ] {
            for (a, b) in [(&a, &b), (&b, &a)] {
                let mut both = a.clone();
                both.extend(b);
                assert_eq!((both, a.intersects(b)), (joined.clone(), meet), "{a:?} {b:?}");
                let without = a.without(b);
                for name in ["a", "b", "c", "d"] {
                    assert_eq!(without.has(name), a.has(name) && !b.has(name), "{a:?} {b:?}");
                }
            }
        }
    }
}
