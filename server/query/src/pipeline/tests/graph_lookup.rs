//! Documents that lead to others, and on.

use super::foreign::{CollectionsInMemory, join_once, joins};
use super::*;
use crate::context::workspace::{DiskUse, Workspace};
use quire_bson::bson;
use quire_memory::MemoryBudget;

/// Who reports to whom; two of them to each other, and one to nobody that is there.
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

/// The `_id`s of what is found, in order.
#[track_caller]
fn finds(start: impl Into<Bson>, others: Document) -> Vec<i32> {
    let stages = [stage("$start".into(), others)];
    let row = doc! { "start": start.into() };
    let given = joins(&[("staff", staff())], &stages, vec![row]);
    let found = given[0].get_array("found").unwrap();
    found.iter().map(|found| found.as_document().unwrap().get_i32("_id").unwrap()).collect()
}

#[test]
fn the_nearest_documents_are_found_first_and_each_once() {
    assert_eq!(finds("a", doc! {}), [1]);
    assert_eq!(finds("d", doc! {}), [4, 3, 2, 5, 1, 6]);
    assert_eq!(finds("e", doc! {}), [5, 6], "a circle has an end");
    assert_eq!(finds(bson!(["f", "b", "b"]), doc! {}), [6, 2, 5, 1]);
    assert_eq!(finds(bson!([]), doc! {}), [0_i32; 0]);
    assert_eq!(finds("d", doc! { "maxDepth": 0 }), [4]);
    assert_eq!(finds("d", doc! { "maxDepth": 2.0 }), [4, 3, 2, 5]);
    let known = doc! { "restrictSearchWithMatch": { "_id": { "$ne": 3 } } };
    assert_eq!(finds("d", known), [4]);
}

#[test]
fn null_leads_to_null_and_not_to_what_is_missing() {
    assert_eq!(finds(Bson::Null, doc! {}), [0_i32; 0]);
    let by_manager = doc! { "connectFromField": "name", "connectToField": "to" };
    assert_eq!(finds(Bson::Null, by_manager.clone()), [1, 2, 3, 4]);
    assert_eq!(finds("gone", by_manager), [7]);
}

#[test]
fn a_document_shows_how_far_away_it_was_found() {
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
fn a_search_sees_the_variables_around_it() {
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

/// A tree in which ten documents lead to each.
fn tree(size: i32, pad: usize) -> Vec<Document> {
    (1..=size).map(|n| doc! { "_id": n, "to": n / 10, "pad": "x".repeat(pad) }).collect()
}

/// From a document of the tree to its root.
fn up() -> Document {
    doc! { "$graphLookup": {
        "from": "tree",
        "startWith": "$_id",
        "connectFromField": "to",
        "connectToField": "_id",
        "as": "up",
    } }
}

/// What the documents of a tree must show.
fn ways_up(size: i32) -> Vec<Document> {
    let up = |n: i32| std::iter::successors(Some(n), |n| Some(n / 10)).take_while(|n| *n > 0);
    (1..=size).map(|n| doc! { "_id": n, "up": up(n).map(Bson::from).collect::<Vec<_>>() }).collect()
}

#[test]
fn many_documents_find_their_ways_together() {
    let shown = doc! { "$project": { "up": "$up._id" } };
    let found = joins(&[("tree", tree(2500, 0))], &[up(), shown], tree(2500, 0));
    assert_eq!(found, ways_up(2500));
}

#[test]
fn ways_that_take_too_much_memory_together_go_one_after_the_other() {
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
        assert_eq!(found, ways_up(300));
        let mut all = up();
        let options = all.get_document_mut("$graphLookup").unwrap();
        options.insert("startWith", (1..=300).map(Bson::from).collect::<Vec<_>>());
        let refused = run(vec![all], tree(1, 0), has_indexes).unwrap_err();
        assert_eq!(refused.code().number(), 462, "{refused:?}");
        // Values that lead nowhere take memory too, as long as nobody knows that.
        let mut nowhere = up();
        let options = nowhere.get_document_mut("$graphLookup").unwrap();
        options.insert("startWith", doc! { "$range": [1000, 2000] });
        let found = run(vec![nowhere], tree(100, 0), has_indexes).unwrap();
        assert!(found.iter().all(|doc| doc.get("up") == Some(&Bson::Array(Vec::new()))));
    }
}

#[test]
fn malformed_graph_lookups_are_refused() {
    let with = |name: &str, value: Bson| stage("$a".into(), doc! { name: value });
    let mut no_start = stage(Bson::Null, doc! {});
    no_start.get_document_mut("$graphLookup").unwrap().remove("startWith");
    all_refused([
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
        let error = refused([with(name, value)]);
        assert_eq!(error.code().number(), code, "{name}: {error:?}");
    }
}

#[test]
fn a_document_without_an_id_cannot_be_told_from_others() {
    let others = CollectionsInMemory::of(&[("staff", vec![doc! { "name": "a" }])], true);
    let pipeline = parse([stage("a".into(), doc! {})]).unwrap();
    let error = join_once(&pipeline, others, vec![doc! {}], Flow::More).unwrap_err();
    assert_eq!(error.code().number(), 40271);
}
