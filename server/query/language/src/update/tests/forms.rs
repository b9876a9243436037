//! Tests of update forms, `_id` immutability and size limits.

use super::{constants, error, is_no_change, parse, update};
use crate::update::{Update, UpdateKind, UpdateOptions};
use quire_bson::{Bson, DocBuf, RawValue, Timestamp, doc};

#[test]
fn first_field_determines_update_kind() {
    assert_eq!(parse(doc! { "$set": { "a": 1 } }, &[]).unwrap().kind(), UpdateKind::Operators);
    assert_eq!(parse(doc! { "a": 1 }, &[]).unwrap().kind(), UpdateKind::Replacement);
    assert_eq!(parse(doc! {}, &[]).unwrap().kind(), UpdateKind::Replacement);
}

#[test]
fn only_positional_operator_needs_position() {
    assert!(parse(doc! { "$set": { "a.$.b": 1 } }, &[]).unwrap().needs_position());
    assert!(!parse(doc! { "$set": { "a.$[].b": 1 } }, &[]).unwrap().needs_position());
}

#[test]
fn malformed_updates_are_rejected() {
    for (change, expected) in [
        (
            Bson::Document(doc! { "$foo": { "a": 1 } }),
            error(
                9,
                "Unknown modifier: $foo. Expected a valid update modifier or pipeline-style update \
             specified as an array",
            ),
        ),
        (
            Bson::Document(doc! { "$set": { "a": 1 }, "b": 1 }),
            error(
                9,
                "Unknown modifier: b. Expected a valid update modifier or pipeline-style update \
             specified as an array",
            ),
        ),
        (
            Bson::Document(doc! { "$set": "x" }),
            error(
                9,
                "Modifiers operate on fields but we found type string instead. For example: {$mod: \
             {<field>: ...}} not {$set: \"x\"}",
            ),
        ),
        (
            Bson::Document(doc! { "a": 1, "$foo": 1 }),
            error(
                52,
                "The dollar ($) prefixed field '$foo' in '$foo' is not allowed in the context of an \
             update's replacement document. Consider using an aggregation pipeline with \
             $replaceWith.",
            ),
        ),
        (Bson::Int32(1), error(9, "Update argument must be either an object or an array")),
    ] {
        assert_eq!(update(doc! {}, change.clone()), expected, "{change}");
    }
}

#[test]
fn replacement_cannot_be_multi() {
    let options = UpdateOptions { multi: true, ..UpdateOptions::default() };
    let doc = DocBuf::from(&doc! { "a": 1 });
    let rejected = Update::parse(RawValue::Document(doc.as_raw()), &constants(), options);
    assert_eq!(
        rejected.unwrap_err().message(),
        "multi update is not supported for replacement-style update"
    );
}

#[test]
fn replacement_keeps_id_first() {
    let before = doc! { "_id": 1, "a": 1, "b": 2 };
    for (replacement, expected) in [
        (doc! { "c": 3 }, Ok(doc! { "_id": 1, "c": 3 })),
        (doc! { "c": 3, "_id": 1 }, Ok(doc! { "_id": 1, "c": 3 })),
        (doc! {}, Ok(doc! { "_id": 1 })),
        (
            doc! { "_id": 2, "c": 3 },
            error(
                66,
                "After applying the update, the (immutable) field '_id' was found to have been \
             altered to _id: 2",
            ),
        ),
        (
            doc! { "_id": [1] },
            error(
                54,
                "After applying the update to the document, the (immutable) field '_id' was found to \
             be an array or array descendant.",
            ),
        ),
    ] {
        assert_eq!(update(before.clone(), replacement.clone()), expected, "{replacement}");
    }
    assert!(is_no_change(before.clone(), before.clone()));
    // This replacement lacks `_id`, so it differs from the stored document. It counts as a
    // modification although the result is identical.
    assert_eq!(update(before.clone(), doc! { "a": 1, "b": 2 }), Ok(before));
}

#[test]
fn replacement_may_contain_dbref() {
    let reference = doc! { "$ref": "c", "$id": 1, "$db": "d" };
    assert_eq!(update(doc! {}, reference.clone()).unwrap_err().0, 9);
    let mut replacement = doc! { "a": 1 };
    replacement.extend(reference);
    assert_eq!(update(doc! {}, replacement.clone()), Ok(replacement));
    assert_eq!(update(doc! {}, doc! { "a": 1, "$id": 1 }).unwrap_err().0, 52);
}

#[test]
fn replacement_fills_empty_timestamps() {
    let empty = Bson::Timestamp(Timestamp { time: 0, increment: 0 });
    let filled = Bson::Timestamp(Timestamp { time: 1_700_000_000, increment: 5 });
    assert_eq!(update(doc! { "_id": 1 }, doc! { "a": empty }), Ok(doc! { "_id": 1, "a": filled }));
}

#[test]
fn operators_cannot_change_id() {
    let rejected = |path: &str| {
        error(
            66,
            &format!(
                "Performing an update on the path '{path}' would modify the immutable field '_id'"
            ),
        )
    };
    let before = doc! { "_id": 1, "a": 2 };
    for (change, expected) in [
        (doc! { "$set": { "_id": 2 } }, rejected("_id")),
        (doc! { "$inc": { "_id": 1 } }, rejected("_id")),
        (doc! { "$unset": { "_id": 1 } }, rejected("_id")),
        (doc! { "$rename": { "a": "_id" } }, rejected("_id")),
        (doc! { "$rename": { "_id": "b" } }, rejected("_id")),
        (doc! { "$set": { "_id": 1, "a": 3 } }, Ok(doc! { "_id": 1, "a": 3 })),
    ] {
        assert_eq!(update(before.clone(), change.clone()), expected, "{change}");
    }
    assert_eq!(
        update(doc! { "_id": { "x": 1 } }, doc! { "$set": { "_id.x": 2 } }),
        rejected("_id.x")
    );
}

#[test]
fn oversized_or_deep_result_is_rejected() {
    let large = "x".repeat(9 * 1024 * 1024);
    let found = update(doc! { "a": large.clone() }, doc! { "$set": { "b": large } });
    assert_eq!(found.unwrap_err().0, 10334);
    let deep = vec!["a"; 190].join(".");
    let found = update(doc! {}, doc! { "$set": { deep: 1 } });
    assert_eq!(found, error(15, "Document exceeds maximum nesting depth of 180"));
}

#[test]
fn repeated_large_value_fails_before_materialising() {
    let items = vec![doc! {}; 50];
    let before = doc! { "a": items.clone(), "b": items };
    let long = "x".repeat(1 << 20);
    for change in [
        doc! { "$set": { "a.$[]": &long } },
        doc! { "$set": { "a.$[].c": &long } },
        doc! { "$push": { "a.$[].c": &long } },
        doc! { "$set": { "a.$[]": &long[..1 << 18], "b.$[]": &long[..1 << 18] } },
    ] {
        let (code, message) = update(before.clone(), change).unwrap_err();
        // The update must fail before building the whole document. Only the later size check says
        // "First element".
        assert!(code == 10334 && !message.contains("First element"), "{code} {message:.200}");
    }
    let change = doc! { "$set": { "a.$[]": &long[..1 << 18] } };
    assert!(update(before, change).is_ok());
}
