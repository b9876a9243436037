//! The `$geoNear` stage, which returns documents in order of geospatial distance from a point.
//!
//! It desugars to three stages: a filter that the planner pushes down, a sort on the distance
//! metadata, and a stage that writes `distanceField` and `includeLocs`.

use super::flow::{Stage, StageStep};
use super::nested_field::set;
use super::sort::SortSpec;
use super::stage::{RowMapping, StageDefinition, StageKind, StageSpec};
use crate::context::metadata::{DISTANCE, NEAREST_POINT};
use crate::document::field_path;
use crate::document::field_set::FieldSet;
use crate::document::row::PipelineRow;
use crate::expression::{Expression, Variables, is_true};
use crate::filter::{Filter, NearCondition, PointInVariables, near_query};
use crate::sort::SortPattern;
use crate::{Constants, MetadataKind};
use quire_bson::{Bson, DocBuf, DocBuilder, Number, RawDoc, RawValue, ScratchBuffer, bson};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

/// Options of the removed `geoNear` command, with the error codes that reject them.
const LEGACY_OPTIONS: &[(&str, i32, &str)] = &[
    ("collation", 40227, "$geoNear takes the collation of the whole aggregation"),
    ("limit", 50858, "$geoNear no longer supports the 'limit' parameter. Use a $limit stage"),
    ("num", 50857, "$geoNear no longer supports the 'num' parameter. Use a $limit stage"),
    ("start", 50856, "$geoNear no longer supports the 'start' argument"),
];

/// Maximum number of components in a path option, to bound the nesting of output documents.
const PATH_DEPTH_MAX: usize = 180;

struct GeoNearOptions<'a> {
    near: RawValue<'a>,
    spherical: bool,
    min_distance: f64,
    max_distance: f64,
    query: RawDoc<'a>,
    key: Option<&'a str>,
    output_fields: GeoNearOutputFields,
}

/// The output fields that `$geoNear` adds to each document.
#[derive(Clone, Debug)]
struct GeoNearOutputFields {
    distance: Option<Vec<String>>,
    multiplier: f64,
    /// The `includeLocs` output path, where the document's nearest location is stored.
    location: Option<Vec<String>>,
}

struct Running {
    output_fields: GeoNearOutputFields,
    with_distance: ScratchBuffer,
    with_location: ScratchBuffer,
}

impl StageDefinition for GeoNearOutputFields {
    fn start(&self, _: &Variables) -> Box<dyn Stage> {
        Box::new(Running {
            output_fields: self.clone(),
            with_distance: ScratchBuffer::default(),
            with_location: ScratchBuffer::default(),
        })
    }

    fn rows(&self) -> RowMapping {
        RowMapping::OneToOne
    }

    fn writes(&self) -> FieldSet {
        let paths = self.distance.iter().chain(&self.location);
        FieldSet::of(paths.filter_map(|path| path.first()).map(String::as_str))
    }

    fn reads(&self) -> FieldSet {
        // The stage also reads the top-level fields that it writes, because setting a nested field
        // must preserve its siblings.
        self.writes()
    }
}

impl Stage for Running {
    fn push<'a>(&'a mut self, row: PipelineRow<'a>) -> Result<StageStep<'a>> {
        let Running { output_fields, with_distance, with_location } = self;
        let mut doc = row.doc;
        if let Some(path) = &output_fields.distance
            && let Some(RawValue::Double(distance)) = row.meta.get(DISTANCE)
        {
            let bytes = (distance * output_fields.multiplier).to_le_bytes();
            doc = set(with_distance, doc, path, Some((0x01, &bytes[..])));
        }
        if let Some(path) = &output_fields.location
            && let Some(location) = row.meta.find(NEAREST_POINT)
        {
            doc = set(with_location, doc, path, Some((location.tag(), location.value_bytes())));
        }
        Ok(StageStep::Row(row.with(doc)))
    }

    fn input_needed(&self, wanted: u64) -> u64 {
        wanted
    }
}

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let (RawValue::Document(options) | RawValue::Array(options)) = spec else {
        return Err(CommandError::location(10065, "$geoNear needs an object with options"));
    };
    let options = GeoNearOptions::read(options, constants)?;
    let near = options.condition(wrapped(name, spec).as_raw(), constants)?;
    let filter = Filter::nearest(options.query, near, constants)?;
    constants.metadata.add(MetadataKind::Distance);
    constants.metadata.add(MetadataKind::FilterMetadata);
    Ok(vec![
        StageSpec::new(
            "$match",
            RawValue::Document(options.query),
            StageKind::Match(filter.into()),
        ),
        by_distance(None, constants),
        StageSpec::new(name, spec, StageKind::other(options.output_fields)),
    ])
}

/// Returns the stage that sorts by distance, keeping at most `limit` documents.
pub(super) fn by_distance(limit: Option<u64>, constants: &Constants) -> StageSpec {
    let spec = DocBuf::from(&quire_bson::doc! { "distance": { "$meta": DISTANCE } });
    let pattern = SortPattern::by_distance(&constants.order);
    let kind = StageKind::Sort(SortSpec::new(pattern, limit, constants));
    StageSpec::new("$sort", RawValue::Document(spec.as_raw()), kind)
}

fn wrapped(name: &str, spec: RawValue<'_>) -> DocBuf {
    let mut builder = DocBuilder::new();
    builder.append(name, spec);
    builder.finish()
}

