//! Tests of stage properties and of the pipeline optimiser.

use super::*;
use crate::document::field_set::FieldSet;
use crate::pipeline::stage::{RowMapping, StageKind};
use quire_bson::bson;

#[test]
fn stages_declare_cardinality_reads_and_writes() {
    const ALL: FieldSet = FieldSet::ALL;
    const NONE: FieldSet = FieldSet::NONE;
    let of = |names: &[&str]| FieldSet::of(names.iter().copied());
    let but = |names: &[&str]| FieldSet::all_but(names.iter().copied());
    let (one, each, several) = (RowMapping::OneToOne, RowMapping::OneToMany, RowMapping::Blocking);
    let unwind = doc! { "path": "$a.b", "includeArrayIndex": "n.at" };
    let lookup = doc! {
        "from": "f", "localField": "l.m", "foreignField": "k", "let": { "x": "$v.w" }, "pipeline": [],
        "as": "a.b",
    };
    let graph = doc! {
        "from": "f", "startWith": "$s.t", "connectFromField": "x", "connectToField": "y", "as": "a",
    };
    let top = doc! { "$top": { "sortBy": { "s": 1 }, "output": "$o" } };
    let windows = doc! {
        "partitionBy": "$p", "sortBy": { "s": 1 }, "output": { "a.b": top.clone(), "c": { "$sum": "$x" } },
    };
    let facet = doc! { "x": [{ "$match": { "a": 1 } }, { "$count": "n" }], "y": [{ "$sortByCount": "$b" }] };
    for (stage, rows, writes, reads) in [
        (
            doc! { "$set": { "a.b": 1, "c": { "d": "$e" } } },
            one,
            of(&["a", "c"]),
            of(&["a", "c", "e"]),
        ),
        (doc! { "$set": { "a": "$$ROOT" } }, one, of(&["a"]), ALL),
        (doc! { "$set": { "a": { "$rand": {} } } }, one, of(&["a"]), ALL),
        (doc! { "$unset": ["a.b", "c"] }, one, of(&["a", "c"]), of(&["a"])),
        (doc! { "$project": { "_id": 0, "a": 0 } }, one, of(&["_id", "a"]), NONE),
        (
            doc! { "$project": { "a": 1, "b.c": 1, "d": "$e" } },
            one,
            but(&["_id", "a"]),
            of(&["b", "e"]),
        ),
        (doc! { "$project": { "_id": 0, "a": 1 } }, one, but(&["a"]), NONE),
        (doc! { "$replaceWith": "$a" }, one, ALL, of(&["a"])),
        (doc! { "$redact": "$$KEEP" }, each, ALL, ALL),
        (doc! { "$unwind": "$a.b" }, each, of(&["a"]), of(&["a"])),
        (doc! { "$unwind": unwind }, each, of(&["a", "n"]), of(&["a", "n"])),
        (doc! { "$sample": { "size": 1 } }, several, NONE, NONE),
        (doc! { "$count": "n" }, several, ALL, NONE),
        (doc! { "$group": { "_id": "$a", "t": top } }, several, ALL, of(&["a", "s", "o"])),
        (doc! { "$bucketAuto": { "groupBy": "$a", "buckets": 2 } }, several, ALL, of(&["a"])),
        (doc! { "$facet": facet }, several, ALL, of(&["a", "b"])),
        (doc! { "$lookup": lookup }, one, of(&["a"]), of(&["a", "l", "v"])),
        (doc! { "$graphLookup": graph }, one, of(&["a"]), of(&["a", "s"])),
        (doc! { "$unionWith": "f" }, RowMapping::Union, NONE, NONE),
        (
            doc! { "$setWindowFields": windows },
            several,
            of(&["a", "c"]),
            of(&["a", "c", "o", "p", "s", "x"]),
        ),
    ] {
        let pipeline = parse([stage.clone()]).unwrap();
        let StageKind::Other(definition) = &pipeline.stages()[0].kind else { panic!("{stage}") };
        let declared = (definition.rows(), definition.writes(), definition.reads());
        assert_eq!(declared, (rows, writes, reads), "{stage}");
    }
}

