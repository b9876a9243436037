//! Dependency analysis: the fields that a query reads, when it does not need whole documents.
//!
//! The planner compares these fields with an index's keys to decide whether the query can be
//! covered (answered without fetching documents).

use crate::document::field_set::FieldSet;
use crate::document::path::FieldPath;
use crate::filter::Filter;
use crate::projection::Projection;
use crate::sort::SortPattern;
use std::collections::BTreeSet;

/// Maximum number of needed fields to track. No index covers more, and each field costs a pass over
/// the filter and the projection.
const FIELDS_MAX: usize = 64;

/// Maximum bytes of repeated parent names in subpaths such as `a.b` and `a.c`. Above this, the
/// whole parent field counts as needed.
const REPEATED_BYTES_MAX: usize = 64 << 10;

/// The paths that a query reads: top-level fields, or their direct subfields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NeededFields {
    paths: BTreeSet<Box<str>>,
    /// True if the output has several fields besides `_id`, so the client can observe their order.
    exposes_field_order: bool,
}

impl NeededFields {
    /// Returns the paths that a query reads, or `None` if it may need the whole document. The
    /// `below` callback returns the needed subfields of a top-level output field.
    pub(crate) fn of(
        fields: &FieldSet,
        below: impl Fn(&str) -> FieldSet,
        filter: &Filter,
    ) -> Option<NeededFields> {
        let filtered = filter.reads();
        let (FieldSet::Of(describe), FieldSet::Of(filtered)) = (fields, &filtered) else {
            return None;
        };
        if describe.len().max(filtered.len()) > FIELDS_MAX {
            return None;
        }
        let mut paths = BTreeSet::new();
        for name in describe | filtered {
            let mut inner = if describe.contains(&name) { below(&name) } else { FieldSet::NONE };
            inner.extend(&filter.reads_below(&name));
            match inner {
                FieldSet::Of(inner)
                    if !inner.is_empty() && name.len() <= REPEATED_BYTES_MAX / inner.len() =>
                {
                    paths.extend(
                        inner.iter().map(|inner| format!("{name}.{inner}").into_boxed_str()),
                    );
                }
                _ => _ = paths.insert(name),
            }
        }
        let others = describe.iter().filter(|name| ***name != *"_id");
        Some(NeededFields { paths, exposes_field_order: others.count() > 1 })
    }

    pub fn of_filter(filter: &Filter) -> Option<NeededFields> {
        NeededFields::of(&FieldSet::NONE, |_| FieldSet::NONE, filter)
    }

    /// Returns the fields needed to read the values at `path` from the documents that match
    /// `filter`.
    pub fn of_path(path: &str, filter: &Filter) -> Option<NeededFields> {
        let path = FieldPath::new(path);
        NeededFields::of(&FieldSet::of([path.first()]), |name| path.fields_below(name), filter)
    }

    /// Returns the fields needed by a `find` with this projection, filter and sort.
    pub fn of_find(
        projection: &Projection,
        filter: &Filter,
        sort: &SortPattern,
    ) -> Option<NeededFields> {
        // A positional projection needs the full document to find the matched array element.
        if projection.needs_position() {
            return None;
        }
        let passed_on = FieldSet::ALL.without(&projection.writes());
        let mut fields = passed_on.clone();
        fields.extend(&projection.reads());
        sort.names().for_each(|name| fields.add(name));
        let below = |name: &str| {
            if passed_on.has(name) {
                return FieldSet::ALL;
            }
            let mut below = projection.reads_below(name);
            below.extend(&sort.reads_below(name));
            below
        };
        NeededFields::of(&fields, below, filter)
    }

    /// Returns whether the query reads a top-level field or any of its subfields.
    pub fn has_field(&self, name: &[u8]) -> bool {
        let mut rests = self.paths().filter_map(|path| path.as_bytes().strip_prefix(name));
        rests.any(|rest| matches!(rest.first(), None | Some(b'.')))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.paths.iter().map(|path| &**path)
    }

