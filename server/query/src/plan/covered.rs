//! Whether the keys of an index tell all that anybody looks at, so that no document is read.
//!
//! Owns which fields of the keys stand for the document. Of most values a key gives back the original, and each
//! entry says whether its own do: one that does not leads to its document as ever. So what is expected here is
//! never wrong, only sometimes in vain.

use super::description::IndexDescription;
use crate::plan::NeededFields;
use quire_keys::{FieldOrder, IndexKind, is_within};

/// The name of the field by which rows are keyed.
const ID: &str = "_id";

/// What the entries of an index tell of their documents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ToldFields {
    /// One bit for each field of the index.
    fields: u32,
    id: bool,
}

impl ToldFields {
    /// Whether the value of the `n`-th field of the index is among it.
    pub fn has(self, n: usize) -> bool {
        let bits = u32::try_from(n).ok().and_then(|n| self.fields.checked_shr(n));
        bits.is_some_and(|bits| bits & 1 == 1)
    }

    /// Whether the `_id` is, of which the key of the row is made.
    pub fn has_id(self) -> bool {
        self.id
    }
}

/// What an index tells, if that is all that is needed. `is_by_id` says that rows are keyed by their `_id`s.
pub(super) fn told(
    index: &IndexDescription,
    needed: &NeededFields,
    is_by_id: bool,
) -> Option<ToldFields> {
    if !has_values(index) {
        return None;
    }
    let fields = &index.spec.fields;
    let mut told = ToldFields::default();
    for path in needed.paths() {
        if is_by_id && is_within(path, ID) {
            told.id = true;
            continue;
        }
        let has_path = |n: &usize| {
            fields.get(*n).is_some_and(|it| !it.has_position() && is_within(path, &it.path))
        };
        // The shortest path has what lies behind the others too.
        let length = |n: &usize| fields.get(*n).map_or(0, |field| field.path.len());
        let place = (0..fields.len()).filter(has_path).min_by_key(length)?;
        told.fields |= 1_u32.checked_shl(u32::try_from(place).ok()?)?;
    }
    let paths = fields.iter().enumerate().filter(|(n, _)| told.has(*n));
    let paths: Vec<&str> = paths.map(|(_, field)| &*field.path).collect();
    // Behind its `_id` a document may have other fields in any order, which its entry does not tell.
    let has_order = !(told.id && needed.shows_order());
    (has_order && lie_together(&paths)).then_some(told)
}

/// Whether entries have what documents have: of an array each has a part, and of a collation's strings what they are
/// sorted by. Those of a wildcard index, which is planned as one on a path, have no values of fields that have names.
pub(super) fn has_values(index: &IndexDescription) -> bool {
    index.spec.kind == IndexKind::Plain
        && index.multikey == 0
        && index.spec.order.collation().is_none()
        && index.spec.fields.iter().all(|field| field.order != FieldOrder::Paths)
}

/// Whether entries may tell what is at a path.
pub(super) fn has_path(index: &IndexDescription, path: &str, is_by_id: bool) -> bool {
    let mut fields = index.spec.fields.iter();
    is_by_id && is_within(path, ID) || fields.any(|field| is_within(path, &field.path))
}

/// Whether those that begin alike lie side by side, as the fields of one document do.
fn lie_together(paths: &[&str]) -> bool {
    let shared =
        |a: &str, b: &str| a.split('.').zip(b.split('.')).take_while(|(a, b)| a == b).count();
    paths.iter().enumerate().all(|(n, first)| {
        let others = paths.iter().skip(n + 1);
        others.map(|other| shared(first, other)).is_sorted_by(|near, far| near >= far)
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::index;
    use super::{IndexDescription, ToldFields, lie_together, told};
    use crate::Constants;
    use crate::filter::Filter;
    use crate::plan::NeededFields;
    use crate::projection::{Projection, ProjectionMode};
    use crate::sort::SortPattern;
    use quire_bson::{DocBuf, Document, doc};
    use std::sync::Arc;

    fn of_find(
        index: &IndexDescription,
        filter: Document,
        projection: Document,
    ) -> Option<ToldFields> {
        let constants = Arc::new(Constants::default());
        let filter = Filter::parse(DocBuf::from(&filter).as_raw(), &constants).unwrap();
        let (spec, mode) = (DocBuf::from(&projection), ProjectionMode::Find);
        let projection = Projection::parse(spec.as_raw(), None, &constants, mode).unwrap();
        let needed = NeededFields::of_find(&projection, &filter, &SortPattern::default())?;
        told(index, &needed, true)
    }

    #[test]
    fn an_index_tells_what_its_fields_and_the_key_of_the_row_are() {
        let ab = index(doc! {"a": 1, "b": -1});
        let told = |filter, projection| {
            let told = of_find(&ab, filter, projection)?;
            Some((told.has(0), told.has(1), told.has_id()))
        };
        let a = || doc! {"a": 1};
        assert_eq!(told(a(), doc! {"a": 1, "_id": 0}), Some((true, false, false)));
        assert_eq!(told(a(), doc! {"a": 1, "b": 1, "_id": 0}), Some((true, true, false)));
        assert_eq!(told(doc! {"a": 1, "b": 2}, doc! {"_id": 1}), Some((true, true, true)));
        assert_eq!(told(a(), doc! {"b": 1}), Some((true, true, true)));
        // Nobody knows which of the two came first in the document.
        assert_eq!(told(a(), doc! {"a": 1, "b": 1}), None);
        assert_eq!(told(a(), doc! {"c": 1}), None);
        assert_eq!(told(doc! {"c": 1}, doc! {"a": 1}), None);
        assert_eq!(told(a(), doc! {"c": 0}), None);
    }

    #[test]
    fn arrays_and_parts_of_fields_are_not_told() {
        let below = index(doc! {"a.b": 1});
        let without_id = |path: &str| doc! {path: 1, "_id": 0};
        assert!(of_find(&below, doc! {"a.b": 1}, without_id("a.b")).is_some());
        assert!(of_find(&below, doc! {"a.b": 1}, without_id("a")).is_none());
        assert!(of_find(&index(doc! {"a": 1}), doc! {}, without_id("a.b")).is_some());
        let multikey = IndexDescription { multikey: 1, ..index(doc! {"a": 1}) };
        assert!(of_find(&multikey, doc! {"a": 1}, without_id("a")).is_none());
    }

    #[test]
    fn fields_of_one_document_have_to_lie_side_by_side() {
        assert!(lie_together(&["x", "a.b", "a.c", "y"]));
        assert!(lie_together(&["a.b.c", "a.b.d", "a.x"]));
        assert!(!lie_together(&["a.b", "x", "a.c"]));
        assert!(!lie_together(&["a.b.c", "a.x", "a.b.d"]));
    }
}
