//! Sort patterns and sort keys.
//!
//! Parses patterns such as `{a: 1, "b.c": -1}` and encodes order-preserving keys, so that every
//! sorter (in-memory, top-k, external) compares with `memcmp`. Keys are built from raw BSON without
//! decoding.
//!
//! An array sorts by its smallest element when ascending and by its largest when descending. Fields
//! under the same array use the same element, as in a compound index.

use crate::Constants;
use crate::context::metadata::{
    DISTANCE, MetadataKind, RANDOM_VALUE, RequestedMetadata, TEXT_SCORE,
};
use crate::document::field_set::FieldSet;
use crate::document::path::FieldPath;
use crate::document::row::PipelineRow;
use quire_bson::{RawDoc, RawValue};
use quire_collation::ValueOrder;
use quire_errors::{CommandError, Result};

mod bound;
mod key;

pub(crate) use bound::SortBound;

/// Maximum number of fields in a pattern, the same as for a compound index.
const FIELDS_MAX: usize = 32;

/// A parsed sort pattern. An empty pattern preserves input order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SortPattern {
    fields: Vec<(String, i32)>,
    sources: Vec<SortSource>,
    natural: Option<i32>,
    order: ValueOrder,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum SortSource {
    Path(Vec<String>),
    Metadata(&'static str),
}

impl SortPattern {
    /// Parses a pattern, with the same validation as MongoDB.
    pub fn parse(pattern: RawDoc<'_>, order: &ValueOrder) -> Result<SortPattern> {
        SortPattern::read(pattern, order, None, split_path)
    }

    /// Parses a pattern that may also sort by `$meta`.
    pub fn parse_with(pattern: RawDoc<'_>, constants: &Constants) -> Result<SortPattern> {
        SortPattern::read(pattern, &constants.order, Some(&constants.metadata), split_path)
    }

    /// Parses a pattern for sorting array elements, whose field names may start with `$`.
    pub(crate) fn of_elements(pattern: RawDoc<'_>, order: &ValueOrder) -> Result<SortPattern> {
        SortPattern::read(pattern, order, None, |path| {
            let name = path.strip_prefix('$').filter(|name| !name.is_empty());
            split_path(name.unwrap_or(path))?;
            Ok(path.split('.').map(str::to_owned).collect())
        })
    }

    fn read(
        pattern: RawDoc<'_>,
        order: &ValueOrder,
        details: Option<&RequestedMetadata>,
        split_path: impl Fn(&str) -> Result<Vec<String>>,
    ) -> Result<SortPattern> {
        let mut sort = SortPattern::unsorted(order);
        for element in pattern {
            if sort.fields.len() > FIELDS_MAX {
                break;
            }
            let path = element.key();
            if let RawValue::Document(spec) = element.value() {
                let name = details.and_then(|details| resolve_metadata(spec, details));
                // Every `$meta` sort is descending, even by distance.
                sort.push_metadata(name.ok_or_else(|| meta_error(spec))?, -1);
                continue;
            }
            let direction = direction(path, element.value())?;
            if path == "$natural" {
                sort.natural = Some(direction);
                continue;
            }
            let components = split_path(path)?;
            if sort.fields.iter().any(|(known, _)| known == path) {
                return Err(CommandError::location(
                    7472500,
                    format!("$sort key must not contain duplicate keys (duplicate: '{path}')"),
                ));
            }
            sort.fields.push((path.to_owned(), direction));
            sort.sources.push(SortSource::Path(components));
        }
        if sort.natural.is_some() && !sort.fields.is_empty() {
            return Err(CommandError::bad_value(format!(
                "Cannot include '$natural' in compound sort: {}",
                crate::document::render::document(pattern)
            )));
        }
        if sort.fields.len() > FIELDS_MAX {
            return Err(CommandError::location(13103, "too many compound keys"));
        }
        Ok(sort)
    }

    /// Returns the pattern that sorts proximity query results by ascending distance.
    pub fn by_distance(order: &ValueOrder) -> SortPattern {
        let mut sort = SortPattern::unsorted(order);
        sort.push_metadata(DISTANCE, 1);
        sort
    }

    /// Returns whether the sort pattern sorts only by ascending `$near` distance.
    pub fn is_by_distance(&self) -> bool {
        matches!(
            (self.sources.as_slice(), self.fields.as_slice()),
            ([SortSource::Metadata(DISTANCE)], [(_, 1)])
        )
    }

    /// Returns whether the first sort key is the text score.
    pub(crate) fn starts_with_text_score(&self) -> bool {
        self.sources.first() == Some(&SortSource::Metadata(TEXT_SCORE))
    }

    fn push_metadata(&mut self, name: &'static str, direction: i32) {
        // Name the metadata sort field with a `$` prefix. No index has such a field, so the planner
        // never assumes that an index provides this order.
        self.fields.push((format!("${name}"), direction));
        self.sources.push(SortSource::Metadata(name));
    }

    /// Returns the empty pattern, which preserves input order.
    pub(crate) fn unsorted(order: &ValueOrder) -> SortPattern {
        SortPattern { order: order.clone(), ..SortPattern::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// Returns the fields in order, each with direction 1 or -1.
    pub fn fields(&self) -> &[(String, i32)] {
        &self.fields
    }

    /// Returns the top-level fields that the pattern reads.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.sources.iter().filter_map(|source| match source {
            SortSource::Path(path) => path.first().map(String::as_str),
            SortSource::Metadata(_) => None,
        })
    }

    pub(crate) fn reads_below(&self, field: &str) -> FieldSet {
        let mut reads = FieldSet::NONE;
        for source in &self.sources {
            match source {
                SortSource::Path(path) if path.first().is_some_and(|first| first == field) => {
                    reads.extend(&FieldPath::new(&path.join(".")).fields_below(field));
                }
                SortSource::Path(_) | SortSource::Metadata(_) => {}
            }
        }
        reads
    }

    pub fn order(&self) -> &ValueOrder {
        &self.order
    }

    /// Returns the direction of a `{$natural: ±1}` pattern.
    pub fn natural(&self) -> Option<i32> {
        self.natural
    }

    /// Returns a document's sort key. Keys compare bytewise in sort order.
    pub fn key(&self, doc: RawDoc<'_>) -> Result<Vec<u8>> {
        let mut key = Vec::with_capacity(16 * self.fields.len());
        self.write_key(doc, &mut key)?;
        Ok(key)
    }

    /// Returns the values by which a row sorts, one per field.
    pub(crate) fn values<'a>(&self, row: PipelineRow<'a>) -> Result<Vec<RawValue<'a>>> {
        key::values(self, row)
    }

    pub fn write_key<'a>(&self, row: impl Into<PipelineRow<'a>>, out: &mut Vec<u8>) -> Result<()> {
        key::write(self, row.into(), out)
    }
}

