//! `$toHashedIndexKey`: the hash used by MongoDB's hashed indexes and hashed sharding.
//!
//! The hash is the first 8 bytes of the MD5 of a zero seed, the value's canonical type and its BSON
//! bytes, with numbers truncated to 64-bit integers. An object or array contributes the type, name
//! and bytes of each element, followed by an end marker.

use super::syntax::{Family, Syntax};
use super::value::Value;
use md5::{Digest, Md5};
use quire_bson::{
    Bson, DocBuf, DocBuilder, Number, RawDoc, RawElement, RawValue, canonical_type_of_tag,
};
use quire_errors::Result;

pub(super) const TABLE: Family = &[("$toHashedIndexKey", Syntax::Unary(to_hashed_index_key))];

const SEED: i32 = 0;
const END: i32 = 0;

fn to_hashed_index_key(value: Value) -> Result<Value> {
    let value = DocBuf::of_value(&value.unwrap_or(Bson::Null));
    Ok(Some(Bson::Int64(hash_of(value.as_raw()))))
}

/// Returns a value's key in a hashed index.
pub fn hashed_index_key(value: RawValue<'_>) -> i64 {
    let mut holder = DocBuilder::new();
    holder.append("", value);
    hash_of(holder.finish().as_raw())
}

fn hash_of(holder: RawDoc<'_>) -> i64 {
    let mut hash = Md5::new_with_prefix(SEED.to_le_bytes());
    for element in holder {
        add(&mut hash, element, &[]);
    }
    let digest: [u8; 16] = hash.finalize().into();
    let [a, b, c, d, e, f, g, h, ..] = digest;
    i64::from_le_bytes([a, b, c, d, e, f, g, h])
}

fn add(hash: &mut Md5, element: RawElement<'_>, name: &[&[u8]]) {
    hash.update(canonical_type(element.tag()).to_le_bytes());
    name.iter().for_each(|part| hash.update(part));
    let value = element.value();
    match value {
        RawValue::Document(doc) | RawValue::Array(doc) => add_elements(hash, doc),
        RawValue::CodeWithScope { code, scope } => {
            hash.update(code);
            hash.update([0]);
            add_elements(hash, scope);
        }
        _ => match Number::from_raw(value) {
            Some(number) => hash.update(truncate_to_i64(number).to_le_bytes()),
            None => hash.update(element.value_bytes()),
        },
    }
}

fn add_elements(hash: &mut Md5, doc: RawDoc<'_>) {
    for element in doc.iter_interruptibly() {
        add(hash, element, &[element.key_bytes(), &[0]]);
    }
    hash.update(END.to_le_bytes());
}

/// Returns MongoDB's canonical type number, which differs from the sort rank only for MinKey and
/// undefined.
fn canonical_type(tag: u8) -> i32 {
    match canonical_type_of_tag(tag) {
        0 => -1,
        1 => 0,
        rank => rank.into(),
    }
}

/// Truncates a number to an `i64`, saturating on overflow. NaN becomes zero.
fn truncate_to_i64(number: Number) -> i64 {
    number.to_i64_truncating().unwrap_or_else(|| number.to_f64() as i64)
}
