//! Tests of index specification validation, normalisation and comparison.

use super::{Conflict, compare, parse};
use quire_bson::{DocBuf, Document, doc};
use quire_documents::{CollectionId, Index, IndexId, IndexSpec, IndexState, IndexStorage};
use quire_errors::CommandError;
use quire_query::{Constants, ValueOrder};
use std::sync::Arc;

fn parse_unnamed(given: &Document) -> Result<IndexSpec, CommandError> {
    parse(DocBuf::from(given).as_raw(), &ValueOrder::BYTES, &Arc::new(Constants::default()))
}

/// Parses a specification, generating a default name from the key pattern as drivers do.
fn parsed(given: &Document) -> Result<IndexSpec, CommandError> {
    let mut named = given.clone();
    if let (Ok(key), None) = (given.get_document("key"), given.get("name")) {
        let parts: Vec<String> = key.iter().map(|(path, kind)| format!("{path}_{kind}")).collect();
        named.insert("name", parts.join("_"));
    }
    parse_unnamed(&named)
}

#[test]
fn key_and_name_are_required() {
    for (given, missing) in [(doc! {"name": "a"}, "key"), (doc! {"key": {"a": 1}}, "name")] {
        let error = parse_unnamed(&given).unwrap_err();
        let text =
            format!("The '{missing}' field is a required property of an index specification");
        assert_eq!((error.code().number(), error.message()), (9, text.as_str()));
    }
}

