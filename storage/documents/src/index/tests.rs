use super::{IndexEntry, IndexKeys, KeyError, KeyGenerator, keys_of};
use crate::{CollectionId, Index, IndexId, IndexSpec, IndexState, IndexStorage};
use quire_bson::{Bson, DocBuf, Document, RawDoc, doc};
use quire_keys::encode_field;
use std::sync::Arc;

fn index(pattern: &Document, options: &Document) -> Index {
    let mut spec = doc! { "v": 2, "key": pattern.clone(), "name": "test" };
    spec.extend(options.clone());
    Index {
        id: IndexId(7),
        collection: CollectionId(1),
        spec: Arc::new(IndexSpec::parse(DocBuf::from(&spec)).unwrap()),
        state: IndexState::Ready,
        storage: IndexStorage::Entries,
        uses: Default::default(),
        multikey: 0,
    }
}

fn keys(index: &Index, doc: &Document) -> Result<IndexKeys, KeyError> {
    keys_of(index, DocBuf::from(doc).as_raw())
}

fn encoded(index: &Index, values: &[Bson]) -> Vec<u8> {
    let mut out = Vec::new();
    for (field, value) in index.spec.fields.iter().zip(values) {
        let holder = DocBuf::from(&doc! { "": value.clone() });
        let value = RawDoc::from_validated(holder.as_bytes()).get("").unwrap();
        encode_field(&mut out, field.order, value);
    }
    out
}

/// A test case: the key pattern, the document, the expected keys in any order, and the expected bit
/// mask of multikey fields.
type Case = (Document, Document, Vec<Vec<Bson>>, u32);

fn check(options: &Document, cases: Vec<Case>) {
    for (pattern, doc, expected, multikey) in cases {
        let index = index(&pattern, options);
        let found = keys(&index, &doc).unwrap_or_else(|e| panic!("{pattern} {doc}: {e}"));
        let mut expected: Vec<_> = expected.iter().map(|key| encoded(&index, key)).collect();
        expected.sort();
        let listed: Vec<_> = found.iter().map(<[u8]>::to_vec).collect();
        assert_eq!(listed, expected, "{pattern} over {doc}");
        assert_eq!(found.multikey(), multikey, "{pattern} over {doc}");
        assert!(expected.iter().all(|key| found.contains(key)));
    }
}

fn key(value: impl Into<Bson>) -> Vec<Bson> {
    vec![value.into()]
}

fn pair(a: impl Into<Bson>, b: impl Into<Bson>) -> Vec<Bson> {
    vec![a.into(), b.into()]
}

#[test]
fn scalars_produce_one_key() {
    check(
        &doc! {},
        vec![
            (doc! {"a": 1}, doc! {"a": 5}, vec![key(5)], 0),
            (doc! {"a": 1}, doc! {"a": 5.0}, vec![key(5)], 0),
            (doc! {"a": 1}, doc! {}, vec![key(Bson::Null)], 0),
            (doc! {"a": 1}, doc! {"a": null}, vec![key(Bson::Null)], 0),
            (doc! {"a": 1}, doc! {"a": {"b": 1}}, vec![key(doc! {"b": 1})], 0),
            (doc! {"a.b": 1}, doc! {"a": {"b": 1}}, vec![key(1)], 0),
            (doc! {"a.b": 1}, doc! {"a": 3}, vec![key(Bson::Null)], 0),
            (doc! {"a.b": 1}, doc! {"a": {"c": 1}}, vec![key(Bson::Null)], 0),
            (doc! {"a": 1, "b": -1}, doc! {"a": 1, "b": "x"}, vec![pair(1, "x")], 0),
            (doc! {"a": 1, "b": 1}, doc! {"b": 2}, vec![pair(Bson::Null, 2)], 0),
        ],
    );
}

#[test]
fn arrays_produce_key_per_distinct_element() {
    check(
        &doc! {},
        vec![
            (doc! {"a": 1}, doc! {"a": [3, 1, 3, 2]}, vec![key(1), key(2), key(3)], 1),
            (doc! {"a": -1}, doc! {"a": [1, 2]}, vec![key(1), key(2)], 1),
            (doc! {"a": 1}, doc! {"a": []}, vec![key(Bson::Undefined)], 1),
            (doc! {"a": 1}, doc! {"a": [[1, 2], 3]}, vec![key(vec![1, 2]), key(3)], 1),
            (doc! {"a": 1}, doc! {"a": [[]]}, vec![key(Bson::Array(vec![]))], 1),
            (doc! {"a": 1, "b": 1}, doc! {"a": [1, 2], "b": 9}, vec![pair(1, 9), pair(2, 9)], 1),
            (doc! {"a": 1, "b": 1}, doc! {"a": 9, "b": [1, 2]}, vec![pair(9, 1), pair(9, 2)], 2),
        ],
    );
}

