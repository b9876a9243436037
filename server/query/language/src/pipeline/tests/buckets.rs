//! Tests of `$bucket` and `$bucketAuto`.

use super::*;
use quire_bson::bson;

fn prices() -> [Document; 5] {
    [
        doc! { "_id": 1, "price": 25 },
        doc! { "_id": 2, "price": 5.5 },
        doc! { "_id": 3, "price": 10_i64 },
        doc! { "_id": 4, "price": 0 },
        doc! { "_id": 5, "price": 12 },
    ]
}

#[test]
fn bucket_ranges_are_half_open() {
    assert_output(
        [doc! { "$bucket": { "groupBy": "$price", "boundaries": [0, 10, 20, 30] } }],
        prices(),
        [
            doc! { "_id": 0, "count": 2 },
            doc! { "_id": 10, "count": 2 },
            doc! { "_id": 20, "count": 1 },
        ],
    );
    assert_output(
        [doc! { "$bucket": {
            "groupBy": { "$multiply": ["$price", 2] },
            "boundaries": [{ "$add": [5, 5] }, 20.0, 50],
            "default": "others",
            "output": { "ids": { "$push": "$_id" } },
        } }],
        prices(),
        [
            doc! { "_id": 10, "ids": [2] },
            doc! { "_id": 20.0, "ids": [3, 5] },
            doc! { "_id": "others", "ids": [1, 4] },
        ],
    );
}

#[test]
fn out_of_range_value_requires_default() {
    let stage = |default: Option<Bson>| {
        let mut options = doc! { "groupBy": "$a", "boundaries": [1, 3] };
        options.extend(default.map(|default| ("default".to_owned(), default)));
        doc! { "$bucket": options }
    };
    for outside in [doc! { "a": 3 }, doc! { "a": 0 }, doc! {}, doc! { "a": "2" }, doc! { "a": [2] }]
    {
        let error = run([stage(None)], [outside.clone()]).unwrap_err();
        assert_eq!(error.code().number(), 7_158_303, "{outside}");
        assert_output([stage(Some(bson!(null)))], [outside], [doc! { "_id": null, "count": 1 }]);
    }
}

#[test]
fn malformed_bucket_is_rejected() {
    let boundaries = |list: Bson| doc! { "$bucket": { "groupBy": "$a", "boundaries": list } };
    assert_all_rejected([
        (
            doc! { "$bucket": 1 },
            40201,
            "Argument to $bucket stage must be an object, but found type: int.",
        ),
        (
            doc! { "$bucket": { "groupBy": "$a" } },
            40198,
            "$bucket requires 'groupBy' and 'boundaries' to be specified.",
        ),
        (
            doc! { "$bucket": { "groupBy": "a", "boundaries": [0, 1] } },
            40202,
            "The $bucket 'groupBy' field must be defined as a $-prefixed path or an expression, but \
             found: \"a\".",
        ),
        (
            doc! { "$bucket": { "groupBy": "$a", "boundaries": [0, 1], "size": 1 } },
            40197,
            "Unrecognized option to $bucket: size.",
        ),
        (
            boundaries(bson!(1)),
            40200,
            "The $bucket 'boundaries' field must be an array, but found type: int.",
        ),
        (
            boundaries(bson!([0, "$a"])),
            40191,
            "The $bucket 'boundaries' field must be an array of constant values, but found value: \
             \"$a\".",
        ),
        (
            boundaries(bson!([0])),
            40192,
            "The $bucket 'boundaries' field must have at least 2 values, but found 1 value(s).",
        ),
        (
            boundaries(bson!([0, "x"])),
            40193,
            "The 'boundaries' of $bucket must all have the same type. Found \
             conflicting types int and string.",
        ),
        (
            boundaries(bson!([0, 2, 1])),
            40194,
            "The 'boundaries' option to $bucket must be sorted, but elements 1 and 2 are not in \
             ascending order (2 is not less than 1).",
        ),
        (
            doc! { "$bucket": { "groupBy": "$a", "boundaries": [0, 1], "default": "$a" } },
            40195,
            "The $bucket 'default' field must be a constant expression, but found: \"$a\".",
        ),
        (
            doc! { "$bucket": { "groupBy": "$a", "boundaries": [0, 9], "default": 5 } },
            40199,
            "The $bucket 'default' field must be less than the lowest boundary or greater than or \
             equal to the highest boundary.",
        ),
        (
            doc! { "$bucket": { "groupBy": "$a", "boundaries": [0, 1], "output": 1 } },
            40196,
            "The $bucket 'output' field must be an object, but found type: int.",
        ),
        (
            doc! { "$bucket": {
                "groupBy": "$a", "boundaries": [0, 1], "output": { "_id": { "$sum": 1 } },
            } },
            15948,
            "a group's _id may only be specified once",
        ),
    ]);
}

#[track_caller]
fn auto_buckets(options: Document, docs: impl IntoIterator<Item = Document>) -> Vec<Bson> {
    let shown = doc! { "$replaceWith": { "is": ["$_id.min", "$_id.max", "$count"] } };
    let found = run([doc! { "$bucketAuto": options }, shown], docs).unwrap();
    found.iter().map(|bucket| bucket.get("is").unwrap().clone()).collect()
}

