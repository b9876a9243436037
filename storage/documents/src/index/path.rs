//! Follows a dotted path through a document, stopping at the first array.

use super::{KeyBudget, KeyError};
use quire_bson::{RawDoc, RawValue};

/// The value at the end of a path, or the first array on it.
#[derive(Clone, Copy, Debug)]
pub(super) struct PathEnd<'d, 'p> {
    pub(super) name: &'p str,
    pub(super) value: RawValue<'d>,
    /// The rest of the path after the array, or `None` at the end of the path.
    pub(super) rest: Option<&'p str>,
}

/// Follows `path` from `doc`, stopping at an array, which the caller must expand.
pub(super) fn follow<'d, 'p>(
    doc: RawDoc<'d>,
    path: &'p str,
    budget: &mut KeyBudget,
) -> Result<Option<PathEnd<'d, 'p>>, KeyError> {
    let mut doc = doc;
    let mut path = path;
    loop {
        let (name, rest) = split(path);
        let Some(value) = budget.field(doc, name)? else { return Ok(None) };
        match (value, rest) {
            (RawValue::Array(_), _) | (_, None) => return Ok(Some(PathEnd { name, value, rest })),
            (RawValue::Document(inner), Some(rest)) => {
                doc = inner;
                path = rest;
            }
            _ => return Ok(None),
        }
    }
}

/// The result of following a path whose first component is an array index.
#[derive(Clone, Copy)]
pub(super) struct Positional<'d, 'p> {
    pub(super) found: Option<PathEnd<'d, 'p>>,
    /// Whether the array element that the path selects is itself an array.
    pub(super) nested: bool,
}

/// Follows a path that starts with an index into `array`.
pub(super) fn follow_position<'d, 'p>(
    array: RawDoc<'d>,
    path: &'p str,
    budget: &mut KeyBudget,
) -> Result<Option<Positional<'d, 'p>>, KeyError> {
    let (name, rest) = split(path);
    let Some(value) = budget.element(array, name)? else { return Ok(None) };
    let nested = matches!(value, RawValue::Array(_));
    let found = match (value, rest) {
        (RawValue::Array(_), _) | (_, None) => Some(PathEnd { name, value, rest }),
        (RawValue::Document(inner), Some(rest)) => follow(inner, rest, budget)?,
        _ => None,
    };
    Ok(Some(Positional { found, nested }))
}

pub(super) fn split(path: &str) -> (&str, Option<&str>) {
    match path.split_once('.') {
        Some((name, rest)) => (name, Some(rest)),
        None => (path, None),
    }
}
