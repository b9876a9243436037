//! Tests of `$setWindowFields`.

use super::*;
use crate::context::workspace::{DiskUse, Workspace};
use crate::spill::testing::MemoryStore;
use quire_bson::{DateTime, Decimal, bson};
use quire_memory::MemoryBudget;
use std::str::FromStr;

/// Returns a window function's results for documents sorted by `t`. Also checks that the variant of
/// the stage that assumes sorted input gives the same results.
#[track_caller]
fn results(function: &Document, docs: &[Document]) -> Result<Vec<Bson>> {
    let stage = doc! { "$setWindowFields": { "sortBy": { "t": 1 }, "output": { "v": function } } };
    let pipeline = parse([stage])?;
    let found = run_parsed(&pipeline, docs.to_vec());
    let (order, sorted) = pipeline.for_sorted_input().expect("a presorted variant");
    let key = |doc: &Document| order.key(DocBuf::from(doc).as_raw()).unwrap();
    if docs.is_sorted_by_key(key) {
        let in_order = run_parsed(&sorted, docs.to_vec());
        match (&found, &in_order) {
            (Ok(found), Ok(in_order)) => assert_eq!(found, in_order, "presorted variant"),
            (Err(found), Err(in_order)) => assert_eq!(found.code(), in_order.code()),
            _ => panic!("sorting gave {found:?}, but the presorted variant gave {in_order:?}"),
        }
    }
    let found = found?;
    Ok(found.iter().map(|doc| doc.get("v").cloned().unwrap_or(Bson::Undefined)).collect())
}

#[track_caller]
fn assert_results<const N: usize>(function: Document, docs: &[Document], expected: [Bson; N]) {
    match results(&function, docs) {
        Ok(found) => assert_eq!(found, expected, "{function}"),
        Err(error) => panic!("{function} failed: {error:?}"),
    }
}

#[track_caller]
fn fails(function: &Document, docs: &[Document]) -> i32 {
    results(function, docs).expect_err("an error").code().number()
}

fn series<const N: usize>(values: [Bson; N]) -> Vec<Document> {
    (1..).zip(values).map(|(t, x)| doc! { "t": t, "x": x }).collect()
}

fn numbers() -> Vec<Document> {
    series([1, 2, 4, 8, 16].map(Bson::Int32))
}

#[test]
fn window_results_match_group_results() {
    let values = [
        bson!(3),
        bson!(null),
        bson!(7),
        bson!("a"),
        bson!(3.5),
        bson!(1),
        bson!([2]),
        bson!(1_i64),
        bson!(7),
        bson!({ "a": 1 }),
        bson!(0),
        bson!(-4),
    ];
    let mut docs = series(values);
    docs.insert(4, doc! { "t": 4.5 });
    let functions = [
        doc! { "$sum": "$x" },
        doc! { "$avg": "$x" },
        doc! { "$count": {} },
        doc! { "$min": "$x" },
        doc! { "$max": "$x" },
        doc! { "$first": "$x" },
        doc! { "$last": "$x" },
        doc! { "$push": "$x" },
        doc! { "$firstN": { "n": 2, "input": "$x" } },
        doc! { "$lastN": { "n": 2, "input": "$x" } },
        doc! { "$minN": { "n": 2, "input": "$x" } },
        doc! { "$maxN": { "n": 2, "input": "$x" } },
        doc! { "$top": { "sortBy": { "x": 1 }, "output": "$t" } },
        doc! { "$bottom": { "sortBy": { "x": 1 }, "output": "$t" } },
        doc! { "$topN": { "n": 3, "sortBy": { "x": -1 }, "output": "$t" } },
        doc! { "$bottomN": { "n": 3, "sortBy": { "x": -1 }, "output": "$t" } },
        doc! { "$median": { "input": "$x", "method": "approximate" } },
        doc! { "$percentile": { "input": "$x", "p": [0.1, 0.9], "method": "approximate" } },
    ];
    for function in functions {
        for from in [None, Some(-13), Some(-2), Some(0), Some(2)] {
            for to in [Some(-1), Some(0), Some(3), Some(20), None] {
                if from.is_some() && to.is_some() && from > to {
                    continue;
                }
                let edge = |edge: Option<i32>| edge.map_or(bson!("unbounded"), Bson::Int32);
                let mut windowed = function.clone();
                windowed.insert("window", doc! { "documents": [edge(from), edge(to)] });
                let found = results(&windowed, &docs).unwrap();
                for (at, found) in found.into_iter().enumerate() {
                    let position =
                        |edge: i32| (at as i32 + edge).clamp(0, docs.len() as i32) as usize;
                    let (start, end) =
                        (from.map_or(0, position), to.map_or(docs.len(), |to| position(to + 1)));
                    let window = docs[start.min(end)..end].to_vec();
                    let group = doc! { "$group": { "_id": null, "v": &function } };
                    let grouped = run([group], window).unwrap();
                    let expected = match grouped.first() {
                        Some(group) => group.get("v").unwrap().clone(),
                        None => empty_window_result(&function),
                    };
                    assert!(same(&expected, &found), "{windowed} at {at}: {found}");
                }
            }
        }
    }
}

