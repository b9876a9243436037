//! Formats BSON in mongo shell syntax, for duplicate key errors, log lines and explain output.
//! Callers truncate long values.

use crate::{RawDoc, RawValue};
use std::fmt::Write;

/// Formats a document as `{ a: 1, b: "x" }`.
pub fn shell_text(doc: RawDoc<'_>) -> String {
    let mut out = String::new();
    write_doc(&mut out, doc);
    out
}

pub fn shell_value(value: RawValue<'_>) -> String {
    let mut out = String::new();
    write_value(&mut out, value);
    out
}

fn write_doc(out: &mut String, doc: RawDoc<'_>) {
    if doc.is_empty() {
        out.push_str("{}");
        return;
    }
    for (n, element) in doc.iter().enumerate() {
        out.push_str(if n == 0 { "{ " } else { ", " });
        let _ = write!(out, "{}: ", element.key());
        write_value(out, element.value());
    }
    out.push_str(" }");
}

fn write_array(out: &mut String, items: RawDoc<'_>) {
    if items.is_empty() {
        out.push_str("[]");
        return;
    }
    for (n, element) in items.iter().enumerate() {
        out.push_str(if n == 0 { "[ " } else { ", " });
        write_value(out, element.value());
    }
    out.push_str(" ]");
}

fn write_value(out: &mut String, value: RawValue<'_>) {
    let _ = match value {
        RawValue::Double(x) if x.fract() == 0.0 && x.abs() < 1e15 => write!(out, "{x:.1}"),
        RawValue::Double(x) => write!(out, "{x}"),
        RawValue::String(text) => write!(out, "{text:?}"),
        RawValue::Document(doc) => {
            write_doc(out, doc);
            Ok(())
        }
        RawValue::Array(items) => {
            write_array(out, items);
            Ok(())
        }
        RawValue::Binary { subtype: 4, bytes } if bytes.len() == 16 => {
            write!(out, "UUID(\"{}\")", uuid_text(bytes))
        }
        RawValue::Binary { subtype, bytes } => {
            write!(out, "BinData({subtype}, {})", hex_text(bytes).to_ascii_uppercase())
        }
        RawValue::Undefined => write!(out, "undefined"),
        RawValue::ObjectId(id) => write!(out, "ObjectId('{id}')"),
        RawValue::Boolean(flag) => write!(out, "{flag}"),
        RawValue::DateTime(millis) => write!(out, "new Date({millis})"),
        RawValue::Null => write!(out, "null"),
        RawValue::Regex { pattern, options } => write!(out, "/{pattern}/{options}"),
        RawValue::DbPointer { namespace, id } => write!(out, "DBRef('{namespace}', {id})"),
        RawValue::Code(code) => write!(out, "{code}"),
        RawValue::Symbol(text) => write!(out, "{text:?}"),
        RawValue::CodeWithScope { code, scope } => {
            let _ = write!(out, "CodeWScope( {code}, ");
            write_doc(out, scope);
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
    };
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
    use super::shell_text;
    use crate::{DocBuf, doc};

    #[test]
    fn values_use_shell_syntax() {
        let doc = DocBuf::from(&doc! {"a": 1, "b": "x\"y", "c": [1.5, null, {}], "d": 2.0});
        assert_eq!(
            shell_text(doc.as_raw()),
            r#"{ a: 1, b: "x\"y", c: [ 1.5, null, {} ], d: 2.0 }"#
        );
        let uuid = crate::RawValue::Binary { subtype: 4, bytes: &[0xab; 16] };
        assert_eq!(super::shell_value(uuid), r#"UUID("abababab-abab-abab-abab-abababababab")"#);
    }
}
