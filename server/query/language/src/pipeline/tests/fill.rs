//! Tests of `$fill`.

use super::*;

#[test]
fn fills_by_method_or_value() {
    assert_output(
        [doc! { "$fill": {
            "sortBy": { "t": 1 },
            "output": {
                "line": { "method": "linear" },
                "last": { "method": "locf" },
                "own": { "value": { "$add": ["$t", 1] } },
            },
        } }],
        [
            doc! { "t": 3, "line": 30, "last": null },
            doc! { "t": 1, "line": 10, "last": "a", "own": 0 },
            doc! { "t": 2, "own": null },
        ],
        [
            doc! { "t": 1, "line": 10, "last": "a", "own": 0 },
            doc! { "t": 2, "own": 3, "line": 20.0, "last": "a" },
            doc! { "t": 3, "line": 30, "last": "a", "own": 4 },
        ],
    );
    assert_output(
        [doc! { "$fill": { "output": { "x": { "method": "locf" } } } }],
        [doc! { "x": 1 }, doc! { "x": null }, doc! { "x": 3 }],
        [doc! { "x": 1 }, doc! { "x": 1 }, doc! { "x": 3 }],
    );
}

#[test]
fn partitions_are_filled_separately() {
    let docs =
        [doc! { "p": { "q": 1 }, "x": 1 }, doc! { "p": { "q": 2 } }, doc! { "p": { "q": 1 } }];
    let filled = [
        doc! { "p": { "q": 1 }, "x": 1 },
        doc! { "p": { "q": 1 }, "x": 1 },
        doc! { "p": { "q": 2 }, "x": null },
    ];
    for (name, value) in [
        ("partitionBy", Bson::from("$p.q")),
        ("partitionBy", Bson::from(doc! { "k": "$p.q" })),
        ("partitionByFields", Bson::from(vec!["p.q"])),
    ] {
        let mut options = doc! { "output": { "x": { "method": "locf" } } };
        options.insert(name, value);
        assert_output([doc! { "$fill": options }], docs.clone(), filled.clone());
    }
}

#[test]
fn malformed_fill_is_rejected() {
    let (x, value) = (doc! { "x": { "method": "locf" } }, doc! { "x": { "value": 1 } });
    assert_output(
        [doc! { "$fill": { "output": { "x": {} } } }],
        [doc! { "a": 1 }],
        [doc! { "a": 1 }],
    );
    for (options, code) in [
        (doc! {}, 40414),
        (doc! { "output": {} }, 6_050_203),
        (doc! { "output": { "x": 1 } }, 6_050_200),
        (doc! { "output": { "x": { "method": "locf", "value": 1 } } }, 6_050_201),
        (doc! { "output": { "x": { "method": "guess" } } }, 6_050_202),
        (doc! { "output": { "x": { "way": 1 } } }, 40415),
        (doc! { "output": { "x": { "method": "linear" } } }, 605_001),
        (doc! { "output": &x, "partitionBy": "$a", "partitionByFields": ["a"] }, 6_050_204),
        (doc! { "output": &x, "partitionBy": 1 }, 14),
        (doc! { "output": &value, "partitionBy": "a" }, 16873),
        (doc! { "output": &value, "partitionBy": { "$no": 1 } }, 168),
        (doc! { "output": &value, "sortBy": { "a": 2 } }, 15975),
        (doc! { "output": &x, "partitionByFields": [1] }, 14),
        (doc! { "output": &x, "other": 1 }, 40415),
    ] {
        let error = parse_error([doc! { "$fill": options.clone() }]);
        assert_eq!(error.code().number(), code, "{options}: {error:?}");
    }
}