fn empty_window_result(function: &Document) -> Bson {
    match function.keys().next().unwrap().as_str() {
        "$sum" | "$count" => bson!(0),
        "$push" | "$firstN" | "$lastN" | "$minN" | "$maxN" | "$topN" | "$bottomN" => bson!([]),
        "$percentile" => bson!([null, null]),
        _ => bson!(null),
    }
}

/// Compares results by value, ignoring integer width: sliding windows use the narrowest type.
fn same(a: &Bson, b: &Bson) -> bool {
    quire_bson::compare_bson(a, b).is_eq()
}

#[test]
fn values_leaving_window_are_removed() {
    let passing = series([bson!(10), bson!(f64::INFINITY), bson!(20), bson!(30), bson!(40)]);
    let window = doc! { "documents": [-1, 0] };
    assert_results(
        doc! { "$sum": "$x", "window": &window },
        &passing,
        [bson!(10), bson!(f64::INFINITY), bson!(f64::INFINITY), bson!(50), bson!(70)],
    );
    assert_results(
        doc! { "$stdDevPop": "$x", "window": &window },
        &passing,
        [bson!(0), bson!(null), bson!(null), bson!(5.0), bson!(5.0)],
    );
    assert_results(
        doc! { "$stdDevPop": "$x", "window": { "documents": [-1, 1] } },
        &series([10, 20, 30, 40, 50].map(Bson::Int32)),
        [5.0, 8.16496580927726, 8.16496580927726, 8.16496580927726, 5.0].map(Bson::Double),
    );
    assert_results(
        doc! { "$addToSet": "$x", "window": { "documents": [-1, 1] } },
        &series([10, 10, 20, 30, 20].map(Bson::Int32)),
        [bson!([10]), bson!([10, 20]), bson!([10, 20, 30]), bson!([20, 30]), bson!([20, 30])],
    );
}

