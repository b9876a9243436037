//! The target type of `$convert`.

use super::super::numeric::exact_i64;
use super::super::value::{is_number, type_name};
use quire_bson::Bson;
use quire_errors::{CommandError, Result};

#[derive(Clone, Debug)]
pub(super) enum ConversionTarget {
    Double,
    Text,
    ObjectId,
    Bool,
    Date,
    Int,
    Long,
    Decimal,
    Array,
    Object,
    /// BinData, with the unvalidated subtype argument.
    Binary(Bson),
    /// A type that cannot be a conversion target, identified by name.
    Unsupported(&'static str),
}

const TYPES: &[(i64, &str, ConversionTarget)] = &[
    (-1, "minKey", ConversionTarget::Unsupported("minKey")),
    (1, "double", ConversionTarget::Double),
    (2, "string", ConversionTarget::Text),
    (3, "object", ConversionTarget::Object),
    (4, "array", ConversionTarget::Array),
    (5, "binData", ConversionTarget::Binary(Bson::Int32(0))),
    (6, "undefined", ConversionTarget::Unsupported("undefined")),
    (7, "objectId", ConversionTarget::ObjectId),
    (8, "bool", ConversionTarget::Bool),
    (9, "date", ConversionTarget::Date),
    (10, "null", ConversionTarget::Unsupported("null")),
    (11, "regex", ConversionTarget::Unsupported("regex")),
    (12, "dbPointer", ConversionTarget::Unsupported("dbPointer")),
    (13, "javascript", ConversionTarget::Unsupported("javascript")),
    (14, "symbol", ConversionTarget::Unsupported("symbol")),
    (15, "javascriptWithScope", ConversionTarget::Unsupported("javascriptWithScope")),
    (16, "int", ConversionTarget::Int),
    (17, "timestamp", ConversionTarget::Unsupported("timestamp")),
    (18, "long", ConversionTarget::Long),
    (19, "decimal", ConversionTarget::Decimal),
    (127, "maxKey", ConversionTarget::Unsupported("maxKey")),
];

impl ConversionTarget {
    /// Parses the `to` argument: a type name, a type number, or an object with `type` and
    /// `subtype`.
    pub(super) fn read(to: &Bson, _: &str) -> Result<ConversionTarget> {
        match to {
            Bson::String(name) => by_name(name),
            Bson::Document(doc) => {
                let unknown = doc.keys().find(|key| !matches!(key.as_str(), "type" | "subtype"));
                if let Some(unknown) = unknown {
                    return Err(CommandError::failed_to_parse(format!(
                        "$convert found an unknown argument in 'to': {unknown}"
                    )));
                }
                let Some(inner) = doc.get("type") else {
                    return Err(CommandError::failed_to_parse("Missing 'type' field in 'to'"));
                };
                Ok(match (ConversionTarget::read_simple(inner)?, doc.get("subtype")) {
                    (ConversionTarget::Binary(_), Some(subtype)) => {
                        ConversionTarget::Binary(subtype.clone())
                    }
                    (target, _) => target,
                })
            }
            simple => ConversionTarget::read_simple(simple),
        }
    }

    fn read_simple(to: &Bson) -> Result<ConversionTarget> {
        match to {
            Bson::String(name) => by_name(name),
            number if is_number(number) => by_number(number),
            other => Err(CommandError::failed_to_parse(format!(
                "$convert's 'to' argument must be a string or number, but is {}",
                type_name(Some(other))
            ))),
        }
    }
}

fn by_name(name: &str) -> Result<ConversionTarget> {
    match TYPES.iter().find(|(_, known, _)| *known == name) {
        Some((.., target)) => Ok(target.clone()),
        None => Err(CommandError::bad_value(format!("Unknown type name: {name}"))),
    }
}

fn by_number(number: &Bson) -> Result<ConversionTarget> {
    let Some(code) = exact_i64(number) else {
        return Err(CommandError::failed_to_parse(
            "In $convert, numeric 'to' argument is not an integer",
        ));
    };
    match TYPES.iter().find(|(known, ..)| *known == code) {
        Some((.., target)) => Ok(target.clone()),
        None => Err(CommandError::failed_to_parse(format!(
            "In $convert, numeric value for 'to' does not correspond to a BSON type: {code}"
        ))),
    }
}