/// Asserts that the stages optimise to `expected`, in `explain` format.
#[track_caller]
fn assert_optimises_to<const N: usize, const R: usize>(
    stages: [Document; N],
    expected: [Document; R],
) {
    let written: Vec<String> = stages.iter().map(Document::to_string).collect();
    let optimised = parse(stages).unwrap().optimised().unwrap();
    let shown = optimised.stages().iter().map(|stage| stage.explained().as_raw().to_document());
    assert_eq!(shown.collect::<Vec<_>>(), expected, "{written:?}");
}

fn order(stages: Vec<Document>) -> String {
    let optimised = parse(stages).unwrap().optimised().unwrap();
    let names: Vec<&str> = optimised.stages().iter().map(|stage| &stage.name()[1..]).collect();
    names.join(" ")
}

#[test]
fn match_moves_before_independent_stages() {
    let (set, unwind) = (|| doc! { "$set": { "x.y": "$a" } }, || doc! { "$unwind": "$list" });
    let and_a = |other: Document| doc! { "$match": { "$or": [{ "a.b": 1 }, other] } };
    for (filter, expected) in [
        (doc! { "$match": { "a": 1 } }, "match set unwind"),
        (doc! { "$match": { "x.z": 1 } }, "set match unwind"),
        (doc! { "$match": { "list": 1 } }, "set unwind match"),
        (and_a(doc! { "b": 1 }), "match set unwind"),
        (and_a(doc! { "x": 1 }), "set match unwind"),
        (and_a(doc! { "$expr": { "$eq": ["$b", "$$ROOT.c"] } }), "match set unwind"),
        (and_a(doc! { "$expr": { "$eq": ["$b", "$list.c"] } }), "set unwind match"),
        (and_a(doc! { "$expr": { "$eq": [1, { "$getField": "c" }] } }), "set unwind match"),
        (and_a(doc! { "$expr": "$$ROOT" }), "set unwind match"),
        (doc! { "$match": { "$expr": { "$lt": [{ "$rand": {} }, 0.5] } } }, "set unwind match"),
        (and_a(doc! { "$jsonSchema": { "required": ["a"] } }), "set unwind match"),
        (doc! { "$match": { "$sampleRate": 0.5 } }, "set unwind match"),
        (doc! { "$match": {} }, "match set unwind"),
    ] {
        assert_eq!(order(vec![set(), unwind(), filter.clone()]), expected, "{filter}");
    }
    let filter = || doc! { "$match": { "a": 1 } };
    for (stage, expected) in [
        (doc! { "$project": { "a": 1 } }, "match project"),
        (doc! { "$project": { "b": 1 } }, "project match"),
        (doc! { "$sort": { "a": 1 } }, "match sort"),
        (doc! { "$limit": 1 }, "limit match"),
        (doc! { "$sample": { "size": 1 } }, "sample match"),
        (doc! { "$group": { "_id": "$a" } }, "group match"),
        (doc! { "$replaceWith": "$a" }, "replaceWith match"),
        (
            doc! { "$setWindowFields": { "output": { "n": { "$count": {} } } } },
            "setWindowFields match",
        ),
    ] {
        assert_eq!(order(vec![stage.clone(), filter()]), expected, "{stage}");
    }
}

#[test]
fn match_is_split_by_predicate() {
    let set = || doc! { "$set": { "x": "$y" } };
    let unwind = || doc! { "$unwind": "$l" };
    assert_optimises_to(
        [
            set(),
            unwind(),
            doc! { "$match": { "a": 1, "x.z": { "$gt": 2 }, "l": 3, "$expr": "$b" } },
        ],
        [
            doc! { "$match": { "$and": [{ "a": { "$eq": 1 } }, { "y.z": { "$gt": 2 } }, { "$expr": "$b" }] } },
            set(),
            unwind(),
            doc! { "$match": { "l": { "$eq": 3 } } },
        ],
    );
    // Two `$match` stages keep their order, unless swapping them lets the optimiser move one before
    // an earlier stage.
    let (first, second) = (doc! { "$match": { "b": 1 } }, doc! { "$match": { "a": 1 } });
    assert_optimises_to([first.clone(), second.clone()], [first, second]);
    let (first, second) = (doc! { "$match": { "l": 1 } }, doc! { "$match": { "a": 1 } });
    assert_optimises_to([unwind(), first.clone(), second.clone()], [second, unwind(), first]);
}

