//! The `$bucket` stage, which desugars to a `$group` by value range and a `$sort` by lower
//! boundary.

use super::ranges::ValueRanges;
use super::{GroupKey, parse};
use crate::Constants;
use crate::document::render;
use crate::expression::{Expression, show, type_name};
use crate::pipeline::sort;
use crate::pipeline::stage::{StageSpec, reject};
use quire_bson::{Bson, DocBuf, DocBuilder, RawDoc, RawValue, canonical_type_of_tag};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::sync::Arc;

pub(in crate::pipeline) fn parse_bucket(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(options) = spec else {
        return reject(
            40201,
            format!(
                "Argument to $bucket stage must be an object, but found type: {}.",
                spec.type_name()
            ),
        );
    };
    let (mut by, mut boundaries, mut default, mut output) = (None, None, None, None);
    for option in options {
        let value = option.value();
        match option.key() {
            "groupBy" => by = Some(check_by(value)?),
            "boundaries" => boundaries = Some(read_boundaries(value, constants)?),
            "default" => default = read_default(value, constants)?,
            "output" => output = Some(read_output(value)?),
            unknown => return reject(40197, format!("Unrecognized option to $bucket: {unknown}.")),
        }
    }
    let (Some(by), Some(boundaries)) = (by, boundaries) else {
        return reject(40198, "$bucket requires 'groupBy' and 'boundaries' to be specified.");
    };
    if let Some(default) = &default {
        check_default(default, &boundaries, &constants.order)?;
    }
    let fields = parse::output_fields(output, constants)?;
    let ranges = ValueRanges {
        by: Expression::parse_in_pipeline(by, constants)?,
        boundaries: boundaries.iter().map(DocBuf::of_value).collect(),
        default: default.as_ref().map(DocBuf::of_value),
        order: constants.order.clone(),
    };
    let mut order = DocBuilder::new();
    order.append_i32("_id", 1);
    let order = order.finish();
    let mut stages = vec![parse::stage(name, spec, GroupKey::Range(ranges), fields, constants)];
    stages.extend(sort::parse("$sort", RawValue::Document(order.as_raw()), constants)?);
    Ok(stages)
}

fn check_by(by: RawValue<'_>) -> Result<RawValue<'_>> {
    if parse::is_path_or_operator(by) {
        return Ok(by);
    }
    reject(
        40202,
        format!(
            "The $bucket 'groupBy' field must be defined as a $-prefixed path or an expression, but \
             found: {}.",
            render::value(by)
        ),
    )
}

/// Returns the value of a constant expression, or `None` if it is not constant. Missing becomes
/// undefined, which sorts below null.
fn constant(value: RawValue<'_>, constants: &Arc<Constants>) -> Result<Option<Bson>> {
    let expression = Expression::parse(value, constants)?;
    Ok(expression.as_constant().map(|value| value.clone().unwrap_or(Bson::Undefined)))
}

fn read_boundaries(boundaries: RawValue<'_>, constants: &Arc<Constants>) -> Result<Vec<Bson>> {
    let RawValue::Array(items) = boundaries else {
        return reject(
            40200,
            format!(
                "The $bucket 'boundaries' field must be an array, but found type: {}.",
                boundaries.type_name()
            ),
        );
    };
    let read = items.iter().map(|item| match constant(item.value(), constants)? {
        Some(value) => Ok(value),
        None => reject(
            40191,
            format!(
                "The $bucket 'boundaries' field must be an array of constant values, but found \
                 value: {}.",
                render::value(item.value())
            ),
        ),
    });
    let boundaries: Vec<Bson> = read.collect::<Result<_>>()?;
    if boundaries.len() < 2 {
        return reject(
            40192,
            format!(
                "The $bucket 'boundaries' field must have at least 2 values, but found {} value(s).",
                boundaries.len()
            ),
        );
    }
    for (at, pair) in boundaries.windows(2).enumerate() {
        if let [lower, upper] = pair {
            check_ascending(at, lower, upper, &constants.order)?;
        }
    }
    Ok(boundaries)
}

fn check_ascending(at: usize, lower: &Bson, upper: &Bson, order: &ValueOrder) -> Result<()> {
    if canonical_type(lower) != canonical_type(upper) {
        return reject(
            40193,
            format!(
                "The 'boundaries' of $bucket must all have the same type. Found \
                 conflicting types {} and {}.",
                type_name(Some(lower)),
                type_name(Some(upper))
            ),
        );
    }
    if order.compare_bson(lower, upper).is_lt() {
        return Ok(());
    }
    reject(
        40194,
        format!(
            "The 'boundaries' option to $bucket must be sorted, but elements {at} and {} are not in \
             ascending order ({} is not less than {}).",
            at + 1,
            show(Some(lower)),
            show(Some(upper))
        ),
    )
}

fn canonical_type(value: &Bson) -> u8 {
    canonical_type_of_tag(value.element_type() as u8)
}

fn read_default(default: RawValue<'_>, constants: &Arc<Constants>) -> Result<Option<Bson>> {
    match constant(default, constants)? {
        Some(Bson::Undefined) => Ok(None),
        Some(value) => Ok(Some(value)),
        None => reject(
            40195,
            format!(
                "The $bucket 'default' field must be a constant expression, but found: {}.",
                render::value(default)
            ),
        ),
    }
}

/// Rejects a `default` that falls within the boundaries.
fn check_default(default: &Bson, boundaries: &[Bson], order: &ValueOrder) -> Result<()> {
    let (Some(first), Some(last)) = (boundaries.first(), boundaries.last()) else { return Ok(()) };
    let is_outside = canonical_type(default) != canonical_type(first)
        || order.compare_bson(default, first).is_lt()
        || order.compare_bson(default, last).is_ge();
    if is_outside {
        return Ok(());
    }
    reject(
        40199,
        "The $bucket 'default' field must be less than the lowest boundary or greater than or equal to \
         the highest boundary.",
    )
}

fn read_output(output: RawValue<'_>) -> Result<RawDoc<'_>> {
    match output {
        RawValue::Document(fields) => Ok(fields),
        _ => reject(
            40196,
            format!(
                "The $bucket 'output' field must be an object, but found type: {}.",
                output.type_name()
            ),
        ),
    }
}
