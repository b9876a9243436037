//! Tests of expression operators added after MongoDB 8.0.

use super::*;
use quire_bson::{Binary, BinarySubtype, bson};

fn evaluate_latest(expression: Bson, document: Document) -> Result<Value> {
    evaluate_as(Vocabulary::V8_3, expression, document)
}

#[track_caller]
fn assert_latest_values(document: Document, cases: impl IntoIterator<Item = (Bson, Bson)>) {
    for (expression, expected) in cases {
        let value = evaluate_latest(expression.clone(), document.clone());
        assert_eq!(value.unwrap(), Some(expected), "{expression}");
    }
}

#[track_caller]
fn assert_latest_errors(cases: impl IntoIterator<Item = (Bson, i32)>) {
    for (expression, code) in cases {
        let error = evaluate_latest(expression.clone(), doc! {}).unwrap_err();
        assert_eq!(error.code().number(), code, "{expression}: {error:?}");
    }
}

fn data(subtype: BinarySubtype, bytes: &[u8]) -> Bson {
    Bson::Binary(Binary { subtype, bytes: bytes.to_vec() })
}

#[test]
fn operator_is_unknown_before_its_release() {
    use Vocabulary::{V8_0, V8_1, V8_2, V8_3};
    let indexed = bson!({ "$map": { "input": [1], "arrayIndexAs": "i", "in": "$$i" } });
    for (first, expression) in [
        (V8_1, bson!({ "$sigmoid": 0 })),
        (V8_1, bson!({ "$convert": { "input": 1, "to": "int", "byteOrder": "big" } })),
        (V8_2, bson!({ "$currentDate": {} })),
        (V8_3, bson!({ "$createObjectId": {} })),
        (V8_3, bson!({ "$hash": { "input": "", "algorithm": "md5" } })),
        (V8_3, bson!({ "$serializeEJSON": { "input": 1 } })),
        (V8_3, bson!({ "$subtype": null })),
        (V8_3, bson!({ "$toArray": "[]" })),
        (V8_3, bson!({ "$toObject": "{}" })),
        (V8_3, bson!({ "$convert": { "input": "1", "to": "int", "base": 10 } })),
        (V8_3, bson!({ "$map": { "input": [1], "in": "$$IDX" } })),
        (V8_3, indexed),
    ] {
        for vocabulary in [V8_0, V8_1, V8_2, V8_3] {
            let value = evaluate_as(vocabulary, expression.clone(), doc! {});
            assert_eq!(
                value.is_ok(),
                vocabulary >= first,
                "{vocabulary:?} {expression}: {value:?}"
            );
        }
    }
}

#[test]
fn iteration_exposes_array_index() {
    let letters = || bson!(["a", "b", "c"]);
    assert_latest_values(
        doc! {},
        [
            (
                bson!({ "$map": { "input": letters(), "in": ["$$IDX", "$$this"] } }),
                bson!([[0, "a"], [1, "b"], [2, "c"]]),
            ),
            (
                bson!({ "$filter": { "input": letters(), "arrayIndexAs": "i", "cond": {
                    "$ne": ["$$i", 1]
                } } }),
                bson!(["a", "c"]),
            ),
            (
                bson!({ "$reduce": { "input": [5, 6, 7], "initialValue": 0, "in": {
                    "$add": ["$$value", { "$multiply": ["$$this", "$$IDX"] }]
                } } }),
                bson!(20),
            ),
        ],
    );
    assert_latest_errors([
        (bson!({ "$map": { "input": [1], "as": "i", "arrayIndexAs": "i", "in": 1 } }), 9_375_801),
        (
            bson!({ "$filter": { "input": [1], "as": "i", "arrayIndexAs": "i", "cond": 1 } }),
            9_375_802,
        ),
    ]);
}

#[test]
fn convert_supports_numeric_bases() {
    let convert = |input: Bson, to: &str, base: i32| bson!({ "$convert": { "input": input, "to": to, "base": base } });
    assert_latest_values(
        doc! {},
        [
            (convert(bson!(-10), "string", 16), bson!("-A")),
            (convert(bson!(5), "string", 2), bson!("101")),
            (convert(bson!("ff"), "int", 16), bson!(255)),
            (convert(bson!("777"), "long", 8), bson!(511_i64)),
            (convert(bson!("-101"), "double", 2), bson!(-5.0)),
        ],
    );
    assert_latest_errors([
        (convert(bson!("8000000000000000"), "long", 16), 241),
        (convert(bson!("9"), "int", 8), 241),
        (convert(bson!("1"), "int", 3), 3_501_301),
        (bson!({ "$convert": { "input": "1", "to": "int", "base": 2.1 } }), 3_501_300),
    ]);
}

