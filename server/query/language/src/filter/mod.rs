//! Query filters (MongoDB's match expressions).
//!
//! A filter is parsed once into a tree and evaluated against raw BSON without decoding it.
//! Operators are registered in the parser's tables. This module does not access collections or
//! indexes; the planner inspects the tree through accessors.

mod array;
mod bits;
mod comparison;
mod context;
mod db_ref;
mod detail_budget;
mod details;
mod element;
mod evaluation;
mod expr;
mod geo;
mod integer;
mod logical;
mod modulo;
mod near;
mod node;
mod operand;
mod parse;
mod pattern;
mod position;
mod predicate;
mod reads;
mod rewrite;
mod schema;
mod script;
mod shape;
mod show;
mod text;
mod text_and_near;
mod unordered;

pub(crate) use array::ElemMatch;
pub(crate) use comparison::{In, Op, is_nan};
pub(crate) use element::TypeSet;
pub(crate) use expr::ExprComparison;
pub use geo::{matches_geometry, stored_geometry_error};
pub(crate) use near::{NearCondition, PointInVariables, near_query};
pub(crate) use node::{Conjunction, FieldPredicate, FilterNode};
pub(crate) use operand::Operand;
pub use parse::{field_operator_names, tree_operator_names};
pub(crate) use predicate::{Predicate, PredicateTarget};
pub(crate) use text::TextCondition;
pub use text_and_near::NearRings;
pub(crate) use text_and_near::text_in;

use crate::Constants;
use crate::expression::Env;
use context::FilterContext;
use quire_bson::{Bson, DocBuf, DocBuilder, RawDoc, RawValue, doc};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct Filter {
    root: FilterNode,
    order: ValueOrder,
}

impl Filter {
    pub fn parse(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        let root = parse::document(filter, &FilterContext::new(constants))?;
        Ok(Filter { root, order: constants.order.clone() })
    }

    /// Parses a filter stored in the catalog, such as a validator. Accepts syntax that earlier
    /// releases allowed, so that the collection stays writable.
    pub fn parse_stored(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        let root = parse::document(filter, &FilterContext::of_stored(constants))?;
        Ok(Filter { root, order: constants.order.clone() })
    }

    /// Parses a filter on array elements.
    pub(crate) fn parse_of_element(
        filter: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Filter> {
        let root = parse::document(filter, &FilterContext::of_element(constants))?;
        Ok(Filter { root, order: constants.order.clone() })
    }

    /// Parses a client's query filter, the only kind that may contain `$where`.
    pub fn parse_query(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        Filter::parse_search(filter, &FilterContext::of_query(constants))
    }

    /// Parses a `$match` filter, which may contain `$text`.
    pub(crate) fn parse_match(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        Filter::parse_search(filter, &FilterContext::of_match(constants))
    }

    fn parse_search(filter: RawDoc<'_>, context: &FilterContext<'_>) -> Result<Filter> {
        let root = parse::document(filter, context)?;
        text_and_near::check(&root)?;
        Ok(Filter { root, order: context.constants.order.clone() })
    }

    pub fn everything() -> Filter {
        Filter { root: FilterNode::And(Conjunction::default()), order: ValueOrder::BYTES }
    }

    /// Returns true if the filter trivially matches every document.
    pub fn is_everything(&self) -> bool {
        match &self.root {
            FilterNode::And(conjunction) => conjunction.len() == 0,
            FilterNode::Constant(flag) => *flag,
            _ => false,
        }
    }

    /// Returns true if the document matches. The filter must not use variables that are bound at
    /// evaluation time.
    pub fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        self.root.matches(&Env::of(doc))
    }

    pub fn matches_in(&self, env: &Env<'_>) -> Result<bool> {
        self.root.matches(env)
    }

    /// Returns the index of the array element through which `doc` matched, for the positional `$`
    /// operator.
    pub fn matched_position(&self, doc: RawDoc<'_>) -> Result<Option<usize>> {
        self.root.position(doc)
    }

    /// Returns the filter's `path: value` equalities, from which an upsert builds its document.
    pub fn equalities(&self) -> Vec<(String, Bson)> {
        let mut found = Vec::new();
        collect_equalities(&self.root, &mut found);
        found.sort_by(|(a, _), (b, _)| a.cmp(b));
        found
    }

    /// Returns the normalised filter, as `explain` shows it in `parsedQuery`.
    pub fn to_bson(&self) -> DocBuf {
        let mut builder = DocBuilder::new();
        show::node(&self.root, &mut builder);
        builder.finish()
    }

