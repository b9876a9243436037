//! JSON serialisation for `$convert`. Types that JSON lacks are written as strings, as by
//! `$toString`.

use super::options::{ByteOrder, ConvertOptions, Format};
use super::{failure, other};
use crate::Vocabulary;
use crate::expression::value::is_number;
use crate::limits::interruption::checkpoint;
use quire_bson::validate::{DEPTH_MAX, USER_BYTES_MAX};
use quire_bson::{Bson, Number};
use quire_errors::Result;
use std::fmt::Write;

/// The `$convert` options that are equivalent to `$toString`.
const TO_STRING_OPTIONS: ConvertOptions = ConvertOptions {
    format: Some(Format::Auto),
    byte_order: ByteOrder::Little,
    base: None,
    vocabulary: Vocabulary::V8_3,
};

pub(super) fn write(value: &Bson) -> Result<String> {
    let mut out = String::new();
    write_value(&mut out, value, 0)?;
    Ok(out)
}

fn write_value(out: &mut String, value: &Bson, depth: usize) -> Result<()> {
    checkpoint()?;
    if depth > DEPTH_MAX {
        let text = format!("Result exceeds maximum depth limit of {DEPTH_MAX} levels of nesting");
        return Err(failure(text));
    }
    match value {
        Bson::Null | Bson::Undefined => out.push_str("null"),
        Bson::Document(doc) => {
            out.push('{');
            for (n, (name, value)) in doc.iter().enumerate() {
                out.push_str(if n > 0 { "," } else { "" });
                write_text(out, name);
                out.push(':');
                write_value(out, value, depth + 1)?;
            }
            out.push('}');
        }
        Bson::Array(items) => {
            out.push('[');
            for (n, item) in items.iter().enumerate() {
                out.push_str(if n > 0 { "," } else { "" });
                write_value(out, item, depth + 1)?;
            }
            out.push(']');
        }
        scalar => {
            let text = other::to_text(scalar.clone(), TO_STRING_OPTIONS)?;
            let is_finite = |number: Number| !number.is_nan() && !number.is_infinite();
            let is_plain = matches!(scalar, Bson::Boolean(_))
                || is_number(scalar) && Number::from_bson(scalar).is_some_and(is_finite);
            if is_plain { out.push_str(&text) } else { write_text(out, &text) }
        }
    }
    if out.len() <= USER_BYTES_MAX {
        return Ok(());
    }
    Err(failure(format!("Resulting string exceeds maximum size ({USER_BYTES_MAX} bytes)")))
}

fn write_text(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            c if c < ' ' => _ = write!(out, "\\u{:04x}", u32::from(c)),
            c => out.push(c),
        }
    }
    out.push('"');
}
