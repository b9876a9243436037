//! Type conversion and inspection: `$convert`, shorthands such as `$toInt`, `$type` and
//! `$isNumber`.

mod binary;
mod how;
mod json_reader;
mod json_writer;
mod number;
mod operator;
mod other;
mod packed;
mod structure;
mod subtype;
mod target;
mod vector;

pub(super) use binary::{uuid_bytes, uuid_text};
pub(super) use operator::{SINCE_8_3, TABLE};

use super::value::type_name;
use how::How;
use quire_bson::Bson;
use quire_errors::{Code, CommandError, Result};
use target::ConversionTarget;

/// Returns a `ConversionFailure`, the only kind of error that `onError` catches.
fn failure(message: impl AsRef<str>) -> CommandError {
    CommandError::new(Code::ConversionFailure, message.as_ref())
}

const NO_ON_ERROR: &str = "in $convert with no onError value";

fn unsupported(value: &Bson, target: &str) -> CommandError {
    failure(format!(
        "Unsupported conversion from {} to {target} {NO_ON_ERROR}",
        type_name(Some(value))
    ))
}

/// Converts a non-null value to the target type.
fn convert(value: Bson, target: &ConversionTarget, how: How) -> Result<Bson> {
    Ok(match target {
        ConversionTarget::Double => Bson::Double(number::to_double(&value, how)?),
        ConversionTarget::Int => number::to_int(&value, how)?,
        ConversionTarget::Long => number::to_long(&value, how)?,
        ConversionTarget::Decimal => number::to_decimal(&value, how)?,
        ConversionTarget::Bool => Bson::Boolean(super::is_true(Some(&value))),
        ConversionTarget::Text => Bson::String(other::to_text(value, how)?),
        ConversionTarget::ObjectId => other::to_object_id(value)?,
        ConversionTarget::Date => other::to_date(&value)?,
        ConversionTarget::Binary(subtype) => other::to_binary(value, subtype, how)?,
        ConversionTarget::Array if how.has_structures() => structure::to_array(&value, how)?,
        ConversionTarget::Object if how.has_structures() => structure::to_object(&value)?,
        ConversionTarget::Array => return Err(unsupported(&value, "array")),
        ConversionTarget::Object => return Err(unsupported(&value, "object")),
        ConversionTarget::Unsupported(name) => return Err(unsupported(&value, name)),
    })
}