#[test]
fn hash_returns_binary_or_hex() {
    assert_latest_values(
        doc! {},
        [
            (
                bson!({ "$hexHash": { "input": "Hello World", "algorithm": "md5" } }),
                bson!("B10A8DB164E0754105B7A99BE72E3FE5"),
            ),
            (
                bson!({ "$hash": { "input": "", "algorithm": "xxh64" } }),
                data(BinarySubtype::Generic, &0xEF46_DB37_51D8_E999_u64.to_be_bytes()),
            ),
            (bson!({ "$hash": { "input": null, "algorithm": "md5" } }), Bson::Null),
        ],
    );
    assert_latest_errors([
        (bson!({ "$hash": { "input": 1, "algorithm": "md5" } }), 10_754_000),
        (bson!({ "$hash": { "input": "", "algorithm": 1 } }), 10_754_001),
        (bson!({ "$hash": { "input": "", "algorithm": "crc" } }), 10_754_002),
    ]);
}

#[test]
fn json_strings_convert_both_ways() {
    let text = r#"{"a":[1,2.5,"x\n",null,true],"b":{"c":5000000000}}"#;
    let structure = bson!({
        "a": [1, 2.5, "x\n", null, true], "b": { "c": 5_000_000_000_i64 }
    });
    assert_latest_values(
        doc! { "s": structure.clone() },
        [
            (bson!({ "$toString": "$s" }), bson!(text)),
            (bson!({ "$toObject": text }), structure),
            (bson!({ "$toArray": " [ 1 , [ ] , { } ] " }), bson!([1, [], {}])),
            (bson!({ "$toObject": r#"{"a":"\u00e9\ud83d\ude00"}"# }), bson!({ "a": "é😀" })),
        ],
    );
    let deep = "[".repeat(100_000);
    let half = r#"{"a":"\ud83d"}"#;
    for text in ["", "[", "[1,]", "{}", "[01]", "[1] 2", "[\"a", "[nul]", &deep] {
        assert_latest_errors([(bson!({ "$toArray": text }), 241)]);
    }
    for text in [half, "[]", r#"{"a"}"#, "{a:1}", r#"{"a":"\u12"}"#, "{\"a\":\"\\"] {
        assert_latest_errors([(bson!({ "$toObject": text }), 241)]);
    }
}

#[test]
fn vectors_and_arrays_convert_both_ways() {
    let vector = |bytes: &[u8]| data(BinarySubtype::Vector, bytes);
    let to = |subtype: i32| bson!({ "type": "binData", "subtype": subtype });
    let convert = |subtype| bson!({ "$convert": { "input": [1.5], "to": to(subtype) } });
    let float = vector(&[0x27, 0, 0, 0, 0xC0, 0x3F]);
    assert_latest_values(
        doc! { "bits": vector(&[0x10, 5, 0xA0]), "bytes": vector(&[3, 0, 1, 0xFF]) },
        [
            (bson!({ "$toArray": "$bits" }), bson!([true, false, true])),
            (bson!({ "$toArray": "$bytes" }), bson!([1, -1])),
            (convert(9), float.clone()),
            // Converting an array to BinData gives the vector subtype, whichever subtype is
            // requested.
            (convert(0), float),
            (bson!({ "$subtype": "$bits" }), bson!(9)),
        ],
    );
    assert_latest_errors([(bson!({ "$subtype": "x" }), 10_389_300), (convert(999), 4_341_107)]);
}

#[test]
fn extended_json_wraps_bson_types() {
    let write =
        |relaxed: bool| bson!({ "$serializeEJSON": { "input": "$$ROOT", "relaxed": relaxed } });
    let document = doc! { "a": 1, "b": 2.0, "c": data(BinarySubtype::Generic, b"hi?") };
    let binary = bson!({ "$binary": { "base64": "aGk/", "subType": "0" } });
    let canonical = bson!({
        "a": { "$numberInt": "1" }, "b": { "$numberDouble": "2" }, "c": binary.clone()
    });
    let cases = [
        (write(true), bson!({ "a": 1, "b": 2.0, "c": binary })),
        (write(false), canonical),
        (
            bson!({ "$deserializeEJSON": { "input": write(false) } }),
            Bson::Document(document.clone()),
        ),
    ];
    assert_latest_values(document, cases);
    let wrong = bson!({ "$literal": { "$numberInt": "x" } });
    assert_latest_values(
        doc! {},
        [(
            bson!({ "$deserializeEJSON": { "input": wrong.clone(), "onError": "no" } }),
            bson!("no"),
        )],
    );
    assert_latest_errors([(bson!({ "$deserializeEJSON": { "input": wrong } }), 241)]);
}

#[test]
fn object_ids_and_random_numbers_differ_per_call() {
    for call in [bson!({ "$createObjectId": {} }), bson!({ "$rand": {} })] {
        let Some(Bson::Array(results)) =
            evaluate_latest(bson!([call.clone(), call.clone()]), doc! {}).unwrap()
        else {
            panic!("{call} did not return an array");
        };
        assert_ne!(results[0], results[1]);
    }
}
