//! Conversions to arrays and objects.

use super::options::ConvertOptions;
use super::{failure, json_reader, unsupported, vector};
use quire_bson::Bson;
use quire_errors::Result;

pub(super) fn to_array(value: &Bson, options: ConvertOptions) -> Result<Bson> {
    match value {
        Bson::String(text) => match json_reader::read(text)? {
            array @ Bson::Array(_) => Ok(array),
            _ => Err(wrong_kind("array")),
        },
        Bson::Binary(data) => vector::to_array(data, options.byte_order).map(Bson::Array),
        other => Err(unsupported(other, "array")),
    }
}

pub(super) fn to_object(value: &Bson) -> Result<Bson> {
    match value {
        Bson::String(text) => match json_reader::read(text)? {
            object @ Bson::Document(_) => Ok(object),
            _ => Err(wrong_kind("object")),
        },
        other => Err(unsupported(other, "object")),
    }
}

fn wrong_kind(expected: &str) -> quire_errors::CommandError {
    failure(format!("Input doesn't represent a valid JSON {expected}"))
}
