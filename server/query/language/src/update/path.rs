//! Update paths: dotted field paths with the positional operators `$`, `$[]` and `$[identifier]`.

use super::array_filters::ArrayFilters;
use quire_errors::{Code, CommandError, Result};
use std::cmp::Ordering;

/// Maximum number of path components. No document can be nested more deeply.
const COMPONENTS_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PathComponent<'p> {
    Name(&'p str),
    /// `$`: the array element that the query filter matched.
    Matched,
    /// `$[identifier]`, or `$[]` if the identifier is empty.
    Elements(&'p str),
}

/// Splits and validates an update path, and marks the array filters that it uses.
pub(super) fn parse<'p>(
    path: &'p str,
    filters: &mut ArrayFilters,
) -> Result<Vec<PathComponent<'p>>> {
    if path.is_empty() {
        return Err(CommandError::new(Code::EmptyFieldName, "An empty update path is not valid."));
    }
    let mut parts = Vec::new();
    for name in path.split('.') {
        if name.is_empty() {
            return Err(CommandError::new(
                Code::EmptyFieldName,
                format!(
                    "The update path '{path}' contains an empty field name, which is not allowed."
                ),
            ));
        }
        if parts.len() >= COMPONENTS_MAX {
            return Err(CommandError::new(
                Code::Overflow,
                format!("The update path has more than {COMPONENTS_MAX} components"),
            ));
        }
        parts.push(part(name, path, filters)?);
    }
    reject_misplaced(&parts, path)?;
    Ok(parts)
}

fn part<'p>(name: &'p str, path: &str, filters: &mut ArrayFilters) -> Result<PathComponent<'p>> {
    if name == "$" {
        return Ok(PathComponent::Matched);
    }
    let Some(identifier) = name.strip_prefix("$[").and_then(|rest| rest.strip_suffix(']')) else {
        return Ok(PathComponent::Name(name));
    };
    if !identifier.is_empty() && !filters.mark_used(identifier) {
        return Err(CommandError::bad_value(format!(
            "No array filter found for identifier '{identifier}' in path '{path}'"
        )));
    }
    Ok(PathComponent::Elements(identifier))
}

fn reject_misplaced(parts: &[PathComponent<'_>], path: &str) -> Result<()> {
    match parts.first() {
        Some(PathComponent::Matched) => {
            return Err(CommandError::bad_value(format!(
                "Cannot have positional (i.e. '$') element in the first position in path '{path}'"
            )));
        }
        Some(PathComponent::Elements(_)) => {
            return Err(CommandError::bad_value(format!(
                "Cannot have array filter identifier (i.e. '$[<id>]') element in the first position \
                 in path '{path}'"
            )));
        }
        _ => {}
    }
    if parts.iter().filter(|part| **part == PathComponent::Matched).count() > 1 {
        return Err(CommandError::bad_value(format!(
            "Too many positional (i.e. '$') elements found in path '{path}'"
        )));
    }
    Ok(())
}

/// Orders sibling fields for processing: array indexes numerically, and other names
/// lexicographically.
pub(super) fn compare_names(a: &str, b: &str) -> Ordering {
    use crate::document::field_path::array_index;
    match (array_index(a), array_index(b)) {
        (Some(a), Some(b)) => a.cmp(&b),
        _ => a.cmp(b),
    }
}
