//! Dotted field path traversal over raw documents, with MongoDB's query semantics.
//!
//! In a path such as `a.b.0`, an intermediate array is traversed by applying the rest of the path
//! to each document in it. A numeric component is both a field name and an array index. An array at
//! the end yields its elements and then itself. Traversal follows document order, never allocates,
//! and recurses no deeper than the document's nesting.
//!
//! | document | path | values visited |
//! |---|---|---|
//! | `{a: 5}` | `a` | `5` |
//! | `{a: [1, 2]}` | `a` | `1`, `2`, `[1, 2]` |
//! | `{}`, `{a: 5}` | `a.b` | missing |
//! | `{a: [{b: 1}, {}, 7]}` | `a.b` | `1`, missing (nothing for the 7) |
//! | `{a: [5, {b: 4}]}` | `a.1.b` | missing (field `1` of the document), `4` |
//! | `{a: [5, [2, 4]]}` | `a.1` | `[2, 4]` |

pub use quire_keys::array_position;

use crate::document::field_set::FieldSet;
use crate::limits::abort::abort_point;
use crate::limits::interruption::yield_point;
use quire_bson::{RawDoc, RawElement, RawValue};
use std::sync::Arc;

/// A parsed dotted field path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldPath {
    text: Arc<str>,
    parts: Arc<[Part]>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Part {
    name: Box<str>,
    /// The name as an array index, if it is a number without leading zeros.
    position: Option<usize>,
}

/// How traversal treats an array at the end of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeafArrays {
    /// Visit each element and then the array itself, as most predicates do.
    Items,
    /// Visit only the array itself, as `$size` and `$elemMatch` do.
    Whole,
}

const ARRAY: u8 = 0x04;
const DOCUMENT: u8 = 0x03;

impl FieldPath {
    pub fn new(text: &str) -> FieldPath {
        let part = |name: &str| Part { name: name.into(), position: array_position(name) };
        let parts: Arc<[Part]> = match text.contains('.') {
            true => text.split('.').inspect(|_| abort_point()).map(part).collect(),
            false => Arc::new([part(text)]),
        };
        FieldPath { text: text.into(), parts }
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the first component, which names a top-level field.
    pub fn first(&self) -> &str {
        self.parts.first().map_or("", |part| &part.name)
    }

    /// Returns the field that a single-component path names, or `None` for a dotted path.
    #[inline]
    pub(crate) fn field_in<'d>(&self, doc: RawDoc<'d>) -> Option<RawElement<'d>> {
        if let [only] = &*self.parts { doc.find(&only.name) } else { None }
    }

    /// Returns the field's value, or `None` if it is an array or the path is dotted.
    #[inline]
    pub(crate) fn value_in<'d>(&self, doc: RawDoc<'d>) -> Option<RawValue<'d>> {
        self.field_in(doc).filter(|field| field.tag() != ARRAY).map(RawElement::value)
    }

    /// Returns the subfields of `field` that this path reads. If `field` is `a`, the path `a.b`
    /// reads `b`, while `a` and `a.0` read all subfields.
    pub(crate) fn fields_below(&self, field: &str) -> FieldSet {
        match self.parts.get(1) {
            _ if self.first() != field => FieldSet::NONE,
            Some(Part { name, position: None }) => FieldSet::of([&**name]),
            _ => FieldSet::ALL,
        }
    }

    pub fn is_dotted(&self) -> bool {
        self.parts.len() > 1
    }

    /// Visits the values at this path in `doc` until `visit` returns true, and returns whether it
    /// did.
    ///
    /// `visit` receives the value (`None` if missing) and the element's index in the outermost
    /// implicitly traversed array.
    pub fn any<'a, E>(
        &self,
        doc: RawDoc<'a>,
        leaf: LeafArrays,
        visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool, E>,
    ) -> Result<bool, E> {
        walk_document(doc, &self.parts, leaf, None, visit)
    }

    /// Like [`FieldPath::any`], but starts from a top-level field that the caller has already
    /// located.
    pub fn any_from<'a, E>(
        &self,
        field: RawElement<'a>,
        leaf: LeafArrays,
        visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool, E>,
    ) -> Result<bool, E> {
        walk_element(field, self.parts.get(1..).unwrap_or(&[]), leaf, None, visit)
    }
}

impl std::fmt::Display for FieldPath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// Like [`FieldPath::any`], for a value already found at the end of a path.
pub fn any_of_value<'a, E>(
    value: RawValue<'a>,
    leaf: LeafArrays,
    visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool, E>,
) -> Result<bool, E> {
    match value {
        RawValue::Array(items) => walk_array(items, &[], leaf, None, visit),
        _ => visit(Some(value), None),
    }
}

fn walk_document<'a, E>(
    doc: RawDoc<'a>,
    parts: &[Part],
    leaf: LeafArrays,
    at: Option<usize>,
    visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool, E>,
) -> Result<bool, E> {
    let Some((part, rest)) = parts.split_first() else {
        return visit(None, at);
    };
    match doc.find(&part.name) {
        Some(element) => walk_element(element, rest, leaf, at, visit),
        None => visit(None, at),
    }
}