#[test]
fn bucket_auto_splits_evenly_keeping_ties_together() {
    for (values, buckets, expected) in [
        (vec![1, 2, 3, 4, 5], 2, vec![bson!([1, 4, 3]), bson!([4, 5, 2])]),
        (vec![35, 15, 45], 2, vec![bson!([15, 45, 2]), bson!([45, 45, 1])]),
        (vec![1, 1, 1, 2, 3], 5, vec![bson!([1, 2, 3]), bson!([2, 3, 1]), bson!([3, 3, 1])]),
        (vec![5, 3], 1, vec![bson!([3, 5, 2])]),
        (vec![], 3, vec![]),
    ] {
        let docs = values.iter().map(|n| doc! { "n": n });
        let found = auto_buckets(doc! { "groupBy": "$n", "buckets": buckets }, docs);
        assert_eq!(found, expected, "{values:?} in {buckets}");
    }
    let docs = [doc! { "n": "b" }, doc! {}, doc! { "n": null }, doc! { "n": 7 }];
    let found = auto_buckets(doc! { "groupBy": "$n", "buckets": 2 }, docs);
    assert_eq!(found, [bson!([null, 7, 2]), bson!([7, "b", 2])]);
}

#[test]
fn bucket_auto_rounds_boundaries_to_granularity() {
    for (granularity, expected) in [
        (
            "R20",
            vec![
                bson!([0, 20.0, 20]),
                bson!([20.0, 40.0, 20]),
                bson!([40.0, 63.0, 23]),
                bson!([63.0, 90.0, 27]),
                bson!([90.0, 100.0, 10]),
            ],
        ),
        ("1-2-5", vec![bson!([0, 20.0, 20]), bson!([20.0, 50.0, 30]), bson!([50.0, 100.0, 50])]),
        ("POWERSOF2", vec![bson!([0, 32, 32]), bson!([32, 64, 32]), bson!([64, 128, 36])]),
    ] {
        let options = doc! { "groupBy": "$n", "buckets": 5, "granularity": granularity };
        assert_eq!(
            auto_buckets(options, (0..100).map(|n| doc! { "n": n })),
            expected,
            "{granularity}"
        );
    }
    let options = doc! { "groupBy": "$n", "buckets": 2, "granularity": "R5" };
    let zeros = [0, 0, 0, 3].map(|n| doc! { "n": n });
    assert_eq!(auto_buckets(options, zeros), [bson!([0, 2.5, 3]), bson!([2.5, 4.0, 1])]);
    for (value, code) in
        [(bson!("x"), 40258), (Bson::Null, 40258), (bson!(f64::NAN), 40259), (bson!(-1), 40260)]
    {
        let options = doc! { "groupBy": "$n", "buckets": 2, "granularity": "E6" };
        let error = run([doc! { "$bucketAuto": options }], [doc! { "n": &value }]).unwrap_err();
        assert_eq!(error.code().number(), code, "{value}");
    }
}

#[test]
fn bucket_auto_accumulates_in_value_order() {
    assert_output(
        [doc! { "$bucketAuto": {
            "groupBy": { "$mod": ["$_id", 3] },
            "buckets": 2,
            "output": { "ids": { "$push": "$_id" }, "none": { "$max": "$none" } },
        } }],
        [1, 2, 3, 4, 5].map(|id| doc! { "_id": id }),
        [
            doc! { "_id": { "min": 0, "max": 2 }, "ids": [3, 1, 4], "none": null },
            doc! { "_id": { "min": 2, "max": 2 }, "ids": [2, 5], "none": null },
        ],
    );
}

#[test]
fn malformed_bucket_auto_is_rejected() {
    let with = |name: &str, value: Bson| {
        let mut options = doc! { "groupBy": "$a", "buckets": 2 };
        options.insert(name, value);
        doc! { "$bucketAuto": options }
    };
    assert_all_rejected([
        (
            doc! { "$bucketAuto": [] },
            40240,
            "The argument to $bucketAuto must be an object, but found type: array",
        ),
        (
            doc! { "$bucketAuto": { "buckets": 2 } },
            40246,
            "$bucketAuto requires 'groupBy' and 'buckets' to be specified",
        ),
        (
            with("groupBy", bson!(1)),
            40239,
            "The $bucketAuto 'groupBy' field must be defined as a $-prefixed path or an expression \
             object, but found: 1",
        ),
        (
            with("buckets", bson!("2")),
            40241,
            "The $bucketAuto 'buckets' field must be a numeric value, but found type: string",
        ),
        (
            with("buckets", bson!(2.5)),
            40242,
            "The $bucketAuto 'buckets' field must be representable as a 32-bit integer, but found 2.5",
        ),
        (
            with("buckets", bson!(0)),
            40243,
            "The $bucketAuto 'buckets' field must be greater than 0, but found: 0",
        ),
        (
            with("output", bson!(1)),
            40244,
            "The $bucketAuto 'output' field must be an object, but found type: int",
        ),
        (
            with("output", bson!({ "v": { "$firstN": { "n": "$n", "input": 1 } } })),
            4_544_714,
            "Can't refer to the group key in $bucketAuto",
        ),
        (
            with("granularity", bson!(1)),
            40261,
            "The $bucketAuto 'granularity' field must be a string, but found type: int",
        ),
        (with("granularity", bson!("R7")), 40257, "Unknown rounding granularity 'R7'"),
        (with("size", bson!(1)), 40245, "Unrecognized option to $bucketAuto: size"),
    ]);
}