#[test]
fn paths_traverse_arrays_of_documents() {
    let rows = doc! {"a": [{"b": 1, "c": 2}, {"b": 3}, 7]};
    check(
        &doc! {},
        vec![
            (doc! {"a.b": 1}, rows.clone(), vec![key(1), key(3), key(Bson::Null)], 1),
            (
                doc! {"a.b": 1, "a.c": 1},
                rows,
                vec![pair(1, 2), pair(3, Bson::Null), pair(Bson::Null, Bson::Null)],
                3,
            ),
            (doc! {"a.b": 1}, doc! {"a": []}, vec![key(Bson::Null)], 1),
            (doc! {"a.b": 1}, doc! {"a": [[{"b": 1}]]}, vec![key(Bson::Null)], 1),
            (
                doc! {"a.b": 1},
                doc! {"a": [{"b": [1, 2]}, {"b": []}]},
                vec![key(1), key(2), key(Bson::Undefined)],
                1,
            ),
            (
                doc! {"a.b.c": 1},
                doc! {"a": {"b": [{"c": 1}, {"c": [4, 5]}]}},
                vec![key(1), key(4), key(5)],
                1,
            ),
            // An index on both an array and a field of its elements.
            (
                doc! {"a": 1, "a.b": 1},
                doc! {"a": [{"b": 1}, 2]},
                vec![pair(doc! {"b": 1}, 1), pair(2, Bson::Null)],
                3,
            ),
        ],
    );
}

#[test]
fn numeric_components_match_positions_or_fields() {
    check(
        &doc! {},
        vec![
            (doc! {"a.0": 1}, doc! {"a": [5, 6]}, vec![key(5)], 0),
            (doc! {"a.1": 1}, doc! {"a": [5, 6]}, vec![key(6)], 0),
            (doc! {"a.2": 1}, doc! {"a": [5, 6]}, vec![key(Bson::Null)], 1),
            (doc! {"a.2": 1}, doc! {"a": [{"2": 8}]}, vec![key(8)], 1),
            (doc! {"a.0": 1}, doc! {"a": {"0": 4}}, vec![key(4)], 0),
            (doc! {"a.0.b": 1}, doc! {"a": [{"b": 4}, {"b": 5}]}, vec![key(4)], 0),
            (doc! {"a.0.b": 1}, doc! {"a": [{"b": [4, 5]}, 1]}, vec![key(4), key(5)], 1),
            (doc! {"a.0": 1}, doc! {"a": [[1, 2], 3]}, vec![key(vec![1, 2])], 1),
            (
                doc! {"a.0": 1, "a.b": 1},
                doc! {"a": [{"b": 1}, {"b": 2}]},
                vec![pair(doc! {"b": 1}, 1), pair(doc! {"b": 1}, 2)],
                2,
            ),
        ],
    );
    let ambiguous = index(&doc! {"a.0": 1, "a.b": 1}, &doc! {});
    let error = keys(&ambiguous, &doc! {"a": [{"0": 1}]}).unwrap_err();
    assert!(matches!(error, KeyError::AmbiguousField { .. }));
}

#[test]
fn sparse_index_skips_missing_fields() {
    check(
        &doc! {"sparse": true},
        vec![
            (doc! {"a": 1}, doc! {}, vec![], 0),
            (doc! {"a": 1}, doc! {"a": null}, vec![key(Bson::Null)], 0),
            (doc! {"a": 1, "b": 1}, doc! {"b": 1}, vec![pair(Bson::Null, 1)], 0),
            (doc! {"a": 1, "b": 1}, doc! {"c": 1}, vec![], 0),
            (doc! {"a.b": 1}, doc! {"a": [{"c": 1}, {"b": 2}]}, vec![key(2)], 1),
            (doc! {"a": 1}, doc! {"a": []}, vec![key(Bson::Undefined)], 1),
        ],
    );
}

#[test]
fn hashed_index_rejects_arrays() {
    check(
        &doc! {},
        vec![
            (doc! {"a": "hashed"}, doc! {"a": 5}, vec![key(5)], 0),
            (doc! {"a": "hashed", "b": -1}, doc! {"a": 5, "b": 1}, vec![pair(5, 1)], 0),
        ],
    );
    for (pattern, document, path) in [
        (doc! {"a": "hashed"}, doc! {"a": [1]}, "a"),
        (doc! {"a.b": "hashed"}, doc! {"a": [{"b": 1}]}, "a"),
        (doc! {"a.b.c": "hashed"}, doc! {"a": {"b": [{"c": 1}]}}, "a.b"),
        // A compound hashed index rejects arrays in its non-hashed fields too.
        (doc! {"a": "hashed", "b": -1}, doc! {"a": 5, "b": [1]}, "b"),
        (doc! {"b.x": 1, "a": "hashed"}, doc! {"a": 5, "b": []}, "b"),
    ] {
        let error = keys(&index(&pattern, &doc! {}), &document).unwrap_err();
        assert_eq!(error, KeyError::HashedArray { path: path.to_owned() }, "{pattern}");
    }
}

