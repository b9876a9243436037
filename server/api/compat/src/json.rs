//! Conversion of documents to relaxed Extended JSON for logs, and of plain JSON to BSON.
//!
//! Field order is preserved, because log readers take the first field as the command name.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{Bson, Document};
use serde_json::{Value, json};

/// Values nested deeper than this are written as null.
const DEPTH_MAX: usize = 64;

pub fn text(doc: &Document) -> String {
    let mut out = String::new();
    write_document(&mut out, doc, DEPTH_MAX);
    out
}

pub fn value(json: Value) -> Bson {
    match json {
        Value::Null => Bson::Null,
        Value::Bool(flag) => Bson::Boolean(flag),
        Value::Number(number) => match number.as_i64() {
            Some(whole) => i32::try_from(whole).map_or(Bson::Int64(whole), Bson::Int32),
            None => Bson::Double(number.as_f64().unwrap_or(f64::NAN)),
        },
        Value::String(text) => Bson::String(text),
        Value::Array(items) => Bson::Array(items.into_iter().map(value).collect()),
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(key, field)| (key, value(field)));
            Bson::Document(fields.collect::<Document>())
        }
    }
}

fn write_document(out: &mut String, doc: &Document, depth: usize) {
    out.push('{');
    for (n, (key, value)) in doc.iter().enumerate() {
        if n > 0 {
            out.push(',');
        }
        out.push_str(&json!(key).to_string());
        out.push(':');
        write_value(out, value, depth);
    }
    out.push('}');
}

fn write_value(out: &mut String, value: &Bson, depth: usize) {
    match (value, depth.checked_sub(1)) {
        (Bson::Document(_) | Bson::Array(_), None) => out.push_str("null"),
        (Bson::Document(doc), Some(depth)) => write_document(out, doc, depth),
        (Bson::Array(items), Some(depth)) => {
            out.push('[');
            for (n, item) in items.iter().enumerate() {
                if n > 0 {
                    out.push(',');
                }
                write_value(out, item, depth);
            }
            out.push(']');
        }
        (scalar, _) => out.push_str(&scalar_value(scalar).to_string()),
    }
}

/// Converts a scalar to Extended JSON, falling back to its text form for rare types.
fn scalar_value(bson: &Bson) -> Value {
    match bson {
        Bson::Double(x) if x.is_finite() => json!(x),
        Bson::Double(x) => json!({ "$numberDouble": x.to_string() }),
        Bson::String(text) => json!(text),
        Bson::Boolean(flag) => json!(flag),
        Bson::Null => Value::Null,
        Bson::Int32(n) => json!(n),
        Bson::Int64(n) => json!(n),
        Bson::ObjectId(id) => json!({ "$oid": id.to_hex() }),
        Bson::DateTime(date) => match date.try_to_rfc3339_string() {
            Ok(text) => json!({ "$date": text }),
            Err(_) => json!({ "$date": { "$numberLong": date.timestamp_millis().to_string() } }),
        },
        Bson::Timestamp(t) => json!({ "$timestamp": { "t": t.time, "i": t.increment } }),
        Bson::Decimal128(n) => json!({ "$numberDecimal": n.to_string() }),
        Bson::Binary(binary) => binary_value(binary.subtype.into(), &binary.bytes),
        Bson::MinKey => json!({ "$minKey": 1 }),
        Bson::MaxKey => json!({ "$maxKey": 1 }),
        Bson::Undefined => json!({ "$undefined": true }),
        other => json!(other.to_string()),
    }
}

/// Converts binary data to Extended JSON. UUIDs use the `$uuid` form that log tools search for.
fn binary_value(subtype: u8, bytes: &[u8]) -> Value {
    if let (4, Ok(uuid)) = (subtype, <[u8; 16]>::try_from(bytes)) {
        let hex = format!("{:032x}", u128::from_be_bytes(uuid));
        let part = |from: usize, to: usize| hex.get(from..to).unwrap_or_default();
        let parts = [part(0, 8), part(8, 12), part(12, 16), part(16, 20), part(20, 32)];
        return json!({ "$uuid": parts.join("-") });
    }
    let base64 = STANDARD.encode(bytes);
    json!({ "$binary": { "base64": base64, "subType": format!("{subtype:02x}") } })
}

#[cfg(test)]
mod tests {
    use super::text;
    use quire_bson::{Binary, BinarySubtype, DateTime, doc};

    #[test]
    fn writes_extended_json_in_field_order() {
        let uuid = Binary { subtype: BinarySubtype::Uuid, bytes: vec![0xab; 16] };
        let bytes = Binary { subtype: BinarySubtype::Generic, bytes: vec![1] };
        let doc = doc! {
            "find": "c", "a": [1.5, null], "at": DateTime::from_millis(0), "id": uuid, "b": bytes,
        };
        let expected = concat!(
            r#"{"find":"c","a":[1.5,null],"at":{"$date":"1970-01-01T00:00:00Z"},"#,
            r#""id":{"$uuid":"abababab-abab-abab-abab-abababababab"},"#,
            r#""b":{"$binary":{"base64":"AQ==","subType":"00"}}}"#,
        );
        assert_eq!(text(&doc), expected);
    }
}
