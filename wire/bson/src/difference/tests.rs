use super::{ReplacedPaths, apply, between, by_operators};
use crate::{Bson, DocBuf, Document, RawDoc, RawValue, doc};
use proptest::prelude::*;

fn after(before: Document, difference: Document) -> Option<Document> {
    let (before, difference) = (DocBuf::from(&before), DocBuf::from(&difference));
    apply(before.as_raw(), difference.as_raw()).map(|after| after.as_raw().to_document()).ok()
}

#[test]
fn applies_deletes_updates_and_inserts() {
    let before = doc! {"_id": 1, "a": 1, "b": 2, "c": 3, "d": 4};
    let difference = doc! {"d": {"a": false}, "u": {"b": 5, "e": 6}, "i": {"c": 7, "f": 8}};
    let expected = doc! {"_id": 1, "b": 5, "d": 4, "e": 6, "c": 7, "f": 8};
    assert_eq!(after(before, difference), Some(expected));
}

#[test]
fn applies_nested_diffs_in_place() {
    let before = doc! {"a": {"b": {"c": 1, "d": 2}, "s": 0}, "l": [1, {"x": 1}, 3, 4]};
    let difference = doc! {
        "sa": {"sb": {"u": {"c": 9}}},
        "sl": {"a": true, "l": 3, "u0": "one", "s1": {"i": {"y": 2}}},
    };
    let expected = doc! {"a": {"b": {"c": 9, "d": 2}, "s": 0}, "l": ["one", {"x": 1, "y": 2}, 3]};
    assert_eq!(after(before, difference), Some(expected));
}

#[test]
fn replaces_binary_tail() {
    let binary = |bytes: &[u8]| crate::Binary {
        subtype: crate::BinarySubtype::Generic,
        bytes: bytes.to_vec(),
    };
    let before = doc! {"a": binary(b"1234"), "short": binary(b"1"), "other": 1};
    let tail = doc! {"o": 2, "d": binary(b"x")};
    let difference = doc! {"b": {"a": &tail, "short": &tail, "other": &tail, "missing": &tail}};
    let expected = doc! {"a": binary(b"12x"), "short": binary(b"1"), "other": 1};
    assert_eq!(after(before.clone(), difference), Some(expected));
    assert_eq!(after(before, doc! {"b": {"a": {"o": -1, "d": binary(b"x")}}}), None);
}

#[test]
fn array_growth_pads_with_nulls() {
    let difference = doc! {"sl": {"a": true, "u3": 4}};
    let expected = doc! {"l": [1, null, null, 4]};
    assert_eq!(after(doc! {"l": [1]}, difference), Some(expected));
}

#[test]
fn null_padding_is_limited_across_arrays() {
    let applies = |changed: &[&str]| {
        let grown =
            |name: &&str| (format!("s{name}"), Bson::from(doc! {"a": true, "l": 1_000_000}));
        let difference = DocBuf::from(&changed.iter().map(grown).collect::<Document>());
        let before = DocBuf::from(&doc! {"x": [], "y": []});
        apply(before.as_raw(), difference.as_raw()).is_ok()
    };
    assert!(applies(&["x"]));
    assert!(!applies(&["x", "y"]));
}

#[test]
fn nested_diff_skips_mismatched_type() {
    let before = doc! {"a": 1, "b": [1]};
    let difference = doc! {"sa": {"u": {"x": 1}}, "sb": {"u": {"x": 1}}};
    assert_eq!(after(before.clone(), difference), Some(before));
}

#[test]
fn invalid_sections_are_rejected() {
    for difference in [
        doc! {"x": {}},
        doc! {"u": 1},
        doc! {"sl": {"a": true, "x1": 1}},
        doc! {"sl": {"a": true, "u-1": 1}},
        doc! {"sl": {"a": true, "u4000000000": 1}},
        doc! {"sl": {"a": true, "l": i64::MAX}},
    ] {
        assert_eq!(after(doc! {"l": [1]}, difference.clone()), None, "{difference}");
    }
}

#[test]
fn diff_records_innermost_changes() {
    let table = [
        (doc! {"a": 1, "b": 2}, doc! {"a": 1, "b": 3}, doc! {"u": {"b": 3}}),
        (doc! {"a": 1, "b": 2}, doc! {"b": 2}, doc! {"d": {"a": false}}),
        (doc! {"a": 1}, doc! {"a": 1, "b": 2}, doc! {"i": {"b": 2}}),
        (doc! {"a": 1, "b": 2}, doc! {"b": 2, "a": 1}, doc! {"i": {"a": 1}}),
        (doc! {"a": {"b": 1}}, doc! {"a": {"b": 2}}, doc! {"sa": {"u": {"b": 2}}}),
        (doc! {"a": {"b": 1}}, doc! {"a": {}}, doc! {"sa": {"d": {"b": false}}}),
        (doc! {"a": {"b": 1}}, doc! {"a": {"c": 1}}, doc! {"u": {"a": {"c": 1}}}),
        (doc! {"a": 1}, doc! {"a": 1.0}, doc! {"u": {"a": 1.0}}),
        (doc! {"a": [1]}, doc! {"a": [1, 2]}, doc! {"sa": {"a": true, "u1": 2}}),
        (doc! {"a": [1, 2, 3]}, doc! {"a": [1]}, doc! {"sa": {"a": true, "l": 1}}),
        (doc! {"a": [1, 2]}, doc! {"a": [3, 4]}, doc! {"u": {"a": [3, 4]}}),
        (
            doc! {"a": [0, {"b": 1, "c": 1}]},
            doc! {"a": [0, {"b": 2, "c": 1}]},
            doc! {"sa": {"a": true, "s1": {"u": {"b": 2}}}},
        ),
        (doc! {"a": 1}, doc! {"a": 1}, doc! {}),
    ];
    for (before, after, expected) in table {
        let (old, new) = (DocBuf::from(&before), DocBuf::from(&after));
        let found = between(old.as_raw(), new.as_raw()).as_raw().to_document();
        assert_eq!(found, expected, "{before} to {after}");
    }
}