impl<'a> GeoNearOptions<'a> {
    fn read(options: RawDoc<'a>, constants: &Arc<Constants>) -> Result<GeoNearOptions<'a>> {
        if let Some((_, code, message)) =
            LEGACY_OPTIONS.iter().find(|it| options.get(it.0).is_some())
        {
            return Err(CommandError::location(*code, *message));
        }
        let near = options.get("near").ok_or_else(|| {
            CommandError::location(5_860_400, "$geoNear requires a 'near' argument")
        })?;
        let output_fields = GeoNearOutputFields { distance: None, multiplier: 1.0, location: None };
        let mut read = GeoNearOptions {
            near,
            spherical: false,
            min_distance: 0.0,
            max_distance: f64::INFINITY,
            query: RawDoc::EMPTY,
            key: None,
            output_fields,
        };
        for option in options {
            let (name, value) = (option.key(), option.value());
            match name {
                "near" | "uniqueDocs" => {}
                "spherical" => read.spherical = is_true(Some(&value.to_bson())),
                "minDistance" => read.min_distance = distance(name, value, 7_555_701, constants)?,
                "maxDistance" => read.max_distance = distance(name, value, 7_555_702, constants)?,
                "distanceMultiplier" => read.output_fields.multiplier = multiplier(value)?,
                "distanceField" => {
                    read.output_fields.distance = Some(output_path(name, value, 16606)?)
                }
                "includeLocs" => {
                    read.output_fields.location = Some(output_path(name, value, 16607)?)
                }
                "key" => read.key = Some(key(value)?),
                "query" => {
                    read.query = value.as_document().ok_or_else(|| {
                        CommandError::type_mismatch("$geoNear's 'query' must be an object")
                    })?;
                }
                _ => {
                    return Err(CommandError::bad_value(format!(
                        "Unknown argument to $geoNear: {name}"
                    )));
                }
            }
        }
        Ok(read)
    }

    /// Builds the proximity predicate. `near` may be an expression over variables, but cannot
    /// depend on the input document.
    fn condition(
        &self,
        output_fields: RawDoc<'_>,
        constants: &Arc<Constants>,
    ) -> Result<NearCondition> {
        let (on_sphere, distances) = (self.spherical, (self.min_distance, self.max_distance));
        let about = |point: Option<&Bson>| {
            let query = near_query(point, on_sphere, distances)?;
            Ok(NearCondition::new(self.key, query, output_fields))
        };
        let point = Expression::parse_in_pipeline(self.near, constants)?;
        if let Some(known) = point.as_constant() {
            return about(known.as_ref());
        }
        if constants.unbound.count() == 0 || *point.reads() != FieldSet::NONE {
            let message = "$geoNear requires a constant near argument";
            return Err(CommandError::location(5_860_402, message));
        }
        let (min_distance, max_distance) = distances;
        let anywhere = about(Some(&bson!([0, 0])))?;
        Ok(anywhere.with_deferred_point(PointInVariables {
            point,
            on_sphere,
            min: min_distance,
            max: max_distance,
        }))
    }
}

/// Returns the value of a constant expression, or `None` if it is not constant.
fn constant(value: RawValue<'_>, constants: &Arc<Constants>) -> Result<Option<Option<Bson>>> {
    Ok(Expression::parse_in_pipeline(value, constants)?.as_constant().cloned())
}

fn distance(name: &str, value: RawValue<'_>, code: i32, constants: &Arc<Constants>) -> Result<f64> {
    let given = constant(value, constants)?.ok_or_else(|| {
        CommandError::location(code, format!("$geoNear requires a constant {name}"))
    })?;
    let number = given.as_ref().and_then(Number::from_bson).map(Number::to_f64);
    let number =
        number.ok_or_else(|| CommandError::type_mismatch(format!("{name} must be a number")))?;
    match number >= 0.0 {
        true => Ok(number),
        false => Err(CommandError::bad_value(format!("{name} must be non-negative"))),
    }
}

fn multiplier(value: RawValue<'_>) -> Result<f64> {
    let number = Number::from_raw(value).map(Number::to_f64);
    let number =
        number.ok_or_else(|| CommandError::type_mismatch("distanceMultiplier must be a number"))?;
    match number >= 0.0 {
        true => Ok(number),
        false => Err(CommandError::bad_value("distanceMultiplier must be non-negative")),
    }
}

/// Parses the path of an output field. `code` is the error code for a non-string value.
fn output_path(name: &str, value: RawValue<'_>, code: i32) -> Result<Vec<String>> {
    let path = value.as_str().ok_or_else(|| {
        CommandError::location(code, format!("$geoNear requires '{name}' to be a string"))
    })?;
    let path: Vec<String> = field_path::components(path)?.map(str::to_owned).collect();
    match path.len() > PATH_DEPTH_MAX {
        true => Err(CommandError::location(5_984_700, format!("{name} is nested too deep"))),
        false => Ok(path),
    }
}

fn key(value: RawValue<'_>) -> Result<&str> {
    let path = value.as_str().ok_or_else(|| {
        let given = value.type_name();
        CommandError::type_mismatch(format!("$geoNear's 'key' must be a string, not {given}"))
    })?;
    if path.is_empty() {
        return Err(CommandError::bad_value("$geoNear's 'key' cannot be the empty string"));
    }
    match field_path::components(path)?.count() > PATH_DEPTH_MAX {
        true => Err(CommandError::location(5_729_100, "$geoNear's 'key' is nested too deep")),
        false => Ok(path),
    }
}
