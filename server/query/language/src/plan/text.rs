//! Planning of `$text` queries on a text index, which maps each term to its documents.

use super::PlanOptions;
use super::description::IndexDescription;
use super::interval::{Interval, Intervals};
use super::predicates::PlannerPredicates;
use super::scan::{self, ScanBounds, SyntheticField};
use crate::filter::{FilterNode, text_in};
use quire_bson::RawValue;
use quire_errors::{Code, CommandError, Result};
use quire_keys::FieldOrder;
use quire_text_index::TextSearch;

/// Rejects a hint or a `$natural` sort on a `$text` query.
pub(crate) fn check(sort: &[(String, i32)], options: &PlanOptions<'_>) -> Result<()> {
    if options.hint.is_some() {
        return Err(CommandError::bad_value("text and hint not allowed in same query"));
    }
    if sort.iter().any(|(path, _)| path == "$natural") {
        return Err(CommandError::bad_value(
            "text expression not allowed with $natural sort order",
        ));
    }
    Ok(())
}

/// Returns the text index bounds for the search terms. All prefix fields must have equality
/// predicates.
pub(crate) fn scan(
    conditions: &PlannerPredicates<'_>,
    index: &IndexDescription,
    search: &TextSearch,
) -> Option<ScanBounds> {
    index.spec.text_rules()?;
    let at = index.spec.fields.iter().position(|field| field.order == FieldOrder::Terms)?;
    let terms = search.terms().map(|term| Interval::point(RawValue::String(term).into()));
    let terms = SyntheticField::of(at, Intervals::of(terms.collect()));
    let scan = scan::of_index_with(conditions, index, Some(&terms))?;
    (scan.fixed_fields >= at).then_some(scan)
}

/// Returns whether any branch of an `$or` contains `$text`.
pub(crate) fn is_in(branches: &[FilterNode]) -> bool {
    branches.iter().any(|branch| text_in(branch).is_some())
}

pub(crate) fn no_index_error() -> CommandError {
    CommandError::new(
        Code::NoQueryExecutionPlans,
        "error processing query: planner returned error :: caused by :: failed to use text index to \
         satisfy $text query (if text index is compound, are equality predicates given for all prefix \
         fields?)",
    )
}