#[test]
fn text_index_has_key_per_term() {
    let spec = doc! {"weights": {"t": 2}};
    check(
        &spec,
        vec![
            (doc! {"_fts": "text", "_ftsx": 1}, doc! {"t": "Cake"}, vec![pair("cake", 2.2)], 0),
            (
                doc! {"_fts": "text", "_ftsx": 1},
                doc! {"t": "baking a cake"},
                vec![pair("bake", 1.5), pair("cake", 1.5)],
                0,
            ),
            (doc! {"_fts": "text", "_ftsx": 1}, doc! {"a": "cake"}, vec![], 0),
            (
                doc! {"a": 1, "_fts": "text", "_ftsx": 1, "b": -1},
                doc! {"a": 7, "t": "Cake"},
                vec![vec![7.into(), "cake".into(), 2.2.into(), Bson::Null]],
                0,
            ),
        ],
    );
    let compound = index(&doc! {"a": 1, "_fts": "text", "_ftsx": 1}, &spec);
    let rejected = |doc: Document| keys(&compound, &doc).unwrap_err().to_string();
    assert!(rejected(doc! {"a": [1], "t": "x"}).contains("contains an array"));
    assert!(rejected(doc! {"language": "klingon"}).contains("override unsupported"));
}

#[test]
fn wildcard_index_has_key_per_field() {
    let all = || doc! {"$**": 1};
    check(
        &doc! {},
        vec![
            (all(), doc! {"_id": 1, "a": 5}, vec![pair("a", 5)], 0),
            (all(), doc! {"_id": 1}, vec![], 0),
            (all(), doc! {"a": {"b": 1, "c": {}}}, vec![pair("a.b", 1), pair("a.c", doc! {})], 0),
            (
                all(),
                doc! {"a": [1, {"b": 2}, [3]], "c": []},
                vec![pair("a", 1), pair("a.b", 2), pair("a", vec![3]), pair("c", Bson::Undefined)],
                2,
            ),
            (doc! {"a.$**": -1}, doc! {"a": {"b": 1}, "c": 1}, vec![pair("a.b", 1)], 0),
        ],
    );
    check(
        &doc! {"wildcardProjection": {"a": 0}},
        vec![
            (
                doc! {"a": 1, "$**": 1},
                doc! {"a": [1, 2], "b": "x"},
                vec![
                    vec![1.into(), "b".into(), "x".into()],
                    vec![2.into(), "b".into(), "x".into()],
                ],
                1,
            ),
            (
                doc! {"a": 1, "$**": 1},
                doc! {"a": 1},
                vec![vec![1.into(), "".into(), Bson::Null]],
                0,
            ),
        ],
    );
}

#[test]
fn oversized_wildcard_keys_are_rejected_early() {
    let numbers: Vec<i32> = (0..10_000).collect();
    let rejected = keys(&index(&doc! {"$**": 1}, &doc! {}), &doc! {"x".repeat(1 << 20): numbers});
    assert_eq!(rejected, Err(KeyError::TooLarge));
}

#[test]
fn each_path_pays_for_the_text_that_it_decodes() {
    let text = "é".repeat(1 << 20);
    let code = Bson::JavaScriptCode(text.clone());
    let cases = [
        ("s.k", Bson::from(1), doc! { "s": &text }),
        ("s.k", Bson::from(1), doc! { "s": code }),
        ("s.0.k", Bson::from(1), doc! { "s": [&text] }),
        ("s.k", Bson::from(1), doc! { "s": [&text] }),
        ("s.k", Bson::from("2dsphere"), doc! { "s": [&text] }),
        ("s.k.$**", Bson::from(1), doc! { "s": [&text] }),
    ];
    for (path, kind, document) in cases {
        let index = index(&doc! { path: kind }, &doc! {});
        let document = DocBuf::from(&document);
        let mut generator = KeyGenerator::new(document.as_raw(), 8);

        // Only the first index pays for reading the whole document.
        let accepted = (0..5000).take_while(|_| generator.keys(&index).is_ok()).count();
        assert!((1000..2048).contains(&accepted), "{path}: {accepted}");
    }
}

#[test]
fn parallel_arrays_are_rejected() {
    let index = index(&doc! {"a": 1, "b": 1}, &doc! {});
    let error = keys(&index, &doc! {"a": [1], "b": [2]}).unwrap_err();
    assert_eq!(error.to_string(), "cannot index parallel arrays [b] [a]");
    // Empty arrays count as parallel arrays too.
    assert!(keys(&index, &doc! {"a": [], "b": []}).is_err());
}

