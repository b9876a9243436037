//! The geospatial proximity operators `$near` and `$nearSphere`.
//!
//! Parses the GeoJSON and legacy coordinate forms and their distance options. These operators also
//! sort results by distance, and MongoDB requires a geospatial index for them.

use super::context::{FieldOperator, FilterContext};
use super::geo::geometry_error;
use crate::MetadataKind;
use crate::document::path::{FieldPath, LeafArrays};
use crate::document::render;
use crate::expression::{Env, Expression, Variables};
use quire_bson::{Bson, DocBuf, DocBuilder, Number, RawDoc, RawElement, RawValue};
use quire_errors::{Code, CommandError, Result};
use quire_geometry::NearQuery;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) struct NearCondition {
    /// The geospatial field. `$geoNear` may omit it and use the index's field.
    path: Option<FieldPath>,
    query: NearQuery,
    /// A `$geoNear` centre point that depends on pipeline variables. Until the variables are bound,
    /// the `query` field is a placeholder.
    deferred_point: Option<Arc<PointInVariables>>,
    /// The operators as the client wrote them.
    raw_operators: DocBuf,
    /// True for a `$geoNear` stage, and false for a query operator.
    pub(super) is_stage: bool,
}

/// A `$geoNear` centre point computed from an outer pipeline's variables.
#[derive(Debug)]
pub(crate) struct PointInVariables {
    pub(crate) point: Expression,
    pub(crate) on_sphere: bool,
    pub(crate) min: f64,
    pub(crate) max: f64,
}

impl PointInVariables {
    fn query(&self, variables: &Variables) -> Result<NearQuery> {
        let point = self.point.evaluate(Env::new(RawDoc::EMPTY, variables))?;
        near_query(point.as_ref(), self.on_sphere, (self.min, self.max))
    }
}

/// Builds a proximity query from a point (GeoJSON or a coordinate pair) and minimum and maximum
/// distances.
pub(crate) fn near_query(
    point: Option<&Bson>,
    on_sphere: bool,
    (min, max): (f64, f64),
) -> Result<NearQuery> {
    let holder = point.map(DocBuf::of_value).unwrap_or_default();
    let point = holder.as_raw().nth(0).map(|element| around(element.value(), on_sphere));
    let Some(query) = point.transpose()?.flatten() else {
        return Err(CommandError::location(5_860_401, "$geoNear requires near to be a point"));
    };
    query.between(min, max).map_err(|error| geometry_error(&error))
}

/// Builds a proximity query around a GeoJSON point or a coordinate pair, whose field names are
/// ignored.
fn around(point: RawValue<'_>, on_sphere: bool) -> Result<Option<NearQuery>> {
    let is_pair = |point: RawDoc<'_>| point.nth(0).is_none_or(|first| first.value().is_number());
    let query = match point {
        RawValue::Document(point) if !is_pair(point) => NearQuery::around_geojson(point),
        RawValue::Array(pair) | RawValue::Document(pair) => NearQuery::around_pair(pair, on_sphere),
        _ => return Ok(None),
    };
    query.map(Some).map_err(|error| geometry_error(&error))
}

const OPERATORS: [&str; 3] = ["$geoNear", "$near", "$nearSphere"];

impl NearCondition {
    pub(crate) fn new(path: Option<&str>, query: NearQuery, raw_operators: RawDoc<'_>) -> Self {
        let path = path.map(FieldPath::new);
        NearCondition {
            path,
            query,
            deferred_point: None,
            raw_operators: raw_operators.into(),
            is_stage: false,
        }
    }

    pub(crate) fn with_deferred_point(self, point: PointInVariables) -> Self {
        NearCondition { deferred_point: Some(Arc::new(point)), ..self }
    }

    /// Resolves a centre point that depends on variables.
    pub(super) fn bind_variables(&mut self, variables: &Variables) -> Result<()> {
        if let Some(point) = self.deferred_point.take() {
            self.query = point.query(variables)?;
        }
        Ok(())
    }

    pub(super) fn needs_variables(&self) -> bool {
        self.deferred_point.is_some()
    }

