//! Tests of `$graphLookup`.

use super::foreign::{CollectionsInMemory, join_once, joins};
use super::*;
use crate::context::workspace::{DiskUse, Workspace};
use quire_bson::bson;
use quire_memory::MemoryBudget;

fn staff() -> Vec<Document> {
    vec![
        doc! { "_id": 1, "name": "a", "to": null },
        doc! { "_id": 2, "name": "b", "to": "a" },
        doc! { "_id": 3, "name": "c", "to": ["b", "e"] },
        doc! { "_id": 4, "name": "d", "to": "c" },
        doc! { "_id": 5, "name": "e", "to": "f" },
        doc! { "_id": 6, "name": "f", "to": "e" },
        doc! { "_id": 7, "to": "gone" },
    ]
}

fn stage(start: Bson, others: Document) -> Document {
    let mut options = doc! {
        "from": "staff",
        "startWith": start,
        "connectFromField": "to",
        "connectToField": "name",
        "as": "found",
    };
    options.extend(others);
    doc! { "$graphLookup": options }
}

#[track_caller]
fn finds(start: impl Into<Bson>, others: Document) -> Vec<i32> {
    let stages = [stage("$start".into(), others)];
    let row = doc! { "start": start.into() };
    let output = joins(&[("staff", staff())], &stages, vec![row]);
    let found = output[0].get_array("found").unwrap();
    found.iter().map(|found| found.as_document().unwrap().get_i32("_id").unwrap()).collect()
}

#[test]
fn traversal_is_breadth_first_without_duplicates() {
    assert_eq!(finds("a", doc! {}), [1]);
    assert_eq!(finds("d", doc! {}), [4, 3, 2, 5, 1, 6]);
    assert_eq!(finds("e", doc! {}), [5, 6], "cycles terminate");
    assert_eq!(finds(bson!(["f", "b", "b"]), doc! {}), [6, 2, 5, 1]);
    assert_eq!(finds(bson!([]), doc! {}), [0_i32; 0]);
    assert_eq!(finds("d", doc! { "maxDepth": 0 }), [4]);
    assert_eq!(finds("d", doc! { "maxDepth": 2.0 }), [4, 3, 2, 5]);
    let known = doc! { "restrictSearchWithMatch": { "_id": { "$ne": 3 } } };
    assert_eq!(finds("d", known), [4]);
}

#[test]
fn null_matches_null_but_not_missing() {
    assert_eq!(finds(Bson::Null, doc! {}), [0_i32; 0]);
    let by_manager = doc! { "connectFromField": "name", "connectToField": "to" };
    assert_eq!(finds(Bson::Null, by_manager.clone()), [1, 2, 3, 4]);
    assert_eq!(finds("gone", by_manager), [7]);
}

#[test]
fn depth_field_reports_recursion_depth() {
    let stages = [stage("$name".into(), doc! { "depthField": "at.depth", "as": "x.found" })];
    let at = |id: i32, name: &str, to: Bson, depth: i64| {
        doc! { "_id": id, "name": name, "to": to, "at": { "depth": depth } }
    };
    assert_eq!(
        joins(&[("staff", staff())], &stages, vec![doc! { "name": "b", "x": 1 }, doc! {}]),
        [
            doc! { "name": "b", "x": {
                "found": [at(2, "b", bson!("a"), 0), at(1, "a", Bson::Null, 1)],
            } },
            doc! { "x": { "found": [] } },
        ]
    );
}

#[test]
fn search_sees_outer_variables() {
    let inner = stage(
        bson!("$$start"),
        doc! {
            "restrictSearchWithMatch": { "$expr": { "$lt": ["$_id", "$$below"] } },
        },
    );
    let lookup = doc! { "$lookup": {
        "from": "one",
        "let": { "start": "$start", "below": "$below" },
        "pipeline": [inner],
        "as": "one",
    } };
    let rows = vec![doc! { "start": "c", "below": 5 }, doc! { "start": "c", "below": 9 }];
    let shown = doc! { "$project": { "found": { "$first": "$one.found._id" } } };
    let others = [("staff", staff()), ("one", vec![doc! {}])];
    assert_eq!(
        joins(&others, &[lookup, shown], rows),
        [doc! { "found": [3, 2, 1] }, doc! { "found": [3, 2, 5, 1, 6] }]
    );
}

fn tree(size: i32, pad: usize) -> Vec<Document> {
    (1..=size).map(|n| doc! { "_id": n, "to": n / 10, "pad": "x".repeat(pad) }).collect()
}

fn up() -> Document {
    doc! { "$graphLookup": {
        "from": "tree",
        "startWith": "$_id",
        "connectFromField": "to",
        "connectToField": "_id",
        "as": "up",
    } }
}

