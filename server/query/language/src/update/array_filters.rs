//! The `arrayFilters` option, which selects the array elements that `$[identifier]` updates.

use crate::Constants;
use crate::document::name_map::NameMap;
use crate::filter::Filter;
use quire_bson::{DocBuilder, RawDoc, RawValue, fields};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

/// Maximum nesting depth of `$and`, `$or` and `$nor`.
const DEPTH_MAX: usize = 100;

/// The `arrayFilters` of one update, by identifier.
#[derive(Clone, Debug, Default)]
pub(super) struct ArrayFilters {
    filters: NameMap<ArrayFilter>,
}

#[derive(Clone, Debug)]
struct ArrayFilter {
    filter: Filter,
    used: bool,
}

impl ArrayFilters {
    pub(super) fn parse(filters: RawDoc<'_>, constants: &Arc<Constants>) -> Result<ArrayFilters> {
        let mut parsed = ArrayFilters::default();
        for element in filters {
            let RawValue::Document(spec) = element.value() else {
                let path = format!("arrayFilters.{}", element.key());
                return Err(fields::wrong_type(&path, element.value(), "object"));
            };
            let filter = Filter::parse_of_element(spec, constants).map_err(in_array_filter)?;
            let identifier = identifier_of(spec)?;
            if !parsed.filters.add(&identifier, ArrayFilter { filter, used: false }) {
                return Err(CommandError::failed_to_parse(format!(
                    "Found multiple array filters with the same top-level field name {identifier}"
                )));
            }
        }
        Ok(parsed)
    }

    /// Marks the identifier as used by a path. Returns false if there is no such filter.
    pub(super) fn mark_used(&mut self, identifier: &str) -> bool {
        let found = self.filters.get_mut(identifier.as_bytes());
        found.map(|filter| filter.used = true).is_some()
    }

    /// Rejects a filter that no update path uses.
    pub(super) fn reject_unused(&self, update: RawDoc<'_>) -> Result<()> {
        match self.filters.iter().find(|(_, filter)| !filter.used) {
            Some((identifier, _)) => Err(CommandError::failed_to_parse(format!(
                "The array filter for identifier '{identifier}' was not used in the update {}",
                crate::document::render::document(update)
            ))),
            None => Ok(()),
        }
    }

    /// Returns whether an array element matches the filter for `identifier`. The empty identifier
    /// (`$[]`) matches all.
    pub(super) fn matches(&self, identifier: &str, element: RawValue<'_>) -> Result<bool> {
        if identifier.is_empty() {
            return Ok(true);
        }
        let Some(known) = self.filters.get(identifier.as_bytes()) else {
            return Ok(false);
        };
        let mut holder = DocBuilder::new();
        holder.append(identifier, element);
        known.filter.matches(holder.finish().as_raw())
    }
}

/// Returns the identifier that all paths of an array filter must start with.
fn identifier_of(spec: RawDoc<'_>) -> Result<String> {
    let mut found = None;
    collect_identifier(spec, &mut found, 0)?;
    let Some(identifier) = found else {
        return Err(CommandError::failed_to_parse(
            "Cannot use an expression without a top-level field name in arrayFilters",
        ));
    };
    let mut letters = identifier.bytes();
    let well_formed = letters.next().is_some_and(|first| first.is_ascii_lowercase())
        && letters.all(|letter| letter.is_ascii_alphanumeric());
    if !well_formed {
        return Err(in_array_filter(CommandError::bad_value(format!(
            "The top-level field name must be an alphanumeric string beginning with a lowercase \
             letter, found '{identifier}'"
        ))));
    }
    Ok(identifier)
}

fn collect_identifier(spec: RawDoc<'_>, found: &mut Option<String>, depth: usize) -> Result<()> {
    if depth > DEPTH_MAX {
        return Err(CommandError::new(Code::Overflow, "array filter is nested too deeply"));
    }
    for element in spec {
        let name = element.key();
        if let ("$and" | "$or" | "$nor", RawValue::Array(branches)) = (name, element.value()) {
            for branch in branches.iter().filter_map(|branch| branch.value().as_document()) {
                collect_identifier(branch, found, depth + 1)?;
            }
            continue;
        }
        if name.starts_with('$') {
            continue;
        }
        let front = name.split('.').next().unwrap_or_default();
        match found {
            Some(known) if known != front => {
                return Err(in_array_filter(CommandError::failed_to_parse(format!(
                    "Expected a single top-level field name, found '{known}' and '{front}'"
                ))));
            }
            Some(_) => {}
            None => *found = Some(front.to_owned()),
        }
    }
    Ok(())
}

fn in_array_filter(error: CommandError) -> CommandError {
    error.context("Error parsing array filter")
}
