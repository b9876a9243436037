//! Formats BSON in mongo shell syntax, for duplicate key errors, log lines and explain output.
//!
//! The text is truncated, because formatting cannot be interrupted and can expand a value 30 times.

use crate::{RawDoc, RawValue};
use std::fmt::{self, Write};

const TEXT_BYTES_MAX: usize = 64 << 10;

/// Formats a document as `{ a: 1, b: "x" }`.
pub fn shell_text(doc: RawDoc<'_>) -> String {
    shell_value(RawValue::Document(doc))
}

/// Formats a value. Beyond 64 KiB, the text ends with `...`.
pub fn shell_value(value: RawValue<'_>) -> String {
    let mut out = BoundedText(String::new());
    if write_value(&mut out, value).is_err() {
        out.0.push_str("...");
    }
    out.0
}

/// A writer that fails once it is full.
struct BoundedText(String);

impl Write for BoundedText {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let kept = prefix(text, TEXT_BYTES_MAX.saturating_sub(self.0.len()));
        self.0.push_str(kept);
        if kept.len() == text.len() { Ok(()) } else { Err(fmt::Error) }
    }
}

fn prefix(text: &str, bytes_max: usize) -> &str {
    text.split_at(text.floor_char_boundary(bytes_max)).0
}

fn write_doc(out: &mut BoundedText, doc: RawDoc<'_>) -> fmt::Result {
    if doc.is_empty() {
        return out.write_str("{}");
    }
    for (n, element) in doc.iter().enumerate() {
        out.write_str(if n == 0 { "{ " } else { ", " })?;
        write!(out, "{}: ", element.key())?;
        write_value(out, element.value())?;
    }
    out.write_str(" }")
}

fn write_array(out: &mut BoundedText, items: RawDoc<'_>) -> fmt::Result {
    if items.is_empty() {
        return out.write_str("[]");
    }
    for (n, element) in items.iter().enumerate() {
        out.write_str(if n == 0 { "[ " } else { ", " })?;
        write_value(out, element.value())?;
    }
    out.write_str(" ]")
}

fn write_value(out: &mut BoundedText, value: RawValue<'_>) -> fmt::Result {
    match value {
        RawValue::Double(x) if x.fract() == 0.0 && x.abs() < 1e15 => write!(out, "{x:.1}"),
        RawValue::Double(x) => write!(out, "{x}"),
        RawValue::String(text) | RawValue::Symbol(text) => {
            // Escaping can examine the whole string before its first write.
            write!(out, "{:?}", prefix(text, 2 * TEXT_BYTES_MAX))
        }
        RawValue::Document(doc) => write_doc(out, doc),
        RawValue::Array(items) => write_array(out, items),
        RawValue::Binary { subtype: 4, bytes } if bytes.len() == 16 => {
            write!(out, "UUID(\"{}\")", uuid_text(bytes))
        }
        RawValue::Binary { subtype, bytes } => {
            write!(out, "BinData({subtype}, ")?;
            bytes.iter().try_for_each(|byte| write!(out, "{byte:02X}"))?;
            write!(out, ")")
        }
        RawValue::Undefined => write!(out, "undefined"),
        RawValue::ObjectId(id) => write!(out, "ObjectId('{id}')"),
        RawValue::Boolean(flag) => write!(out, "{flag}"),
        RawValue::DateTime(millis) => write!(out, "new Date({millis})"),
        RawValue::Null => write!(out, "null"),
        RawValue::Regex { pattern, options } => write!(out, "/{pattern}/{options}"),
        RawValue::DbPointer { namespace, id } => write!(out, "DBRef('{namespace}', {id})"),
        RawValue::Code(code) => write!(out, "{code}"),
        RawValue::CodeWithScope { code, scope } => {
            write!(out, "CodeWScope( {code}, ")?;
            write_doc(out, scope)?;
            write!(out, ")")
        }
        RawValue::Int32(n) => write!(out, "{n}"),
        RawValue::Timestamp { time, increment } => write!(out, "Timestamp({time}, {increment})"),
        RawValue::Int64(n) => write!(out, "{n}"),
        RawValue::Decimal128(bytes) => {
            write!(out, "{}", crate::Decimal128::from_bytes(bytes))
        }
        RawValue::MinKey => write!(out, "MinKey"),
        RawValue::MaxKey => write!(out, "MaxKey"),
    }
}

pub fn uuid_text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(36);
    for (n, byte) in bytes.iter().enumerate() {
        let dash = if [4, 6, 8, 10].contains(&n) { "-" } else { "" };
        let _ = write!(text, "{dash}{byte:02x}");
    }
    text
}

/// Formats bytes as lowercase hexadecimal digits.
pub fn hex_text(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::{TEXT_BYTES_MAX, shell_text, shell_value};
    use crate::{DocBuf, RawValue, doc};

    #[test]
    fn long_text_is_truncated() {
        let doubles = DocBuf::from(&doc! { "a": vec![1e300; 1000] });
        for value in [
            RawValue::Document(doubles.as_raw()),
            RawValue::String(&"\u{fdfa}".repeat(100_000)),
            RawValue::Binary { subtype: 0, bytes: &vec![1; 100_000] },
        ] {
            let text = shell_value(value);
            assert!(text.len().abs_diff(TEXT_BYTES_MAX) <= 3, "{} bytes", text.len());
            assert!(text.ends_with("..."));
        }
    }

    #[test]
    fn values_use_shell_syntax() {
        let doc = DocBuf::from(&doc! {"a": 1, "b": "x\"y", "c": [1.5, null, {}], "d": 2.0});
        assert_eq!(
            shell_text(doc.as_raw()),
            r#"{ a: 1, b: "x\"y", c: [ 1.5, null, {} ], d: 2.0 }"#
        );
        let uuid = RawValue::Binary { subtype: 4, bytes: &[0xab; 16] };
        assert_eq!(shell_value(uuid), r#"UUID("abababab-abab-abab-abab-abababababab")"#);
    }
}