#[test]
fn covariance_handles_sliding_and_infinite_values() {
    let pairs = |pairs: &[(Bson, i32)]| -> Vec<Document> {
        (1..).zip(pairs).map(|(t, (x, y))| doc! { "t": t, "x": x, "y": *y }).collect()
    };
    let line = pairs(&[(1, 2), (2, 4), (3, 6), (4, 8), (5, 10)].map(|(x, y)| (bson!(x), y)));
    let pair = bson!(["$x", "$y"]);
    assert_results(
        doc! { "$covariancePop": &pair, "window": { "documents": [-1, 1] } },
        &line,
        [0.5, 4.0 / 3.0, 4.0 / 3.0, 4.0 / 3.0, 0.5].map(Bson::Double),
    );
    assert_results(
        doc! { "$covarianceSamp": &pair, "window": { "documents": ["unbounded", "current"] } },
        &line,
        [bson!(null), bson!(1.0), bson!(2.0), bson!(10.0 / 3.0), bson!(5.0)],
    );
    let passing = pairs(&[
        (bson!(1), 10),
        (bson!(2), 20),
        (bson!(f64::INFINITY), 30),
        (bson!(4), 40),
        (bson!(5), 50),
    ]);
    let found =
        results(&doc! { "$covarianceSamp": &pair, "window": { "documents": [-1, 1] } }, &passing);
    let found: Vec<f64> = found.unwrap().iter().map(|it| it.as_f64().unwrap()).collect();
    assert_eq!(found[..4], [5.0, f64::INFINITY, f64::INFINITY, f64::INFINITY]);
    assert!((found[4] - 5.0).abs() < 1e-9);
    assert_results(doc! { "$covariancePop": ["$x"] }, &line[..1], [bson!(null)]);
}

#[test]
fn range_window_uses_sort_field_values() {
    let docs = [(1.0, 1), (1.5, 2), (2.0, 4), (2.0, 8), (7.0, 16)];
    let docs = docs.map(|(t, x)| doc! { "t": t, "x": x });
    for (range, expected) in [
        (bson!([-0.5, 0.5]), [3, 15, 14, 14, 16]),
        (bson!([-1, "current"]), [1, 3, 7, 15, 16]),
        (bson!(["current", "unbounded"]), [31, 30, 28, 24, 16]),
        (bson!(["unbounded", 0]), [1, 3, 15, 15, 31]),
        (bson!([3, 6]), [16, 16, 16, 16, 0]),
        (bson!([-10, -5]), [0, 0, 0, 0, 15]),
    ] {
        let function = doc! { "$sum": "$x", "window": { "range": range } };
        assert_results(function, &docs, expected.map(Bson::Int32));
    }
    // Range bounds use decimal arithmetic, not binary floating point.
    let docs = [(0.1, 1), (0.7, 2), (0.8, 4)].map(|(t, x)| doc! { "t": t, "x": x });
    for (range, expected) in [([-10.0, 0.0], [1, 3, 7]), ([-0.1, 0.1], [1, 6, 6])] {
        let function =
            doc! { "$sum": "$x", "window": { "range": range.map(Bson::Double).to_vec() } };
        assert_results(function, &docs, expected.map(Bson::Int32));
    }
    let sum = doc! { "$sum": "$x", "window": { "range": [-1, 1] } };
    assert_eq!(fails(&sum, &[doc! { "t": "a" }]), 5_429_414);
    assert_eq!(fails(&sum, &[doc! {}]), 5_429_414);
    assert_eq!(fails(&sum, &[doc! { "t": DateTime::from_millis(0) }]), 5_429_413);
}

#[test]
fn date_range_window_follows_calendar() {
    const DAY: i64 = 86_400_000;
    let day = |day: i64| Bson::DateTime(DateTime::from_millis(day * DAY));
    // The first days of January, February, March and June of 1970.
    let docs: Vec<Document> =
        [(0, 1), (31, 2), (59, 4), (151, 8)].map(|(at, x)| doc! { "t": day(at), "x": x }).to_vec();
    for (unit, distance, expected) in [
        ("month", 1, [3, 7, 6, 8]),
        ("day", 30, [1, 6, 6, 8]),
        ("week", 5, [3, 7, 6, 8]),
        ("quarter", 1, [7, 7, 15, 12]),
        ("year", 1, [15; 4]),
        ("hour", 1, [1, 2, 4, 8]),
    ] {
        let window = doc! { "range": [-distance, distance], "unit": unit };
        assert_results(doc! { "$sum": "$x", "window": window }, &docs, expected.map(Bson::Int32));
    }
    let sum = doc! { "$sum": "$x", "window": { "range": [-1, 1], "unit": "day" } };
    assert_eq!(fails(&sum, &numbers()), 5_429_513);
}