fn paths_to_root(size: i32) -> Vec<Document> {
    let up = |n: i32| std::iter::successors(Some(n), |n| Some(n / 10)).take_while(|n| *n > 0);
    (1..=size).map(|n| doc! { "_id": n, "up": up(n).map(Bson::from).collect::<Vec<_>>() }).collect()
}

#[test]
fn batched_traversals_find_all_paths() {
    let shown = doc! { "$project": { "up": "$up._id" } };
    let found = joins(&[("tree", tree(2500, 0))], &[up(), shown], tree(2500, 0));
    assert_eq!(found, paths_to_root(2500));
}

#[test]
fn batch_shrinks_under_memory_pressure() {
    let memory = Arc::new(MemoryBudget::new(1 << 20));
    let workspace = Workspace { memory, disk: DiskUse::NoDisk };
    let constants = Arc::new(Constants { workspace, ..Constants::clone(&constants()) });
    let run = |stages: Vec<Document>, docs: Vec<Document>, has_indexes: bool| {
        let pipeline = parse_by(&constants, stages).unwrap();
        let others = CollectionsInMemory::of(&[("tree", tree(300, 10_000))], has_indexes);
        join_once(&pipeline, others, docs, Flow::More)
    };
    for has_indexes in [true, false] {
        let shown = doc! { "$project": { "up": "$up._id" } };
        let found = run(vec![up(), shown], tree(300, 0), has_indexes).unwrap();
        assert_eq!(found, paths_to_root(300));
        let mut all = up();
        let options = all.get_document_mut("$graphLookup").unwrap();
        options.insert("startWith", (1..=300).map(Bson::from).collect::<Vec<_>>());
        let error = run(vec![all], tree(1, 0), has_indexes).unwrap_err();
        assert_eq!(error.code().number(), 462, "{error:?}");
        // `$graphLookup` start values use memory until they have been queried, even if they match
        // nothing.
        let mut nowhere = up();
        let options = nowhere.get_document_mut("$graphLookup").unwrap();
        options.insert("startWith", doc! { "$range": [1000, 2000] });
        let found = run(vec![nowhere], tree(100, 0), has_indexes).unwrap();
        assert!(found.iter().all(|doc| doc.get("up") == Some(&Bson::Array(Vec::new()))));
    }
}

#[test]
fn malformed_graph_lookup_is_rejected() {
    let with = |name: &str, value: Bson| stage("$a".into(), doc! { name: value });
    let mut no_start = stage(Bson::Null, doc! {});
    no_start.get_document_mut("$graphLookup").unwrap().remove("startWith");
    assert_all_rejected([
        (
            doc! { "$graphLookup": 1 },
            9,
            "the $graphLookup stage specification must be an object, but found int",
        ),
        (
            doc! { "$graphLookup": { "as": "a" } },
            9,
            "missing 'from' option to $graphLookup stage specification: { as: \"a\" }",
        ),
        (with("from", bson!(1)), 9, "$graphLookup 'from' field must be a string, but found int"),
        (with("maxDepth", bson!("1")), 40100, "maxDepth must be numeric, found type: string"),
        (with("maxDepth", bson!(-1)), 40101, "maxDepth requires a nonnegative argument, found: -1"),
        (
            with("maxDepth", bson!(1.5)),
            40102,
            "maxDepth could not be represented as a long long: 1",
        ),
        (with("as", bson!(1)), 40103, "expected string as argument for as, found: int"),
        (with("other", bson!(1)), 40104, "Unknown argument to $graphLookup: other"),
        (
            no_start,
            40105,
            "$graphLookup requires 'from', 'as', 'startWith', 'connectFromField', and \
             'connectToField' to be specified.",
        ),
        (
            with("restrictSearchWithMatch", bson!(1)),
            40185,
            "restrictSearchWithMatch must be an object, found int",
        ),
    ]);
    for (name, value, code) in [
        ("from", bson!(""), 73),
        ("as", bson!("$a"), 16410),
        ("connectToField", bson!("a."), 40353),
        ("depthField", bson!(""), 40352),
        ("restrictSearchWithMatch", bson!({ "a": { "$foo": 1 } }), 2),
    ] {
        let error = parse_error([with(name, value)]);
        assert_eq!(error.code().number(), code, "{name}: {error:?}");
    }
}

#[test]
fn foreign_document_without_id_fails() {
    let others = CollectionsInMemory::of(&[("staff", vec![doc! { "name": "a" }])], true);
    let pipeline = parse([stage("a".into(), doc! {})]).unwrap();
    let error = join_once(&pipeline, others, vec![doc! {}], Flow::More).unwrap_err();
    assert_eq!(error.code().number(), 40271);
}
