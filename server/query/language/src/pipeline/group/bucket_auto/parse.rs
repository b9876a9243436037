//! Parsing of the `$bucketAuto` stage.

use super::granularity::Granularity;
use super::{BucketAuto, Spec};
use crate::Constants;
use crate::document::render;
use crate::expression::{Expression, show};
use crate::pipeline::group::parse::{is_path_or_operator, output_fields};
use crate::pipeline::stage::{StageKind, StageSpec, reject};
use quire_bson::{Bson, Number, RawDoc, RawValue};
use quire_errors::Result;
use std::sync::Arc;

pub(in crate::pipeline) fn parse_bucket_auto(
    name: &'static str,
    spec: RawValue<'_>,
    constants: &Arc<Constants>,
) -> Result<Vec<StageSpec>> {
    let RawValue::Document(options) = spec else {
        return reject(
            40240,
            format!(
                "The argument to $bucketAuto must be an object, but found type: {}",
                spec.type_name()
            ),
        );
    };
    let (mut by, mut buckets, mut output, mut granularity) = (None, None, None, None);
    for option in options {
        let value = option.value();
        match option.key() {
            "groupBy" => by = Some(read_by(value, constants)?),
            "buckets" => buckets = Some(read_buckets(value)?),
            "output" => output = Some(read_output(value)?),
            "granularity" => granularity = Some(read_granularity(value)?),
            unknown => {
                return reject(40245, format!("Unrecognized option to $bucketAuto: {unknown}"));
            }
        }
    }
    let (Some(by), Some(buckets)) = (by, buckets) else {
        return reject(40246, "$bucketAuto requires 'groupBy' and 'buckets' to be specified");
    };
    let fields = output_fields(output.filter(|output| !output.is_empty()), constants)?;
    if fields.iter().any(|(_, field)| field.depends_on_group_key()) {
        return reject(4_544_714, "Can't refer to the group key in $bucketAuto");
    }
    let (order, workspace) = (constants.order.clone(), constants.workspace.clone());
    let buckets = Spec { by, buckets, granularity, fields, order, workspace };
    Ok(vec![StageSpec::new(name, spec, StageKind::other(BucketAuto(Arc::new(buckets))))])
}

fn read_by(by: RawValue<'_>, constants: &Arc<Constants>) -> Result<Expression> {
    if is_path_or_operator(by) {
        return Expression::parse_in_pipeline(by, constants);
    }
    reject(
        40239,
        format!(
            "The $bucketAuto 'groupBy' field must be defined as a $-prefixed path or an expression \
             object, but found: {}",
            render::value(by)
        ),
    )
}

fn read_buckets(buckets: RawValue<'_>) -> Result<u32> {
    let Some(number) = Number::from_raw(buckets) else {
        return reject(
            40241,
            format!(
                "The $bucketAuto 'buckets' field must be a numeric value, but found type: {}",
                buckets.type_name()
            ),
        );
    };
    let Some(whole) = number.to_exact_i32() else {
        return reject(
            40242,
            format!(
                "The $bucketAuto 'buckets' field must be representable as a 32-bit integer, but found \
                 {}",
                show(Some(&Bson::Double(number.to_f64())))
            ),
        );
    };
    match u32::try_from(whole) {
        Ok(buckets @ 1..) => Ok(buckets),
        _ => reject(
            40243,
            format!("The $bucketAuto 'buckets' field must be greater than 0, but found: {whole}"),
        ),
    }
}

fn read_output(output: RawValue<'_>) -> Result<RawDoc<'_>> {
    match output {
        RawValue::Document(fields) => Ok(fields),
        _ => reject(
            40244,
            format!(
                "The $bucketAuto 'output' field must be an object, but found type: {}",
                output.type_name()
            ),
        ),
    }
}

fn read_granularity(name: RawValue<'_>) -> Result<Granularity> {
    match name {
        RawValue::String(name) => Granularity::named(name),
        _ => reject(
            40261,
            format!(
                "The $bucketAuto 'granularity' field must be a string, but found type: {}",
                name.type_name()
            ),
        ),
    }
}