#[test]
fn rank_functions_number_each_partition() {
    let docs = [("b", 5), ("a", 7), ("a", 7), ("b", 1), ("a", 9)];
    let docs = docs.map(|(p, s)| doc! { "p": p, "s": s });
    assert_output(
        [doc! { "$setWindowFields": {
            "partitionBy": "$p",
            "sortBy": { "s": 1 },
            "output": {
                "n": { "$documentNumber": {} },
                "rank": { "$rank": {} },
                "dense": { "$denseRank": {} },
            },
        } }],
        docs,
        [
            doc! { "p": "a", "s": 7, "n": 1, "rank": 1, "dense": 1 },
            doc! { "p": "a", "s": 7, "n": 2, "rank": 1, "dense": 1 },
            doc! { "p": "a", "s": 9, "n": 3, "rank": 3, "dense": 2 },
            doc! { "p": "b", "s": 1, "n": 1, "rank": 1, "dense": 1 },
            doc! { "p": "b", "s": 5, "n": 2, "rank": 2, "dense": 2 },
        ],
    );
}

#[test]
fn partition_key_merges_null_and_rejects_arrays() {
    let count =
        doc! { "$setWindowFields": { "partitionBy": "$p", "output": { "n": { "$count": {} } } } };
    assert_output(
        [count.clone()],
        [doc! { "p": null }, doc! { "p": 1 }, doc! {}, doc! { "p": 1.0 }],
        [
            doc! { "p": null, "n": 2 },
            doc! { "n": 2 },
            doc! { "p": 1, "n": 2 },
            doc! { "p": 1.0, "n": 2 },
        ],
    );
    assert_eq!(run([count], [doc! { "p": [1] }]).unwrap_err().code().number(), 14);
}

#[test]
fn shift_reads_document_at_offset() {
    let function =
        |by: i32| doc! { "$shift": { "output": "$x", "by": by, "default": { "$add": [1, 2] } } };
    assert_results(function(1), &numbers(), [2, 4, 8, 16, 3].map(Bson::Int32));
    assert_results(function(-2), &numbers(), [3, 3, 1, 2, 4].map(Bson::Int32));
    // The `default` of `$shift` applies only to positions outside the partition, not to missing
    // fields.
    let gone = doc! { "$shift": { "output": "$gone", "by": -1, "default": "none" } };
    assert_results(gone, &numbers()[..2], [bson!("none"), bson!(null)]);
}

#[test]
fn derivative_and_integral() {
    let window = |from: Bson, to: Bson| doc! { "documents": [from, to] };
    assert_results(
        doc! { "$derivative": { "input": "$x" }, "window": window(bson!(-1), bson!(0)) },
        &numbers(),
        [bson!(null), bson!(1.0), bson!(2.0), bson!(4.0), bson!(8.0)],
    );
    assert_results(
        doc! {
            "$derivative": { "input": "$x" }, "window": window(bson!("unbounded"), bson!("current"))
        },
        &numbers(),
        [bson!(null), bson!(1.0), bson!(1.5), bson!(7.0 / 3.0), bson!(3.75)],
    );
    assert_results(
        doc! { "$integral": { "input": "$x" }, "window": window(bson!(-1), bson!(1)) },
        &numbers(),
        [1.5, 4.5, 9.0, 18.0, 12.0].map(Bson::Double),
    );
    assert_results(
        doc! { "$integral": { "input": "$x" }, "window": window(bson!("unbounded"), bson!(0)) },
        &numbers(),
        [bson!(0), bson!(1.5), bson!(4.5), bson!(10.5), bson!(22.5)],
    );
    let hour = 3_600_000;
    let drive: Vec<Document> = [(0, 10), (1, 40), (3, 100)]
        .map(|(t, x)| doc! { "t": DateTime::from_millis(t * hour), "x": x })
        .to_vec();
    let of_hours = doc! { "input": "$x", "unit": "hour" };
    assert_results(
        doc! { "$derivative": &of_hours, "window": window(bson!(-1), bson!(0)) },
        &drive,
        [bson!(null), bson!(30.0), bson!(30.0)],
    );
    assert_results(doc! { "$integral": &of_hours }, &drive, [165.0; 3].map(Bson::Double));
    let integral = doc! { "$integral": { "input": "$x" } };
    assert_eq!(fails(&integral, &drive), 5_423_902);
    assert_eq!(fails(&integral, &[doc! { "t": 1 }]), 5_423_900);
    assert_eq!(fails(&doc! { "$integral": &of_hours }, &numbers()), 5_423_901);
    let derivative =
        |input: Document| doc! { "$derivative": input, "window": { "documents": [-1, 0] } };
    assert_eq!(fails(&derivative(doc! { "input": "$x" }), &drive), 5_624_901);
    assert_eq!(fails(&derivative(doc! { "input": "$gone" }), &numbers()), 5_624_903);
    assert_eq!(fails(&derivative(of_hours), &numbers()), 5_624_900);
}

