//! Type conversion and inspection: `$convert`, shorthands such as `$toInt`, `$type` and
//! `$isNumber`.

mod binary;
mod json_reader;
mod json_writer;
mod number;
mod operator;
mod options;
mod other;
mod packed;
mod structure;
mod subtype;
mod target;
mod vector;

pub(super) use binary::{uuid_bytes, uuid_text};
pub(super) use operator::{SINCE_8_3, TABLE};

use super::value::type_name;
use options::ConvertOptions;
use quire_bson::Bson;
use quire_errors::{Code, CommandError, Result};
use target::ConversionTarget;

/// Returns a `ConversionFailure`, the only kind of error that the `onError` option of `$convert`
/// catches.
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

fn convert(value: Bson, target: &ConversionTarget, options: ConvertOptions) -> Result<Bson> {
    Ok(match target {
        ConversionTarget::Double => Bson::Double(number::to_double(&value, options)?),
        ConversionTarget::Int => number::to_int(&value, options)?,
        ConversionTarget::Long => number::to_long(&value, options)?,
        ConversionTarget::Decimal => number::to_decimal(&value, options)?,
        ConversionTarget::Bool => Bson::Boolean(super::is_true(Some(&value))),
        ConversionTarget::Text => Bson::String(other::to_text(value, options)?),
        ConversionTarget::ObjectId => other::to_object_id(value)?,
        ConversionTarget::Date => other::to_date(&value)?,
        ConversionTarget::Binary(subtype) => other::to_binary(value, subtype, options)?,
        ConversionTarget::Array if options.has_structures() => {
            structure::to_array(&value, options)?
        }
        ConversionTarget::Object if options.has_structures() => structure::to_object(&value)?,
        ConversionTarget::Array => return Err(unsupported(&value, "array")),
        ConversionTarget::Object => return Err(unsupported(&value, "object")),
        ConversionTarget::Unsupported(name) => return Err(unsupported(&value, name)),
    })
}
