//! Explains why a document fails validation, for `errInfo`.
//!
//! Follows MongoDB's format: the operator name, its specification, the reason and the values
//! considered, nested like the filter.

use super::array::ElemMatch;
use super::detail_budget::DetailBudget;
use super::node::{Conjunction, FieldPredicate, FilterNode};
use super::predicate::{Predicate, PredicateTarget};
use super::show;
use crate::document::path::LeafArrays;
use crate::expression::Env;
use quire_bson::{Bson, DocBuilder, Document, RawDoc, RawValue, doc};
use quire_errors::Result;

/// Maximum number of array values reported.
const VALUES_MAX: usize = 10;

pub(super) fn of_node(
    node: &FilterNode,
    doc: RawDoc<'_>,
    budget: &DetailBudget,
) -> Result<Document> {
    Ok(match node {
        FilterNode::And(conjunction) => of_conjunction(conjunction, doc, budget)?,
        FilterNode::Or(branches) => doc! {
            "operatorName": "$or",
            "clausesNotSatisfied": of_clauses(branches, doc, budget)?,
        },
        FilterNode::Nor(branches) => {
            let mut satisfied = Vec::new();
            for (n, branch) in branches.iter().enumerate() {
                if branch.matches(&Env::of(doc))? {
                    satisfied.push(budget.spend(clause(n, inverted(branch)))?);
                }
            }
            doc! { "operatorName": "$nor", "clausesSatisfied": satisfied }
        }
        FilterNode::Field(field) => of_field(field, doc)?,
        FilterNode::Expr(expr) => doc! {
            "operatorName": "$expr",
            "specifiedAs": { "$expr": expr.source.value().to_bson() },
            "reason": "expression did not match",
            "expressionResult": expr.expression.evaluate(Env::of(doc))?.unwrap_or(Bson::Null),
        },
        FilterNode::Schema(schema) => schema.details(doc, budget)?,
        FilterNode::Sample(sample) => doc! {
            "operatorName": "$sampleRate",
            "specifiedAs": { "$sampleRate": sample.rate },
            "reason": "document was not sampled",
        },
        // `$where`, `$near` and `$text` cannot occur in a validator.
        FilterNode::Where(_) => doc! { "operatorName": "$where", "reason": "script did not match" },
        FilterNode::Near(_) => {
            doc! { "operatorName": "$near", "reason": "no geometry was within the distance range" }
        }
        FilterNode::Text(_) => doc! { "operatorName": "$text", "reason": "text did not match" },
        FilterNode::Constant(_) => doc! {
            "operatorName": "$alwaysFalse",
            "specifiedAs": { "$alwaysFalse": 1 },
            "reason": "expression always evaluates to false",
        },
    })
}

fn of_conjunction(
    conjunction: &Conjunction,
    doc: RawDoc<'_>,
    budget: &DetailBudget,
) -> Result<Document> {
    match (conjunction.fields(), conjunction.others()) {
        ([field], []) => return of_field(field, doc),
        ([], [node]) => return of_node(node, doc, budget),
        _ => {}
    }
    let mut clauses = Vec::new();
    for (n, field) in conjunction.fields().iter().enumerate() {
        if !field.predicate.matches(PredicateTarget::Document(doc, &field.path))? {
            clauses.push(budget.spend(clause(n, of_field(field, doc)?))?);
        }
    }
    for (n, node) in conjunction.others().iter().enumerate() {
        if !node.matches(&Env::of(doc))? {
            clauses.push(
                budget
                    .spend(clause(conjunction.fields().len() + n, of_node(node, doc, budget)?))?,
            );
        }
    }
    Ok(doc! { "operatorName": "$and", "clausesNotSatisfied": clauses })
}

fn of_clauses(
    branches: &[FilterNode],
    doc: RawDoc<'_>,
    budget: &DetailBudget,
) -> Result<Vec<Bson>> {
    let mut clauses = Vec::new();
    for (n, branch) in branches.iter().enumerate() {
        clauses.push(budget.spend(clause(n, of_node(branch, doc, budget)?))?);
    }
    Ok(clauses)
}