#[test]
fn exp_moving_avg_weights_recent_values() {
    let docs = series([bson!(10), bson!("a"), bson!(20), bson!(30)]);
    let halves = [10.0, 10.0, 15.0, 22.5].map(Bson::Double);
    assert_results(
        doc! { "$expMovingAvg": { "input": "$x", "alpha": 0.5 } },
        &docs,
        halves.clone(),
    );
    assert_results(doc! { "$expMovingAvg": { "input": "$x", "N": 3 } }, &docs, halves);
    let decimal =
        |text: &str| quire_bson::Number::Decimal(Decimal::from_str(text).unwrap()).to_bson();
    assert_results(
        doc! { "$expMovingAvg": { "input": "$x", "N": 3 } },
        &series([decimal("1"), bson!(2)]),
        [decimal("1"), decimal("1.5")],
    );
}

#[test]
fn locf_and_linear_fill_fill_gaps() {
    let docs = series([bson!(null), bson!(10), bson!(null), bson!(null), bson!(40), bson!(null)]);
    assert_results(
        doc! { "$locf": "$x" },
        &docs,
        [bson!(null), bson!(10), bson!(10), bson!(10), bson!(40), bson!(40)],
    );
    assert_results(
        doc! { "$linearFill": "$x" },
        &docs,
        [bson!(null), bson!(10), bson!(20.0), bson!(30.0), bson!(40), bson!(null)],
    );
    let fill = doc! { "$linearFill": "$x" };
    assert_eq!(fails(&fill, &[doc! { "t": 1, "x": 1 }, doc! { "t": 1 }]), 6_050_106);
    assert_eq!(fails(&fill, &[doc! { "t": 1, "x": "a" }]), 14);
    assert_eq!(fails(&fill, &[doc! { "t": "a" }]), 14);
}

#[test]
fn outputs_are_written_to_paths_and_chain() {
    let sum = |of: &str| doc! { "$sum": of, "window": { "documents": ["unbounded", "current"] } };
    assert_output(
        [
            doc! { "$setWindowFields": {
                "sortBy": { "_id": -1 }, "output": { "_id": { "$count": {} }, "a.sum": sum("$x") },
            } },
            doc! { "$setWindowFields": { "sortBy": { "x": 1 }, "output": { "b": sum("$a.sum") } } },
        ],
        [doc! { "_id": 1, "a": { "k": 0 }, "x": 1 }, doc! { "_id": 2, "x": 2 }],
        [
            doc! { "_id": 2, "a": { "k": 0, "sum": 3 }, "x": 1, "b": 3 },
            doc! { "_id": 2, "x": 2, "a": { "sum": 2 }, "b": 5 },
        ],
    );
    assert_output(
        [doc! { "$setWindowFields": { "output": {} } }],
        [doc! { "_id": 2 }, doc! { "_id": 1 }],
        [doc! { "_id": 2 }, doc! { "_id": 1 }],
    );
}

