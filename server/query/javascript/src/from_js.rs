//! Conversion of JavaScript values to BSON, with limits on depth and size.
//!
//! JavaScript numbers become doubles. A script selects another numeric type with a wrapper class
//! such as `NumberLong`.

use crate::failure::{RESULT_TOO_DEEP, RESULT_TOO_LARGE, ScriptFailure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quire_bson::{
    Binary, Bson, DateTime, Decimal128, DocBuf, DocBuilder, ObjectId, RawValue, Regex, Timestamp,
};
use quire_errors::CommandError;
use rquickjs::{Array, BigInt, Coerced, FromJs as _, Function, Object, Value};

/// Maximum nesting depth, which also catches cyclic values.
const DEPTH_MAX: usize = 150;

/// Maximum size of a converted value: the BSON document limit.
const BYTES_MAX: usize = 16 << 20;

pub(crate) struct FromJs<'js> {
    parts: Function<'js>,
    keys: Function<'js>,
    bytes: usize,
    /// If true, whole numbers are converted to int32 where they fit, as in MongoDB's shells.
    has_integers: bool,
}

type Read<T> = Result<T, ScriptFailure>;

impl<'js> FromJs<'js> {
    pub(crate) fn new(host: &Object<'js>) -> Read<FromJs<'js>> {
        let (parts, keys) = (host.get("parts")?, host.get("keys")?);
        Ok(FromJs { parts, keys, bytes: 0, has_integers: false })
    }

    pub(crate) fn with_integers(self) -> FromJs<'js> {
        FromJs { has_integers: true, ..self }
    }

    /// Converts a JavaScript value to BSON, wrapped in a single-field document.
    pub(crate) fn convert(mut self, value: Value<'js>) -> Read<DocBuf> {
        let mut out = DocBuilder::new();
        self.append(&mut out, "", value, 0)?;
        // Check the exact size, because the running count is only an estimate.
        if out.len() > BYTES_MAX { Err(too_large()) } else { Ok(out.finish()) }
    }

    /// Encodes a value directly as BSON bytes, because a tree of `Bson` values can be ten times as
    /// large as the worker's heap.
    fn append(
        &mut self,
        out: &mut DocBuilder,
        key: &str,
        value: Value<'js>,
        depth: usize,
    ) -> Read<()> {
        self.grow(key.len().saturating_add(3))?;
        if depth > DEPTH_MAX {
            return Err(ScriptFailure::Rejected(CommandError::location(
                RESULT_TOO_DEEP,
                format!(
                    "Exceeded depth limit of {DEPTH_MAX} when converting js object to BSON. Do you \
                     have a cycle?"
                ),
            )));
        }
        if let Some(items) = value.as_array() {
            out.append(key, RawValue::Array(self.array(items, depth)?.as_raw()));
            return Ok(());
        }
        let Some(object) = value.as_object() else {
            self.grow(8)?;
            out.append_bson(key, &self.primitive(value)?);
            return Ok(());
        };
        let parts: Value<'js> = self.parts.call((value.clone(),))?;
        let Some(parts) = parts.as_array() else {
            out.append_doc(key, self.document(object, depth)?.as_raw());
            return Ok(());
        };
        self.grow(8)?;
        let instance = self.instance(parts)?;
        if let Bson::JavaScriptCode(code) = &instance
            && let Some(scope) = parts.get::<Value<'js>>(2)?.as_object()
        {
            let scope = self.document(scope, depth + 1)?;
            out.append(key, RawValue::CodeWithScope { code, scope: scope.as_raw() });
        } else {
            out.append_bson(key, &instance);
        }
        Ok(())
    }

    fn primitive(&mut self, value: Value<'js>) -> Read<Bson> {
        if value.is_null() {
            return Ok(Bson::Null);
        }
        if let Some(flag) = value.as_bool() {
            return Ok(Bson::Boolean(flag));
        }
        if let Some(number) = value.as_number() {
            return Ok(self.number(number));
        }
        if let Some(text) = value.as_string() {
            return Ok(Bson::String(self.text(text.to_string()?)?));
        }
        if value.is_big_int() {
            return Ok(Bson::Int64(BigInt::from_value(value)?.to_i64()?));
        }
        Ok(Bson::Undefined)
    }

    fn number(&self, number: f64) -> Bson {
        let whole = number as i32;
        // Compare bits, so that negative zero stays a double.
        match self.has_integers && f64::from(whole).to_bits() == number.to_bits() {
            true => Bson::Int32(whole),
            false => Bson::Double(number),
        }
    }