#[test]
fn invalid_specs_are_rejected_with_error_codes() {
    let with = |option: &str, value: quire_bson::Bson| {
        let mut spec = doc! {"key": {"a": 1}, "name": "a_1"};
        spec.insert(option, value);
        spec
    };
    let of = |key: Document, option: &str, value: quire_bson::Bson| {
        let mut spec = doc! {"key": key};
        spec.insert(option, value);
        spec
    };
    let text = |option: &str, value| of(doc! {"a": "text"}, option, value);
    let plane = |option: &str, value| of(doc! {"a": "2d"}, option, value);
    let wild = |option: &str, value| of(doc! {"$**": 1}, option, value);
    let many: Document = (0..33).map(|n| (format!("f{n}"), 1.into())).collect();
    let partial = |filter: Document| with("partialFilterExpression", filter.into());
    for (given, code, text) in [
        (doc! {"key": "a"}, 14, "The field 'key' must be an object, but got string"),
        (doc! {"key": {}}, 67, "Index keys cannot be an empty object"),
        (doc! {"key": many}, 13103, "too many compound keys"),
        (doc! {"key": {"a": 0}}, 67, "cannot be 0"),
        (doc! {"key": {"a": true}}, 67, "cannot be of type bool"),
        (doc! {"key": {"a": "soundex"}}, 67, "Unknown index plugin 'soundex'"),
        (doc! {"key": {"a": "text", "b": 1, "c": "text"}}, 67, "must all be adjacent"),
        (doc! {"key": {"a": "text", "b": "2dsphere"}}, 67, "more than one index plugin"),
        (doc! {"key": {"a": "text", "b": "hashed"}}, 67, "more than one index plugin"),
        (doc! {"key": {"a": 2, "b": "text"}}, 67, "expected value 1 or -1"),
        (text("weights", doc! {"a": 0}.into()), 67, "text index weight must be in"),
        (text("weights", doc! {"a": 100_000}.into()), 67, "(0,100000) but found: 100000"),
        (text("weights", doc! {"a": "x"}.into()), 67, "needs numeric type"),
        (text("weights", "a".into()), 67, "must be an object"),
        (text("weights", 1.into()), 14, "must be an object"),
        (text("default_language", "klingon".into()), 67, "default_language is not valid"),
        (text("language_override", "".into()), 67, "language_override is not valid"),
        (text("textIndexVersion", 4.into()), 67, "bad textIndexVersion: 4"),
        (text("collation", doc! {"locale": "fr"}.into()), 67, "does not support collation"),
        (of(doc! {"a": "2dsphere"}, "2dsphereIndexVersion", 4.into()), 67, "geo index version"),
        (of(doc! {"a": "2dsphere"}, "coarsestIndexedLevel", (-1).into()), 16747, "must be >= 0"),
        (of(doc! {"a": "2dsphere"}, "finestIndexedLevel", 31.into()), 16748, "must be <= 30"),
        (plane("bits", 33.into()), 72, "bits for hash must be > 0 and <= 32"),
        (plane("max", (-180).into()), 72, "must be valid and have positive area"),
        (plane("min", f64::NAN.into()), 72, "must be valid and have positive area"),
        (plane("collation", doc! {"locale": "fr"}.into()), 67, "does not support collation"),
        (doc! {"key": {"a": 1, "b": "2d"}}, 16801, "2d has to be first in index"),
        (doc! {"key": {"a": "wildcard"}}, 7_246_202, "by the field '$**'"),
        (doc! {"key": {"$**": 0}}, 67, "cannot be 0"),
        (doc! {"key": {"$**": 1, "a": 1}}, 67, "needs a 'wildcardProjection'"),
        (wild("unique", true.into()), 67, "does not support the 'unique' option"),
        (wild("sparse", true.into()), 67, "does not support the 'sparse' option"),
        (wild("expireAfterSeconds", 1.into()), 67, "does not support the 'expireAfterSeconds'"),
        (wild("wildcardProjection", doc! {}.into()), 9, "can't be an empty object"),
        (wild("wildcardProjection", doc! {"a": 1, "b": 0}.into()), 31254, "Cannot do exclusion"),
        (
            wild("wildcardProjection", doc! {"a": "$b"}.into()),
            51271,
            "computed fields are not allowed",
        ),
        (
            doc! {"key": {"a.$**": 1}, "wildcardProjection": {"b": 1}},
            9,
            "only allowed when 'key' has the field '$**'",
        ),
        (doc! {"key": {"$**": 1}, "v": 1}, 67, "require index version v=2"),
        (doc! {"key": {"$**": "hashed"}}, 67, "field name starts with '$'"),
        (doc! {"key": {"$**": "2dsphere"}}, 67, "field name starts with '$'"),
        (doc! {"key": {"$**": "wildcard"}}, 67, "field name starts with '$'"),
        (doc! {"key": {"a.$**": "text"}}, 67, "field name starts with '$'"),
        (doc! {"key": {"a.$**": 1, "b": "text"}}, 67, "more than one index plugin"),
        (doc! {"key": {"$**.$**": 1}}, 67, "field name starts with '$'"),
        (doc! {"key": {"a.$**": 1, "b.$**": 1}}, 7_246_201, "more than one wildcard field"),
        (doc! {"key": {"a.b.c": 1, "a.b.$**": 1}}, 7_246_204, "overlaps the wildcard path"),
        (doc! {"key": {"$id": 1}}, 67, "field name starts with '$'"),
        (doc! {"key": {"x".repeat(2048): 1}}, 67, "Index key pattern too large"),
        (doc! {"key": {"a..b": 1}}, 67, "cannot contain an empty field"),
        (doc! {"key": {"a.$b": 1}}, 67, "field name starts with '$'"),
        (doc! {"key": {"_fts": 1}}, 67, "illegal field name: '_fts'"),
        (doc! {"key": {"a": "hashed", "b": "hashed"}}, 31303, "found 2 for"),
        (doc! {"key": {"_id": -1}}, 2, "for an _id index must be {_id: 1}"),
        (doc! {"key": {"_id": 1}, "unique": true}, 197, "not valid for an _id index"),
        (doc! {"key": {"_id": 1}, "sparse": false}, 197, "not valid for an _id index"),
        (doc! {"key": {"_id": 1}, "collation": {"locale": "fr"}}, 2, "same collation"),
        (doc! {"key": {"a": 1}, "name": "_id_"}, 2, "is reserved for the _id index"),
        (doc! {"key": {"a": 1}, "name": ""}, 67, "cannot be empty"),
        (doc! {"key": {"a": 1}, "name": "*"}, 2, "not valid"),
        (with("nonesuch", 1.into()), 197, "The field 'nonesuch' is not valid for an index"),
        (with("unique", "yes".into()), 14, "is not convertible to bool"),
        (
            with("expireAfterSeconds", "1".into()),
            67,
            "must be numeric, but received a type of 'string'",
        ),
        (with("weights", doc! {"a": 2}.into()), 67, "only allowed in a text index"),
        (with("wildcardProjection", doc! {"a": 1}.into()), 2, "only allowed in a wildcard index"),
        (with("collation", doc! {}.into()), 2, "cannot be an empty object"),
        (with("expireAfterSeconds", (-1).into()), 67, "cannot be less than 0"),
        (with("expireAfterSeconds", (1i64 << 31).into()), 67, "within an acceptable range"),
        (with("collation", doc! {"locale": "xx"}.into()), 2, "'locale'"),
        (with("hidden", 1.into()), 14, "must be a bool"),
        (with("storageEngine", doc! {}.into()), 67, "options are invalid"),
        (with("storageEngine", doc! {"x": {}}.into()), 72, "not a registered storage engine"),
        (with("storageEngine", doc! {"wiredTiger": 1}.into()), 2, "has to be an embedded"),
        (with("storageEngine", doc! {"wiredTiger": {"x": 1}}.into()), 72, "not a supported option"),
        (with("v", 1.5.into()), 2, "representable as a 32-bit integer"),
        (with("v", 3.into()), 67, "cannot create an index with v=3"),
        (
            doc! {"key": {"a": 1, "b": 1}, "expireAfterSeconds": 1},
            67,
            "compound indexes do not support TTL",
        ),
        (doc! {"key": {"a": "hashed"}, "unique": true}, 16764, "cannot guarantee uniqueness"),
        (partial(doc! {"a": {"$ne": 1}}), 67, "Expression not supported in partial index"),
        (partial(doc! {"a": {"$exists": false}}), 67, "Expression not supported"),
        (partial(doc! {"$nor": [{"a": 1}]}), 67, "Expression not supported"),
        (partial(doc! {"$or": [{"a": {"$mod": [2, 0]}}]}), 67, "Expression not supported"),
        (partial(doc! {"a": {"$all": [{"$elemMatch": {"b": 1}}]}}), 67, "Expression not supported"),
        (partial(doc! {"$expr": {"$gt": ["$a", 5]}}), 224, "$expr is not allowed"),
        (partial(doc! {"$jsonSchema": {}}), 224, "$jsonSchema is not allowed"),
        (partial(doc! {"$and": []}), 2, "partialFilterExpression"),
        (
            doc! {"key": {"a": 1}, "sparse": true, "partialFilterExpression": {"a": 1}},
            67,
            "cannot mix",
        ),
    ] {
        let error = parsed(&given).expect_err(&given.to_string());
        assert_eq!(error.code().number(), code, "{given}: {error}");
        assert!(error.message().contains(text), "{given}: {error}");
    }
}