    pub(crate) fn exposes_field_order(&self) -> bool {
        self.exposes_field_order
    }
}

#[cfg(test)]
mod tests {
    use super::NeededFields;
    use crate::filter::Filter;
    use crate::pipeline::Pipeline;
    use crate::projection::{Projection, ProjectionMode};
    use crate::sort::SortPattern;
    use crate::{Constants, ValueOrder};
    use quire_bson::{Bson, DocBuf, RawValue, doc};
    use std::sync::Arc;

    fn describe(needed: Option<NeededFields>) -> String {
        needed.map_or("all".to_owned(), |needed| needed.paths().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn find_needs_projection_filter_and_sort_fields() {
        let constants = Arc::new(Constants::default());
        for (filter, projection, sort, expected) in [
            (doc! {"a": 1}, doc! {"b": 1}, doc! {}, "_id a b"),
            (doc! {"a.b": 1}, doc! {"a.c": 1, "_id": 0}, doc! {}, "a.b a.c"),
            (doc! {"a.b": 1}, doc! {"a": 1, "_id": 0}, doc! {}, "a"),
            (doc! {"a.0": 1}, doc! {"_id": 1}, doc! {}, "_id a"),
            (doc! {}, doc! {"x": {"$add": ["$a.b", "$c"]}, "_id": 0}, doc! {"d.e": 1}, "a.b c d.e"),
            (doc! {"$or": [{"a": 1}, {"b": 2}]}, doc! {"_id": 1}, doc! {}, "_id a b"),
            (doc! {"$expr": {"$gt": ["$a.b", "$c"]}}, doc! {"_id": 1}, doc! {}, "_id a.b c"),
            (doc! {}, doc! {"a": 0}, doc! {}, "all"),
            (doc! {}, doc! {"x": "$$ROOT"}, doc! {}, "all"),
            (doc! {"a": 1}, doc! {"a.$": 1}, doc! {}, "all"),
        ] {
            let (filter, spec) = (DocBuf::from(&filter), DocBuf::from(&projection));
            let (raw, mode) = (Some(filter.as_raw()), ProjectionMode::Find);
            let parsed = Projection::parse(spec.as_raw(), raw, &constants, mode).unwrap();
            let filter = Filter::parse(filter.as_raw(), &constants).unwrap();
            let order = DocBuf::from(&sort);
            let order = SortPattern::parse(order.as_raw(), &ValueOrder::BYTES).unwrap();
            let needed = NeededFields::of_find(&parsed, &filter, &order);
            assert_eq!(describe(needed), expected, "{filter:?} {projection} {sort}");
        }
    }

    #[test]
    fn pipeline_needs_fields_read_by_stages() {
        let constants = Arc::new(Constants::default());
        let by = |id: &str| doc! {"$group": {"_id": id, "n": {"$sum": "$n"}}};
        for (stages, expected) in [
            (vec![doc! {"$match": {"x": 1}}, by("$a")], "a n x"),
            (vec![doc! {"$match": {"a.c": 1}}, by("$a.b")], "a.b a.c n"),
            (vec![doc! {"$project": {"a": 1, "_id": 0}}], "a"),
            (vec![doc! {"$sort": {"b": 1}}, doc! {"$project": {"a.b": 1}}], "_id a.b b"),
            (vec![doc! {"$match": {"x": 1}}], "all"),
            (vec![doc! {"$set": {"x": 1}}], "all"),
        ] {
            let list: Vec<Bson> = stages.iter().cloned().map(Bson::Document).collect();
            let list = DocBuf::from(&doc! {"stages": list});
            let list = list.as_raw().get("stages").and_then(RawValue::as_array).unwrap();
            let (front, rest) =
                Pipeline::parse(list, &constants).unwrap().split_pushdown_prefix().unwrap();
            let filter = front.filter().map_or_else(Filter::everything, |it| Filter::clone(it));
            let describe = describe(front.needed_fields(&filter, &rest));
            assert_eq!(describe, expected, "{stages:?}");
        }
    }
}