    pub(crate) fn path(&self) -> Option<&FieldPath> {
        self.path.as_ref()
    }

    pub(crate) fn query(&self) -> &NearQuery {
        &self.query
    }

    pub(super) fn set_path(&mut self, path: &str) {
        self.path = Some(FieldPath::new(path));
    }

    /// Replaces the proximity query, for example to narrow its distance range.
    pub(super) fn set_query(&mut self, query: NearQuery) {
        self.query = query;
    }

    /// Returns a document's nearest geometry and its distance, or `None` if there is none or it is
    /// out of range. Only the nearest geometry counts, so a search in rings of increasing distance
    /// finds each document exactly once.
    pub(crate) fn nearest<'a>(&self, doc: RawDoc<'a>) -> Result<Option<(f64, RawValue<'a>)>> {
        let Some(path) = &self.path else {
            return Err(CommandError::new(
                Code::IndexNotFound,
                "$geoNear requires a 2d or 2dsphere index",
            ));
        };
        let mut nearest: Option<(f64, RawValue<'a>)> = None;
        path.any(doc, LeafArrays::Items, &mut |value: Option<RawValue<'a>>, _| {
            let found = value.and_then(|value| Some((self.query.distance(value)?, value)));
            if let Some((distance, location)) = found
                && nearest.is_none_or(|(min, _)| distance < min)
            {
                nearest = Some((distance, location));
            }
            Ok::<bool, CommandError>(false)
        })?;
        Ok(nearest.filter(|(distance, _)| self.query.is_in_range(*distance)))
    }

    pub(super) fn show(&self, out: &mut DocBuilder) {
        let path = self.path.as_ref().map_or("", FieldPath::as_str);
        out.append_doc(path, self.raw_operators.as_raw());
    }
}

pub(super) fn misplaced() -> CommandError {
    CommandError::bad_value("geo $near must be top-level expr")
}

/// Returns the error for a proximity operator in a position where it is not allowed.
pub(super) fn not_allowed(operator: &FieldOperator<'_>) -> CommandError {
    if operator.context.near_allowed { misplaced() } else { not_here() }
}

/// Returns the error for `$minDistance` or `$maxDistance` without a proximity operator.
pub(super) fn distance_without_near(operator: &FieldOperator<'_>) -> CommandError {
    let name = operator.element.key();
    CommandError::bad_value(format!(
        "{name} requires a $near or $nearSphere operator on the same field"
    ))
}

fn not_first(operators: RawDoc<'_>) -> CommandError {
    CommandError::bad_value(format!("near must be first in: {}", render::document(operators)))
}

pub(super) fn not_here() -> CommandError {
    CommandError::location(
        5_626_500,
        "$geoNear, $near, and $nearSphere are not allowed in this context, as these operators require \
         sorting geospatial data. If you do not need sort, consider using $geoWithin instead.",
    )
}

/// Parses a field's operators as a proximity predicate, or returns `None` if there is no proximity
/// operator.
pub(super) fn parse(
    path: &str,
    operators: RawDoc<'_>,
    context: &FilterContext<'_>,
) -> Result<Option<NearCondition>> {
    let mut named = operators.iter().filter(|element| OPERATORS.contains(&element.key()));
    let Some(operator) = named.next() else { return Ok(None) };
    if !context.near_allowed {
        return Err(not_here());
    }
    if context.in_elem_match {
        return Err(misplaced());
    }
    let is_first = operators.nth(0).is_some_and(|first| first.key() == operator.key());
    let options = match operator.value() {
        RawValue::Array(options) | RawValue::Document(options) if is_first => options,
        _ => return Err(not_first(operators)),
    };
    let query = match parse_legacy(operators)? {
        Some(query) => query,
        None if operators.count() > 1 => {
            return Err(CommandError::bad_value(
                "geo near accepts just one argument when querying for a GeoJSON point",
            ));
        }
        None => around_geojson(options)?,
    };
    context.constants.metadata.add(MetadataKind::Distance);
    Ok(Some(NearCondition::new(Some(path), query, operators)))
}

