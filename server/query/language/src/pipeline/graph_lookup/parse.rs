//! Parsing of the `$graphLookup` stage.

use super::graph::Edges;
use super::{GraphLookup, Spec};
use crate::Constants;
use crate::document::field_set::FieldSet;
use crate::document::path::FieldPath;
use crate::document::{field_path, render};
use crate::expression::Expression;
use crate::pipeline::stage::{StageKind, StageSpec, reject};
use crate::pipeline::sub_pipeline::{self, SubPipeline};
use quire_bson::{ArrayBuilder, Number, RawDoc, RawValue};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

#[derive(Default)]
struct GraphLookupOptions<'a> {
    into: Option<&'a str>,
    start: Option<RawValue<'a>>,
    connect_from: Option<&'a str>,
    connect_to: Option<&'a str>,
    depth_field: Option<&'a str>,
    max_depth: Option<i64>,
    restrict: Option<RawDoc<'a>>,
}

pub(in crate::pipeline) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(options) = spec else {
        return Err(CommandError::failed_to_parse(format!(
            "the $graphLookup stage specification must be an object, but found {}",
            spec.type_name()
        )));
    };
    let from = read_from(options)?;
    let parsed_options = GraphLookupOptions::read(options)?;
    let (Some(into), Some(start), Some(connect_from), Some(connect_to)) = (
        parsed_options.into,
        parsed_options.start,
        parsed_options.connect_from,
        parsed_options.connect_to,
    ) else {
        return reject(
            40105,
            "$graphLookup requires 'from', 'as', 'startWith', 'connectFromField', and \
             'connectToField' to be specified.",
        );
    };
    let SubPipeline { stages: restrict, constants: inner, .. } =
        read_restriction(name, parsed_options.restrict, constants)?;
    let lookup = Spec {
        from: from.to_owned(),
        into: field_path::names(into)?,
        start: Expression::parse_in_pipeline(start, constants)?,
        edges: Edges { from: path(connect_from)?, to: path(connect_to)? },
        depth_field: parsed_options.depth_field.map(field_path::names).transpose()?,
        max_depth: parsed_options.max_depth.unwrap_or(i64::MAX),
        restrict,
        constants: inner,
    };
    let lookup = GraphLookup { spec: Arc::new(lookup), found_fields: FieldSet::ALL };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(lookup))])
}

fn path(text: &str) -> Result<FieldPath> {
    field_path::check_field_path(text)?;
    Ok(FieldPath::new(text))
}

/// Parses `from`, which is validated before all other options.
fn read_from(options: RawDoc<'_>) -> Result<&str> {
    match options.get("from") {
        Some(RawValue::String("")) => {
            Err(CommandError::invalid_namespace("invalid $graphLookup namespace: "))
        }
        Some(RawValue::String(from)) => Ok(from),
        Some(other) => Err(CommandError::failed_to_parse(format!(
            "$graphLookup 'from' field must be a string, but found {}",
            other.type_name()
        ))),
        None => Err(CommandError::failed_to_parse(format!(
            "missing 'from' option to $graphLookup stage specification: {}",
            render::document(options)
        ))),
    }
}

impl<'a> GraphLookupOptions<'a> {
    fn read(options: RawDoc<'a>) -> Result<GraphLookupOptions<'a>> {
        let mut parsed_options = GraphLookupOptions::default();
        for option in options {
            let value = option.value();
            let text = match option.key() {
                "startWith" => {
                    parsed_options.start = Some(value);
                    continue;
                }
                "maxDepth" => {
                    parsed_options.max_depth = Some(read_depth(value)?);
                    continue;
                }
                "restrictSearchWithMatch" => {
                    parsed_options.restrict = Some(read_filter(value)?);
                    continue;
                }
                "from" => continue,
                "as" => &mut parsed_options.into,
                "connectFromField" => &mut parsed_options.connect_from,
                "connectToField" => &mut parsed_options.connect_to,
                "depthField" => &mut parsed_options.depth_field,
                unknown => {
                    return reject(40104, format!("Unknown argument to $graphLookup: {unknown}"));
                }
            };
            *text = Some(read_text(option.key(), value)?);
        }
        // An empty field name counts as an absent option, except for `depthField`, where it is an
        // invalid path.
        for name in [
            &mut parsed_options.into,
            &mut parsed_options.connect_from,
            &mut parsed_options.connect_to,
        ] {
            *name = name.filter(|name| !name.is_empty());
        }
        Ok(parsed_options)
    }
}

fn read_text<'a>(name: &str, value: RawValue<'a>) -> Result<&'a str> {
    match value {
        RawValue::String(text) => Ok(text),
        _ => reject(
            40103,
            format!("expected string as argument for {name}, found: {}", value.type_name()),
        ),
    }
}

fn read_depth(depth: RawValue<'_>) -> Result<i64> {
    let Some(number) = Number::from_raw(depth) else {
        return reject(
            40100,
            format!("maxDepth must be numeric, found type: {}", depth.type_name()),
        );
    };
    let whole = number.to_i64_clamped();
    if whole < 0 {
        return reject(40101, format!("maxDepth requires a nonnegative argument, found: {whole}"));
    }
    number.to_exact_i64().map_or_else(
        || reject(40102, format!("maxDepth could not be represented as a long long: {whole}")),
        Ok,
    )
}

fn read_filter(filter: RawValue<'_>) -> Result<RawDoc<'_>> {
    match filter {
        RawValue::Document(filter) => Ok(filter),
        _ => reject(
            40185,
            format!("restrictSearchWithMatch must be an object, found {}", filter.type_name()),
        ),
    }
}

/// Parses `restrictSearchWithMatch` into a pipeline on the foreign collection.
fn read_restriction(
    name: &str,
    filter: Option<RawDoc<'_>>,
    constants: &Arc<Constants>,
) -> Result<SubPipeline> {
    let mut stages = ArrayBuilder::detached();
    if let Some(filter) = filter {
        stages.push_with(|stage| {
            stage.append_doc("$match", filter);
        });
    }
    let parsed = sub_pipeline::parse(name, 40600, stages.finish().as_raw(), &[], constants);
    parsed.map_err(|error| match filter {
        None => error,
        Some(_) => {
            error.context("Failed to parse 'restrictSearchWithMatch' option to $graphLookup")
        }
    })
}
