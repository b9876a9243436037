//! Values during the evaluation of an expression.
//!
//! A [`Datum`] borrows from the input document, the expression's constants and its variables.
//! Computed arrays and objects hold such values by reference and are shared, so binding a variable
//! or selecting a field never copies. Only the final result is encoded or decoded.

use super::container::{ComputedArray, ComputedObject, Fields, Items};
use super::memory::{self, ELEMENT_BYTES};
use super::value::{self, Value};
use crate::limits::abort::abort_point;
use quire_bson::validate::is_nested_deeper_than;
use quire_bson::{ArrayBuilder, Bson, DocBuilder, Number, RawValue};
use quire_collation::ValueOrder;
use quire_errors::Result;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::rc::Rc;

/// A value of this size fits the memory limit when decoded, whatever it contains.
const ALWAYS_DECODABLE_BYTES: usize = 1 << 20;

/// A possibly missing value that is cheap to clone.
#[derive(Clone, Debug, Default)]
pub enum Datum<'a> {
    #[default]
    Missing,
    /// Any value in encoded BSON, or a scalar that needs no allocation.
    Raw(RawValue<'a>),
    /// A constant or variable that has no `RawValue`, such as an array.
    Decoded(&'a Bson),
    Text(Rc<String>),
    Array(Rc<ComputedArray<'a>>),
    Object(Rc<ComputedObject<'a>>),
    /// A computed scalar of a rare type, such as binary data.
    Other(Rc<Bson>),
}

impl<'a> Datum<'a> {
    pub(super) const NULL: Datum<'a> = Datum::Raw(RawValue::Null);

    #[inline]
    pub(super) fn of(value: Option<&'a Bson>) -> Datum<'a> {
        let Some(value) = value else { return Datum::Missing };
        RawValue::from_scalar(value).map_or(Datum::Decoded(value), Datum::Raw)
    }

    pub(super) fn from_value(value: Value) -> Result<Datum<'a>> {
        let Some(value) = value else { return Ok(Datum::Missing) };
        Ok(match value {
            Bson::Double(x) => Datum::Raw(RawValue::Double(x)),
            Bson::Int32(n) => Datum::Raw(RawValue::Int32(n)),
            Bson::Int64(n) => Datum::Raw(RawValue::Int64(n)),
            Bson::Decimal128(decimal) => Datum::Raw(RawValue::Decimal128(decimal.bytes())),
            Bson::Boolean(flag) => Datum::boolean(flag),
            Bson::DateTime(when) => Datum::Raw(RawValue::DateTime(when.timestamp_millis())),
            Bson::ObjectId(id) => Datum::Raw(RawValue::ObjectId(id)),
            Bson::Null => Datum::NULL,
            Bson::Undefined => Datum::Raw(RawValue::Undefined),
            Bson::String(text) => Datum::text(text),
            Bson::Array(items) => {
                let mut array = ComputedArray::with_capacity(items.len());
                for item in items {
                    array.push(Datum::from_value(Some(item))?)?;
                }
                array.finish()
            }
            Bson::Document(doc) => {
                let mut object = ComputedObject::with_capacity(doc.len());
                for (name, value) in doc {
                    object.push(name.into(), Datum::from_value(Some(value))?)?;
                }
                object.finish()
            }
            other => Datum::Other(Rc::new(other)),
        })
    }

    pub(super) fn boolean(flag: bool) -> Datum<'a> {
        Datum::Raw(RawValue::Boolean(flag))
    }

    pub(super) fn int(n: usize) -> Datum<'a> {
        let long = || RawValue::Int64(i64::try_from(n).unwrap_or(i64::MAX));
        Datum::Raw(i32::try_from(n).map_or_else(|_| long(), RawValue::Int32))
    }

    pub(super) fn text(text: String) -> Datum<'a> {
        Datum::Text(Rc::new(text))
    }

    /// Returns true for null, undefined or missing, for which most operators return null.
    pub(super) fn is_nullish(&self) -> bool {
        matches!(self, Datum::Missing | Datum::Raw(RawValue::Null | RawValue::Undefined))
    }

    /// MongoDB's truthiness: everything is true except false, null, undefined, missing and zero.
    pub(super) fn is_true(&self) -> bool {
        match self {
            Datum::Raw(RawValue::Boolean(flag)) => *flag,
            _ => !self.is_nullish() && !self.number().is_some_and(Number::is_zero),
        }
    }

    #[inline]
    pub(super) fn number(&self) -> Option<Number> {
        if let Datum::Raw(value) = self { Number::from_raw(*value) } else { None }
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        match self {
            Datum::Raw(RawValue::String(text)) => Some(text),
            Datum::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the elements, if the value is an array.
    pub(super) fn items(&self) -> Option<Items<'_, 'a>> {
        match self {
            Datum::Raw(RawValue::Array(array)) => Some(Items::Raw(array.iter())),
            Datum::Decoded(Bson::Array(items)) => Some(Items::Decoded(items.iter())),
            Datum::Array(array) => Some(Items::Computed(array.entries().iter())),
            _ => None,
        }
    }

    /// Returns the fields, if the value is an object.
    pub(super) fn fields(&self) -> Option<Fields<'_, 'a>> {
        match self {
            Datum::Raw(RawValue::Document(doc)) => Some(Fields::Raw(doc.iter())),
            Datum::Decoded(Bson::Document(doc)) => Some(Fields::Decoded(Box::new(doc.iter()))),
            Datum::Object(object) => Some(Fields::Computed(object.entries().iter())),
            _ => None,
        }
    }

    /// Returns the value of a field, which is missing unless this value is an object that has it.
    #[inline]
    pub(super) fn field(&self, name: &str) -> Datum<'a> {
        match self {
            Datum::Raw(RawValue::Document(doc)) => doc.get(name).map_or(Datum::Missing, Datum::Raw),
            Datum::Decoded(Bson::Document(doc)) => Datum::of(doc.get(name)),
            Datum::Object(object) => {
                let found = object.entries().iter().find(|(known, _)| known == name);
                found.map_or(Datum::Missing, |(_, value)| value.clone())
            }
            _ => Datum::Missing,
        }
    }

    /// Returns a string as a field name.
    pub(super) fn to_name(&self) -> Option<Cow<'a, str>> {
        match self {
            Datum::Raw(RawValue::String(text)) => Some(Cow::Borrowed(text)),
            other => other.as_str().map(|text| Cow::Owned(text.to_owned())),
        }
    }

    pub(super) fn is_object(&self) -> bool {
        use Datum::{Decoded, Object, Raw};
        matches!(self, Raw(RawValue::Document(_)) | Decoded(Bson::Document(_)) | Object(_))
    }

    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Datum::Missing => "missing",
            Datum::Raw(value) => value.type_name(),
            Datum::Decoded(value) => value::type_name(Some(value)),
            Datum::Text(_) => "string",
            Datum::Array(_) => "array",
            Datum::Object(_) => "object",
            Datum::Other(value) => value::type_name(Some(value)),
        }
    }

    /// Formats the value for an error message.
    pub(super) fn show(&self) -> String {
        match self.to_value() {
            Ok(value) => value::show(value.as_ref()),
            Err(_) => self.type_name().to_owned(),
        }
    }

    /// Compares values as `$cmp` does. Missing sorts like undefined, below null.
    #[inline]
    pub(super) fn compare(&self, other: &Datum<'_>, order: &ValueOrder) -> Ordering {
        match (self, other) {
            (Datum::Raw(a), Datum::Raw(b)) => order.compare(*a, *b),
            _ => self.with_raw(|a| other.with_raw(|b| order.compare(a, b))),
        }
    }

    /// Calls a closure with the encoded value. A missing value is passed as undefined.
    pub(super) fn with_raw<R>(&self, call: impl FnOnce(RawValue<'_>) -> R) -> R {
        match self {
            Datum::Missing => call(RawValue::Undefined),
            Datum::Raw(value) => call(*value),
            Datum::Text(text) => call(RawValue::String(text)),
            _ => {
                let mut holder = DocBuilder::new();
                self.append_to("", &mut holder);
                let holder = holder.finish();
                call(holder.as_raw().nth(0).map_or(RawValue::Null, |element| element.value()))
            }
        }
    }

    /// Encodes the value as a field. A missing value adds nothing.
    pub(super) fn append_to(&self, name: &str, out: &mut DocBuilder) {
        abort_point();
        match self {
            Datum::Missing => out,
            Datum::Raw(value) => out.append(name, *value),
            Datum::Decoded(value) => out.append_bson(name, value),
            Datum::Text(text) => out.append_str(name, text),
            Datum::Array(array) => out.append_array(name, |out| array.write(out)),
            Datum::Object(object) => out.append_with(name, |out| object.write(out)),
            Datum::Other(value) => out.append_bson(name, value),
        };
    }

    pub(super) fn push_to(&self, out: &mut ArrayBuilder) {
        abort_point();
        match self {
            Datum::Missing => out.push(RawValue::Null),
            Datum::Raw(value) => out.push(*value),
            Datum::Decoded(value) => out.push_bson(value),
            Datum::Text(text) => out.push(RawValue::String(text)),
            Datum::Array(array) => out.push_array(|out| array.write(out)),
            Datum::Object(object) => out.push_with(|out| object.write(out)),
            Datum::Other(value) => out.push_bson(value),
        };
    }

    /// Decodes the value. Fails if the result would exceed the memory limit.
    #[inline]
    pub(super) fn to_value(&self) -> Result<Value> {
        if let Datum::Raw(value) = self {
            memory::checkpoint_if_large(*value)?;
            return Ok(Some(value.to_bson()));
        }
        self.check_decoded_size()?;
        Ok(self.decoded())
    }

    /// Decodes a value that has passed [`Datum::check_decoded_size`].
    pub(super) fn decoded(&self) -> Value {
        abort_point();
        Some(match self {
            Datum::Missing => return None,
            Datum::Raw(value) => value.to_bson(),
            Datum::Decoded(value) => Bson::clone(value),
            Datum::Text(text) => Bson::String(String::clone(text)),
            Datum::Array(array) => {
                Bson::Array(array.entries().iter().filter_map(Datum::decoded).collect())
            }
            Datum::Object(object) => {
                let fields = object.entries().iter();
                let fields =
                    fields.filter_map(|(name, it)| Some((name.to_string(), it.decoded()?)));
                Bson::Document(fields.collect())
            }
            Datum::Other(value) => Bson::clone(value),
        })
    }

    /// Fails if a computed array or object would exceed the memory limit when decoded. It may refer
    /// many times to encoded values, which grow when they are decoded.
    pub(super) fn check_decoded_size(&self) -> Result<()> {
        if self.own_bytes() <= ALWAYS_DECODABLE_BYTES {
            return Ok(());
        }
        memory::check(self.bytes().saturating_add(self.decoding_growth()), "the expression")
    }

    fn decoding_growth(&self) -> usize {
        match self {
            Datum::Raw(RawValue::Array(doc) | RawValue::Document(doc)) => {
                let inner = doc.iter().map(|it| Datum::Raw(it.value()).decoding_growth());
                inner.map(|growth| growth + ELEMENT_BYTES).sum()
            }
            Datum::Array(array) => array.entries().iter().map(Datum::decoding_growth).sum(),
            Datum::Object(object) => object.entries().iter().map(|it| it.1.decoding_growth()).sum(),
            _ => 0,
        }
    }

    /// Fails if a computed array or object is nested too deeply, counting the values it borrows.
    pub(super) fn check_depth(&self) -> Result<()> {
        let is_too_deep = self.levels() > 0 && self.is_deeper_than(memory::LEVELS_MAX);
        if is_too_deep { Err(memory::too_deep()) } else { Ok(()) }
    }

    fn is_deeper_than(&self, levels: usize) -> bool {
        let below = |value: &Datum<'_>| value.is_deeper_than(levels.saturating_sub(1));
        match self {
            Datum::Raw(RawValue::Array(doc) | RawValue::Document(doc)) => {
                levels == 0 || is_nested_deeper_than(*doc, levels)
            }
            Datum::Decoded(value) => memory::size_within(value, levels).is_none(),
            Datum::Array(array) => levels == 0 || array.entries().iter().any(below),
            Datum::Object(object) => levels == 0 || object.entries().iter().any(|it| below(&it.1)),
            _ => false,
        }
    }

    /// Returns the nesting depth of the computed arrays and objects in the value.
    #[inline]
    pub(super) fn levels(&self) -> usize {
        match self {
            Datum::Array(array) => array.levels(),
            Datum::Object(object) => object.levels(),
            _ => 0,
        }
    }

    /// Returns the approximate size of the value's contents, counting shared and borrowed parts
    /// each time that they occur. This bounds the size of its encoding.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        match self {
            Datum::Raw(RawValue::String(text) | RawValue::Code(text) | RawValue::Symbol(text)) => {
                text.len()
            }
            Datum::Raw(RawValue::Array(doc) | RawValue::Document(doc)) => doc.as_bytes().len(),
            Datum::Raw(RawValue::Binary { bytes, .. }) => bytes.len(),
            Datum::Raw(RawValue::Regex { pattern, options }) => pattern.len() + options.len(),
            Datum::Raw(RawValue::DbPointer { namespace, .. }) => namespace.len(),
            Datum::Raw(RawValue::CodeWithScope { code, scope }) => {
                code.len() + scope.as_bytes().len().saturating_mul(ELEMENT_BYTES)
            }
            Datum::Decoded(value) => memory::size_of_value(value),
            _ => self.own_bytes(),
        }
    }

    /// Like [`Datum::bytes`], but zero for a borrowed value.
    #[inline]
    pub(super) fn own_bytes(&self) -> usize {
        match self {
            Datum::Missing | Datum::Raw(_) | Datum::Decoded(_) => 0,
            Datum::Text(text) => text.len(),
            Datum::Array(array) => array.bytes(),
            Datum::Object(object) => object.bytes(),
            Datum::Other(value) => memory::size_of_value(value),
        }
    }
}

impl From<Number> for Datum<'_> {
    fn from(number: Number) -> Self {
        Datum::Raw(number.to_raw())
    }
}
