//! Distinguishes DBRefs from operator documents, since both have `$`-prefixed field names.

use quire_bson::RawDoc;

/// Returns true if the document starts with a `$`-prefixed name and is not a DBRef.
pub(crate) fn is_operators(doc: RawDoc<'_>) -> bool {
    let Some(first) = doc.iter().next() else {
        return false;
    };
    first.key_bytes().starts_with(b"$") && !is_db_ref(doc)
}

const DB_REF_NAMES: &[&str] = &["$ref", "$id", "$db"];

pub(super) fn is_db_ref_name(name: &str) -> bool {
    DB_REF_NAMES.contains(&name)
}

/// Returns true if the document has a DBRef field, such as `{$id: 5}` in an `$elemMatch`.
pub(super) fn names_db_ref(doc: RawDoc<'_>) -> bool {
    doc.iter().any(|element| is_db_ref_name(element.key()))
}

/// Returns true for a DBRef: `{$ref: ..., $id: ...}`.
fn is_db_ref(doc: RawDoc<'_>) -> bool {
    doc.get("$ref").is_some() && doc.get("$id").is_some()
}
