//! Index condition pushdown: evaluates predicates on index entries before fetching documents.
//!
//! This applies to predicates that bounds cannot express, such as an unanchored regex, `$mod`, a
//! comparison of two fields, or `$or`.

use super::bounds::is_plain;
use super::covered::{self, CoveredFields};
use super::description::IndexDescription;
use super::{AccessPath, QueryPlan};
use crate::filter::{FieldPredicate, Filter, FilterNode, Predicate};
use crate::plan::NeededFields;
use quire_errors::Result;
use std::sync::Arc;

/// A filter to evaluate on index entries, and the fields that it reads.
#[derive(Clone, Debug)]
pub struct KeyFilter {
    pub filter: Arc<Filter>,
    pub covered_fields: CoveredFields,
}

impl QueryPlan {
    /// For a single index scan, returns the fields with which the whole of `filter` can be
    /// evaluated on index entries.
    pub fn covered_filter(
        &self,
        filter: &Filter,
        indexes: &[IndexDescription],
        is_by_id: bool,
    ) -> Option<CoveredFields> {
        let AccessPath::Index(scan) = &self.access else { return None };
        covered::covered_fields(
            indexes.get(scan.index)?,
            &NeededFields::of_filter(filter)?,
            is_by_id,
        )
    }

    /// For a single index scan, returns the predicates of `filter` that can be evaluated on index
    /// entries and that the index bounds do not already enforce.
    pub fn key_filter(
        &self,
        filter: &Filter,
        indexes: &[IndexDescription],
        is_by_id: bool,
    ) -> Result<Option<KeyFilter>> {
        let AccessPath::Index(scan) = &self.access else { return Ok(None) };
        let Some(index) = indexes.get(scan.index).filter(|index| covered::stores_values(index))
        else {
            return Ok(None);
        };
        let is_residual = |node: &FilterNode| is_residual(node, index, is_by_id);
        // No separate index filter is needed if the scan is covered, or if its bounds already
        // enforce the whole filter.
        if scan.covered_fields.is_some() || !is_residual(filter.root()) {
            return Ok(None);
        }
        let covered_fields = |filter: &Filter| {
            covered::covered_fields(index, &NeededFields::of_filter(filter)?, is_by_id)
        };
        let conditions = filter.conditions().into_iter();
        let residual: Vec<Filter> = conditions
            .filter(|it| is_residual(it.root()) && covered_fields(it).is_some())
            .collect();
        if residual.is_empty() {
            return Ok(None);
        }
        let filter = Arc::new(Filter::all_of(residual)?);
        Ok(covered_fields(&filter).map(|covered_fields| KeyFilter { filter, covered_fields }))
    }
}

/// Returns whether the predicate could reject index entries that are within the scan bounds.
fn is_residual(node: &FilterNode, index: &IndexDescription, is_by_id: bool) -> bool {
    let is_residual_field = |field: &FieldPredicate| {
        let path = field.path.as_str();
        let is_bounded =
            has_exact_bounds(&field.predicate) && covered::has_path(index, path, false);
        !is_bounded && covered::has_path(index, path, is_by_id)
    };
    match node {
        FilterNode::And(all) => {
            let mut others = all.others().iter();
            all.fields().iter().any(is_residual_field)
                || others.any(|node| is_residual(node, index, is_by_id))
        }
        FilterNode::Field(field) => is_residual_field(field),
        FilterNode::Or(_) | FilterNode::Nor(_) | FilterNode::Expr(_) => true,
        FilterNode::Schema(_)
        | FilterNode::Sample(_)
        | FilterNode::Where(_)
        | FilterNode::Text(_)
        | FilterNode::Near(_)
        | FilterNode::Constant(_) => false,
    }
}

/// Returns true if the predicate is of a kind that its index bounds enforce exactly.
fn has_exact_bounds(predicate: &Predicate) -> bool {
    match predicate {
        Predicate::Compare(compare) => {
            is_plain(compare.operand().value()) && compare.order().collation().is_none()
        }
        Predicate::In(list) => list.patterns().is_empty() && list.order().collation().is_none(),
        _ => false,
    }
}
