//! Decides whether a plan's bounds are exact, so that the keys alone determine which documents
//! match.
//!
//! With exact bounds, counting needs no document fetches, and one document can represent all
//! documents with the same key.

use super::bounds::{IndexedFieldInfo, is_plain, of_predicate};
use super::candidate_plan::ROWS;
use super::description::IndexDescription;
use super::implication::field_implied;
use super::interval::Intervals;
use super::predicates::PlannerPredicates;
use super::{AccessPath, QueryPlan};
use crate::filter::{FieldPredicate, Filter, FilterNode, Predicate};
use quire_keys::{FieldOrder, IndexKind};

impl QueryPlan {
    /// Returns whether the plan is a single index scan in which every key belongs to a matching
    /// document. In a multikey index, a document may have several such keys.
    pub fn is_exact_index_scan(&self, filter: &Filter, indexes: &[IndexDescription]) -> bool {
        let AccessPath::Index(scan) = &self.access else { return false };
        let Some(index) = indexes.get(scan.index) else { return false };
        index.spec.kind == IndexKind::Plain
            && bounds_imply_filter(filter, index, &scan.bounds.intervals)
    }

    /// Returns whether every row in the plan's `_id` ranges matches the filter.
    pub fn has_only_matching_rows(&self, filter: &Filter) -> bool {
        match &self.access {
            AccessPath::RowRanges { bounds, .. } => {
                bounds_imply_filter(filter, &ROWS, &bounds.intervals)
            }
            _ => false,
        }
    }
}

/// Returns whether every key within the bounds belongs to a document that matches the filter.
pub(super) fn bounds_imply_filter(
    filter: &Filter,
    index: &IndexDescription,
    bounds: &[Intervals],
) -> bool {
    let fields = match filter.root() {
        FilterNode::And(all) if all.others().is_empty() => all.fields(),
        FilterNode::Field(field) => std::slice::from_ref(field),
        FilterNode::Constant(true) => &[],
        _ => return false,
    };
    let partial = index.partial.as_ref().map(|it| PlannerPredicates::of(it.root(), it.order()));
    fields.iter().all(|field| {
        bounds_imply_predicate(field, index, bounds)
            || partial.as_ref().is_some_and(|partial| field_implied(partial, field))
    })
}

/// Returns whether every key within the bounds belongs to a document that matches the predicate.
fn bounds_imply_predicate(
    field: &FieldPredicate,
    index: &IndexDescription,
    bounds: &[Intervals],
) -> bool {
    let has_exact_bounds = match &field.predicate {
        Predicate::Compare(compare) => is_plain(compare.operand().value()),
        Predicate::In(list) => {
            list.patterns().is_empty() && list.values().iter().all(|it| is_plain(it.value()))
        }
        _ => false,
    };
    let path = field.path.as_str();
    let dotted = path.contains('.');
    let field_info = IndexedFieldInfo { dotted, multikey: false, order: &index.spec.order };
    has_exact_bounds
        && of_predicate(&field.predicate, field_info).is_some_and(|allowed| {
            let mut fields = index.spec.fields.iter().zip(bounds);
            fields.any(|(field, bounds)| {
                *field.path == *path
                    && field.order != FieldOrder::Hashed
                    && bounds.intersection(&allowed) == *bounds
            })
        })
}
