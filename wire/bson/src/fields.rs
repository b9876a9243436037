//! Strict parsing of a document's fields, with the errors of MongoDB's IDL parser.
//!
//! The caller takes each field that it knows from a [`FieldReader`] and then calls
//! [`FieldReader::finish`], which rejects the rest. Parsers that match on field names themselves
//! build the same errors with [`wrong_type`], [`missing`], [`unknown`] and [`duplicate`].

use crate::hooks::elements_to_decode;
use crate::{Number, RawDoc, RawElement, RawValue, first_duplicate};
use quire_errors::{CommandError, Result};
use std::fmt::Display;
use std::ops::RangeInclusive;

const NUMERIC_TYPES: &str = "[long, int, decimal, double]";

/// The fields of one document that have not been taken yet, in document order.
#[derive(Debug)]
pub struct FieldReader<'a> {
    /// The name of the document in error messages.
    path: &'static str,
    /// The document's field names and values. Names are kept as bytes, which avoids validating them
    /// as UTF-8 again.
    fields: Vec<(&'a [u8], RawValue<'a>)>,
    /// Whether the document is part of a command, where MongoDB has a special error for an unknown
    /// `jsonSchema` field.
    is_in_command: bool,
}

impl<'a> FieldReader<'a> {
    pub fn new(
        path: &'static str,
        fields: impl IntoIterator<Item = RawElement<'a>>,
    ) -> Result<FieldReader<'a>> {
        let reader = FieldReader::without_duplicate_check(path, fields);
        match first_duplicate(reader.fields.iter().map(|(key, _)| *key)) {
            Some(key) => Err(duplicate(&reader.path_of(key))),
            None => Ok(reader),
        }
    }

    /// Like [`FieldReader::new`], for a command or a document nested in one, such as a statement.
    pub fn arguments(
        path: &'static str,
        fields: impl IntoIterator<Item = RawElement<'a>>,
    ) -> Result<FieldReader<'a>> {
        Ok(FieldReader { is_in_command: true, ..FieldReader::new(path, fields)? })
    }

    /// Creates a reader that does not check for duplicate fields. The second occurrence of a field
    /// is later reported as an unknown field.
    pub fn without_duplicate_check(
        path: &'static str,
        fields: impl IntoIterator<Item = RawElement<'a>>,
    ) -> FieldReader<'a> {
        let fields =
            elements_to_decode(fields).map(|field| (field.key_bytes(), field.value())).collect();
        FieldReader { path, fields, is_in_command: false }
    }

    fn path_of(&self, key: &[u8]) -> String {
        format!("{}.{}", self.path, String::from_utf8_lossy(key))
    }

    /// Removes and returns a field of any type.
    pub fn take(&mut self, name: &str) -> Option<RawValue<'a>> {
        let position = self.fields.iter().position(|(key, _)| *key == name.as_bytes())?;
        Some(self.fields.remove(position).1)
    }

    /// Takes a field of any type, treating null and undefined as absent.
    pub fn optional_value(&mut self, name: &str) -> Option<RawValue<'a>> {
        self.take(name).filter(|value| !is_absent(*value))
    }

    /// Returns a field without consuming it.
    pub fn peek(&self, name: &str) -> Option<RawValue<'a>> {
        self.fields.iter().find(|(key, _)| *key == name.as_bytes()).map(|(_, value)| *value)
    }

    /// Accepts a field and ignores its value.
    pub fn ignore(&mut self, name: &str) {
        self.take(name);
    }

    /// Takes an optional field and converts it with `read`. Null and undefined count as absent.
    pub fn optional<T>(
        &mut self,
        name: &str,
        expected: &str,
        read: impl FnOnce(RawValue<'a>) -> Option<T>,
    ) -> Result<Option<T>> {
        let Some(value) = self.optional_value(name) else { return Ok(None) };
        read(value).map(Some).ok_or_else(|| self.wrong_type(name, value, expected))
    }

    pub fn wrong_type(&self, name: &str, value: RawValue<'_>, expected: &str) -> CommandError {
        wrong_type(&format!("{}.{name}", self.path), value, expected)
    }

    /// Returns the error for an invalid value of the command's first field.
    pub fn wrong_target(&self, value: RawValue<'_>, expected: &str) -> CommandError {
        match is_absent(value) {
            true => self.missing(self.path),
            false => self.wrong_type(self.path, value, expected),
        }
    }

    pub fn missing(&self, name: &str) -> CommandError {
        missing(&format!("{}.{name}", self.path))
    }

    pub fn optional_doc(&mut self, name: &str) -> Result<Option<RawDoc<'a>>> {
        self.optional(name, "object", RawValue::as_document)
    }

    pub fn doc(&mut self, name: &str) -> Result<RawDoc<'a>> {
        self.optional_doc(name)?.ok_or_else(|| self.missing(name))
    }

    pub fn optional_array(&mut self, name: &str) -> Result<Option<RawDoc<'a>>> {
        self.optional(name, "array", RawValue::as_array)
    }

    pub fn array(&mut self, name: &str) -> Result<RawDoc<'a>> {
        self.optional_array(name)?.ok_or_else(|| self.missing(name))
    }

    pub fn optional_str(&mut self, name: &str) -> Result<Option<&'a str>> {
        self.optional(name, "string", RawValue::as_str)
    }

    pub fn str(&mut self, name: &str) -> Result<&'a str> {
        self.optional_str(name)?.ok_or_else(|| self.missing(name))
    }

    /// Takes an optional boolean; numbers are not accepted.
    pub fn optional_bool(&mut self, name: &str) -> Result<Option<bool>> {
        self.optional(name, "bool", RawValue::as_bool)
    }

    /// Takes a boolean or a number used as one. Returns false if the field is absent.
    pub fn flag(&mut self, name: &str) -> Result<bool> {
        Ok(self.optional_flag(name)?.unwrap_or(false))
    }

    /// Takes an optional boolean or a number used as one.
    pub fn optional_flag(&mut self, name: &str) -> Result<Option<bool>> {
        const TYPES: &str = "[bool, long, int, decimal, double]";
        self.optional(name, TYPES, |value| match value {
            RawValue::Boolean(flag) => Some(flag),
            other => Number::from_raw(other).map(|n| !n.is_zero()),
        })
    }

    /// Takes an optional number of any type, truncated to an integer.
    pub fn optional_i64(&mut self, name: &str) -> Result<Option<i64>> {
        self.optional(name, NUMERIC_TYPES, |value| {
            Number::from_raw(value).map(Number::to_i64_clamped)
        })
    }

    pub fn i64(&mut self, name: &str) -> Result<i64> {
        self.optional_i64(name)?.ok_or_else(|| self.missing(name))
    }

    /// Takes any number, truncated to an integer, and rejects it if it is outside `range`.
    pub fn optional_i64_in(
        &mut self,
        name: &str,
        range: RangeInclusive<i64>,
    ) -> Result<Option<i64>> {
        let Some(n) = self.optional_i64(name)? else { return Ok(None) };
        bounded(name, n, *range.start(), *range.end())?;
        Ok(Some(n))
    }

    pub fn i64_in(&mut self, name: &str, range: RangeInclusive<i64>) -> Result<i64> {
        self.optional_i64_in(name, range)?.ok_or_else(|| self.missing(name))
    }

    /// Takes an optional non-negative integer. MongoDB before 7.1 reports a negative value with
    /// code 51024.
    pub fn optional_count(&mut self, name: &str) -> Result<Option<u64>> {
        Ok(self.optional_i64_in(name, 0..=i64::MAX)?.map(i64::unsigned_abs))
    }

    /// Consumes a numeric field as a double.
    pub fn optional_f64(&mut self, name: &str) -> Result<Option<f64>> {
        self.optional(name, NUMERIC_TYPES, |value| Number::from_raw(value).map(Number::to_f64))
    }

    /// Fails if an unconsumed field is not in `known`. Values are not checked.
    pub fn only(&self, known: &[&str]) -> Result<()> {
        let is_known = |key: &[u8]| known.iter().any(|name| name.as_bytes() == key);
        match self.fields.iter().find(|(key, _)| !is_known(key)) {
            None => Ok(()),
            Some((key @ b"jsonSchema", _)) if self.is_in_command => {
                let hint = "This command may be meant for a mongocryptd process.";
                let error = unknown(&self.path_of(key));
                Err(CommandError::location(4_662_500, format!("{error} {hint}")))
            }
            Some((key, _)) => Err(unknown(&self.path_of(key))),
        }
    }

    /// Fails if any field was not consumed.
    pub fn finish(self) -> Result<()> {
        self.only(&[])
    }
}