fn clause(index: usize, details: Document) -> Document {
    doc! { "index": i32::try_from(index).unwrap_or(i32::MAX), "details": details }
}

/// Explains a negated condition that matched.
fn inverted(node: &FilterNode) -> Document {
    doc! {
        "specifiedAs": specified(|b| show::node(node, b)),
        "reason": "expression matched",
    }
}

fn specified(write: impl FnOnce(&mut DocBuilder)) -> Document {
    let mut builder = DocBuilder::new();
    write(&mut builder);
    builder.finish().as_raw().to_document()
}

fn of_field(field: &FieldPredicate, doc: RawDoc<'_>) -> Result<Document> {
    let (operator, reason) = reason(&field.predicate);
    let mut details = doc! {
        "operatorName": operator,
        "specifiedAs": specified(|b| show::field(field, b)),
    };
    let (values, missing) = considered(field, doc)?;
    if values.is_empty() && missing && !matches!(field.predicate, Predicate::Not(_)) {
        let absent = match field.predicate {
            Predicate::Exists => "path does not exist",
            _ => "field was missing",
        };
        details.insert("reason", absent);
        return Ok(details);
    }
    details.insert("reason", reason);
    match values.as_slice() {
        [] => {}
        [value] => {
            details.insert("consideredValue", value.clone());
            if let Predicate::Type(_) = field.predicate {
                details.insert("consideredType", type_name(value));
            }
        }
        _ => {
            details.insert("consideredValues", values);
        }
    }
    Ok(details)
}

/// Returns the values at the field's path, and whether any branch of the path is missing.
fn considered(field: &FieldPredicate, doc: RawDoc<'_>) -> Result<(Vec<Bson>, bool)> {
    let mut values = Vec::new();
    let mut missing = false;
    field.path.any(doc, LeafArrays::Items, &mut |value: Option<RawValue<'_>>, _| {
        match value {
            Some(value) if values.len() < VALUES_MAX => values.push(value.to_bson()),
            Some(_) => {}
            None => missing = true,
        }
        Ok::<bool, quire_errors::CommandError>(false)
    })?;
    Ok((values, missing))
}

fn type_name(value: &Bson) -> String {
    let buf = quire_bson::DocBuf::of_value(value);
    let first = buf.as_raw().iter().next();
    first.map_or("missing", |element| element.value().type_name()).to_owned()
}

fn reason(predicate: &Predicate) -> (&'static str, &'static str) {
    match predicate {
        Predicate::Compare(compare) => (compare.op().name(), "comparison failed"),
        Predicate::In(_) => ("$in", "no matching value found in array"),
        Predicate::Exists => ("$exists", "path does not exist"),
        Predicate::Type(_) => ("$type", "type did not match"),
        Predicate::Modulo(_) => ("$mod", "$mod did not evaluate to expected remainder"),
        Predicate::Regex(_) => ("$regex", "regular expression did not match"),
        Predicate::Bits(bits) => (bits.name(), "bitwise operator failed to match"),
        Predicate::Geo(geo) => (geo.name(), geo.reason()),
        Predicate::Size(_) => ("$size", "array length was not equal to given size"),
        Predicate::ElemMatch(ElemMatch::Document(_) | ElemMatch::Value(_)) => {
            ("$elemMatch", "array did not satisfy the child predicate")
        }
        Predicate::Not(inner) => match inner.unwrapped() {
            Predicate::Compare(compare) if compare.op().name() == "$eq" => {
                ("$ne", "comparison succeeded")
            }
            Predicate::In(_) => ("$nin", "matching value found in array"),
            Predicate::Exists => ("$exists", "path does exist"),
            _ => ("$not", "child expression matched"),
        },
        Predicate::All(_) => ("$all", "array did not contain all specified values"),
        Predicate::OrNoValues(inner) => reason(inner),
        Predicate::Never => ("$alwaysFalse", "expression always evaluates to false"),
    }
}