fn walk_element<'a, E>(
    element: RawElement<'a>,
    rest: &[Part],
    leaf: LeafArrays,
    at: Option<usize>,
    visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool, E>,
) -> Result<bool, E> {
    match element.value() {
        RawValue::Array(items) => walk_array(items, rest, leaf, at, visit),
        value if rest.is_empty() => visit(Some(value), at),
        RawValue::Document(inner) => walk_document(inner, rest, leaf, at, visit),
        // A path that continues below a scalar yields a missing value.
        _ => visit(None, at),
    }
}

fn walk_array<'a, E>(
    items: RawDoc<'a>,
    rest: &[Part],
    leaf: LeafArrays,
    at: Option<usize>,
    visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool, E>,
) -> Result<bool, E> {
    let Some((next, after)) = rest.split_first() else {
        if leaf == LeafArrays::Items {
            for (position, item) in items.iter().enumerate() {
                if visit(Some(item.value()), at.or(Some(position)))? {
                    return Ok(true);
                }
            }
        }
        return visit(Some(RawValue::Array(items)), at);
    };
    for (position, item) in items.iter().enumerate() {
        let here = at.or(Some(position));
        if item.tag() == DOCUMENT {
            let RawValue::Document(inner) = item.value() else { continue };
            if walk_document(inner, rest, leaf, here, visit)? {
                return Ok(true);
            }
        }
        if next.position == Some(position) && walk_position(item, after, leaf, at, visit)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Continues the path inside an array element selected by index. Explicit indexing does not change
/// the matched array position, `at`.
fn walk_position<'a, E>(
    item: RawElement<'a>,
    after: &[Part],
    leaf: LeafArrays,
    at: Option<usize>,
    visit: &mut impl FnMut(Option<RawValue<'a>>, Option<usize>) -> Result<bool, E>,
) -> Result<bool, E> {
    // A document is also traversed with the index as a field name, so nested arrays take exponential time.
    yield_point();

    match item.tag() {
        // A path that ends in an array index selects one element. A nested array is not expanded.
        _ if after.is_empty() => visit(Some(item.value()), at),
        ARRAY | DOCUMENT => walk_element(item, after, leaf, at, visit),
        _ => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{Bson, DocBuf, Document, bson, doc};

    type Visits = Vec<(Option<Bson>, Option<usize>)>;

    fn visited(doc: &Document, path: &str, leaf: LeafArrays) -> Visits {
        let buf = DocBuf::from(doc);
        let mut seen = Vec::new();
        let stopped = FieldPath::new(path).any(buf.as_raw(), leaf, &mut |value, at| {
            seen.push((value.map(RawValue::to_bson), at));
            Ok::<bool, ()>(false)
        });
        assert_eq!(stopped, Ok(false));
        seen
    }

    #[test]
    fn path_traversal_expands_arrays() {
        let items = LeafArrays::Items;
        let cases: Vec<(Document, &str, Visits)> = vec![
            (doc! {"a": 5}, "a", vec![(Some(bson!(5)), None)]),
            (doc! {}, "a", vec![(None, None)]),
            (doc! {"a": 5}, "a.b", vec![(None, None)]),
            (doc! {"a": {"b": 5}}, "a.b", vec![(Some(bson!(5)), None)]),
            (
                doc! {"a": [1, 2]},
                "a",
                vec![
                    (Some(bson!(1)), Some(0)),
                    (Some(bson!(2)), Some(1)),
                    (Some(bson!([1, 2])), None),
                ],
            ),
            (doc! {"a": []}, "a", vec![(Some(bson!([])), None)]),
            (doc! {"a": []}, "a.b", vec![]),
            (doc! {"a": [1, 2]}, "a.b", vec![]),
            (
                doc! {"a": [{"b": 1}, {}, 7]},
                "a.b",
                vec![(Some(bson!(1)), Some(0)), (None, Some(1))],
            ),
            (doc! {"a": [[{"b": 1}]]}, "a.b", vec![]),
            (doc! {"a": [5, [2, 4]]}, "a.1", vec![(Some(bson!([2, 4])), None)]),
            (
                doc! {"a": [5, {"1": 4}]},
                "a.1",
                vec![(Some(bson!(4)), Some(1)), (Some(bson!({"1": 4})), None)],
            ),
            (doc! {"a": [5, {"b": 4}]}, "a.1.b", vec![(None, Some(1)), (Some(bson!(4)), None)]),
            (doc! {"a": [5, [{"b": 4}]]}, "a.1.b", vec![(Some(bson!(4)), Some(0))]),
            (doc! {"a": {"01": 4}}, "a.01", vec![(Some(bson!(4)), None)]),
            (doc! {"a": [3, 4]}, "a.01", vec![]),
            (doc! {"": {"": 1}}, ".", vec![(Some(bson!(1)), None)]),
        ];
        for (doc, path, expected) in cases {
            assert_eq!(visited(&doc, path, items), expected, "{path} in {doc}");
        }
    }

    #[test]
    fn whole_array_is_visited_once() {
        let seen = visited(&doc! {"a": [{"b": [1, 2]}]}, "a.b", LeafArrays::Whole);
        assert_eq!(seen, vec![(Some(bson!([1, 2])), Some(0))]);
    }
}