#[test]
fn match_follows_field_renames() {
    let eq = |path: &str, value: i32| doc! { "$match": { path: { "$eq": value } } };
    for (stage, path, before) in [
        (doc! { "$project": { "b": "$a" } }, "b.c", Some("a.c")),
        (doc! { "$project": { "b": "$a.x" } }, "b.c", None),
        (doc! { "$project": { "b": "$$ROOT" } }, "b.c", None),
        (doc! { "$project": { "x.b": "$a" } }, "x.b", None),
        (doc! { "$set": { "b": "$a", "a": "$c" } }, "a", Some("c")),
        (doc! { "$group": { "_id": "$a" } }, "_id", Some("a")),
        (doc! { "$group": { "_id": { "x": "$a" } } }, "_id.x", Some("a")),
        (doc! { "$group": { "_id": { "x": "$a", "y": "$b" } } }, "_id.y", Some("b")),
        (doc! { "$group": { "_id": { "x": "$a", "y": "$b" } } }, "_id", None),
        (doc! { "$group": { "_id": "$a", "b": { "$first": "$a" } } }, "b", None),
    ] {
        match before {
            Some(before) => {
                assert_optimises_to([stage.clone(), eq(path, 1)], [eq(before, 1), stage]);
            }
            None => assert_optimises_to([stage.clone(), eq(path, 1)], [stage, eq(path, 1)]),
        }
    }
    // A `$match` with `$type` or `$exists` on a group's `_id` cannot move before `$group`. One
    // group holds equal values of different types, and the null group also holds missing values.
    for condition in [doc! { "$type": "int" }, doc! { "$exists": true }] {
        let stages = [doc! { "$group": { "_id": "$a" } }, doc! { "$match": { "_id": condition } }];
        assert_optimises_to(stages.clone(), stages);
    }
    let partitions = doc! { "$setWindowFields": {
        "partitionBy": "$a", "sortBy": { "b": 1 }, "output": { "n": { "$documentNumber": {} } },
    } };
    assert_optimises_to([partitions.clone(), eq("a", 1)], [eq("a", 1), partitions.clone()]);
    assert_optimises_to([partitions.clone(), eq("n", 1)], [partitions, eq("n", 1)]);
}

#[test]
fn match_is_pushed_into_both_union_branches() {
    let filter = doc! { "$match": { "a": { "$eq": 1 } } };
    let limit = doc! { "$limit": 1 };
    assert_optimises_to(
        [doc! { "$unionWith": "f" }, filter.clone()],
        [filter.clone(), doc! { "$unionWith": { "coll": "f", "pipeline": [filter.clone()] } }],
    );
    assert_optimises_to(
        [doc! { "$unionWith": { "coll": "f", "pipeline": [limit.clone()] } }, filter.clone()],
        [
            filter.clone(),
            doc! { "$unionWith": { "coll": "f", "pipeline": [limit.clone(), filter.clone()] } },
        ],
    );
    assert_optimises_to(
        [doc! { "$unionWith": "f" }, limit.clone(), filter.clone()],
        [doc! { "$unionWith": "f" }, limit, filter],
    );
}

#[test]
fn sort_and_limit_precede_one_to_one_stages() {
    let window = [doc! { "$skip": 1 }, doc! { "$limit": 2 }];
    let lookup =
        doc! { "$lookup": { "from": "f", "localField": "a", "foreignField": "a", "as": "j" } };
    for (stage, expected) in [
        (doc! { "$set": { "x": 1 } }, "sort skip limit set"),
        (doc! { "$set": { "a.b": 1 } }, "set sort skip limit"),
        (doc! { "$replaceWith": "$a" }, "replaceWith sort skip limit"),
        (lookup, "sort skip limit lookup"),
        (doc! { "$unwind": "$b" }, "unwind sort skip limit"),
        (doc! { "$match": { "a": 1 } }, "match sort skip limit"),
    ] {
        let stages = [stage, doc! { "$sort": { "a": 1 } }].into_iter().chain(window.clone());
        assert_eq!(order(stages.collect()), expected);
    }
    for (stage, expected) in [
        (doc! { "$set": { "a": 1 } }, "sort skip limit set"),
        (doc! { "$replaceWith": "$a" }, "sort skip limit replaceWith"),
        (doc! { "$unwind": "$a" }, "sort unwind skip limit"),
        (doc! { "$redact": "$$KEEP" }, "sort redact skip limit"),
    ] {
        let stages = [doc! { "$sort": { "a": 1 } }, stage].into_iter().chain(window.clone());
        assert_eq!(order(stages.collect()), expected);
    }
}

