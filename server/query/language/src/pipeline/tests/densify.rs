//! Tests of `$densify`.

use super::*;
use quire_bson::{DateTime, bson};

#[track_caller]
fn densifies<const D: usize, const R: usize>(
    range: Document,
    partition_by: &[&str],
    docs: [Document; D],
    expected: [Document; R],
) {
    let fields: Vec<Bson> = partition_by.iter().map(|field| Bson::from(*field)).collect();
    let options = doc! { "field": "t", "partitionByFields": fields, "range": range };
    assert_output([doc! { "$densify": options }], docs, expected);
}

#[test]
fn full_bounds_span_min_to_max() {
    densifies(
        doc! { "step": 1, "bounds": "full" },
        &[],
        [
            doc! { "_id": 2, "t": 5 },
            doc! { "_id": 3 },
            doc! { "_id": 1, "t": 1 },
            doc! { "t": 2.5 },
        ],
        [
            doc! { "_id": 3 },
            doc! { "_id": 1, "t": 1 },
            doc! { "t": 2 },
            doc! { "t": 2.5 },
            doc! { "t": 3 },
            doc! { "t": 4 },
            doc! { "_id": 2, "t": 5 },
        ],
    );
}

#[test]
fn explicit_bounds_are_filled_without_input() {
    let range = || doc! { "step": 2, "bounds": [0, 5] };
    densifies(range(), &[], [], [doc! { "t": 0 }, doc! { "t": 2 }, doc! { "t": 4 }]);
    densifies(
        range(),
        &[],
        [doc! { "t": -1, "x": 1 }, doc! { "t": 2, "x": 1 }, doc! { "t": 9, "x": 1 }],
        [
            doc! { "t": -1, "x": 1 },
            doc! { "t": 0 },
            doc! { "t": 2, "x": 1 },
            doc! { "t": 4 },
            doc! { "t": 9, "x": 1 },
        ],
    );
}

#[test]
fn partitions_are_densified_separately() {
    let docs = || [doc! { "p": "a", "t": 1 }, doc! { "p": "b", "t": 4 }, doc! { "p": "a", "t": 3 }];
    let made = |p: &str, t: i32| doc! { "p": p, "t": t };
    densifies(
        doc! { "step": 1, "bounds": "partition" },
        &["p"],
        docs(),
        [made("a", 1), made("a", 2), made("a", 3), made("b", 4)],
    );
    densifies(
        doc! { "step": 1, "bounds": "full" },
        &["p"],
        docs(),
        [
            made("a", 1),
            made("a", 2),
            made("a", 3),
            made("a", 4),
            made("b", 1),
            made("b", 2),
            made("b", 3),
            made("b", 4),
        ],
    );
    densifies(doc! { "step": 1, "bounds": [0, 2] }, &["p"], [], []);
}

#[test]
fn date_steps_follow_calendar() {
    let date = |day: i64| Bson::DateTime(DateTime::from_millis(day * 86_400_000));
    densifies(
        doc! { "step": 1, "unit": "month", "bounds": "full" },
        &[],
        [doc! { "t": date(0) }, doc! { "t": date(90) }],
        [0, 31, 59, 90].map(|day| doc! { "t": date(day) }),
    );
    let stage = |range: Document| doc! { "$densify": { "field": "t", "range": range } };
    for (range, value, code) in [
        (doc! { "step": 1, "bounds": "full" }, date(0), 6_053_600),
        (doc! { "step": 1, "unit": "day", "bounds": "full" }, bson!(1), 6_053_600),
        (doc! { "step": 1, "bounds": "full" }, bson!("a"), 5_733_201),
    ] {
        let error = run([stage(range)], [doc! { "t": value }]).unwrap_err();
        assert_eq!(error.code().number(), code, "{error:?}");
    }
}

#[test]
fn generated_documents_are_limited() {
    let stage = doc! { "$densify": { "field": "t", "range": { "step": 1.0, "bounds": "full" } } };
    let docs = [doc! { "t": 1e300 }, doc! { "t": 2e300 }];
    let pipeline = parse([stage, doc! { "$count": "n" }]).unwrap();
    assert_eq!(run_parsed(&pipeline, docs.to_vec()).unwrap_err().code().number(), 5_897_900);
}

#[test]
fn invalid_range_is_rejected() {
    let date = |millis: i64| Bson::DateTime(DateTime::from_millis(millis));
    for (range, code) in [
        (doc! { "bounds": "full" }, 40414),
        (doc! { "step": 1 }, 40414),
        (doc! { "step": 0, "bounds": "full" }, 5_733_401),
        (doc! { "step": "a", "bounds": "full" }, 5_733_401),
        (doc! { "step": 1.5, "unit": "day", "bounds": "full" }, 6_586_400),
        (doc! { "step": 1, "unit": "eon", "bounds": "full" }, 9),
        (doc! { "step": 1, "bounds": "all" }, 5_946_802),
        (doc! { "step": 1, "bounds": 1 }, 5_733_404),
        (doc! { "step": 1, "bounds": [1] }, 5_733_403),
        (doc! { "step": 1, "bounds": [2, 1] }, 5_733_402),
        (doc! { "step": 1, "bounds": [1, 2.5] }, 5_876_900),
        (doc! { "step": 1, "bounds": [1, date(0)] }, 5_733_406),
        (doc! { "step": 1, "bounds": ["a", "b"] }, 5_946_800),
        (doc! { "step": 1, "bounds": [date(0), date(1)] }, 5_733_410),
        (doc! { "step": 1, "unit": "day", "bounds": [0, 1] }, 5_733_409),
        (doc! { "step": 1, "bounds": "partition" }, 5_733_408),
    ] {
        let error = parse_error([doc! { "$densify": { "field": "t", "range": range.clone() } }]);
        assert_eq!(error.code().number(), code, "{range}: {error:?}");
    }
    let full = || doc! { "step": 1, "bounds": "full" };
    let by = |fields: Bson| bson!({ "field": "t", "partitionByFields": fields, "range": full() });
    for (stage, code) in [
        (bson!(1), 9),
        (bson!({ "range": {} }), 40414),
        (bson!({ "field": "t" }), 40414),
        (bson!({ "field": "$t", "range": { "step": 1, "bounds": "full" } }), 16410),
        (by(bson!(["t"])), 8_993_000),
        (by(bson!(["p", "t.a"])), 8_993_000),
        (bson!({ "field": "t.a", "partitionByFields": ["t"], "range": full() }), 9_554_500),
        (by(bson!([1])), 14),
    ] {
        assert_eq!(parse_error([doc! { "$densify": stage }]).code().number(), code);
    }
}
