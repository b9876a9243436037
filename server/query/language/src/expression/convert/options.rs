//! Options of `$convert`: `format`, `byteOrder` and `base`.

use crate::Vocabulary;
use crate::expression::numeric::exact_i64;
use crate::expression::value::{show, type_name};
use quire_bson::Bson;
use quire_errors::{CommandError, Result};

#[derive(Clone, Copy, Debug)]
pub(super) struct ConvertOptions {
    pub(super) format: Option<Format>,
    pub(super) byte_order: ByteOrder,
    /// The numeric base for conversions to and from strings, if specified.
    pub(super) base: Option<NumberBase>,
    pub(super) vocabulary: Vocabulary,
}

impl ConvertOptions {
    /// Returns true if the emulated MongoDB version supports conversion between numbers and
    /// BinData.
    pub(super) fn has_packed_numbers(self) -> bool {
        self.vocabulary >= Vocabulary::V8_1
    }

    /// Returns true if the emulated MongoDB version supports conversion to and from arrays and
    /// objects.
    pub(super) fn has_structures(self) -> bool {
        self.vocabulary >= Vocabulary::V8_3
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NumberBase {
    Binary = 2,
    Octal = 8,
    Decimal = 10,
    Hexadecimal = 16,
}

impl NumberBase {
    pub(super) fn read(value: &Bson) -> Result<NumberBase> {
        let reject = |number, why: &str| {
            let text = format!("In $convert, 'base' argument is not {why}");
            Err(CommandError::location(number, text))
        };
        match exact_i64(value) {
            Some(2) => Ok(NumberBase::Binary),
            Some(8) => Ok(NumberBase::Octal),
            Some(10) => Ok(NumberBase::Decimal),
            Some(16) => Ok(NumberBase::Hexadecimal),
            Some(_) => reject(3_501_301, "a valid base"),
            None => reject(3_501_300, "an integer"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Auto,
    Base64,
    Base64Url,
    Hex,
    Utf8,
    Uuid,
}

impl Format {
    pub(super) fn read(value: &Bson) -> Result<Format> {
        let name = string(value, "format", 4_341_114)?;
        Ok(match name {
            "auto" => Format::Auto,
            "base64" => Format::Base64,
            "base64url" => Format::Base64Url,
            "hex" => Format::Hex,
            "utf8" => Format::Utf8,
            "uuid" => Format::Uuid,
            _ => return Err(invalid(4_341_125, "format", name)),
        })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ByteOrder {
    #[default]
    Little,
    Big,
}

impl ByteOrder {
    pub(super) fn read(value: &Bson) -> Result<ByteOrder> {
        match string(value, "byteOrder", 9_130_001)? {
            "little" => Ok(ByteOrder::Little),
            "big" => Ok(ByteOrder::Big),
            other => Err(invalid(9_130_002, "byteOrder", other)),
        }
    }
}

fn string<'v>(value: &'v Bson, field: &str, code: i32) -> Result<&'v str> {
    value.as_str().ok_or_else(|| {
        CommandError::location(
            code,
            format!(
                "$convert requires that '{field}' be a string, found: {} with value {}",
                type_name(Some(value)),
                show(Some(value))
            ),
        )
    })
}

fn invalid(code: i32, field: &str, value: &str) -> CommandError {
    CommandError::location(code, format!("Invalid '{field}' argument for $convert: {value}"))
}