    /// Builds the `errInfo` for a document that fails validation, with `failingDocumentId` and
    /// `details`.
    pub fn failed_details(&self, doc: RawDoc<'_>) -> Result<DocBuf> {
        let id = doc.get("_id").map_or(Bson::Null, RawValue::to_bson);
        let budget = detail_budget::DetailBudget::default();
        let details = match details::of_node(&self.root, doc, &budget) {
            Err(_) if budget.is_exhausted() => doc! { "note": "detailed error was truncated" },
            details => details?,
        };
        Ok(DocBuf::from(&doc! { "failingDocumentId": id, "details": details }))
    }

    pub fn order(&self) -> &ValueOrder {
        &self.order
    }

    pub(crate) fn root(&self) -> &FilterNode {
        &self.root
    }

    fn root_mut(&mut self) -> &mut FilterNode {
        &mut self.root
    }

    /// Returns the conjunction of this filter and `condition`.
    fn and_also(self, condition: FilterNode) -> Result<Filter> {
        let root = FilterNode::And(Conjunction::new(vec![self.root, condition])?);
        Ok(Filter { root, ..self })
    }
}

/// Returns true if a filter has a `$jsonSchema` with encryption keywords. Takes linear time, unlike parsing the
/// filter, which evaluates its constant expressions.
pub fn has_encryption_schema(filter: RawDoc<'_>) -> bool {
    filter.iter().any(|element| match (element.key(), element.value()) {
        ("$jsonSchema", RawValue::Document(schema)) => schema::encryption::is_used(schema),
        ("$and" | "$or" | "$nor", RawValue::Array(branches)) => branches
            .iter()
            .filter_map(|branch| branch.value().as_document())
            .any(has_encryption_schema),
        _ => false,
    })
}

fn collect_equalities(node: &FilterNode, found: &mut Vec<(String, Bson)>) {
    match node {
        FilterNode::And(conjunction) => {
            conjunction.fields().iter().for_each(|field| field_equality(field, found));
            conjunction.others().iter().for_each(|node| collect_equalities(node, found));
        }
        FilterNode::Field(field) => field_equality(field, found),
        FilterNode::Or(_)
        | FilterNode::Nor(_)
        | FilterNode::Expr(_)
        | FilterNode::Schema(_)
        | FilterNode::Sample(_)
        | FilterNode::Where(_)
        | FilterNode::Text(_)
        | FilterNode::Near(_)
        | FilterNode::Constant(_) => {}
    }
}

fn field_equality(field: &FieldPredicate, found: &mut Vec<(String, Bson)>) {
    let operand = match field.predicate.unwrapped() {
        Predicate::Compare(compare) if compare.op() == Op::Eq => compare.operand(),
        Predicate::In(list) => match (list.values(), list.patterns()) {
            ([one], []) => one,
            _ => return,
        },
        _ => return,
    };
    found.push((field.path.as_str().to_owned(), operand.value().to_bson()));
}

/// A filter on a single value rather than a document, such as `{$gt: 3}` in `$pull`.
#[derive(Clone, Debug)]
pub struct ValueFilter {
    predicates: Vec<Predicate>,
}

impl ValueFilter {
    /// Parses an operator document such as `{$gt: 3, $lt: 5}`.
    pub fn parse(operators: RawDoc<'_>, constants: &Arc<Constants>) -> Result<ValueFilter> {
        Ok(ValueFilter {
            predicates: parse::operators("", operators, &FilterContext::of_element(constants))?,
        })
    }

    /// Returns true if the value matches. As in a query on a field, an array also matches if its
    /// elements do.
    pub fn matches(&self, value: RawValue<'_>) -> Result<bool> {
        for predicate in &self.predicates {
            if !predicate.matches(PredicateTarget::Value(value))? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns true if a document consists of operators (`{$gt: 3}`) rather than being a literal value.
pub fn is_operator_document(doc: RawDoc<'_>) -> bool {
    db_ref::is_operators(doc)
}

/// Returns true if an unparsed filter contains `$expr`.
pub(crate) fn has_expr(filter: RawDoc<'_>) -> bool {
    filter.iter().any(|element| match (element.key(), element.value()) {
        // Recursion is bounded by the nesting limit of message validation.
        ("$and" | "$or" | "$nor", RawValue::Array(branches)) => {
            branches.iter().filter_map(|branch| branch.value().as_document()).any(has_expr)
        }
        (name, _) => name == "$expr",
    })
}

#[cfg(test)]
mod tests;