/// Returns true for null and undefined, which count as an omitted field.
pub fn is_absent(value: RawValue<'_>) -> bool {
    matches!(value, RawValue::Null | RawValue::Undefined)
}

/// The error for a field of the wrong type. `expected` is one type name, or a list in brackets.
pub fn wrong_type(path: &str, value: RawValue<'_>, expected: &str) -> CommandError {
    CommandError::type_mismatch(format!(
        "BSON field '{path}' is the wrong type '{}', expected type{} '{expected}'",
        value.type_name(),
        if expected.starts_with('[') { "s" } else { "" },
    ))
}

pub fn missing(path: &str) -> CommandError {
    CommandError::location(40414, format!("BSON field '{path}' is missing but a required field"))
}

pub fn unknown(path: &str) -> CommandError {
    CommandError::location(40415, format!("BSON field '{path}' is an unknown field."))
}

pub fn duplicate(path: &str) -> CommandError {
    CommandError::location(40413, format!("BSON field '{path}' is a duplicate field"))
}

/// Checks that `value` is within `min..=max`.
pub fn bounded<T: PartialOrd + Display>(name: &str, value: T, min: T, max: T) -> Result<()> {
    let (sign, bound) = if value < min {
        (">=", min)
    } else if value <= max {
        return Ok(());
    } else {
        // NaN fails both comparisons and is reported against the upper bound.
        ("<=", max)
    };
    Err(CommandError::bad_value(format!(
        "BSON field '{name}' value must be {sign} {bound}, actual value '{value}'"
    )))
}

#[cfg(test)]
mod tests;