fn replaced_paths<'a>(paths: impl IntoIterator<Item = &'a str>) -> ReplacedPaths {
    let mut replaced_paths = ReplacedPaths::default();
    paths.into_iter().for_each(|path| replaced_paths.add(path));
    replaced_paths
}

#[test]
fn operator_diff_records_replaced_values_in_full() {
    let both = || (doc! {"a": {"b": 1, "c": 1}}, doc! {"a": {"b": 2, "c": 1}});
    let table = [
        (both(), vec!["a"], doc! {"u": {"a": {"b": 2, "c": 1}}}),
        (both(), vec![], doc! {"sa": {"u": {"b": 2}}}),
        (
            (doc! {"a": {"b": 1}}, doc! {"a": {"c": 1}}),
            vec![],
            doc! {"sa": {"d": {"b": false}, "i": {"c": 1}}},
        ),
        ((doc! {"a": [1, 2]}, doc! {"a": [1]}), vec!["a"], doc! {"u": {"a": [1]}}),
        ((doc! {"a": [1]}, doc! {"a": [2]}), vec![], doc! {"sa": {"a": true, "u0": 2}}),
        (
            (doc! {"a": [{"b": 1}, {"b": 1}]}, doc! {"a": [{"b": 2}, {"b": 2}]}),
            vec!["a.1"],
            doc! {"sa": {"a": true, "s0": {"u": {"b": 2}}, "u1": {"b": 2}}},
        ),
    ];
    for ((before, after), paths, expected) in table {
        let (old, new) = (DocBuf::from(&before), DocBuf::from(&after));
        let found =
            by_operators(old.as_raw(), new.as_raw(), &replaced_paths(paths.iter().copied()));
        assert_eq!(found.as_raw().to_document(), expected, "{before} to {after}, {paths:?}");
    }
}

#[test]
fn excess_nested_diffs_become_full_values() {
    let of_value = |value: i32| {
        let fields = (0..10_005).map(|n| (n.to_string(), Bson::from(doc! {"a": value, "b": 0})));
        DocBuf::from(&fields.collect::<Document>())
    };
    let (before, after) = (of_value(1), of_value(2));
    let difference = between(before.as_raw(), after.as_raw());
    let replaced_paths = difference.as_raw().get("u").and_then(RawValue::as_document);
    assert_eq!(replaced_paths.map(RawDoc::count), Some(5));
    assert_eq!(apply(before.as_raw(), difference.as_raw()), Ok(after));
}

#[test]
fn replaced_path_components_are_limited() {
    let below = ".a".repeat(149);
    let paths: Vec<String> = (0..201).map(|n| format!("{n}{below}")).collect();
    let replaced_paths = replaced_paths(paths.iter().map(String::as_str));
    let nothing = ReplacedPaths::default();
    assert!(replaced_paths.below("199").is_some_and(|values| *values != nothing));
    assert_eq!(replaced_paths.below("200"), Some(&nothing));
}

fn value() -> impl Strategy<Value = Bson> {
    let scalar = prop_oneof![
        (0..3_i32).prop_map(Bson::Int32),
        Just(Bson::Int64(1)),
        Just(Bson::Null),
        "[a-b]{0,2}".prop_map(Bson::String),
    ];
    scalar.prop_recursive(3, 24, 5, |inner| {
        let fields = proptest::collection::vec(("[a-e]", inner.clone()), 0..5);
        prop_oneof![
            fields.prop_map(|fields| Bson::Document(fields.into_iter().collect())),
            proptest::collection::vec(inner, 0..5).prop_map(Bson::Array),
        ]
    })
}

fn document() -> impl Strategy<Value = Document> {
    proptest::collection::vec(("[a-f]", value()), 0..7)
        .prop_map(|fields| fields.into_iter().collect())
}

proptest! {
    /// Followers rebuild documents from diffs, so a single wrong byte would make the replicas
    /// diverge.
    #[test]
    fn applying_diff_reproduces_new_version(
        before in document(), after in document(),
        paths in proptest::collection::vec("[a-f](\\.[a-e0-2]){0,2}", 0..4),
    ) {
        let (before, after) = (DocBuf::from(&before), DocBuf::from(&after));
        let replaced_paths = replaced_paths(paths.iter().map(String::as_str));
        for difference in [
            between(before.as_raw(), after.as_raw()),
            by_operators(before.as_raw(), after.as_raw(), &replaced_paths),
        ] {
            let made = apply(before.as_raw(), difference.as_raw());
            prop_assert_eq!(made.as_ref(), Ok(&after));
        }
    }
}
