//! The `range` option of `$densify`: bounds, step and time unit.

use crate::expression::TimeUnit;
use crate::pipeline::axis_point::AxisPoint;
use crate::pipeline::stage::reject;
use quire_bson::{FieldReader, Number, RawDoc, RawValue, fields};
use quire_errors::Result;

#[derive(Clone, Copy, Debug)]
pub(super) struct DenseRange {
    step: Number,
    unit: Option<TimeUnit>,
    pub(super) bounds: DenseBounds,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum DenseBounds {
    /// The range runs from the minimum to the maximum value across all documents.
    Full,
    /// From the minimum to the maximum value of each partition.
    Partition,
    /// Explicit bounds: lower inclusive, upper exclusive.
    Between(AxisPoint, AxisPoint),
}

const NAME: &str = "$densify.range";

const MIXED_BOUNDS: &str = "A bounding array must contain either both dates or both numeric types";

impl DenseRange {
    pub(super) fn parse(range: RawDoc<'_>) -> Result<DenseRange> {
        let mut options = FieldReader::without_duplicate_check(NAME, range);
        let step = options
            .optional_value("step")
            .ok_or_else(|| fields::missing(&format!("{NAME}.step")))?;
        let bounds = options
            .optional_value("bounds")
            .ok_or_else(|| fields::missing(&format!("{NAME}.bounds")))?;
        let unit = options.optional_str("unit")?;
        options.finish()?;
        let number = Number::from_raw(step).filter(|step| step.compare(Number::Int32(0)).is_gt());
        let Some(number) = number else {
            return reject(
                5_733_401,
                "The step parameter in a range statement must be a strictly positive numeric value",
            );
        };
        if unit.is_some() && number.to_exact_i64().is_none() {
            return reject(
                6_586_400,
                "The step parameter in a range statement must be a whole number when densifying a \
                 date range",
            );
        }
        let unit = unit.map(TimeUnit::named).transpose()?;
        Ok(DenseRange { step: number, unit, bounds: read_bounds(bounds, step, unit.is_some())? })
    }

    pub(super) fn next(&self, at: AxisPoint) -> Result<AxisPoint> {
        Ok(match (at, self.unit) {
            (AxisPoint::Date(at), Some(unit)) => {
                AxisPoint::Date(unit.shift(at, self.step.to_i64_clamped())?)
            }
            (AxisPoint::Number(at), _) => AxisPoint::Number(at + self.step),
            _ => at,
        })
    }

    /// Rejects a value whose type does not match the step (numeric, or date with a unit).
    pub(super) fn check(&self, at: AxisPoint) -> Result<()> {
        match (at, self.unit) {
            (AxisPoint::Number(_), None) | (AxisPoint::Date(_), Some(_)) => Ok(()),
            (AxisPoint::Other(_), _) => {
                reject(5_733_201, "Densify field type must be numeric or a date")
            }
            (AxisPoint::Number(_), Some(_)) => reject(
                6_053_600,
                "Encountered numeric densify value in collection when step has a date unit.",
            ),
            (AxisPoint::Date(_), None) => reject(
                6_053_600,
                "Encountered date densify value in collection when step does not have a date unit.",
            ),
        }
    }
}

fn read_bounds(bounds: RawValue<'_>, step: RawValue<'_>, has_unit: bool) -> Result<DenseBounds> {
    let ends = match bounds {
        RawValue::String("full") => return Ok(DenseBounds::Full),
        RawValue::String("partition") => return Ok(DenseBounds::Partition),
        RawValue::String(_) => {
            return reject(5_946_802, "Bounds string must either be 'full' or 'partition'");
        }
        RawValue::Array(ends) => ends,
        _ => {
            return reject(
                5_733_404,
                "The bounds in a range statement must be the string 'full', 'partition', or an \
                 ascending array of two numbers or two dates",
            );
        }
    };
    let (Some(from), Some(to), 2) = (ends.nth(0), ends.nth(1), ends.count()) else {
        return reject(
            5_733_403,
            "A bounding array in a range statement must have exactly two elements",
        );
    };
    let (from, to) = (from.value(), to.value());
    if quire_bson::compare(from, to).is_gt() {
        return reject(
            5_733_402,
            "A bounding array must be an ascending array of either two dates or two numbers",
        );
    }
    let points = [from, to].map(|end| AxisPoint::of(Some(&end.to_bson())));
    match points {
        [AxisPoint::Number(_), _] if has_unit => {
            reject(5_733_409, "Numeric bounds may not have unit parameter")
        }
        [lower @ AxisPoint::Number(_), upper @ AxisPoint::Number(_)] => {
            if from.tag() != to.tag() || from.tag() != step.tag() {
                let text = "Upper bound, lower bound, and step must all have the same type";
                return reject(5_876_900, text);
            }
            Ok(DenseBounds::Between(lower, upper))
        }
        [AxisPoint::Number(_), _] => reject(5_733_406, MIXED_BOUNDS),
        [lower @ AxisPoint::Date(_), upper @ AxisPoint::Date(_)] if has_unit => {
            Ok(DenseBounds::Between(lower, upper))
        }
        [AxisPoint::Date(_), AxisPoint::Date(_)] => {
            reject(5_733_410, "A bounding array of dates must specify a unit")
        }
        [AxisPoint::Date(_), _] => reject(5_733_405, MIXED_BOUNDS),
        [AxisPoint::Other(_), _] => reject(5_946_800, "Explicit bounds must be numeric or dates"),
    }
}
