//! What somebody looks at of documents, where that is less than all.
//!
//! The planner holds it against what the keys of an index tell: documents that nobody needs more of are not read.

use crate::document::field_set::FieldSet;
use crate::document::path::FieldPath;
use crate::filter::Filter;
use crate::projection::Projection;
use crate::sort::SortPattern;
use std::collections::BTreeSet;

/// No index covers more fields, and each costs a pass over the filter and the projection.
const FIELDS_MAX: usize = 64;

/// Each path below a field repeats the field's name. Above this total, the whole field counts as needed.
const REPEATED_BYTES_MAX: usize = 64 << 10;

/// Paths with all that is looked at: fields at the top of documents, or of those only what is in them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NeededFields {
    paths: BTreeSet<Box<str>>,
    /// Several fields beside the `_id` are passed on, so that somebody may see in what order they were.
    shows_order: bool,
}

impl NeededFields {
    /// What a filter looks at, and behind it somebody who wants these fields and of each what `below` says.
    /// `None` if that may be all.
    pub(crate) fn of(
        fields: &FieldSet,
        below: impl Fn(&str) -> FieldSet,
        filter: &Filter,
    ) -> Option<NeededFields> {
        let asked = filter.reads();
        let (FieldSet::Of(shown), FieldSet::Of(asked)) = (fields, &asked) else { return None };
        if shown.len().max(asked.len()) > FIELDS_MAX {
            return None;
        }
        let mut paths = BTreeSet::new();
        for name in shown | asked {
            let mut inner = if shown.contains(&name) { below(&name) } else { FieldSet::NONE };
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
        let others = shown.iter().filter(|name| ***name != *"_id");
        Some(NeededFields { paths, shows_order: others.count() > 1 })
    }

    /// What a filter looks at, for somebody who only wants to know how many documents match.
    pub fn of_filter(filter: &Filter) -> Option<NeededFields> {
        NeededFields::of(&FieldSet::NONE, |_| FieldSet::NONE, filter)
    }

    /// The same for somebody who wants the values at a path.
    pub fn of_path(path: &str, filter: &Filter) -> Option<NeededFields> {
        let path = FieldPath::new(path);
        NeededFields::of(&FieldSet::of([path.first()]), |name| path.fields_below(name), filter)
    }

    /// What a find looks at, which shows its documents by a projection.
    pub fn of_find(
        projection: &Projection,
        filter: &Filter,
        sort: &SortPattern,
    ) -> Option<NeededFields> {
        // Which element of an array was found the filter tells by its document.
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

    /// Whether nothing is looked at.
    pub(crate) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.paths.iter().map(|path| &**path)
    }

    /// Whether somebody may see in what order the fields of a document are, but for its `_id`.
    pub(crate) fn shows_order(&self) -> bool {
        self.shows_order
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

    fn shown(needed: Option<NeededFields>) -> String {
        needed.map_or("all".to_owned(), |needed| needed.paths().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_find_needs_what_its_projection_filter_and_sort_name() {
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
            assert_eq!(shown(needed), expected, "{filter:?} {projection} {sort}");
        }
    }

    #[test]
    fn a_pipeline_needs_what_its_stages_look_at() {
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
            let (front, rest) = Pipeline::parse(list, &constants).unwrap().split_front().unwrap();
            let filter = front.filter().map_or_else(Filter::everything, |it| Filter::clone(it));
            let shown = shown(front.needed_fields(&filter, &rest));
            assert_eq!(shown, expected, "{stages:?}");
        }
    }
}