#[test]
fn oversized_partition_spills_to_disk() {
    let store = MemoryStore::default();
    let memory = Arc::new(MemoryBudget::new(3 << 19));
    let disk = DiskUse::Allowed(Arc::new(store.clone()));
    let workspace = Workspace { memory, disk };
    let constants = Arc::new(Constants { workspace, ..Constants::default() });
    let stage = doc! { "$setWindowFields": {
        "sortBy": { "t": -1 },
        "output": { "sum": { "$sum": "$t" }, "n": { "$documentNumber": {} } },
    } };
    let pipeline = parse_by(&constants, [stage, doc! { "$unset": "text" }]).unwrap();
    let docs = (0..300).map(|t| doc! { "t": t, "text": "x".repeat(10_000) }).collect();
    let found = run_parsed(&pipeline, docs).unwrap();
    for (n, found) in (1..).zip(&found) {
        assert_eq!(*found, doc! { "t": 300 - n, "sum": 44_850, "n": n });
    }
    assert_eq!(found.len(), 300);
    assert_eq!(store.open.load(std::sync::atomic::Ordering::Relaxed), 0, "spill files are closed");
}

#[test]
fn oversized_window_state_fails() {
    let disk = DiskUse::Allowed(Arc::new(MemoryStore::default()));
    let workspace = Workspace { disk, ..Workspace::default() };
    let constants = Arc::new(Constants { workspace, ..Constants::default() });
    let refused = |output: Document, docs: Vec<Document>| {
        let stage = doc! { "$setWindowFields": { "sortBy": { "t": 1 }, "output": output } };
        run_parsed(&parse_by(&constants, [stage]).unwrap(), docs).unwrap_err().code().number()
    };
    let pads = |docs| (0..docs).map(|t| doc! { "t": t, "pad": "x".repeat(2 << 20) }).collect();
    let push = doc! { "$push": "$pad", "window": { "documents": ["current", "unbounded"] } };
    assert_eq!(refused(doc! { "v": push }, pads(60)), 5_414_201);
    // With many window functions, a single output document can exceed the memory limit.
    let last = doc! { "$last": "$pad", "window": { "documents": [-1, 1] } };
    let many = (0..60).map(|n| (format!("v{n}"), bson!(&last))).collect();
    assert_eq!(refused(many, pads(1)), 5_414_201);
}

#[test]
fn field_pruning_preserves_window_results() {
    let docs: Vec<Document> =
        (0..9).map(|t| doc! { "_id": t, "v": "old", "t": t, "x": t * t, "y": -t }).collect();
    for until in ["current", "unbounded"] {
        let window = doc! { "documents": ["unbounded", until] };
        let output =
            doc! { "v": { "$sum": "$x", "window": window }, "n": { "$documentNumber": {} } };
        let windows = doc! { "$setWindowFields": { "sortBy": { "t": 1 }, "output": output } };
        for shown in [doc! { "v": 1 }, doc! { "y": 1, "n": 1 }, doc! { "x": 0 }] {
            let plain = parse([windows.clone(), doc! { "$project": shown }]).unwrap();
            let expected = run_parsed(&plain, docs.clone()).unwrap();
            let optimised = plain.optimised().unwrap();
            let (_, in_order) = optimised.for_sorted_input().expect("a presorted variant");
            for pipeline in [optimised, in_order] {
                assert_eq!(run_parsed(&pipeline, docs.clone()).unwrap(), expected);
            }
        }
    }
}

