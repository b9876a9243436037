//! `$bsonSize`, `$binarySize`.

use super::datum::Datum;
use super::node::Operands;
use super::syntax::{Family, Syntax};
use quire_bson::RawValue;
use quire_errors::{CommandError, Result};

pub(super) const TABLE: Family = &[
    ("$binarySize", Syntax::Function(1..=1, binary_size)),
    ("$bsonSize", Syntax::Function(1..=1, bson_size)),
];

fn binary_size<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [value] = operands.first();
    value.with_raw(|value| match value {
        RawValue::Null | RawValue::Undefined => Ok(Datum::NULL),
        RawValue::String(text) => Ok(Datum::int(text.len())),
        RawValue::Binary { bytes, .. } => Ok(Datum::int(bytes.len())),
        other => Err(CommandError::location(
            51276,
            format!(
                "$binarySize requires a string or BinData argument, found: {}",
                other.type_name()
            ),
        )),
    })
}

fn bson_size<'a>(operands: Operands<'_, 'a>) -> Result<Datum<'a>> {
    let [value] = operands.first();
    value.with_raw(|value| match value {
        RawValue::Null | RawValue::Undefined => Ok(Datum::NULL),
        RawValue::Document(doc) => Ok(Datum::int(doc.as_bytes().len())),
        other => Err(CommandError::location(
            31393,
            format!("$bsonSize requires a document input, found: {}", other.type_name()),
        )),
    })
}