#[test]
fn sort_keeps_only_needed_rows_and_fields() {
    let group = doc! { "$group": { "_id": "$a" } };
    assert_optimises_to(
        [
            group.clone(),
            doc! { "$sort": { "_id": 1 } },
            doc! { "$project": { "b": "$_id" } },
            doc! { "$limit": 5 },
        ],
        [
            group,
            doc! { "$sort": { "sortKey": { "_id": 1 }, "limit": 5_i64 } },
            doc! { "$limit": 5 },
            doc! { "$project": { "b": "$_id" } },
        ],
    );
    let of = |names: &[&str]| FieldSet::of(names.iter().copied());
    for (following, kept) in [
        (vec![], FieldSet::ALL),
        (vec![doc! { "$group": { "_id": "$b", "c": { "$first": "$c.d" } } }], of(&["b", "c"])),
        (vec![doc! { "$project": { "b": 1, "x": "$y" } }], of(&["_id", "b", "y"])),
        (vec![doc! { "$set": { "b": 1 } }], FieldSet::ALL),
        (
            vec![doc! { "$set": { "b": "$c" } }, doc! { "$project": { "d": 1 } }],
            of(&["_id", "b", "c", "d"]),
        ),
        (vec![doc! { "$unset": "b" }], FieldSet::all_but(["b"])),
        (vec![doc! { "$count": "n" }], FieldSet::NONE),
        (
            vec![doc! { "$limit": 1 }, doc! { "$match": { "b": 1 } }, doc! { "$count": "n" }],
            of(&["b"]),
        ),
        (vec![doc! { "$project": { "b": "$$ROOT" } }], FieldSet::ALL),
    ] {
        let stages = [doc! { "$sort": { "a": 1 } }].into_iter().chain(following.clone());
        let optimised = parse(stages).unwrap().optimised().unwrap();
        let StageKind::Sort(sort) = &optimised.stages()[0].kind else { panic!("{following:?}") };
        assert_eq!(sort.retained, kept, "{following:?}");
    }
    let stages = [
        doc! { "$sort": { "a": 1 } },
        doc! { "$limit": 2 },
        doc! { "$project": { "_id": 0, "b": 1 } },
    ];
    let docs = vec![doc! { "a": 3, "b": 3 }, doc! { "a": 2, "b": 2 }, doc! { "a": 1 }];
    let optimised = parse(stages).unwrap().optimised().unwrap();
    assert_eq!(run_parsed(&optimised, docs).unwrap(), [doc! {}, doc! { "b": 2 }]);
}