#[test]
fn compound_wildcard_projection_must_not_overlap() {
    for (key, projection, code) in [
        (doc! {"a": 1, "$**": 1}, doc! {"a": 0}, None),
        (doc! {"a": 1, "$**": 1}, doc! {"a.b": 1}, None),
        (doc! {"a.b": 1, "$**": 1}, doc! {"_id": 0, "a": 0}, None),
        (doc! {"$**": 1, "a": 1}, doc! {"_id": 1, "a": 0}, None),
        (doc! {"$**": 1, "_id": 1, "b": 1}, doc! {"_id": 0, "a": 1}, None),
        (doc! {"$**": 1, "b": 1}, doc! {"a.b": 1, "a.b.c": 1}, Some(7_246_200)),
        (doc! {"a": 1, "$**": 1}, doc! {"_id": 0, "a": 1}, Some(7_246_208)),
        (doc! {"a": 1, "$**": 1}, doc! {"b": 0}, Some(7_246_209)),
        (doc! {"a": 1, "$**": 1}, doc! {"a.b": 0}, Some(7_246_209)),
        (doc! {"a": 1, "_id": 1, "$**": 1}, doc! {"a": 0}, Some(7_246_209)),
        (doc! {"a": 1, "$**": 1}, doc! {"_id": 0}, Some(7_246_210)),
        (doc! {"$**": 1, "c": 1}, doc! {"_id": 0, "a": 0, "b": 1}, Some(7_246_211)),
    ] {
        let given = doc! {"key": key, "wildcardProjection": projection};
        let refused = parsed(&given).err().map(|error| error.code().number());
        assert_eq!(refused, code, "{given}");
    }
}

#[test]
fn specs_are_normalised() {
    for (given, kept) in [
        (doc! {"key": {"a": 1}}, doc! {"v": 2, "key": {"a": 1}, "name": "a_1"}),
        (
            doc! {"unique": 1, "name": "n", "key": {"a": -1.0, "b": "hashed"}, "ns": "x.y", "unique": 0},
            doc! {"v": 2, "key": {"a": -1.0, "b": "hashed"}, "name": "n"},
        ),
        (
            doc! {"key": {"a.b": 1, "c": -1}, "sparse": true},
            doc! {"v": 2, "key": {"a.b": 1, "c": -1}, "name": "a.b_1_c_-1", "sparse": true},
        ),
        (
            doc! {"key": {"a": 1}, "expireAfterSeconds": 60.0, "collation": {"locale": "simple"}},
            doc! {"v": 2, "key": {"a": 1}, "name": "a_1", "expireAfterSeconds": 60},
        ),
        (
            doc! {"key": {"a": 1}, "partialFilterExpression": {"$or": [{"b": {"$gt": 1}}, {"c": {"$in": [1]}}]}},
            doc! {"v": 2, "key": {"a": 1}, "name": "a_1",
            "partialFilterExpression": {"$or": [{"b": {"$gt": 1}}, {"c": {"$in": [1]}}]}},
        ),
        (
            doc! {"key": {"a": 1, "c": "text", "b": "text"}, "name": "t", "weights": {"c": 5.0}},
            doc! {"v": 2, "key": {"a": 1, "_fts": "text", "_ftsx": 1}, "name": "t",
            "weights": {"b": 1, "c": 5}, "default_language": "english",
            "language_override": "language", "textIndexVersion": 3},
        ),
        (
            doc! {"key": {"_fts": "text", "_ftsx": 1}, "name": "t", "weights": {"$**": 1},
            "textIndexVersion": 2, "default_language": "fr"},
            doc! {"v": 2, "key": {"_fts": "text", "_ftsx": 1}, "name": "t", "weights": {"$**": 1},
            "default_language": "fr", "language_override": "language", "textIndexVersion": 2},
        ),
        (
            doc! {"key": {"$**": 1}, "name": "w", "wildcardProjection": {"a": 1}},
            doc! {"v": 2, "key": {"$**": 1}, "name": "w", "wildcardProjection": {"a": 1}},
        ),
        (
            doc! {"key": {"_id": 1.0}, "name": "mine"},
            doc! {"v": 2, "key": {"_id": 1}, "name": "_id_"},
        ),
    ] {
        assert_eq!(parsed(&given).unwrap().document.as_raw().to_document(), kept);
    }
}

