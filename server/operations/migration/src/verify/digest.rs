//! Hashes query results, so that they can be compared without keeping them in memory.

use quire_bson::{RawDoc, RawElement, RawValue};
use std::hash::{DefaultHasher, Hash, Hasher};

/// Two hashes of a query's results: one depends on their order, and the other does not.
#[derive(Default)]
pub(super) struct ResultDigest {
    pub(super) ordered: u64,
    pub(super) unordered: u64,
}

impl ResultDigest {
    pub(super) fn add(&mut self, result: RawValue<'_>) {
        let hash = hash_value(result);
        self.ordered = self.ordered.rotate_left(7).wrapping_mul(31) ^ hash;
        self.unordered = self.unordered.wrapping_add(hash);
    }

    /// Adds the results in a `distinct` or `count` reply. Replies of other commands add nothing.
    pub(super) fn add_reply(&mut self, reply: RawDoc<'_>) {
        let values = reply.get("values").and_then(RawValue::as_array);
        for element in values.into_iter().flatten() {
            self.add(element.value());
        }

        if let Some(count) = reply.get("n") {
            self.add(count);
        }
    }
}

/// Hashes a value, ignoring details that can vary between two runs of a query even on MongoDB:
/// field order, numeric types, and the last digits of a floating-point number.
fn hash_value(value: RawValue<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    match value {
        // Summing the fields' hashes ignores their order. The order of an array still counts,
        // because its field names are the element indexes.
        RawValue::Document(fields) | RawValue::Array(fields) => {
            value.tag().hash(&mut hasher);
            fields.iter().map(hash_field).fold(0, u64::wrapping_add).hash(&mut hasher);
        }
        RawValue::Double(number) if number.fract() != 0.0 => {
            format!("{number:.10e}").hash(&mut hasher);
        }
        // The index key encoding gives equal numbers the same bytes, whatever their BSON type.
        _ => quire_documents::id_row_key(value).hash(&mut hasher),
    }
    hasher.finish()
}

fn hash_field(field: RawElement<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    field.key().hash(&mut hasher);
    hash_value(field.value()).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{DocBuf, Document, doc};

    fn hash(doc: Document) -> u64 {
        hash_value(RawValue::Document(DocBuf::from(&doc).as_raw()))
    }

    #[test]
    fn hash_ignores_field_order_and_rounding_but_not_array_order() {
        assert_eq!(hash(doc! { "a": 1, "b": 0.1 + 0.2 }), hash(doc! { "b": 0.3, "a": 1.0 }));
        assert_ne!(hash(doc! { "a": [1, 2] }), hash(doc! { "a": [2, 1] }));
    }
}
