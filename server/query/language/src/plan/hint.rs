//! The `hint`, `min` and `max` query options.

use super::description::IndexDescription;
use crate::document::render;
use crate::filter::Filter;
use quire_bson::{DocBuf, Number, RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_keys::{IndexSpec, Range, encode_field};
use std::cmp::Ordering;
use std::ops::Bound;

#[derive(Clone, Debug)]
pub enum Hint {
    Name(String),
    KeyPattern(DocBuf),
    /// `{$natural: 1}`, or `{$natural: -1}` for a backward scan.
    Natural {
        backwards: bool,
    },
}

impl Hint {
    /// Parses a command's `hint` field. An empty document means no hint.
    pub fn parse(value: RawValue<'_>) -> Result<Option<Hint>> {
        match value {
            RawValue::String(name) => Ok(Some(Hint::Name(name.to_owned()))),
            RawValue::Document(pattern) => match pattern.iter().next() {
                None => Ok(None),
                Some(first) if first.key() == "$natural" => {
                    if pattern.count() > 1 {
                        return Err(CommandError::bad_value(
                            "$natural may not be specified with other fields in a hint",
                        ));
                    }
                    natural(first.value()).map(Some)
                }
                Some(_) => Ok(Some(Hint::KeyPattern(pattern.into()))),
            },
            _ => Err(CommandError::failed_to_parse("Hint must be a string or an object")),
        }
    }

    pub(crate) fn matches_index(&self, index: &IndexDescription) -> bool {
        match self {
            Hint::Name(name) => *name == index.spec.name,
            Hint::KeyPattern(pattern) => index.has_pattern(pattern.as_raw()),
            Hint::Natural { .. } => false,
        }
    }

    /// Returns whether the hint names the `_id` index. A clustered collection has no separate `_id`
    /// index, because its documents are stored by `_id`.
    pub(crate) fn matches_id_index(&self) -> bool {
        match self {
            Hint::Name(name) => name == "_id_",
            Hint::KeyPattern(pattern) => {
                let mut elements = pattern.as_raw().iter();
                let first = elements.next();
                elements.next().is_none()
                    && first.is_some_and(|e| e.key() == "_id" && sign(e.value()) == Some(1))
            }
            Hint::Natural { .. } => false,
        }
    }
}

fn natural(value: RawValue<'_>) -> Result<Hint> {
    match sign(value) {
        Some(sign) => Ok(Hint::Natural { backwards: sign < 0 }),
        None => Err(CommandError::bad_value(
            "$natural sort cannot be set to a value other than -1 or 1.",
        )),
    }
}

/// Parses 1 or -1, in any numeric type.
fn sign(value: RawValue<'_>) -> Option<i32> {
    let number = Number::from_raw(value)?;
    [1, -1].into_iter().find(|n| number.compare(Number::Int32(*n)) == Ordering::Equal)
}

/// Returns the error for a hint that matches no index.
pub(crate) fn unknown_index_error(namespace: &str, filter: &Filter) -> CommandError {
    planner_error(namespace, filter, "hint provided does not correspond to an existing index")
}

pub(crate) fn unusable_index_error(namespace: &str, filter: &Filter) -> CommandError {
    let error = planner_error(namespace, filter, "No query solutions");
    CommandError::new(Code::NoQueryExecutionPlans, error.message())
}

fn planner_error(namespace: &str, filter: &Filter, why: &str) -> CommandError {
    let shown = filter.to_bson();
    CommandError::bad_value(why).context(&format!(
        "error processing query: ns={namespace}: {}\nSort: {{}}\nProj: {{}}\n planner returned error",
        render::document(shown.as_raw())
    ))
}

pub(crate) fn hint_required() -> CommandError {
    CommandError::location(
        51173,
        "When using min()/max() a hint of which index to use must be provided",
    )
}

/// Returns the key range from `min` (inclusive) to `max` (exclusive).
pub(crate) fn min_max_range(
    index: &IndexSpec,
    min: Option<RawDoc<'_>>,
    max: Option<RawDoc<'_>>,
) -> Result<Range> {
    let lower = min.map(|min| encoded(index, min)).transpose()?;
    let upper = max.map(|max| encoded(index, max)).transpose()?;
    if let (Some(lower), Some(upper)) = (&lower, &upper)
        && lower >= upper
    {
        return Err(CommandError::location(
            51175,
            "The value provided for min() does not come before the value provided for max() in the \
             hinted index",
        ));
    }
    Ok(Range {
        lower: lower.map_or(Bound::Unbounded, Bound::Included),
        upper: upper.map_or(Bound::Unbounded, Bound::Excluded),
    })
}

fn encoded(index: &IndexSpec, bound: RawDoc<'_>) -> Result<Vec<u8>> {
    let incompatible =
        || CommandError::location(51174, "The index chosen is not compatible with min/max");
    if bound.count() != index.fields.len() {
        return Err(incompatible());
    }
    let mut bytes = Vec::new();
    for (element, field) in bound.iter().zip(&index.fields) {
        if element.key() != &*field.path {
            return Err(incompatible());
        }
        encode_field(&mut bytes, field.order, index.order.key(element.value()).value());
    }
    Ok(bytes)
}
