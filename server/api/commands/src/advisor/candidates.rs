//! Derives candidate index keys from a query by the
//! [equality-sort-range rule](https://www.mongodb.com/docs/manual/tutorial/equality-sort-range-guideline/).

use quire_bson::{RawDoc, RawValue};
use quire_query::plan::KEY_PATTERN_BYTES_MAX;
use std::collections::BTreeMap;

const BRANCHES_MAX: usize = 8;
pub const KEY_FIELDS_MAX: usize = 8;

/// The planner merges at most this many scans to provide a sort, so a longer `$in` acts as a range.
const IN_VALUES_MAX: usize = 200;

/// The indexable field paths of a conjunction.
#[derive(Clone, Default)]
pub struct IndexableFields {
    equalities: Vec<String>,
    ranges: Vec<String>,
}

/// Splits a normalised filter (`Filter::to_bson`) into the conjunctions that each need an index.
pub fn branches(filter: RawDoc<'_>) -> Vec<IndexableFields> {
    let mut common = IndexableFields::default();
    let alternatives = common.collect(filter, "");
    // An equality outside the `$or` lets one index serve all branches.
    match alternatives {
        Some(list) if common.equalities.is_empty() && list.iter().count() <= BRANCHES_MAX => {
            let mut all = Vec::new();
            for branch in list.iter().filter_map(|branch| branch.value().as_document()) {
                let mut fields = common.clone();
                fields.collect(branch, "");
                all.push(fields);
            }
            all
        }
        _ => vec![common],
    }
}

impl IndexableFields {
    /// Adds the conditions that apply at or below `path`. Returns the branches of the first `$or`.
    fn collect<'a>(&mut self, conditions: RawDoc<'a>, path: &str) -> Option<RawDoc<'a>> {
        let mut alternatives = None;
        for condition in conditions {
            match (condition.key(), condition.value()) {
                ("$and", RawValue::Array(list)) => {
                    for part in list.iter().filter_map(|part| part.value().as_document()) {
                        let nested = self.collect(part, path);
                        alternatives = alternatives.or(nested);
                    }
                }
                ("$or", RawValue::Array(list)) => alternatives = alternatives.or(Some(list)),
                ("$elemMatch", RawValue::Document(inner)) => _ = self.collect(inner, path),
                ("$eq", _) => add(&mut self.equalities, path),
                ("$in", RawValue::Array(list)) if is_point_list(list) => {
                    add(&mut self.equalities, path)
                }
                ("$in" | "$gt" | "$gte" | "$lt" | "$lte", _) => add(&mut self.ranges, path),
                ("$regex", RawValue::String(pattern)) if is_prefix(pattern, conditions) => {
                    add(&mut self.ranges, path)
                }
                (name, _) if path.len() + name.len() > KEY_PATTERN_BYTES_MAX => {}
                (name, RawValue::Document(inner)) if !name.starts_with('$') => {
                    let separator = if path.is_empty() { "" } else { "." };
                    self.collect(inner, &format!("{path}{separator}{name}"));
                }
                _ => {}
            }
        }
        alternatives
    }

    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.equalities.iter().chain(&self.ranges)
    }

    /// Returns the key pattern. `arrays` maps each multikey path to the path of its array.
    pub fn key(
        &self,
        sort: &[(String, i32)],
        is_limited: bool,
        arrays: &BTreeMap<String, String>,
    ) -> Vec<(String, i32)> {
        // Without a limit, an index that starts with the sort fields would be scanned in full.
        let sorts = (is_limited || !self.equalities.is_empty() || self.ranges.is_empty())
            && sort.iter().all(|(path, _)| is_indexable(path) && !arrays.contains_key(path));
        let sort = if sorts { sort.to_vec() } else { Vec::new() };
        let ascending = |path: &String| (path.clone(), 1);
        let fields = self.equalities.iter().map(ascending).chain(sort);
        let mut key: Vec<(String, i32)> = Vec::new();
        let mut indexed_array: Option<&String> = None;
        for (path, direction) in fields.chain(self.ranges.iter().map(ascending)) {
            // An index cannot contain parallel arrays.
            if let Some(array) = arrays.get(&path)
                && *indexed_array.get_or_insert(array) != array
            {
                continue;
            }
            let has_room = key.len() < KEY_FIELDS_MAX;
            match key.iter().position(|(other, _)| *other == path) {
                None if has_room => key.push((path, direction)),
                // An `$in` field that is also a sort field takes the sort's direction.
                Some(at) if direction < 0 => key[at].1 = direction,
                _ => {}
            }
        }
        key
    }
}

fn add(paths: &mut Vec<String>, path: &str) {
    if paths.len() < KEY_FIELDS_MAX && is_indexable(path) && paths.iter().all(|other| other != path)
    {
        paths.push(path.to_owned());
    }
}

fn is_indexable(path: &str) -> bool {
    path.split('.').all(|name| !name.is_empty() && !name.starts_with('$'))
}

fn is_point_list(list: RawDoc<'_>) -> bool {
    list.iter().count() <= IN_VALUES_MAX
        && !list.iter().any(|item| matches!(item.value(), RawValue::Regex { .. }))
}

/// Returns whether a regular expression is anchored to a case-sensitive literal prefix.
fn is_prefix(pattern: &str, operators: RawDoc<'_>) -> bool {
    let options = operators.get("$options").and_then(RawValue::as_str).unwrap_or_default();
    let rest = pattern.strip_prefix('^').or_else(|| pattern.strip_prefix("\\A"));
    rest.is_some_and(|rest| !rest.is_empty() && !rest.starts_with(['.', '(', '[']))
        && !pattern.contains('|')
        && !options.contains(['i', 'm'])
}

/// Returns the longest prefix of `path` that is an array, following each array's first element.
pub fn array_prefix<'p>(document: RawDoc<'_>, path: &'p str) -> Option<&'p str> {
    let (mut parent, mut found, mut start) = (Some(document), None, 0);
    for name in path.split('.') {
        let mut value = parent.and_then(|parent| parent.get(name));
        if let Some(RawValue::Array(items)) = value {
            found = path.get(..start + name.len());
            value = items.nth(0).map(|first| first.value());
        }
        parent = value.and_then(RawValue::as_document);
        start += name.len() + 1;
    }
    found
}
