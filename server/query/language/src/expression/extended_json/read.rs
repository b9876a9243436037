//! Extended JSON deserialisation: converts type wrapper objects into BSON values.

use super::{deeper, failure};
use crate::expression::convert::uuid_bytes;
use crate::expression::date::{Zone, parse_date};
use crate::expression::numeric::exact_i64;
use crate::expression::value::type_name;
use crate::limits::interruption::checkpoint;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{
    Binary, BinarySubtype, Bson, DateTime, Decimal, Document, JavaScriptCodeWithScope, Number,
    ObjectId, RawValue, Timestamp,
};
use quire_errors::Result;

type Read = fn(Bson) -> Option<Bson>;

/// For each type wrapper: its key, a description of the expected value, and its parser.
const TYPES: &[(&str, &str, Read)] = &[
    ("$binary", "an object with 'base64' and 'subType' fields", binary),
    ("$code", "a string", |value| string(value).map(Bson::JavaScriptCode)),
    ("$date", "an ISO-8601 string, or a 64-bit signed integer as a string", date),
    ("$dbPointer", "an object with '$ref' and '$id' fields", pointer),
    ("$maxKey", "the integer 1", |value| (exact_i64(&value)? == 1).then_some(Bson::MaxKey)),
    ("$minKey", "the integer 1", |value| (exact_i64(&value)? == 1).then_some(Bson::MinKey)),
    ("$numberDecimal", "a string specifying a number", decimal),
    ("$numberDouble", "a string specifying a number, NaN, Infinity or -Infinity", double),
    ("$numberInt", "a string specifying an integer", |value| {
        string(value)?.parse().ok().map(Bson::Int32)
    }),
    ("$numberLong", "a string specifying an integer", |value| {
        string(value)?.parse().ok().map(Bson::Int64)
    }),
    ("$oid", "a 24 character hexadecimal string", |value| {
        ObjectId::parse_str(string(value)?).ok().map(Bson::ObjectId)
    }),
    ("$regularExpression", "an object with 'pattern' and 'options' fields", regex),
    ("$symbol", "a string", |value| string(value).map(Bson::Symbol)),
    ("$timestamp", "an object with 't' and 'i' fields", timestamp),
    ("$undefined", "true", |value| (value == Bson::Boolean(true)).then_some(Bson::Undefined)),
    ("$uuid", "a valid UUID string", |value| {
        let bytes = uuid_bytes(&string(value)?)?;
        Some(Bson::Binary(Binary { subtype: BinarySubtype::Uuid, bytes }))
    }),
];

/// Extended JSON keys that are valid only inside a type wrapper such as `$code` or `$dbPointer`.
const COMPANION_KEYS: [&str; 3] = ["$id", "$ref", "$scope"];

pub(super) fn value(value: Bson, depth: usize) -> Result<Bson> {
    checkpoint()?;
    match value {
        Bson::Document(doc) => document(doc, depth),
        Bson::Array(items) => {
            let depth = deeper(depth)?;
            let items = items.into_iter().map(|item| self::value(item, depth));
            items.collect::<Result<_>>().map(Bson::Array)
        }
        Bson::String(_) | Bson::Boolean(_) | Bson::Null => Ok(value),
        Bson::Int32(_) | Bson::Int64(_) | Bson::Double(_) => Ok(value),
        other => Err(failure(format!(
            "Extended JSON cannot contain BSON-only types: {} is not available in JSON",
            type_name(Some(&other))
        ))),
    }
}

fn document(mut doc: Document, depth: usize) -> Result<Bson> {
    if doc.len() == 2 && doc.contains_key("$code") && doc.contains_key("$scope") {
        return code_with_scope(&mut doc, depth);
    }
    let first = doc.keys().next();
    let named = first.and_then(|first| TYPES.iter().find(|(name, ..)| name == first));
    if let Some((name, expected, read)) = named {
        if doc.len() != 1 {
            return Err(failure(format!("{name} object contains additional fields")));
        }
        let value = doc.remove(name).and_then(read);
        return value.ok_or_else(|| failure(format!("{name} value must be {expected}")));
    }
    let depth = deeper(depth)?;
    let fields = doc.into_iter().map(|(name, value)| {
        let is_type = |name: &str| TYPES.iter().any(|(known, ..)| *known == name);
        if is_type(&name) || COMPANION_KEYS.contains(&name.as_str()) {
            return Err(failure(format!("{name} must be the first field in the object")));
        }
        Ok((name, self::value(value, depth)?))
    });
    fields.collect::<Result<_>>().map(Bson::Document)
}

