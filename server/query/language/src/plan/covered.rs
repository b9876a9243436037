//! Covered queries: decides whether index keys supply every needed field, so that no document is
//! fetched.
//!
//! Each index entry records whether its values can be decoded exactly from the key. If they cannot,
//! the scan fetches the document.

use super::description::IndexDescription;
use crate::plan::NeededFields;
use quire_keys::{FieldOrder, IndexKind, is_within};

const ID: &str = "_id";

/// The fields that a covered scan reads from index entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CoveredFields {
    /// A bit mask of the index fields that the query needs.
    fields: u32,
    id: bool,
}

impl CoveredFields {
    pub fn has(self, n: usize) -> bool {
        let bits = u32::try_from(n).ok().and_then(|n| self.fields.checked_shr(n));
        bits.is_some_and(|bits| bits & 1 == 1)
    }

    /// Returns whether the covered query needs `_id`, which is decoded from the primary key in the
    /// index entry.
    pub fn has_id(self) -> bool {
        self.id
    }
}

/// Returns the covered fields if the index supplies every needed field. `is_by_id` is true if rows
/// are keyed by `_id`.
pub(super) fn covered_fields(
    index: &IndexDescription,
    needed: &NeededFields,
    is_by_id: bool,
) -> Option<CoveredFields> {
    if !stores_values(index) {
        return None;
    }
    let fields = &index.spec.fields;
    let mut covered_fields = CoveredFields::default();
    for path in needed.paths() {
        if is_by_id && is_within(path, ID) {
            covered_fields.id = true;
            continue;
        }
        let has_path = |n: &usize| {
            fields.get(*n).is_some_and(|it| !it.has_position() && is_within(path, &it.path))
        };
        // If the index has several fields that contain the needed path, such as `a` and `a.b`, use
        // the shortest, since its value includes the others.
        let length = |n: &usize| fields.get(*n).map_or(0, |field| field.path.len());
        let position = (0..fields.len()).filter(has_path).min_by_key(length)?;
        covered_fields.fields |= 1_u32.checked_shl(u32::try_from(position).ok()?)?;
    }
    let paths = fields.iter().enumerate().filter(|(n, _)| covered_fields.has(*n));
    let paths: Vec<&str> = paths.map(|(_, field)| &*field.path).collect();
    // An index entry does not record the position of `_id` in the document, so it cannot supply
    // `_id` if field order matters.
    let has_order = !(covered_fields.id && needed.exposes_field_order());
    (has_order && are_adjacent(&paths)).then_some(covered_fields)
}

/// Returns whether index entries hold the original field values. This excludes multikey, collated,
/// wildcard and special indexes.
pub(super) fn stores_values(index: &IndexDescription) -> bool {
    index.spec.kind == IndexKind::Plain
        && index.multikey == 0
        && index.spec.order.collation().is_none()
        && index.spec.fields.iter().all(|field| field.order != FieldOrder::Paths)
}

/// Returns whether index entries can supply the value at `path`.
pub(super) fn has_path(index: &IndexDescription, path: &str, is_by_id: bool) -> bool {
    let mut fields = index.spec.fields.iter();
    is_by_id && is_within(path, ID) || fields.any(|field| is_within(path, &field.path))
}

/// Returns whether paths with a common prefix are adjacent, so that nested documents can be rebuilt
/// in one pass.
fn are_adjacent(paths: &[&str]) -> bool {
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
    use super::{CoveredFields, IndexDescription, are_adjacent, covered_fields};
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
    ) -> Option<CoveredFields> {
        let constants = Arc::new(Constants::default());
        let filter = Filter::parse(DocBuf::from(&filter).as_raw(), &constants).unwrap();
        let (spec, mode) = (DocBuf::from(&projection), ProjectionMode::Find);
        let projection = Projection::parse(spec.as_raw(), None, &constants, mode).unwrap();
        let needed = NeededFields::of_find(&projection, &filter, &SortPattern::default())?;
        covered_fields(index, &needed, true)
    }

    #[test]
    fn index_covers_its_fields_and_id() {
        let ab = index(doc! {"a": 1, "b": -1});
        let covered_fields = |filter, projection| {
            let covered_fields = of_find(&ab, filter, projection)?;
            Some((covered_fields.has(0), covered_fields.has(1), covered_fields.has_id()))
        };
        let a = || doc! {"a": 1};
        assert_eq!(covered_fields(a(), doc! {"a": 1, "_id": 0}), Some((true, false, false)));
        assert_eq!(covered_fields(a(), doc! {"a": 1, "b": 1, "_id": 0}), Some((true, true, false)));
        assert_eq!(
            covered_fields(doc! {"a": 1, "b": 2}, doc! {"_id": 1}),
            Some((true, true, true))
        );
        assert_eq!(covered_fields(a(), doc! {"b": 1}), Some((true, true, true)));
        // Not covered: the index does not record the order of `a` and `b` in the document.
        assert_eq!(covered_fields(a(), doc! {"a": 1, "b": 1}), None);
        assert_eq!(covered_fields(a(), doc! {"c": 1}), None);
        assert_eq!(covered_fields(doc! {"c": 1}, doc! {"a": 1}), None);
        assert_eq!(covered_fields(a(), doc! {"c": 0}), None);
    }

    #[test]
    fn multikey_and_partial_paths_are_not_covered() {
        let below = index(doc! {"a.b": 1});
        let without_id = |path: &str| doc! {path: 1, "_id": 0};
        assert!(of_find(&below, doc! {"a.b": 1}, without_id("a.b")).is_some());
        assert!(of_find(&below, doc! {"a.b": 1}, without_id("a")).is_none());
        assert!(of_find(&index(doc! {"a": 1}), doc! {}, without_id("a.b")).is_some());
        let multikey = IndexDescription { multikey: 1, ..index(doc! {"a": 1}) };
        assert!(of_find(&multikey, doc! {"a": 1}, without_id("a")).is_none());
    }

    #[test]
    fn nested_fields_must_be_adjacent() {
        assert!(are_adjacent(&["x", "a.b", "a.c", "y"]));
        assert!(are_adjacent(&["a.b.c", "a.b.d", "a.x"]));
        assert!(!are_adjacent(&["a.b", "x", "a.c"]));
        assert!(!are_adjacent(&["a.b.c", "a.x", "a.b.d"]));
    }
}