    fn array(&mut self, items: &Array<'js>, depth: usize) -> Read<DocBuf> {
        // Read `length` as a double, because `Array::len` assumes that the length fits in an `i32`.
        let length: f64 = items.as_object().get("length")?;
        let mut list = DocBuilder::new();
        for at in 0..length as usize {
            self.append(&mut list, &at.to_string(), items.get(at)?, depth + 1)?;
        }
        Ok(list.finish())
    }

    fn document(&mut self, object: &Object<'js>, depth: usize) -> Read<DocBuf> {
        let mut doc = DocBuilder::new();
        // List the keys with a JavaScript helper, because the engine's native listing truncates
        // names at a null byte.
        let keys: Array<'js> = self.keys.call((object.clone(),))?;
        for name in keys.iter::<rquickjs::String<'js>>() {
            let name = name?;
            let key = name.to_string()?;
            if key.contains('\0') {
                return Err(ScriptFailure::Rejected(CommandError::bad_value(
                    "a field name returned by a script must not contain a null byte",
                )));
            }
            self.append(&mut doc, &key, object.get(name)?, depth + 1)?;
        }
        Ok(doc.finish())
    }

    /// Converts a wrapper object such as `NumberLong` to BSON. `parts` holds its class name and
    /// fields, which a script can forge.
    fn instance(&mut self, parts: &Array<'js>) -> Read<Bson> {
        let class: String = parts.get(0)?;
        Ok(match class.as_str() {
            "Date" => Bson::DateTime(DateTime::from_millis(parts.get::<f64>(1)? as i64)),
            "NumberLong" => Bson::Int64(parts.get::<BigInt<'js>>(1)?.to_i64()?),
            "NumberInt" => Bson::Int32(parts.get(1)?),
            "NumberDecimal" => {
                let text: String = parts.get(1)?;
                text.parse::<Decimal128>().map_or(Bson::Undefined, Bson::Decimal128)
            }
            "ObjectId" => {
                ObjectId::parse_str(parts.get::<String>(1)?).map_or(Bson::Undefined, Bson::ObjectId)
            }
            "BinData" => {
                let text = self.text(parts.get(2)?)?;
                let bytes = STANDARD.decode(text).unwrap_or_default();
                Bson::Binary(Binary { subtype: parts.get::<u8>(1)?.into(), bytes })
            }
            "RegExp" => self.regex(&parts.get::<String>(1)?, &parts.get::<String>(2)?)?,
            "RegExpOfOthers" => self.regex(&parts.get::<String>(1)?, &parts.get::<String>(2)?)?,
            "Timestamp" => {
                let number = |at| parts.get::<f64>(at).map(|part| part as u32);
                Bson::Timestamp(Timestamp { time: number(1)?, increment: number(2)? })
            }
            "DBPointer" => pointer(&parts.get::<String>(1)?, &parts.get::<String>(2)?),
            "Code" => Bson::JavaScriptCode(self.text(parts.get(1)?)?),
            "MinKey" => Bson::MinKey,
            "MaxKey" => Bson::MaxKey,
            _ => Bson::Undefined,
        })
    }

    fn regex(&mut self, pattern: &str, options: &str) -> Read<Bson> {
        self.grow(pattern.len().saturating_add(options.len()))?;
        if pattern.contains('\0') || options.contains('\0') {
            return Ok(Bson::Undefined);
        }
        let known: String = options.chars().filter(|c| "imsx".contains(*c)).collect();
        let regex = RawValue::Regex { pattern, options: &known };
        Ok(match regex.to_bson() {
            Bson::RegularExpression(Regex { pattern, options }) => {
                Bson::RegularExpression(Regex { pattern, options })
            }
            _ => Bson::Undefined,
        })
    }

    fn text(&mut self, text: String) -> Read<String> {
        self.grow(text.len())?;
        Ok(text)
    }

    fn grow(&mut self, by: usize) -> Read<()> {
        self.bytes = self.bytes.saturating_add(by);
        if self.bytes > BYTES_MAX { Err(too_large()) } else { Ok(()) }
    }
}

fn too_large() -> ScriptFailure {
    ScriptFailure::Rejected(CommandError::location(
        RESULT_TOO_LARGE,
        format!(
            "Converting from JavaScript to BSON failed: Object size exceeds limit of {BYTES_MAX} \
             bytes."
        ),
    ))
}

fn pointer(namespace: &str, hex: &str) -> Bson {
    match ObjectId::parse_str(hex) {
        Ok(id) if !namespace.contains('\0') => RawValue::DbPointer { namespace, id }.to_bson(),
        _ => Bson::Undefined,
    }
}

pub(crate) fn coerce_to_string<'js>(value: Value<'js>) -> Option<String> {
    let ctx = value.ctx().clone();
    Coerced::<String>::from_js(&ctx, value).ok().map(|text| text.0)
}