fn code_with_scope(doc: &mut Document, depth: usize) -> Result<Bson> {
    let scope = doc.remove("$scope").map(|scope| value(scope, depth)).transpose()?;
    match (doc.remove("$code"), scope) {
        (Some(Bson::String(code)), Some(Bson::Document(scope))) => {
            Ok(Bson::JavaScriptCodeWithScope(JavaScriptCodeWithScope { code, scope }))
        }
        _ => Err(failure("$code value must be a string, and $scope value an object")),
    }
}

fn string(value: Bson) -> Option<String> {
    if let Bson::String(text) = value { Some(text) } else { None }
}

/// Returns the two named fields of an object, if it has no others.
fn pair(value: Bson, names: [&str; 2]) -> Option<[Bson; 2]> {
    let Bson::Document(mut doc) = value else { return None };
    let [first, second] = names.map(|name| doc.remove(name));
    doc.is_empty().then_some([first?, second?])
}

fn binary(value: Bson) -> Option<Bson> {
    let [text, subtype] = pair(value, ["base64", "subType"])?.map(string);
    let (text, subtype) = (text?, subtype?);
    let is_byte = matches!(subtype.len(), 1 | 2) && !subtype.starts_with('+');
    let subtype = u8::from_str_radix(&subtype, 16).ok().filter(|_| is_byte)?;
    let bytes = STANDARD.decode(text).ok()?;
    Some(Bson::Binary(Binary { subtype: subtype.into(), bytes }))
}

fn regex(value: Bson) -> Option<Bson> {
    let [pattern, options] = pair(value, ["pattern", "options"])?.map(string);
    let (pattern, options) = (pattern?, options?);
    let is_text = !pattern.contains('\0') && !options.contains('\0');
    is_text.then(|| RawValue::Regex { pattern: &pattern, options: &options }.to_bson())
}

fn pointer(value: Bson) -> Option<Bson> {
    let [namespace, id] = pair(value, ["$ref", "$id"])?.map(string);
    let id = ObjectId::parse_str(id?).ok()?;
    Some(RawValue::DbPointer { namespace: &namespace?, id }.to_bson())
}

fn timestamp(value: Bson) -> Option<Bson> {
    let part = |value: &Bson| match value {
        Bson::Int32(_) | Bson::Int64(_) => u32::try_from(exact_i64(value)?).ok(),
        _ => None,
    };
    let [time, increment] = pair(value, ["t", "i"])?.map(|value| part(&value));
    let (time, increment) = (time?, increment?);
    Some(Bson::Timestamp(Timestamp { time, increment }))
}

fn date(value: Bson) -> Option<Bson> {
    let millis = match value {
        Bson::String(text) => parse_date(&text, &Zone::UTC).ok()?,
        Bson::Document(mut doc) => {
            let text = string(doc.remove("$numberLong")?).filter(|_| doc.is_empty())?;
            text.parse().ok()?
        }
        _ => return None,
    };
    Some(Bson::DateTime(DateTime::from_millis(millis)))
}

/// The only accepted spellings of NaN and the infinities.
const SPECIAL: [&str; 3] = ["NaN", "Infinity", "-Infinity"];

fn double(value: Bson) -> Option<Bson> {
    let text = string(value)?;
    let x: f64 = text.parse().ok()?;
    (x.is_finite() || SPECIAL.contains(&text.as_str())).then_some(Bson::Double(x))
}

fn decimal(value: Bson) -> Option<Bson> {
    let text = string(value)?;
    let number: Decimal = text.parse().ok()?;
    let is_plain = number.is_finite() || SPECIAL.contains(&text.as_str());
    is_plain.then(|| Number::Decimal(number).to_bson())
}