/// Parses a sort direction. Doubles are truncated, and the result must be 1 or -1.
fn direction(path: &str, value: RawValue<'_>) -> Result<i32> {
    let whole = match value {
        RawValue::Int32(n) => i64::from(n),
        RawValue::Int64(n) => n,
        // The cast saturates and turns NaN into zero, so those values are rejected below as invalid
        // sort directions.
        RawValue::Double(x) => x as i64,
        RawValue::Decimal128(_) => match quire_bson::compare(value, RawValue::Int32(0)) {
            _ if quire_bson::compare(value, RawValue::Int32(1)).is_eq() => 1,
            _ if quire_bson::compare(value, RawValue::Int32(-1)).is_eq() => -1,
            _ => 0,
        },
        _ => {
            return Err(CommandError::location(
                15974,
                format!(
                    "Illegal key in $sort specification: {}",
                    crate::document::render::element(path, value)
                ),
            ));
        }
    };
    match whole {
        1 => Ok(1),
        -1 => Ok(-1),
        _ => Err(CommandError::location(
            15975,
            "$sort key ordering must be 1 (for ascending) or -1 (for descending)",
        )),
    }
}

/// Returns the metadata name in a `{$meta: …}` sort key, and records that the sort needs that
/// metadata. Returns `None` if the query does not provide it.
fn resolve_metadata(spec: RawDoc<'_>, details: &RequestedMetadata) -> Option<&'static str> {
    let name = spec.get("$meta").and_then(RawValue::as_str).filter(|_| spec.count() == 1)?;
    if name == RANDOM_VALUE {
        details.add(MetadataKind::RandomValue);
        return Some(RANDOM_VALUE);
    }
    let of_search =
        ["score", "searchScore", "vectorSearchScore"].into_iter().find(|it| *it == name);
    if of_search.is_some() && details.search().is_some() {
        return of_search;
    }
    let known = [(TEXT_SCORE, MetadataKind::TextScore), (DISTANCE, MetadataKind::Distance)];
    let (known, source) = known.into_iter().find(|(known, _)| *known == name)?;
    details.has(source).then(|| {
        details.add(MetadataKind::FilterMetadata);
        known
    })
}

/// Returns the error for a sort direction that is a document but not a usable `{$meta: …}`.
fn meta_error(spec: RawDoc<'_>) -> CommandError {
    let Some(first) = spec.nth(0) else {
        return only_meta();
    };
    if first.key() != "$meta" {
        return only_meta();
    }
    if spec.count() != 1 {
        return CommandError::failed_to_parse(
            "Cannot have additional keys in a $meta sort specification",
        );
    }
    match first.value().as_str() {
        Some("textScore") => CommandError::location(
            40218,
            "query requires text score metadata, but it is not available",
        ),
        Some(name @ "geoNearDistance") => CommandError::location(
            40218,
            format!("query requires {name} metadata, but it is not available"),
        ),
        _ => CommandError::location(
            31138,
            format!(
                "Illegal $meta sort: {}",
                crate::document::render::element("$meta", first.value())
            ),
        ),
    }
}

fn only_meta() -> CommandError {
    CommandError::location(17312, "$meta is the only expression supported by $sort right now")
}

fn split_path(path: &str) -> Result<Vec<String>> {
    crate::document::field_path::components(path).map(|parts| parts.map(str::to_owned).collect())
}

#[cfg(test)]
mod tests;
