//! Reads the arguments of a command, and converts argument values as MongoDB does.

use crate::generic_arguments::is_generic_key;
use quire_bson::{FieldReader, Number, RawDoc, RawValue};
use quire_errors::Result;

/// Returns a reader for the fields after the command's name, without the generic arguments.
pub fn read_arguments<'a>(command: &'static str, body: RawDoc<'a>) -> Result<FieldReader<'a>> {
    let own = body.iter().skip(1).filter(|element| !is_generic_key(element.key_bytes()));
    FieldReader::arguments(command, own)
}

pub fn number(value: RawValue<'_>) -> Option<f64> {
    Number::from_raw(value).map(Number::to_f64)
}

/// Returns the truthiness of a BSON value: everything except false, null, undefined and zero is
/// true.
pub fn is_true(value: RawValue<'_>) -> bool {
    match value {
        RawValue::Boolean(flag) => flag,
        RawValue::Null | RawValue::Undefined => false,
        other => Number::from_raw(other).is_none_or(|n| !n.is_zero()),
    }
}

/// Converts a number to an integer, saturating at the `i64` limits.
pub fn integer(value: RawValue<'_>) -> Option<i64> {
    Number::from_raw(value).map(Number::to_i64_clamped)
}

#[cfg(test)]
mod tests {
    use super::read_arguments;
    use quire_bson::{DocBuf, doc};

    #[test]
    fn generic_arguments_are_ignored() {
        let buf = DocBuf::from(&doc! {"ping": 1, "$db": "admin", "lsid": {}, "comment": 1});
        assert!(read_arguments("ping", buf.as_raw()).unwrap().finish().is_ok());
    }
}
