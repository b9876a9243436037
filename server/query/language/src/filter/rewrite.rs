//! Filter rewrites for the pipeline optimiser: splitting, combining and renaming fields.
//!
//! Every rewrite preserves the set of matching documents.

use super::Filter;
use super::node::{Conjunction, FieldPredicate, FilterNode};
use super::predicate::Predicate;
use crate::document::path::FieldPath;
use crate::limits::interruption::checkpoint;
use quire_errors::Result;

impl Filter {
    pub(crate) fn conditions(&self) -> Vec<Filter> {
        let alone = |root: FilterNode| Filter { root, order: self.order.clone() };
        match &self.root {
            FilterNode::And(all) => {
                let fields = all.fields().iter().cloned().map(FilterNode::Field);
                fields.chain(all.others().iter().cloned()).map(alone).collect()
            }
            one => vec![alone(one.clone())],
        }
    }

    pub(crate) fn all_of(filters: Vec<Filter>) -> Result<Filter> {
        let mut filters = filters.into_iter();
        let Some(first) = filters.next() else { return Ok(Filter::everything()) };
        let order = first.order.clone();
        let mut nodes = vec![first.root];
        nodes.extend(filters.map(|filter| filter.root));
        let root = match nodes.as_slice() {
            [FilterNode::Field(_)] => FilterNode::And(Conjunction::new(nodes)?),
            [_] => nodes.remove(0),
            _ => FilterNode::And(Conjunction::new(nodes)?),
        };
        Ok(Filter { root, order })
    }

    /// Returns the filter with its paths mapped by `rename`, or `None` if a path or operator cannot
    /// be renamed.
    pub(crate) fn renamed(
        &self,
        rename: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Filter>> {
        let root = renamed(&self.root, rename)?;
        Ok(root.map(|root| Filter { root, order: self.order.clone() }))
    }

    /// Returns true if the filter uses only comparison operators. Such a filter cannot distinguish
    /// values that compare equal, for example two keys that `$group` puts in the same group.
    pub(crate) fn only_compares(&self) -> bool {
        only_compares(&self.root)
    }
}

fn renamed(
    node: &FilterNode,
    rename: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<FilterNode>> {
    checkpoint()?;
    let field = |field: &FieldPredicate| {
        let path = FieldPath::new(&rename(field.path.as_str())?);
        Some(FilterNode::Field(FieldPredicate { path, predicate: field.predicate.clone() }))
    };
    let all = |nodes: &[FilterNode]| -> Result<Option<Vec<FilterNode>>> {
        nodes.iter().map(|node| renamed(node, rename)).collect()
    };
    Ok(match node {
        FilterNode::And(conjunction) => {
            let fields: Option<Vec<FilterNode>> = conjunction.fields().iter().map(field).collect();
            match (fields, all(conjunction.others())?) {
                (Some(mut nodes), Some(others)) => {
                    nodes.extend(others);
                    Some(FilterNode::And(Conjunction::new(nodes)?))
                }
                _ => None,
            }
        }
        FilterNode::Or(branches) => all(branches)?.map(FilterNode::Or),
        FilterNode::Nor(branches) => all(branches)?.map(FilterNode::Nor),
        FilterNode::Field(one) => field(one),
        FilterNode::Constant(flag) => Some(FilterNode::Constant(*flag)),
        FilterNode::Expr(_)
        | FilterNode::Schema(_)
        | FilterNode::Sample(_)
        | FilterNode::Where(_)
        | FilterNode::Text(_)
        | FilterNode::Near(_) => None,
    })
}

fn only_compares(node: &FilterNode) -> bool {
    let field = |field: &FieldPredicate| compares(&field.predicate);
    match node {
        FilterNode::And(all) => {
            all.fields().iter().all(field) && all.others().iter().all(only_compares)
        }
        FilterNode::Or(branches) | FilterNode::Nor(branches) => branches.iter().all(only_compares),
        FilterNode::Field(one) => field(one),
        FilterNode::Constant(_) => true,
        FilterNode::Expr(_)
        | FilterNode::Schema(_)
        | FilterNode::Sample(_)
        | FilterNode::Where(_)
        | FilterNode::Text(_)
        | FilterNode::Near(_) => false,
    }
}

fn compares(predicate: &Predicate) -> bool {
    match predicate {
        Predicate::Compare(_) | Predicate::Never => true,
        Predicate::In(list) => list.patterns().is_empty(),
        Predicate::Not(inner) => compares(inner),
        Predicate::All(all) => all.iter().all(compares),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::Filter;
    use crate::Constants;
    use quire_bson::{DocBuf, Document, doc};
    use std::sync::Arc;

    fn parse(filter: &Document) -> Filter {
        Filter::parse(DocBuf::from(filter).as_raw(), &Arc::new(Constants::default())).unwrap()
    }

    fn to_document(filter: &Filter) -> Document {
        filter.to_bson().as_raw().to_document()
    }

    #[test]
    fn split_and_combine_round_trip() {
        for (filter, count) in [
            (doc! {}, 0),
            (doc! { "a": 1 }, 1),
            (doc! { "a": { "$gt": 1, "$lt": 3 }, "$or": [{ "b": 1 }, { "c": 1 }] }, 3),
            (doc! { "$or": [{ "b": 1 }, { "c": 1 }] }, 1),
            (doc! { "$and": [{ "a": 1, "b": 1 }, { "$nor": [{ "c": 1 }] }] }, 3),
            (doc! { "$expr": "$a" }, 1),
        ] {
            let parsed = parse(&filter);
            let conditions = parsed.conditions();
            assert_eq!(conditions.len(), count, "{filter}");
            let again = Filter::all_of(conditions).unwrap();
            assert_eq!(to_document(&again), to_document(&parsed));
        }
    }

    #[test]
    fn field_predicates_can_be_renamed() {
        let rename = |path: &str| path.strip_prefix("x.").map(str::to_owned);
        for (filter, expected) in [
            (doc! { "x.a": 1 }, Some(doc! { "a": 1 })),
            (
                doc! { "$or": [{ "x.a.b": 1 }, { "x.c": { "$elemMatch": { "x.d": 1 } } }] },
                Some(doc! { "$or": [{ "a.b": 1 }, { "c": { "$elemMatch": { "x.d": 1 } } }] }),
            ),
            (doc! { "x.a": 1, "y": 1 }, None),
            (doc! { "x": 1 }, None),
            (doc! { "$expr": "$x.a" }, None),
        ] {
            let renamed = parse(&filter).renamed(&rename).unwrap();
            let expected = expected.map(|expected| to_document(&parse(&expected)));
            assert_eq!(renamed.as_ref().map(to_document), expected, "{filter}");
        }
    }

    #[test]
    fn only_compares_excludes_type_regex_and_exists() {
        for (filter, expected) in [
            (doc! { "a": { "$gt": 1, "$ne": 5 }, "$or": [{ "b": { "$in": [1] } }, {}] }, true),
            (doc! { "a": { "$exists": true } }, false),
            (doc! { "a": { "$type": "int" } }, false),
            (doc! { "a": { "$not": { "$regex": "a" } } }, false),
            (doc! { "$expr": "$a" }, false),
        ] {
            assert_eq!(parse(&filter).only_compares(), expected, "{filter}");
        }
    }
}