/// An overwritten field keeps its position, which matters only if field order is observable.
#[test]
fn overwritten_field_keeps_position_when_observable() {
    let total = doc! { "$sum": "$n", "window": { "documents": ["unbounded", "current"] } };
    let windows = |output: &str| {
        let output = doc! { output: total.clone() };
        doc! { "$setWindowFields": { "sortBy": { "_id": 1 }, "output": output } }
    };
    let document = || doc! { "_id": 1, "t": { "x": 5 }, "n": 2, "z": 3 };
    let group = |value: &str| doc! { "$group": { "_id": null, "v": { "$max": value } } };
    for (stages, expected) in [
        (vec![windows("t")], doc! { "_id": 1, "t": 2, "n": 2, "z": 3 }),
        (vec![windows("t.y")], doc! { "_id": 1, "t": { "x": 5, "y": 2 }, "n": 2, "z": 3 }),
        (vec![windows("t"), group("$t")], doc! { "_id": null, "v": 2 }),
        (vec![windows("t.y"), group("$t")], doc! { "_id": null, "v": { "x": 5, "y": 2 } }),
        (
            vec![windows("t"), group("$$ROOT")],
            doc! { "_id": null, "v": { "_id": 1, "t": 2, "n": 2, "z": 3 } },
        ),
        (
            vec![windows("t"), doc! { "$project": { "n": 1, "t": 1 } }, group("$$ROOT")],
            doc! { "_id": null, "v": { "_id": 1, "t": 2, "n": 2 } },
        ),
        (
            vec![
                windows("t"),
                doc! { "$facet": { "f": [{ "$project": { "n": 1, "t": 1 } }] } },
                group("$f"),
            ],
            doc! { "_id": null, "v": [{ "_id": 1, "t": 2, "n": 2 }] },
        ),
    ] {
        let optimised = parse(stages.clone()).unwrap().optimised().unwrap();
        let (_, in_order) = optimised.for_sorted_input().expect("a presorted variant");
        for pipeline in [optimised, in_order] {
            let given = run_parsed(&pipeline, vec![document()]).unwrap();
            // Compare bytes, because document equality ignores field order.
            let given: Vec<DocBuf> = given.iter().map(DocBuf::from).collect();
            assert_eq!(given, [DocBuf::from(&expected)], "{stages:?}");
        }
    }
}

#[test]
fn lookup_absorbs_unwind_and_match() {
    let lookup = |more: Document| {
        let mut options = doc! { "from": "f", "localField": "a", "foreignField": "k", "as": "x.y" };
        options.extend(more);
        doc! { "$lookup": options }
    };
    let unwind = || doc! { "$unwind": "$x.y" };
    let unwinding = || bson!({ "preserveNullAndEmptyArrays": false });
    assert_optimises_to([lookup(doc! {}), unwind()], [lookup(doc! { "unwinding": unwinding() })]);
    let of_found = doc! { "$match": { "n": { "$gt": 1 } } };
    assert_optimises_to(
        [lookup(doc! {}), unwind(), doc! { "$match": { "x.y.n": { "$gt": 1 }, "b": 1, "x.z": 1 } }],
        [
            doc! { "$match": { "b": { "$eq": 1 } } },
            lookup(doc! { "let": {}, "pipeline": [of_found.clone()], "unwinding": unwinding() }),
            doc! { "$match": { "x.z": { "$eq": 1 } } },
        ],
    );
    let all =
        doc! { "path": "$x.y", "preserveNullAndEmptyArrays": true, "includeArrayIndex": "at" };
    let filter = doc! { "$match": { "x.y.n": 1 } };
    let unwinding = doc! { "preserveNullAndEmptyArrays": true, "includeArrayIndex": "at" };
    assert_optimises_to(
        [lookup(doc! {}), doc! { "$unwind": all }, filter.clone()],
        [lookup(doc! { "unwinding": unwinding }), filter],
    );
    let other = [lookup(doc! {}), doc! { "$unwind": "$x" }];
    assert_optimises_to(other.clone(), other);
}

#[test]
fn splitting_filters_keeps_stage_count_bounded() {
    let filter_with = |count: i32| {
        let conditions = (0..count).map(|n| (format!("f{n}"), bson!({ "$ne": 7 })));
        doc! { "$match": conditions.collect::<Document>() }
    };
    let sets = (0..20).map(|n| doc! { "$set": { format!("f{n}"): 1 } });
    let stages: Vec<Document> = sets.chain((0..50).map(|_| filter_with(20))).collect();
    assert!(parse(stages).unwrap().optimised().unwrap().stages().len() <= 2 * 70);

    let union = doc! { "$unionWith": { "coll": "f", "pipeline": [{ "$limit": 1 }] } };
    let optimised = parse([union, filter_with(1000)]).unwrap().optimised().unwrap();
    let [_, union] = optimised.stages() else { panic!("{optimised:?}") };
    let shown = union.explained().as_raw().to_document();
    let inner = shown.get_document("$unionWith").unwrap().get_array("pipeline").unwrap();
    assert_eq!(inner.len(), 2, "{shown}");
}
