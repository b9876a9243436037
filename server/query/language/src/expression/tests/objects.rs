//! Tests of object, size, timestamp and hashed key operators.

use super::*;
use quire_bson::{Binary, BinarySubtype, Timestamp, bson};

#[test]
fn merge_objects_and_field_operators() {
    assert_values(
        doc! { "o": { "a": 1, "b.c": 2, "$d": 3 }, "n": 5 },
        [
            (
                bson!({ "$mergeObjects": ["$o", { "a": 9, "z": 1 }, null] }),
                bson!({ "a": 9, "b.c": 2, "$d": 3, "z": 1 }),
            ),
            (bson!({ "$mergeObjects": "$gone" }), bson!({})),
            (bson!({ "$mergeObjects": [[{ "z": 1 }, null, { "z": 2 }]] }), bson!({ "z": 2 })),
            (bson!({ "$getField": { "field": "b.c", "input": "$o" } }), bson!(2)),
            (bson!({ "$getField": { "field": { "$literal": "$d" }, "input": "$o" } }), bson!(3)),
            (bson!({ "$getField": "n" }), bson!(5)),
            (bson!({ "$getField": { "field": "x", "input": "$o" } }), MISSING),
            (bson!({ "$getField": { "field": "x", "input": null } }), Bson::Null),
            (bson!({ "$getField": { "field": "x", "input": "$n" } }), MISSING),
            (
                bson!({ "$setField": { "field": "b.c", "input": "$o", "value": "$n" } }),
                bson!({ "a": 1, "b.c": 5, "$d": 3 }),
            ),
            (
                bson!({ "$unsetField": { "field": "b.c", "input": "$o" } }),
                bson!({ "a": 1, "$d": 3 }),
            ),
            (bson!({ "$setField": { "field": "a", "input": "$gone", "value": 1 } }), Bson::Null),
        ],
    );
    assert_errors(
        doc! { "n": 5 },
        [
            (
                bson!({ "$mergeObjects": ["$n"] }),
                40400,
                "$mergeObjects requires object inputs, but input 5 is of type int",
            ),
            (
                bson!({ "$getField": { "field": 5, "input": "$$ROOT" } }),
                3_041_704,
                "$getField requires 'field' to evaluate to type String, but got int",
            ),
            (
                bson!({ "$setField": { "field": "$a", "input": {}, "value": 1 } }),
                4_161_108,
                "A field path reference which is not allowed in this context. Did you mean \
          {$literal: '$a'}?",
            ),
            (
                bson!({ "$setField": { "field": "a\0b", "input": {}, "value": 1 } }),
                9_534_700,
                "$setField requires 'field' not to contain an embedded null byte",
            ),
            (
                bson!({ "$setField": { "field": "a", "input": "$n", "value": 1 } }),
                4_161_105,
                "$setField requires 'input' to evaluate to type Object",
            ),
        ],
    );
}

#[test]
fn size_and_timestamp_operators() {
    let binary = Binary { subtype: BinarySubtype::Generic, bytes: vec![1, 2, 3] };
    assert_values(
        doc! { "bin": binary, "ts": Timestamp { time: 9, increment: 4 }, "n": 1 },
        [
            (bson!({ "$binarySize": "$bin" }), bson!(3)),
            (bson!({ "$binarySize": "häh" }), bson!(4)),
            (bson!({ "$bsonSize": { "a": 1 } }), bson!(12)),
            (bson!({ "$bsonSize": "$gone" }), Bson::Null),
            (bson!({ "$tsSecond": "$ts" }), bson!(9_i64)),
            (bson!({ "$tsIncrement": "$ts" }), bson!(4_i64)),
        ],
    );
    assert_errors(
        doc! { "n": 1 },
        [
            (
                bson!({ "$bsonSize": "$n" }),
                31393,
                "$bsonSize requires a document input, found: int",
            ),
            (
                bson!({ "$binarySize": "$n" }),
                51276,
                "$binarySize requires a string or BinData argument, found: int",
            ),
        ],
    );
}

#[test]
fn hashed_index_keys_match_mongodb() {
    assert_values(
        doc! {},
        [
            (bson!({ "$toHashedIndexKey": 42 }), bson!(-944_302_157_085_130_861_i64)),
            (bson!({ "$toHashedIndexKey": 42.123 }), bson!(-944_302_157_085_130_861_i64)),
            (bson!({ "$toHashedIndexKey": f64::NAN }), bson!(4_854_801_880_128_277_513_i64)),
            (bson!({ "$toHashedIndexKey": f64::MAX }), bson!(921_523_596_458_303_250_i64)),
            (bson!({ "$toHashedIndexKey": "abc" }), bson!(8_478_485_326_885_698_097_i64)),
            (bson!({ "$toHashedIndexKey": true }), bson!(6_405_873_908_747_105_701_i64)),
            (bson!({ "$toHashedIndexKey": Bson::MinKey }), bson!(7_961_148_599_568_647_290_i64)),
            (
                bson!({ "$toHashedIndexKey": { "a": "abc", "b": 123_i64 } }),
                bson!(4_771_603_801_758_380_216_i64),
            ),
            (bson!({ "$toHashedIndexKey": "$gone" }), bson!(2_338_878_944_348_059_895_i64)),
        ],
    );
}

#[test]
fn unset_field_requires_constant_name() {
    let code = |expression: Bson| failure(expression, doc! {}).code().number();
    assert_eq!(code(bson!({ "$unsetField": { "field": ["x"], "input": {} } })), 4_161_106);
    assert_eq!(code(bson!({ "$unsetField": { "field": { "a": 1 }, "input": {} } })), 4_161_106);
    assert_eq!(code(bson!({ "$unsetField": { "field": {}, "input": {} } })), 4_161_107);
    assert_eq!(code(bson!({ "$unsetField": { "field": null } })), 4_161_109);
    assert_eq!(code(bson!({ "$unsetField": { "field": "$x", "input": { "$x": 1 } } })), 168);
}

#[test]
fn merging_many_fields_keeps_first_position_and_last_value() {
    let fields = |range: std::ops::Range<i32>, value: i32| -> Document {
        range.map(|n| (format!("f{n}"), Bson::Int32(value))).collect()
    };
    let computed = bson!({ "$arrayToObject": { "$objectToArray": "$a" } });
    let document = doc! { "a": fields(0..100, 1), "b": fields(50..150, 2) };
    let merged = evaluate(bson!({ "$mergeObjects": [computed, "$b"] }), document).unwrap();
    let expected = fields(0..50, 1).into_iter().chain(fields(50..150, 2));
    assert!(merged.unwrap().as_document().unwrap().clone().into_iter().eq(expected));
}

#[test]
fn borrowed_arrays_count_their_decoded_size_only_when_decoded() {
    let document = || doc! { "a": vec![Bson::Null; 10_000] };
    let repeated = bson!({ "$map": { "input": { "$range": [0, 300] }, "in": "$a" } });
    let size = evaluate(bson!({ "$size": &repeated }), document()).unwrap();
    assert_eq!(size, Some(Bson::Int32(300)));
    assert_eq!(failure(bson!({ "$setUnion": [repeated] }), document()).code().number(), 146);
}
