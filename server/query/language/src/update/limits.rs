//! Size, depth and `_id` validation of the document that an update produces.

use quire_bson::validate::{BYTES_MAX, STORED_LEVELS_MAX, USER_BYTES_MAX, is_nested_deeper_than};
use quire_bson::{RawDoc, RawValue};
use quire_errors::{Code, CommandError, Result};

/// Rejects a document that is too large, is nested too deeply, or has an invalid `_id`.
pub fn check_document(doc: RawDoc<'_>) -> Result<()> {
    check_size(doc)?;
    if is_nested_deeper_than(doc, STORED_LEVELS_MAX) {
        return Err(CommandError::new(
            Code::Overflow,
            format!("Document exceeds maximum nesting depth of {STORED_LEVELS_MAX}"),
        ));
    }
    doc.get("_id").map_or(Ok(()), check_id)
}

fn check_size(doc: RawDoc<'_>) -> Result<()> {
    let size = doc.as_bytes().len();
    if size > BYTES_MAX {
        let first = doc.nth(0).map_or_else(String::new, |element| {
            crate::document::render::element(element.key(), element.value())
        });
        return Err(CommandError::new(
            Code::BSONObjectTooLarge,
            format!(
                "BSONObj size: {size} (0x{size:X}) is invalid. Size must be between 0 and \
                 {BYTES_MAX}(16MB) First element: {first}"
            ),
        ));
    }
    if size > USER_BYTES_MAX {
        return Err(CommandError::location(
            17419,
            format!("Resulting document after update is larger than {USER_BYTES_MAX}"),
        ));
    }
    Ok(())
}

/// Rejects an updated document before it is built, if a lower bound on its size already exceeds the
/// limit.
pub(super) fn check_min_size(size: usize) -> Result<()> {
    if size <= BYTES_MAX {
        return Ok(());
    }
    Err(CommandError::new(
        Code::BSONObjectTooLarge,
        format!(
            "BSONObj size: {size} (0x{size:X}) is invalid. Size must be between 0 and \
             {BYTES_MAX}(16MB)"
        ),
    ))
}

/// Rejects a value that is not valid as an `_id`.
pub fn check_id(id: RawValue<'_>) -> Result<()> {
    match id {
        RawValue::Array(_) | RawValue::Regex { .. } | RawValue::Undefined => {
            Err(CommandError::new(
                Code::InvalidIdField,
                format!("The '_id' value cannot be of type {}", id.type_name()),
            ))
        }
        RawValue::Document(doc) => check_names(doc),
        _ => Ok(()),
    }
}

/// Rejects `$`-prefixed names anywhere in an `_id`, except in DBRefs. The caller must have bounded
/// the nesting depth.
fn check_names(doc: RawDoc<'_>) -> Result<()> {
    let named = |n: usize, name: &str| doc.nth(n).is_some_and(|element| element.key() == name);
    let is_reference = named(0, "$ref") && named(1, "$id");
    for element in doc {
        let (name, value) = (element.key(), element.value());
        if name.starts_with('$') && !(is_reference && ["$ref", "$id", "$db"].contains(&name)) {
            return Err(CommandError::new(
                Code::DollarPrefixedFieldName,
                format!(
                    "_id fields may not contain '$'-prefixed fields: {name} is not valid for \
                     storage."
                ),
            ));
        }
        if let RawValue::Document(inner) | RawValue::Array(inner) = value {
            check_names(inner)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_bson::{Bson, DocBuf, Document, doc};

    fn nested(levels: usize) -> Document {
        (1..levels).fold(doc! { "a": 1 }, |inner, _| doc! { "a": inner })
    }

    fn code(doc: &Document) -> i32 {
        check_document(DocBuf::from(doc).as_raw())
            .map_or_else(|error| error.code().number(), |()| 0)
    }

    #[test]
    fn nesting_depth_is_limited() {
        assert_eq!(code(&nested(STORED_LEVELS_MAX)), 0);
        assert_eq!(code(&nested(STORED_LEVELS_MAX + 1)), 15);
    }

    #[test]
    fn size_limit_errors_depend_on_excess() {
        let of_size = |bytes: usize| doc! { "a": "x".repeat(bytes - 13) };
        assert_eq!(code(&of_size(USER_BYTES_MAX)), 0);
        assert_eq!(code(&of_size(USER_BYTES_MAX + 1)), 17419);
        assert_eq!(code(&of_size(BYTES_MAX + 1)), 10334);
    }

    #[test]
    fn invalid_id_values_are_rejected() {
        for (id, expected) in [
            (Bson::Int32(1), 0),
            (Bson::Null, 0),
            (Bson::Document(doc! { "a": 1 }), 0),
            (Bson::Array(vec![]), 53),
            (Bson::Undefined, 53),
            (Bson::Document(doc! { "$a": 1 }), 52),
            (Bson::Document(doc! { "a": { "$b": 1 } }), 52),
            (Bson::Document(doc! { "a": [{ "b": 1 }, { "b": { "$c": 1 } }] }), 52),
            (Bson::Document(doc! { "a": { "$ref": "c", "$id": 1, "$db": "d" } }), 0),
            (Bson::Document(doc! { "$ref": "c", "$id": { "$a": 1 } }), 52),
            (Bson::Document(doc! { "$id": 1 }), 52),
        ] {
            assert_eq!(code(&doc! { "_id": id.clone() }), expected, "{id}");
        }
    }
}
