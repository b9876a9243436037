//! Conversions to strings, ObjectIds, dates and binary data.

use super::options::ConvertOptions;
use super::{
    NO_ON_ERROR, binary, failure, json_writer, number, packed, subtype, unsupported, vector,
};
use crate::expression::date::{Zone, iso_string, parse_date, point_in_time};
use crate::expression::evaluated::Evaluated;
use crate::expression::value::{shortest_text, show};
use quire_bson::{Bson, DateTime, Number, ObjectId, RawValue};
use quire_errors::Result;

pub(super) fn to_text(value: Bson, options: ConvertOptions) -> Result<String> {
    if let Some(base) = options.base
        && let Some(number) = Number::from_bson(&value)
    {
        return number::write_in(base, number);
    }
    Ok(match value {
        Bson::String(text) => text,
        Bson::Boolean(flag) => flag.to_string(),
        Bson::Int32(n) => n.to_string(),
        Bson::Int64(n) => n.to_string(),
        Bson::Double(x) if x.is_infinite() => {
            if x > 0.0 { "Infinity" } else { "-Infinity" }.to_owned()
        }
        Bson::Double(x) => shortest_text(x),
        Bson::Decimal128(decimal) => decimal.to_string(),
        Bson::ObjectId(id) => id.to_hex(),
        Bson::DateTime(when) => iso_string(when),
        Bson::Binary(ref data) => binary::to_text(data, options.format)?,
        other if options.has_structures() => return text_of_other(other),
        other => return Err(unsupported(&other, "string")),
    })
}

/// Converts documents and arrays to JSON, and the remaining types to their display form.
fn text_of_other(value: Bson) -> Result<String> {
    Ok(match value {
        Bson::Document(_) | Bson::Array(_) => json_writer::write(&value)?,
        Bson::JavaScriptCode(text) | Bson::Symbol(text) => text,
        Bson::Timestamp(at) => format!("Timestamp({}, {})", at.time, at.increment),
        Bson::DbPointer(_) => Evaluated::Owned(value).with_raw(|pointer| match pointer {
            RawValue::DbPointer { namespace, id } => format!("DBRef(\"{namespace}\", {id})"),
            _ => String::new(),
        }),
        other => show(Some(&other)),
    })
}

pub(super) fn to_object_id(value: Bson) -> Result<Bson> {
    match value {
        Bson::ObjectId(_) => Ok(value),
        Bson::String(text) => ObjectId::parse_str(&text).map(Bson::ObjectId).map_err(|_| {
            let why = if text.len() == 24 {
                "Invalid character found in hex string".to_owned()
            } else {
                format!(
                    "Invalid string length for parsing to OID, expected 24 but found {}",
                    text.len()
                )
            };
            failure(format!("Failed to parse objectId '{text}' {NO_ON_ERROR}: {why}"))
        }),
        other => Err(unsupported(&other, "objectId")),
    }
}

pub(super) fn to_binary(value: Bson, subtype: &Bson, options: ConvertOptions) -> Result<Bson> {
    if let Bson::String(text) = &value {
        return binary::from_text(text, subtype::read(subtype)?, options.format);
    }
    match value {
        Bson::Binary(ref data) => {
            if data.subtype == subtype::read(subtype)? {
                return Ok(value);
            }
            Err(failure("Conversions between different BinData subtypes are not supported"))
        }
        Bson::Array(items) if options.has_structures() => {
            // Like MongoDB, always convert an array to the BinData vector subtype, because no other
            // subtype records the element type. The requested subtype is validated but not used.
            subtype::read(subtype)?;
            vector::from_array(&items, options.byte_order)
        }
        Bson::Int32(_) | Bson::Int64(_) | Bson::Double(_) if options.has_packed_numbers() => {
            packed::from_number(&value, subtype::read(subtype)?, options.byte_order)
        }
        other => Err(unsupported(&other, "binData")),
    }
}

pub(super) fn to_date(value: &Bson) -> Result<Bson> {
    let millis = match value {
        Bson::String(text) => parse_date(text, &Zone::UTC).map_err(failure)?,
        Bson::Int64(n) => *n,
        Bson::Double(_) | Bson::Decimal128(_) => {
            let number = Number::from_bson(value).unwrap_or(Number::Int32(0));
            number.to_i64_truncating().ok_or_else(|| {
                failure(format!(
                    "Conversion would overflow target type {NO_ON_ERROR}: {}",
                    crate::expression::show(Some(value))
                ))
            })?
        }
        other => point_in_time(other).ok_or_else(|| unsupported(other, "date"))?,
    };
    Ok(Bson::DateTime(DateTime::from_millis(millis)))
}
