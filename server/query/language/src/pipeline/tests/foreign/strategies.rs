//! Tests that all `$lookup` join strategies return the same results, and that the cheapest is
//! chosen.

use super::*;
use proptest::prelude::*;

/// Foreign collection setups: no index, an index, an index with a known size, and an index on a
/// collection too large for memory.
const SETUPS: [(bool, Option<u64>); 4] =
    [(false, None), (true, None), (true, Some(10)), (true, Some(1 << 40))];

fn collections(
    foreign: &[(&'static str, Vec<Document>)],
    (has_indexes, document_bytes): (bool, Option<u64>),
) -> CollectionsInMemory {
    CollectionsInMemory { document_bytes, ..CollectionsInMemory::of(foreign, has_indexes) }
}

/// Runs a `$lookup` and returns how each of its queries read the foreign collection: by a range
/// scan (`"range"`), by key lookups (`"keys"`) or by a full scan (`"all"`).
#[track_caller]
fn searches(
    keys: impl Iterator<Item = i32>,
    foreign: &[Document],
    bytes: u64,
) -> Vec<&'static str> {
    let rows: Vec<Document> = keys.map(|key| doc! { "l": key }).collect();
    let lookup = doc! {
        "$lookup": { "from": "f", "localField": "l", "foreignField": "f", "as": "found" }
    };
    let pipeline = parse([lookup]).unwrap();
    let foreign = [("f", foreign.to_vec())];
    let mut by_index = collections(&foreign, (true, Some(bytes)));
    let joined = join_with(&pipeline, &mut by_index, rows.clone(), Flow::More).unwrap();
    let expected =
        join_once(&pipeline, collections(&foreign, SETUPS[0]), rows, Flow::More).unwrap();
    assert!(joined == expected);
    let setup = |search: &String| match search {
        range if range.contains("$gte") => "range",
        keys if keys.contains("$in") => "keys",
        _ => "all",
    };
    by_index.opened.iter().map(setup).collect()
}

#[test]
fn strategy_adapts_to_key_distribution() {
    let foreign: Vec<Document> = (0..8000).map(|n| doc! { "f": n }).collect();
    let near = searches(0..2500, &foreign, 10);
    assert!(near.iter().all(|setup| *setup == "range"), "{near:?}");
    // When join keys are far apart, `$lookup` switches from range scans to key lookups, and after a
    // few hundred keys to one full scan.
    let apart = |n: i32| n * 37 % 8000;
    let few = searches((0..150).map(apart), &foreign, 10);
    assert_eq!(few, ["range", "keys", "keys"]);
    let many = searches((0..2500).map(apart), &foreign, 10);
    assert_eq!(many.last(), Some(&"all"), "{many:?}");
    assert!(many.len() < 10, "{many:?}");
    let too_large = searches((0..2500).map(apart), &foreign, 1 << 20);
    assert!(!too_large.contains(&"all"), "{too_large:?}");
}

#[test]
fn field_pruning_makes_large_collection_cacheable() {
    let foreign: Vec<Document> = (0..8000).map(|n| doc! { "f": n, "a": { "b": 1 } }).collect();
    let rows: Vec<Document> = (0..2500).map(|n| doc! { "l": n * 37 % 8000 }).collect();
    let lookup = doc! {
        "$lookup": { "from": "f", "localField": "l", "foreignField": "f", "as": "found" }
    };
    for (looked_at, is_cached) in [("$found.a.b", true), ("$found", false)] {
        let group = doc! { "_id": null, "n": { "$sum": 1 }, "last": { "$last": looked_at } };
        let stages = [lookup.clone(), doc! { "$unwind": "$found" }, doc! { "$group": group }];
        let pipeline = parse(stages).unwrap().optimised().unwrap();
        let mut large = collections(&[("f", foreign.clone())], (true, Some(1 << 20)));
        let joined = join_with(&pipeline, &mut large, rows.clone(), Flow::More).unwrap();
        let last = match is_cached {
            true => bson!(1),
            false => bson!({ "f": 2499 * 37 % 8000, "a": { "b": 1 } }),
        };
        assert_eq!(joined, [doc! { "_id": null, "n": 2500, "last": last }]);
        // A full scan of the foreign collection is recorded as a query with no stages.
        assert_eq!(large.opened.iter().any(String::is_empty), is_cached, "{looked_at}");
    }
}

fn value(spread: i32) -> BoxedStrategy<Bson> {
    let number = (0..300).prop_map(move |n| Bson::Int32(n * spread)).boxed();
    prop_oneof![
        60 => number.clone(),
        2 => (0..300).prop_map(move |n| Bson::Double(f64::from(n * spread))),
        2 => (0..300).prop_map(move |n| Bson::Int64(i64::from(n * spread))),
        2 => proptest::collection::vec(number, 0..4).prop_map(Bson::Array),
        1 => Just(Bson::Undefined),
    ]
    .boxed()
}

/// Generates join values, including types that rule out a range scan.
fn any_value() -> BoxedStrategy<Bson> {
    prop_oneof![
        20 => value(1),
        1 => Just(Bson::Null),
        1 => Just(Bson::Double(f64::NAN)),
        1 => "[a-c]{1,2}".prop_map(Bson::from),
        1 => Just(bson!([[1], 2])),
        1 => Just(bson!({ "$x": 1 })),
    ]
    .boxed()
}

fn in_order(spread: i32) -> BoxedStrategy<Vec<Document>> {
    let keys = proptest::collection::vec(0..200_i32, 0..400);
    let documents = keys.prop_map(move |mut keys| {
        keys.sort_unstable();
        let documents = (0..).zip(keys).map(|(n, key)| doc! { "_id": n, "k": key * spread });
        documents.collect()
    });
    documents.boxed()
}

fn documents(values: BoxedStrategy<Bson>, most: usize) -> BoxedStrategy<Vec<Document>> {
    let documents = proptest::collection::vec(values, 0..most).prop_map(|values| {
        let documents = (0..).zip(values).map(|(n, value)| match value {
            Bson::Undefined => doc! { "_id": n },
            value => doc! { "_id": n, "k": value },
        });
        documents.collect()
    });
    documents.boxed()
}

fn distinct_numbers() -> impl Strategy<Value = Vec<Bson>> {
    let numbers = proptest::collection::btree_map(-300..300_i32, 0..20_u8, 0..400);
    numbers.prop_map(|numbers| {
        let numbers = numbers.into_iter().map(|(n, kind)| match kind {
            0 => Bson::Int64(n.into()),
            1 => Bson::Double(n.into()),
            _ => Bson::Int32(n),
        });
        numbers.collect()
    })
}

fn of_kind(kind: u8, numbers: Vec<Bson>) -> Vec<Bson> {
    let of_ordinal = |ordinal: i64| match kind {
        0 => Bson::DateTime(quire_bson::DateTime::from_millis(ordinal)),
        _ => {
            // Generate ObjectIds whose neighbours differ in the first eight bytes, the last four,
            // or both.
            let [.., a, b, c, d, e] = ((ordinal + 300) << 28).to_be_bytes();
            Bson::ObjectId(quire_bson::ObjectId::from_bytes([7, 7, 7, 7, 0, 0, 0, a, b, c, d, e]))
        }
    };
    if kind > 1 {
        return numbers;
    }
    let ordinals = numbers.iter().filter_map(quire_bson::Number::from_bson);
    ordinals.filter_map(quire_bson::Number::to_exact_i64).map(of_ordinal).collect()
}

/// Asserts that every optimised strategy gives byte-identical results to the unoptimised pipeline.
#[track_caller]
fn assert_strategies_agree(
    stages: &[Document],
    foreign: &[(&'static str, Vec<Document>)],
    rows: &[Document],
) {
    let plain = parse(stages.to_vec()).unwrap();
    let optimised = plain.clone().optimised().unwrap();
    let run = |pipeline: &Pipeline, setup, flow| {
        let joined = join_once(pipeline, collections(foreign, setup), rows.to_vec(), flow).unwrap();
        joined.iter().map(DocBuf::from).collect::<Vec<_>>()
    };
    let expected = run(&plain, SETUPS[0], Flow::More);
    for setup in SETUPS {
        for flow in [Flow::More, Flow::Full] {
            assert!(run(&optimised, setup, flow) == expected, "{stages:?}, {setup:?}");
        }
    }
}

#[test]
fn merge_join_streams_results() {
    let documents: Vec<Document> = (0..500).map(|n| doc! { "_id": n }).collect();
    let lookup = doc! {
        "$lookup": { "from": "f", "localField": "_id", "foreignField": "_id", "as": "found" }
    };
    let pipeline = parse([lookup, doc! { "$unwind": "$found" }]).unwrap().optimised().unwrap();
    let mut foreign = collections(&[("f", documents.clone())], (true, None));
    let mut source = YieldingInput { docs: documents.into_iter(), yielded: false };
    let (mut chain, mut emitted) = (pipeline.start(), Vec::new());
    let mut keep = |row: PipelineRow<'_>| {
        emitted.push(row.doc.to_document());
        Ok(Flow::Full)
    };
    while chain.run(&mut source, &mut keep, &mut foreign).unwrap() != Stopped::Full {}
    assert_eq!(emitted, [doc! { "_id": 0, "found": { "_id": 0 } }]);
    assert_eq!(foreign.open.len(), 1, "the foreign cursor is still open");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn id_joins_agree_across_strategies(
        names in distinct_numbers(),
        ids in distinct_numbers(),
        unordered in proptest::option::of(0..400_usize),
        kind in 0..6_u8,
    ) {
        let (mut names, ids) = (of_kind(kind, names), of_kind(kind, ids));
        if let Some(at) = unordered.filter(|at| *at < names.len()) {
            names.swap(0, at);
        }
        let rows = (0..).zip(names).map(|(n, name)| doc! { "_id": n, "found": "x", "k": name });
        let rows: Vec<Document> = rows.collect();
        let foreign = (0..).zip(ids).map(|(n, id)| doc! { "_id": id, "n": n, "m": n % 5 });
        let foreign = [("f", foreign.collect::<Vec<Document>>())];
        let lookup = doc! {
            "$lookup": { "from": "f", "localField": "k", "foreignField": "_id", "as": "found" }
        };
        let unwind = doc! { "$unwind": "$found" };
        let at = doc! { "$unwind": { "path": "$found", "includeArrayIndex": "at" } };
        let all = doc! { "$unwind": { "path": "$found", "preserveNullAndEmptyArrays": true } };
        let even = doc! { "$match": { "found.n": { "$mod": [2, 0] } } };
        let last = doc! { "$last": "$found._id" };
        let group = doc! { "$group": { "_id": "$found.m", "n": { "$sum": 1 }, "last": last } };
        let rows_too = doc! { "$group": { "_id": "$found.m", "rows": { "$push": "$_id" } } };
        let whole = doc! { "$group": { "_id": "$found.m", "last": { "$last": "$$ROOT" } } };
        let top = doc! { "$top": { "sortBy": { "found.m": 1, "_id": -1 }, "output": "$found" } };
        let ranked = doc! { "$group": { "_id": { "$mod": ["$_id", 3] }, "top": top } };
        for following in [
            vec![],
            vec![unwind.clone()],
            vec![at],
            vec![all, group.clone()],
            vec![unwind.clone(), even.clone()],
            vec![unwind.clone(), even, group],
            vec![unwind.clone(), rows_too],
            vec![unwind.clone(), doc! { "$count": "n" }],
            vec![unwind.clone(), whole],
            vec![unwind, ranked],
        ] {
            let stages: Vec<Document> = [lookup.clone()].into_iter().chain(following).collect();
            assert_strategies_agree(&stages, &foreign, &rows);
        }
    }

    #[test]
    fn all_strategies_return_same_documents(
        (rows, foreign) in prop_oneof![
            (documents(value(1), 150), documents(value(1), 150)),
            (documents(value(1), 150), documents(value(7), 150)),
            (documents(value(7), 150), documents(value(1), 150)),
            (documents(any_value(), 150), documents(any_value(), 150)),
            (in_order(1), in_order(1)),
            (in_order(1), in_order(3)),
            (in_order(1), documents(value(1), 150)),
        ],
    ) {
        let foreign = [("f", foreign)];
        let fields = doc! { "from": "f", "localField": "k", "foreignField": "k", "as": "found" };
        let mut piped = fields.clone();
        piped.insert("pipeline", bson!([{ "$match": { "_id": { "$gt": 50 } } }, { "$limit": 2 }]));
        let equal = doc! { "$match": { "$expr": { "$eq": ["$k", "$$k"] } } };
        let by_variable =
            doc! { "from": "f", "let": { "k": "$k" }, "pipeline": [equal], "as": "found" };
        let even = doc! { "$match": { "found._id": { "$mod": [2, 0] } } };
        let unwind = doc! { "$unwind": "$found" };
        let ids = doc! { "$project": { "found": "$found._id" } };
        for stages in [
            vec![doc! { "$lookup": fields.clone() }],
            vec![doc! { "$lookup": fields }, unwind, even, ids.clone()],
            vec![doc! { "$lookup": piped }, ids.clone()],
            vec![doc! { "$lookup": by_variable }, ids],
        ] {
            let pipeline = parse(stages.clone()).unwrap().optimised().unwrap();
            let mut runs = SETUPS.iter().flat_map(|setup| [(*setup, Flow::More), (*setup, Flow::Full)]).map(
                |(setup, flow)| {
                    let foreign = collections(&foreign, setup);
                    join_once(&pipeline, foreign, rows.clone(), flow).unwrap()
                },
            );
            let first = runs.next().unwrap();
            // Compare bytes, because NaN is not equal to itself.
            let bytes = |docs: &[Document]| docs.iter().map(DocBuf::from).collect::<Vec<_>>();
            for other in runs {
                prop_assert!(bytes(&other) == bytes(&first), "{stages:?}");
            }
        }
    }
}
