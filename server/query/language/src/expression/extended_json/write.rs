//! Extended JSON serialisation: wraps types that JSON lacks in objects such as `{$oid: "…"}`.

use super::deeper;
use crate::expression::convert::uuid_text;
use crate::expression::date::iso_string;
use crate::expression::evaluated::Evaluated;
use crate::expression::memory;
use crate::expression::value::shortest_text;
use crate::limits::interruption::checkpoint;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{Binary, BinarySubtype, Bson, DateTime, Document, RawValue, doc};
use quire_errors::Result;

const WRAPPER_BYTES: usize = 4 * size_of::<Bson>();

/// The Extended JSON mode. Relaxed mode uses plain JSON numbers where possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notation {
    Canonical,
    Relaxed,
}

impl Notation {
    /// Converts a value to Extended JSON. Adds the memory used by wrapper objects such as `{$oid:
    /// …}` to `wrapper_bytes`.
    pub(super) fn value(
        self,
        value: Bson,
        depth: usize,
        wrapper_bytes: &mut usize,
    ) -> Result<Bson> {
        checkpoint()?;
        let named = match value {
            Bson::Document(doc) => {
                return self.document(doc, depth, wrapper_bytes).map(Bson::Document);
            }
            Bson::Array(items) => {
                let depth = deeper(depth)?;
                let items = items.into_iter().map(|item| self.value(item, depth, wrapper_bytes));
                return items.collect::<Result<_>>().map(Bson::Array);
            }
            Bson::String(_) | Bson::Boolean(_) | Bson::Null => return Ok(value),
            Bson::Int32(_) | Bson::Int64(_) if self == Notation::Relaxed => return Ok(value),
            Bson::Double(x) if self == Notation::Relaxed && x.is_finite() => return Ok(value),
            Bson::Int32(n) => doc! { "$numberInt": n.to_string() },
            Bson::Int64(n) => doc! { "$numberLong": n.to_string() },
            Bson::Double(x) => doc! { "$numberDouble": double(x) },
            Bson::Decimal128(n) => doc! { "$numberDecimal": n.to_string() },
            Bson::ObjectId(id) => doc! { "$oid": id.to_hex() },
            Bson::DateTime(when) => doc! { "$date": self.date(when) },
            Bson::Binary(data) => binary(&data),
            Bson::RegularExpression(regex) => doc! { "$regularExpression": {
                "pattern": regex.pattern.as_str(), "options": regex.options.as_str()
            } },
            Bson::Timestamp(at) => doc! { "$timestamp": {
                "t": i64::from(at.time), "i": i64::from(at.increment)
            } },
            Bson::JavaScriptCode(code) => doc! { "$code": code },
            Bson::JavaScriptCodeWithScope(code) => {
                let scope =
                    Notation::Canonical.document(code.scope, deeper(depth)?, wrapper_bytes)?;
                doc! { "$code": code.code, "$scope": scope }
            }
            Bson::Symbol(text) => doc! { "$symbol": text },
            Bson::Undefined => doc! { "$undefined": true },
            Bson::MinKey => doc! { "$minKey": 1 },
            Bson::MaxKey => doc! { "$maxKey": 1 },
            Bson::DbPointer(_) => Evaluated::Owned(value).with_raw(pointer),
        };
        *wrapper_bytes = wrapper_bytes.saturating_add(WRAPPER_BYTES);
        memory::check(*wrapper_bytes, "$serializeEJSON")?;
        deeper(depth).map(|_| Bson::Document(named))
    }

    fn document(self, doc: Document, depth: usize, wrapper_bytes: &mut usize) -> Result<Document> {
        let depth = deeper(depth)?;
        doc.into_iter()
            .map(|(name, value)| Ok((name, self.value(value, depth, wrapper_bytes)?)))
            .collect()
    }

    /// Writes a date as an ISO 8601 string in relaxed mode for years 1970 to 9999, and otherwise as
    /// `$numberLong`.
    fn date(self, when: DateTime) -> Bson {
        const FIRST_OF_YEAR_10000: i64 = 253_402_300_800_000;
        let millis = when.timestamp_millis();
        if self == Notation::Relaxed && (0..FIRST_OF_YEAR_10000).contains(&millis) {
            return Bson::String(iso_string(when));
        }
        Bson::Document(doc! { "$numberLong": millis.to_string() })
    }
}

fn double(x: f64) -> String {
    match x {
        f64::INFINITY => "Infinity".to_owned(),
        f64::NEG_INFINITY => "-Infinity".to_owned(),
        x => shortest_text(x),
    }
}

fn pointer(value: RawValue<'_>) -> Document {
    let RawValue::DbPointer { namespace, id } = value else { return Document::new() };
    doc! { "$dbPointer": { "$ref": namespace, "$id": id.to_hex() } }
}

fn binary(data: &Binary) -> Document {
    let uuid = (data.subtype == BinarySubtype::Uuid).then(|| uuid_text(&data.bytes)).flatten();
    match uuid {
        Some(uuid) => doc! { "$uuid": uuid },
        None => doc! { "$binary": {
            "base64": STANDARD.encode(&data.bytes),
            "subType": format!("{:x}", u8::from(data.subtype)),
        } },
    }
}
