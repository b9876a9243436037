//! Filters: which documents a query means.
//!
//! Owns the match language: a filter is parsed once into a tree ([`node`], [`predicate`]) and then
//! asked about raw documents without decoding them. Operators live in their families' files and are
//! named in the tables of [`parse`]. Never looks at a collection or an index; the planner reads the
//! tree through the accessors at the end of this file.

mod array;
mod bits;
mod comparison;
mod context;
mod db_ref;
mod detail_budget;
mod details;
mod element;
mod evaluation;
mod geo;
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
mod searches;
mod shape;
mod show;
mod text;
mod unordered;
mod whole;

pub(crate) use array::ElemMatch;
pub(crate) use comparison::{In, Op, is_nan};
pub(crate) use element::TypeSet;
pub(crate) use near::{NearCondition, PointInVariables, question_about};
pub(crate) use node::{Conjunction, FieldPredicate, FilterNode};
pub(crate) use operand::Operand;
pub use parse::{field_operator_names, tree_operator_names};
pub(crate) use predicate::Predicate;
pub use searches::NearRings;
pub(crate) use searches::text_in;
pub(crate) use text::TextCondition;

use crate::Constants;
use crate::expression::Env;
use crate::limits::working_memory::WorkingMemory;
use context::FilterContext;
use predicate::PredicatePlace;
use quire_bson::{Bson, DocBuf, DocBuilder, RawDoc, RawValue, doc};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::sync::Arc;

/// A parsed filter.
#[derive(Clone, Debug)]
pub struct Filter {
    root: FilterNode,
    order: ValueOrder,
}

impl Filter {
    pub fn parse(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        let root = parse_root(filter, &FilterContext::new(constants))?;
        Ok(Filter { root, order: constants.order.clone() })
    }

    /// Parses what a collection has already, as its validator. It is taken as it was when it was given, or nobody could
    /// write there any more.
    pub fn parse_stored(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        let root = parse_root(filter, &FilterContext::of_stored(constants))?;
        Ok(Filter { root, order: constants.order.clone() })
    }

