//! `$size`, `$all` and `$elemMatch`.

use super::comparison::{Compare, Op, operand};
use super::context::{FieldOperator, FilterContext};
use super::db_ref::{is_operators, names_db_ref};
use super::integer::non_negative;
use super::node::FilterNode;
use super::parse::{self, Parsed};
use super::predicate::Predicate;
use crate::expression::Env;
use crate::limits::interruption::checkpoint;
use crate::regex_pattern::RegexPattern;
use quire_bson::{RawDoc, RawElement, RawValue};
use quire_errors::{CommandError, Result};

/// The condition that `$elemMatch` places on a single array element.
#[derive(Clone, Debug)]
pub(crate) enum ElemMatch {
    /// `{$elemMatch: {a: 1}}`: the element is a document that matches the filter.
    Document(Box<FilterNode>),
    /// `{$elemMatch: {$gt: 1}}`: the element matches every predicate.
    Value(Vec<Predicate>),
}

impl ElemMatch {
    /// Returns the index of the first matching element, or `None` if there is none or the value is
    /// not an array.
    pub(crate) fn position(&self, value: Option<RawValue<'_>>) -> Result<Option<usize>> {
        let Some(RawValue::Array(items)) = value else {
            return Ok(None);
        };
        for (position, item) in items.iter().enumerate() {
            checkpoint()?;
            if self.matches_item(item)? {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    fn matches_item(&self, item: RawElement<'_>) -> Result<bool> {
        match self {
            ElemMatch::Document(node) => match item.value() {
                // An array element that is itself an array is matched as a document with the field
                // names "0", "1", and so on.
                RawValue::Document(doc) | RawValue::Array(doc) => node.matches(&Env::of(doc)),
                _ => Ok(false),
            },
            ElemMatch::Value(predicates) => {
                for predicate in predicates {
                    checkpoint()?;
                    if !predicate.matches_single(Some(item.value()))? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
        }
    }
}

pub(super) fn size(operator: &FieldOperator<'_>) -> Parsed {
    let size = non_negative(operator.element)
        .map_err(|why| CommandError::bad_value(format!("Failed to parse $size. {why}")))?;
    Ok(Some(Predicate::Size(usize::try_from(size).unwrap_or(usize::MAX))))
}

pub(super) fn elem_match(operator: &FieldOperator<'_>) -> Parsed {
    let RawValue::Document(inner) = operator.element.value() else {
        return Err(CommandError::bad_value("$elemMatch needs an Object"));
    };
    let context = operator.context.inside_elem_match()?;
    let test = if is_value_form(inner) {
        ElemMatch::Value(parse::operators("", inner, &context)?)
    } else {
        ElemMatch::Document(Box::new(parse::document(inner, &context)?))
    };
    Ok(Some(Predicate::ElemMatch(test)))
}

/// Returns true for the value form (`{$gt: 1}`), and false for the document form (`{a: 1}`, `{$or:
/// [...]}`).
fn is_value_form(inner: RawDoc<'_>) -> bool {
    is_operators(inner)
        && !names_db_ref(inner)
        && inner.iter().next().is_some_and(|first| !parse::is_tree_operator(first.key()))
}

pub(super) fn all(operator: &FieldOperator<'_>) -> Parsed {
    let RawValue::Array(items) = operator.element.value() else {
        return Err(CommandError::bad_value("$all needs an array"));
    };
    let Some(first) = items.iter().next() else {
        return Ok(Some(Predicate::Never));
    };
    let predicates = if elem_match_of(first).is_some() {
        let matches = items.iter().map(|item| all_elem_match(operator, item));
        matches.collect::<Result<Vec<Predicate>>>()?
    } else {
        items
            .iter()
            .map(|item| all_value(item, operator.context))
            .collect::<Result<Vec<Predicate>>>()?
    };
    Ok(Some(Predicate::All(predicates)))
}

fn elem_match_of(item: RawElement<'_>) -> Option<RawElement<'_>> {
    let first = item.value().as_document()?.iter().next()?;
    (first.key() == "$elemMatch").then_some(first)
}

fn all_elem_match(operator: &FieldOperator<'_>, item: RawElement<'_>) -> Result<Predicate> {
    let Some(element) = elem_match_of(item) else {
        return Err(CommandError::bad_value("$all/$elemMatch has to be consistent"));
    };
    let inner = FieldOperator { element, ..*operator };
    Ok(elem_match(&inner)?.unwrap_or(Predicate::Never))
}

fn all_value(item: RawElement<'_>, context: &FilterContext<'_>) -> Result<Predicate> {
    match item.value() {
        RawValue::Regex { pattern, options } => {
            Ok(Predicate::Regex(RegexPattern::new(pattern, options)?))
        }
        // Reject only documents that start with a query operator. Other `$` names are literal
        // values.
        RawValue::Document(doc)
            if doc.nth(0).is_some_and(|first| parse::is_field_operator(first.key())) =>
        {
            Err(CommandError::bad_value("no $ expressions in $all"))
        }
        _ => Ok(Predicate::Compare(Compare::new(Op::Eq, operand(item)?, &context.constants.order))),
    }
}

impl FilterContext<'_> {
    /// Returns the parsing context for the contents of `$elemMatch`.
    fn inside_elem_match(&self) -> Result<Self> {
        let mut inner = self.deeper()?;
        inner.in_elem_match = true;
        Ok(inner)
    }
}