#[test]
fn conflicts_with_existing_indexes_are_detected() {
    let index = |given: &Document| {
        Arc::new(Index {
            id: IndexId(7),
            collection: CollectionId(1),
            spec: Arc::new(parsed(given).unwrap()),
            state: IndexState::Ready,
            storage: IndexStorage::Entries,
            multikey: 0,
            uses: Default::default(),
        })
    };
    let there = [
        index(&doc! {"key": {"a": 1}}),
        index(&doc! {"key": {"t": 1}, "expireAfterSeconds": 5}),
        index(&doc! {"key": {"x": "text"}, "name": "words"}),
        index(&doc! {"key": {"$**": 1}, "name": "wild", "wildcardProjection": {"a": 1}}),
        index(
            &doc! {"key": {"p": 1}, "partialFilterExpression": {"$and": [{"x": {"$gt": 1}}, {"y": 2}]}},
        ),
    ];
    for (wanted, code) in [
        (doc! {"key": {"a": 1.0}}, 0),
        (doc! {"key": {"a": 1}, "name": "other"}, 85),
        (doc! {"key": {"a": 1}, "hidden": true}, 85),
        (doc! {"key": {"a": 1}, "unique": true}, 86),
        (doc! {"key": {"b": 1}, "name": "a_1"}, 86),
        (doc! {"key": {"a": 1}, "unique": true, "name": "u"}, -1),
        (doc! {"key": {"a": 1}, "collation": {"locale": "fr"}, "name": "c"}, -1),
        (doc! {"key": {"a": 1}, "collation": {"locale": "fr"}}, 86),
        (doc! {"key": {"a": 1}, "sparse": true, "name": "s"}, -1),
        (doc! {"key": {"a": 1}, "partialFilterExpression": {"b": 1}, "name": "p"}, -1),
        (doc! {"key": {"t": 1}, "expireAfterSeconds": 6}, 85),
        (doc! {"key": {"t": 1}, "expireAfterSeconds": 6, "name": "other"}, 85),
        (doc! {"key": {"t": 1}, "expireAfterSeconds": 5}, 0),
        (doc! {"key": {"a": -1}}, -1),
        (doc! {"key": {"x": "text"}, "name": "words"}, 0),
        (doc! {"key": {"y": "text"}, "name": "words"}, 85),
        (doc! {"key": {"y": "text"}, "name": "others"}, 85),
        (doc! {"key": {"y": 1, "x": "text"}, "name": "others"}, 67),
        (doc! {"key": {"y": 1, "x": "text"}, "name": "words"}, 86),
        (doc! {"key": {"$**": 1}, "name": "all"}, -1),
        (doc! {"key": {"$**": 1}, "name": "wild", "wildcardProjection": {"b": 1}}, 86),
        (
            doc! {"key": {"p": 1}, "partialFilterExpression": {"$and": [{"y": 2}, {"x": {"$gt": 1}}]}},
            0,
        ),
        (doc! {"key": {"p": 1}, "partialFilterExpression": {"y": 2.0, "x": {"$gt": 1}}}, 0),
        (doc! {"key": {"p": 1}, "partialFilterExpression": {"y": {"$eq": 2}, "x": {"$gt": 1}}}, 0),
        (doc! {"key": {"p": 1}, "partialFilterExpression": {"y": 2}}, 86),
        (doc! {"key": {"p": 1}, "partialFilterExpression": {"y": 2, "x": {"$gt": 2}}}, 86),
    ] {
        let got = match compare(&there, &parsed(&wanted).unwrap()) {
            None => -1,
            Some(Conflict::Same(_)) => 0,
            Some(Conflict::Rejected(error)) => error.code().number(),
        };
        assert_eq!(got, code, "{wanted}");
    }
}