    /// Parses a condition on the elements of an array.
    pub(crate) fn parse_of_element(
        filter: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<Filter> {
        let root = parse_root(filter, &FilterContext::of_element(constants))?;
        Ok(Filter { root, order: constants.order.clone() })
    }

    /// Parses what a client asks a collection, which alone may have `$where`.
    pub fn parse_query(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        Filter::parse_search(filter, &FilterContext::of_query(constants))
    }

    /// Parses the filter of a pipeline, which may have `$text`.
    pub(crate) fn parse_match(filter: RawDoc<'_>, constants: &Arc<Constants>) -> Result<Filter> {
        Filter::parse_search(filter, &FilterContext::of_match(constants))
    }

    fn parse_search(filter: RawDoc<'_>, context: &FilterContext<'_>) -> Result<Filter> {
        let root = parse_root(filter, context)?;
        searches::check(&root)?;
        Ok(Filter { root, order: context.constants.order.clone() })
    }

    /// The filter that every document matches.
    pub fn everything() -> Filter {
        Filter { root: FilterNode::And(Conjunction::default()), order: ValueOrder::BYTES }
    }

    /// Whether every document matches, seen without looking at any.
    pub fn is_everything(&self) -> bool {
        match &self.root {
            FilterNode::And(conjunction) => conjunction.len() == 0,
            FilterNode::Constant(flag) => *flag,
            _ => false,
        }
    }

    /// Whether a document matches, by a filter whose variables were all known to the parser.
    pub fn matches(&self, doc: RawDoc<'_>) -> Result<bool> {
        self.root.matches(&Env::of(doc))
    }

    /// Whether the document of an environment matches.
    pub fn matches_in(&self, env: &Env<'_>) -> Result<bool> {
        self.root.matches(env)
    }

    /// The element of an array by which `doc`, which matches, did so: what `$` in an update or
    /// projection stands for.
    pub fn matched_position(&self, doc: RawDoc<'_>) -> Result<Option<usize>> {
        self.root.position(doc)
    }

    /// The `path: value` pairs that a matching document must equal, from which an upsert starts.
    pub fn equalities(&self) -> Vec<(String, Bson)> {
        let mut found = Vec::new();
        collect_equalities(&self.root, &mut found);
        found.sort_by(|(a, _), (b, _)| a.cmp(b));
        found
    }

    /// The filter spelled out, as explain shows it in `parsedQuery`.
    pub fn to_bson(&self) -> DocBuf {
        let mut builder = DocBuilder::new();
        show::node(&self.root, &mut builder);
        builder.finish()
    }

    /// Why a document does not match: the `errInfo` of a document that fails validation, with
    /// `failingDocumentId` and `details`.
    pub fn failed_details(&self, doc: RawDoc<'_>) -> Result<DocBuf> {
        let id = doc.get("_id").map_or(Bson::Null, RawValue::to_bson);
        let budget = detail_budget::DetailBudget::default();
        let details = match details::of_node(&self.root, doc, &budget) {
            Err(_) if budget.is_exhausted() => doc! { "note": "detailed error was truncated" },
            details => details?,
        };
        Ok(DocBuf::from(&doc! { "failingDocumentId": id, "details": details }))
    }

    /// Whether a `$jsonSchema` in it has encryption keywords.
    pub fn has_encryption_schema(&self) -> bool {
        has_encryption_schema(&self.root)
    }

    /// The order by which it compares.
    pub fn order(&self) -> &ValueOrder {
        &self.order
    }

    pub(crate) fn root(&self) -> &FilterNode {
        &self.root
    }

    fn root_mut(&mut self) -> &mut FilterNode {
        &mut self.root
    }

    /// The documents that meet this condition too.
    fn and_also(self, condition: FilterNode) -> Result<Filter> {
        let root = FilterNode::And(Conjunction::new(vec![self.root, condition])?);
        Ok(Filter { root, ..self })
    }
}

fn has_encryption_schema(node: &FilterNode) -> bool {
    match node {
        FilterNode::Schema(schema) => schema.has_encryption(),
        FilterNode::And(conjunction) => conjunction.others().iter().any(has_encryption_schema),
        FilterNode::Or(branches) | FilterNode::Nor(branches) => {
            branches.iter().any(has_encryption_schema)
        }
        _ => false,
    }
}

fn parse_root(filter: RawDoc<'_>, context: &FilterContext<'_>) -> Result<FilterNode> {
    let _memory = WorkingMemory::for_filter(filter)?;
    parse::document(filter, context)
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
    let operand = match field.predicate.tested() {
        Predicate::Compare(compare) if compare.op() == Op::Eq => compare.operand(),
        Predicate::In(list) => match (list.values(), list.patterns()) {
            ([one], []) => one,
            _ => return,
        },
        _ => return,
    };
    found.push((field.path.as_str().to_owned(), operand.value().to_bson()));
}

/// A filter on one value instead of a document: `{$gt: 3}` as in `$pull`.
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

    /// Whether the value matches, as a field with this value would: an array also through its
    /// items.
    pub fn matches(&self, value: RawValue<'_>) -> Result<bool> {
        for predicate in &self.predicates {
            if !predicate.matches(PredicatePlace::Value(value))? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Whether a document is made of operators (`{$gt: 3}`) rather than being a value to compare with.
pub fn is_operator_document(doc: RawDoc<'_>) -> bool {
    db_ref::is_operators(doc)
}

/// Whether a filter, as the client wrote it, contains `$expr`.
pub(crate) fn has_expr(filter: RawDoc<'_>) -> bool {
    filter.iter().any(|element| match (element.key(), element.value()) {
        // Validation of the message has bounded the nesting.
        ("$and" | "$or" | "$nor", RawValue::Array(branches)) => {
            branches.iter().filter_map(|branch| branch.value().as_document()).any(has_expr)
        }
        (name, _) => name == "$expr",
    })
}

#[cfg(test)]
mod tests;