/// Parses `{$geometry: …, $minDistance: …, $maxDistance: …}`.
fn around_geojson(options: RawDoc<'_>) -> Result<NearQuery> {
    let (mut point, mut min, mut max) = (None, 0.0, f64::INFINITY);
    for option in options {
        match (option.key(), option.value()) {
            ("$geometry", RawValue::Document(geometry)) => {
                point = Some(NearQuery::around_geojson(geometry).map_err(|e| geometry_error(&e))?);
            }
            ("$geometry", _) => {
                return Err(CommandError::bad_value("$geometry must be an object"));
            }
            ("$minDistance", _) => min = distance(option)?,
            ("$maxDistance", _) => max = distance(option)?,
            (name, _) => return Err(invalid_argument(name)),
        }
    }
    let point =
        point.ok_or_else(|| CommandError::bad_value("$geometry is required for geo near query"))?;
    point.between(min, max).map_err(|error| geometry_error(&error))
}

fn distance(option: RawElement<'_>) -> Result<f64> {
    let name = option.key();
    let distance_value = Number::from_raw(option.value()).map(Number::to_f64);
    let distance_value = distance_value
        .ok_or_else(|| CommandError::bad_value(format!("{name} must be a number")))?;
    match distance_value >= 0.0 && distance_value.is_finite() {
        true => Ok(distance_value),
        false => Err(CommandError::bad_value(format!("{name} must be non-negative"))),
    }
}

/// Parses the legacy form `{$near: [x, y], $minDistance: …, $maxDistance: …}`. Returns `None` for
/// other forms.
fn parse_legacy(operators: RawDoc<'_>) -> Result<Option<NearQuery>> {
    let (mut location, mut min, mut max) = (None, 0.0, f64::INFINITY);
    for option in operators {
        match option.key() {
            "$minDistance" => min = legacy_distance(option, 16893)?,
            "$maxDistance" => max = legacy_distance(option, 16895)?,
            "$uniqueDocs" => {}
            name if OPERATORS.contains(&name) => {
                let Some((found, limit)) = legacy_point(option)? else { continue };
                (location, max) = (Some(found), limit);
            }
            name => {
                let message = invalid_argument(name).message().to_owned();
                return Err(CommandError::location(34413, message));
            }
        }
    }
    let query = location.map(|location: NearQuery| location.between(min, max));
    query.transpose().map_err(|error| geometry_error(&error))
}

/// Parses a legacy point: a coordinate pair with an optional maximum distance, or bare GeoJSON.
fn legacy_point(operator: RawElement<'_>) -> Result<Option<(NearQuery, f64)>> {
    let (RawValue::Array(parts) | RawValue::Document(parts)) = operator.value() else {
        return Ok(None);
    };
    let number = |part: RawElement<'_>| Number::from_raw(part.value()).map(Number::to_f64);
    let max = match parts.iter().map(number).collect::<Option<Vec<f64>>>().as_deref() {
        Some([_, _]) => f64::INFINITY,
        Some([_, _, max]) if *max >= 0.0 => *max,
        Some([_, _, _]) => {
            return Err(CommandError::location(18522, "max distance must be non-negative"));
        }
        Some(_) => return Ok(None),
        None => {
            let geojson = operator.value().as_document().map(NearQuery::around_geojson);
            return Ok(geojson.and_then(std::result::Result::ok).map(|it| (it, f64::INFINITY)));
        }
    };
    let around = NearQuery::around_pair(parts, operator.key() == "$nearSphere");
    around.map(|around| Some((around, max))).map_err(|error| geometry_error(&error))
}

/// Parses a legacy distance. Fails with `code` for a non-number and `code + 1` for a negative
/// number.
fn legacy_distance(option: RawElement<'_>, code: i32) -> Result<f64> {
    let name = option.key();
    match Number::from_raw(option.value()).map(Number::to_f64) {
        None => Err(CommandError::location(code, format!("{name} must be a number"))),
        Some(distance_value) if distance_value >= 0.0 => Ok(distance_value),
        Some(_) => Err(CommandError::location(code + 1, format!("{name} must be non-negative"))),
    }
}

fn invalid_argument(name: &str) -> CommandError {
    CommandError::bad_value(format!("invalid argument in geo near query: {name}"))
}