#[test]
fn oversized_compound_keys_are_rejected_early() {
    let index = index(&doc! {"a": 1, "b": 1}, &doc! {});
    let numbers: Vec<i32> = (0..10_000).collect();
    let document = doc! {"a": numbers, "b": "x".repeat(1 << 20)};
    assert_eq!(keys(&index, &document), Err(KeyError::TooLarge));
}

#[test]
fn entry_splits_into_fields_and_row_key() {
    let index = index(&doc! {"a": 1, "b": -1}, &doc! {});
    let fields = encoded(&index, &pair("x", 3));
    let entry = [fields.as_slice(), b"row"].concat();
    let expected = IndexEntry { key: &entry, fields: &fields, row_key: b"row", types: b"t" };
    assert_eq!(index.decode_entry(&entry, b"t"), Some(expected));
    assert_eq!(index.decode_entry(&fields[..fields.len() - 1], b"t"), None);
}

#[test]
fn id_entry_stores_record_id_in_value() {
    let index = index(&doc! {"_id": 1}, &doc! {"name": "_id_"});
    let (mut key, mut value) = (Vec::new(), Vec::new());
    index.encode_entry_key(b"id", b"recordid", &mut key);
    index.encode_entry_value(b"t", b"recordid", &mut value);
    let expected = IndexEntry { key: b"id", fields: b"id", row_key: b"recordid", types: b"t" };
    assert_eq!(index.decode_entry(&key[4..], &value), Some(expected));
    assert_eq!(index.decode_entry(&key[4..], b"short"), None);
}

#[test]
fn skipping_an_index_charges_at_least_its_cost() {
    let wide: Document = (0..32).map(|n| (format!("f{n}"), Bson::Int32(1))).collect();
    let decimal = Bson::Decimal128("1234567890123456789012345678901234E-6000".parse().unwrap());
    let cases = [
        (wide, doc! {}),
        (doc! { "a": 1 }, doc! { "a": "\0".repeat(1000) }),
        (doc! { "a": -1 }, doc! { "a": { "b": vec![decimal; 9] } }),
        (doc! { "a": "hashed" }, doc! { "a": 0.1 }),
        (doc! { "a.2.0": 1, "a.1": 1 }, doc! { "a": [1, 2, { "0": 3 }] }),
    ];
    for (pattern, doc) in cases {
        let (index, doc) = (index(&pattern, &doc! {}), DocBuf::from(&doc));
        let [mut exact, mut estimated] = [(); 2].map(|()| KeyGenerator::new(doc.as_raw(), 8));
        assert_eq!(exact.keys(&index).unwrap().multikey(), 0);
        assert!(estimated.skip(&index) && estimated.cost() >= exact.cost(), "{pattern}");
        assert!(!estimated.skip(&Index { multikey: 1, ..index }));
    }
}

#[test]
fn expanding_collation_key_exhausts_the_budget() {
    // The key of this text is within the document's budget, but above the limit for one entry.
    let document = DocBuf::from(&doc! { "text": "\u{fdfa}".repeat(300_000), "n": 1 });
    let plain = index(&doc! { "n": 1 }, &doc! {});

    for pattern in [doc! { "text": 1 }, doc! { "$**": 1 }] {
        let collated = index(&pattern, &doc! { "collation": collation(5) });
        let mut generator = KeyGenerator::new(document.as_raw(), 0);
        assert!(matches!(generator.keys(&collated), Err(KeyError::TooLarge)), "{pattern}");
        assert!(matches!(generator.keys(&plain), Err(KeyError::TooLarge)), "{pattern}");
    }
}

#[test]
fn collated_text_costs_its_time_in_every_index() {
    // The collation ignores this text, so its key is almost empty.
    let text = "\u{301}".repeat(100_000);
    let document = DocBuf::from(&doc! { "_id": &text, "text": &text });
    let options = doc! { "collation": collation(1) };
    let on_id = doc! { "name": "_id_", "collation": collation(1) };

    for index in [index(&doc! { "text": 1 }, &options), index(&doc! { "_id": 1 }, &on_id)] {
        let generator = || KeyGenerator::new(document.as_raw(), 0);
        let mut unlimited = generator();
        unlimited.keys(&index).unwrap();
        let cost = unlimited.cost();
        assert!(cost >= 4 * text.len(), "{cost}");

        // Eviction lowers the limit, and must be able to remove as much as an insert can add.
        assert!(generator().within(cost).keys(&index).is_ok());
        assert!(generator().within(cost / 2).keys(&index).is_err());
    }
}

fn collation(strength: i32) -> Document {
    doc! {
        "locale": "en", "caseLevel": false, "caseFirst": "off", "strength": strength, "numericOrdering": false,
        "alternate": "non-ignorable", "maxVariable": "punct", "normalization": false, "backwards": false,
    }
}
