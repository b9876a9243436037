//! The `$fill` stage, which populates null or missing fields.
//!
//! It desugars to a `$setWindowFields` for the `locf` and `linear` methods, followed by an
//! `$addFields` for constant values.

use super::stage::StageSpec;
use super::{add_fields, set_window_fields};
use crate::Constants;
use crate::document::field_path;
use crate::expression::Expression;
use crate::pipeline::parse::stage_options;
use crate::sort::SortPattern;
use quire_bson::{DocBuilder, FieldReader, RawDoc, RawElement, RawValue, fields};
use quire_errors::{CommandError, Result};
use std::sync::Arc;

pub(super) fn parse(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let mut options = stage_options(name, spec)?;
    let partition_by = options.optional_value("partitionBy");
    let partition_fields = options.optional_array("partitionByFields")?;
    let sort = options.optional_doc("sortBy")?;
    let output = options.optional_doc("output")?;
    options.finish()?;
    let output = output.ok_or_else(|| fields::missing(&format!("{name}.output")))?;
    if output.is_empty() {
        return Err(CommandError::location(
            6_050_203,
            "The output field in '$fill' must contain an object with at least one element",
        ));
    }
    let (functions, values) = read_output(name, output)?;
    let mut windows = DocBuilder::new();
    append_partition(&mut windows, partition_by, partition_fields)?;
    if let Some(sort) = sort {
        windows.append_doc("sortBy", sort);
    }
    let mut stages = Vec::new();
    if functions.is_empty() {
        check_unused(partition_by, sort, constants)?;
    } else {
        let functions = functions.finish();
        windows.append_doc("output", functions.as_raw());
        let windows = windows.finish();
        let windows = RawValue::Document(windows.as_raw());
        stages.extend(set_window_fields::parse("$setWindowFields", windows, constants)?);
    }
    if !values.is_empty() {
        let values = values.finish();
        let values = RawValue::Document(values.as_raw());
        stages.extend(add_fields::parse("$addFields", values, constants)?);
    }
    Ok(stages)
}

/// Validates the partition and sort options, even though they have no effect when only `value`
/// fills are used.
fn check_unused(
    partition_by: Option<RawValue<'_>>,
    sort: Option<RawDoc<'_>>,
    constants: &Arc<Constants>,
) -> Result<()> {
    if let Some(sort) = sort {
        SortPattern::parse(sort, &constants.order)?;
    }
    match partition_by {
        Some(RawValue::String(path)) if !path.starts_with('$') => {
            Err(CommandError::location(16873, format!("FieldPath '{path}' doesn't start with $")))
        }
        Some(expression) => Expression::parse_in_pipeline(expression, constants).map(drop),
        None => Ok(()),
    }
}

/// Splits `output` into window functions (for `method`) and `$ifNull` expressions (for `value`).
fn read_output(name: &'static str, output: RawDoc<'_>) -> Result<(DocBuilder, DocBuilder)> {
    let (mut functions, mut values) = (DocBuilder::new(), DocBuilder::new());
    for field in output {
        let (path, reference) = (field.key(), format!("${}", field.key()));
        let (method, value) = read_fill_spec(name, field)?;
        let function = match (method, value) {
            (Some(_), Some(_)) => {
                return Err(CommandError::location(
                    6_050_201,
                    "Each fill output specification must have exactly one of 'method' or 'value' \
                     fields, not both",
                ));
            }
            (Some("locf"), None) => "$locf",
            (Some("linear"), None) => "$linearFill",
            (Some(_), None) => {
                let text = "Method must be either locf or linear";
                return Err(CommandError::location(6_050_202, text));
            }
            (None, Some(value)) => {
                values.append_with(path, |filled| {
                    filled.append_array("$ifNull", |operands| {
                        operands.push(RawValue::String(&reference)).push(value);
                    });
                });
                continue;
            }
            // MongoDB accepts an output field with neither `method` nor `value`, and does not fill
            // it.
            (None, None) => continue,
        };
        functions.append_with(path, |filled| {
            filled.append_str(function, &reference);
        });
    }
    Ok((functions, values))
}

/// Parses `{method: …}` or `{value: …}`. A null `value` counts as present.
fn read_fill_spec<'a>(
    name: &'static str,
    field: RawElement<'a>,
) -> Result<(Option<&'a str>, Option<RawValue<'a>>)> {
    let RawValue::Document(filling) = field.value() else {
        return Err(not_one_field());
    };
    let mut options = FieldReader::without_duplicate_check(name, filling);
    let method = options.optional_str("method")?;
    options.optional_value("value");
    options.finish()?;
    Ok((method, filling.get("value")))
}

fn not_one_field() -> CommandError {
    CommandError::location(
        6_050_200,
        "Each fill output specification must be an object with exactly one field",
    )
}

fn append_partition(
    windows: &mut DocBuilder,
    expression: Option<RawValue<'_>>,
    fields: Option<RawDoc<'_>>,
) -> Result<()> {
    let wrong_type = |field: &str, found: RawValue<'_>, expected: &str| {
        Err(fields::wrong_type(&format!("$fill.{field}"), found, expected))
    };
    match (expression, fields) {
        (Some(_), Some(_)) => Err(CommandError::location(
            6_050_204,
            "$fill takes 'partitionBy' or 'partitionByFields', and not both",
        )),
        (Some(expression @ (RawValue::String(_) | RawValue::Document(_))), None) => {
            windows.append("partitionBy", expression);
            Ok(())
        }
        (Some(other), None) => wrong_type("partitionBy", other, "[string, object]"),
        (None, None) => Ok(()),
        (None, Some(fields)) => {
            // Build the partition key as an object with numbered field names, because names in an
            // object expression cannot contain dots.
            let mut partition = DocBuilder::new();
            for field in fields {
                let Some(path) = field.value().as_str() else {
                    return wrong_type("partitionByFields", field.value(), "string");
                };
                field_path::components(path)?;
                partition.append_str(&format!("field{}", field.key()), &format!("${path}"));
            }
            windows.append_doc("partitionBy", partition.finish().as_raw());
            Ok(())
        }
    }
}