#[test]
fn malformed_window_specification_is_rejected() {
    let code = |stage: Document| parse_error([doc! { "$setWindowFields": stage }]).code().number();
    let of = |function: Document| code(doc! { "sortBy": { "t": 1 }, "output": { "v": function } });
    let window = |window: Bson| of(doc! { "$sum": "$x", "window": window });
    for (bounds, expected) in [
        (bson!("all"), 9),
        (bson!(null), 9),
        (bson!({ "documents": [-1, 0], "range": [-1, 0] }), 9),
        (bson!({ "documents": [-1, 0], "unit": "day" }), 9),
        (bson!({ "documents": [0, 1], "bogus": 1 }), 9),
        (bson!({ "documents": ["all", 0] }), 9),
        (bson!({ "documents": ["unbounded"] }), 9),
        (bson!({ "documents": [-1.5, 0] }), 9),
        (bson!({ "documents": ["$x", 0] }), 9),
        (bson!({ "documents": [1, -1] }), 5_339_900),
        (bson!({ "documents": ["current", -1] }), 5_339_900),
        (bson!({ "range": ["a", 1] }), 9),
        (bson!({ "range": [-1, 1], "unit": "eon" }), 9),
        (bson!({ "range": [-1.5, 1], "unit": "day" }), 9),
    ] {
        assert_eq!(window(bounds.clone()), expected, "{bounds}");
    }
    for (function, expected) in [
        (doc! {}, 9),
        (doc! { "window": {} }, 9),
        (doc! { "$foo": 1 }, 9),
        (doc! { "$sum": 1, "$avg": 1 }, 9),
        (doc! { "$sum": 1, "bogus": 1 }, 9),
        (doc! { "$sum": "$a..b" }, 15998),
        (doc! { "$count": 1 }, 9),
        (doc! { "$rank": {}, "window": {} }, 5_371_601),
        (doc! { "$rank": 1 }, 5_371_603),
        (doc! { "$minN": { "n": 0, "input": "$x" } }, 5_787_908),
        (doc! { "$shift": { "output": "$x" } }, 9),
        (doc! { "$shift": { "output": "$x", "by": 1.5 } }, 9),
        (doc! { "$shift": { "output": "$x", "by": 1, "default": "$x" } }, 9),
        (doc! { "$derivative": { "input": "$x" } }, 9),
        (doc! { "$integral": { "input": "$x", "unit": "month" } }, 5_490_710),
        (doc! { "$expMovingAvg": { "input": "$x", "alpha": 1 } }, 9),
        (doc! { "$expMovingAvg": { "input": "$x", "N": 0 } }, 9),
        (doc! { "$locf": "$x", "window": {} }, 9),
    ] {
        assert_eq!(of(function.clone()), expected, "{function}");
    }
    let sum = doc! { "v": { "$sum": "$x" } };
    for (stage, expected) in [
        (doc! {}, 40414),
        (doc! { "output": "v" }, 14),
        (doc! { "output": &sum, "other": 1 }, 40415),
        (doc! { "output": &sum, "sortBy": [1] }, 14),
        (doc! { "output": &sum, "sortBy": { "t": 2 } }, 15975),
        (doc! { "output": &sum, "partitionBy": [1] }, 14),
        (doc! { "output": { "v": 1 } }, 9),
        (doc! { "output": { "v": { "$sum": 1 }, "v.w": { "$sum": 1 } } }, 6_307_900),
        (doc! { "output": { "v": { "$sum": 1, "window": { "documents": [-1, 1] } } } }, 5_339_901),
        (doc! { "output": { "v": { "$sum": 1, "window": { "range": [-1, 1] } } } }, 5_339_902),
        (doc! { "output": { "v": { "$rank": {} } } }, 5_371_602),
        (doc! { "output": { "v": { "$linearFill": "$x" } } }, 605_001),
        (doc! { "output": { "v": { "$shift": { "output": "$x", "by": 1 } } } }, 9),
    ] {
        assert_eq!(code(stage.clone()), expected, "{stage}");
    }
}
