//! Tests that spilling to disk does not change results.

use super::foreign::{CollectionsInMemory, join_once};
use super::*;
use crate::context::scripts::{Check, Script, Scripting, Scripts};
use crate::context::workspace::{DiskUse, Workspace};
use crate::spill::testing::MemoryStore;
use quire_bson::{RawDoc, bson};
use quire_memory::MemoryBudget;
use std::sync::atomic::Ordering::Relaxed;

fn small_workspace(store: &MemoryStore) -> Workspace {
    let memory = Arc::new(MemoryBudget::new(3 << 19));
    Workspace { memory, disk: DiskUse::Allowed(Arc::new(store.clone())) }
}

/// A fake script engine whose scripts return their arguments as one flattened array.
#[derive(Debug)]
struct EchoScripts;

impl Scripts for EchoScripts {
    fn compile(self: Arc<Self>, _: &str) -> Result<Arc<dyn Script>> {
        Ok(self)
    }

    fn are_used(&self) -> bool {
        true
    }

    fn suspend(&self) {}

    fn resume(&self, _: Check) {}
}

impl Script for EchoScripts {
    fn is_truthy_for(&self, _: RawDoc<'_>) -> Result<bool> {
        Ok(true)
    }

    fn call(&self, arguments: &[Bson]) -> Result<Bson> {
        let items = arguments.iter().flat_map(|argument| match argument {
            Bson::Array(items) => items.as_slice(),
            one => std::slice::from_ref(one),
        });
        Ok(Bson::Array(items.cloned().collect()))
    }
}

fn both(group: &Document, docs: &[Document]) -> (Vec<Document>, Vec<Document>, usize) {
    let store = MemoryStore::default();
    let workspace = small_workspace(&store);
    let scripting = Scripting::On(Arc::new(EchoScripts));
    let large = Constants { scripting, ..(*constants()).clone() };
    let small = Constants { workspace: workspace.clone(), ..large.clone() };
    let grouped = |constants: Arc<Constants>| {
        let pipeline = parse_by(&constants, [doc! { "$group": group }]).unwrap();
        let mut groups = run_parsed(&pipeline, docs.to_vec()).unwrap();
        groups.sort_by_cached_key(|group| group.get("_id").unwrap().to_string());
        groups
    };
    let found = (grouped(Arc::new(small)), grouped(Arc::new(large)));
    assert_eq!(
        (workspace.memory.used(), store.open.load(Relaxed)),
        (0, 0),
        "all memory and files are released"
    );
    (found.0, found.1, store.created.load(Relaxed))
}

#[track_caller]
fn assert_same_when_spilled(group: &Document, docs: &[Document]) {
    let (small, large, files) = both(group, docs);
    assert!(files > 0, "expected a spill: {group}");
    assert_eq!(small.len(), large.len(), "{group}");
    for (small, large) in small.iter().zip(&large) {
        assert_eq!(small, large, "{group}");
    }
}

fn docs() -> Vec<Document> {
    let values = |n: i32| match n % 7 {
        0 => bson!(n),
        1 => bson!(f64::from(n) * 0.1),
        2 => bson!(i64::from(n) << 40),
        3 => bson!(null),
        4 => bson!(format!("text {n}")),
        5 => bson!({ "n": n, "f": 1e17 }),
        _ => bson!([n, 0.1]),
    };
    let document = |n: i32| match n % 11 {
        0 => doc! { "k": n * 7919 % 2000 },
        _ => {
            doc! { "k": n * 7919 % 2000, "v": values(n), "w": f64::from(n) / 3.0, "o": { "p": n % 5 } }
        }
    };
    (0..12_000).map(document).collect()
}

/// Each accumulator is paired with a growing `$push`, which forces the whole group's state to
/// spill.
#[test]
fn every_accumulator_resumes_after_spill() {
    let docs = docs();
    let sorted = |n: i32| doc! { "n": n, "sortBy": { "o.p": 1 }, "output": "$v" };
    let scripted = doc! {
        "init": "", "accumulate": "", "accumulateArgs": ["$v"], "merge": "", "lang": "js",
    };
    let accumulators = [
        doc! { "$_internalJsReduce": { "eval": "", "data": "$v" } },
        doc! { "$accumulator": scripted },
        doc! { "$addToSet": "$v" },
        doc! { "$avg": "$w" },
        doc! { "$bottom": { "sortBy": { "o.p": 1 }, "output": "$v" } },
        doc! { "$bottomN": sorted(2) },
        doc! { "$concatArrays": { "$concatArrays": [["$w"], ["$v"]] } },
        doc! { "$count": {} },
        doc! { "$first": "$v" },
        doc! { "$firstN": { "n": 2, "input": "$v" } },
        doc! { "$last": "$v" },
        doc! { "$lastN": { "n": 2, "input": "$v" } },
        doc! { "$max": "$v" },
        doc! { "$maxN": { "n": 2, "input": "$v" } },
        doc! { "$median": { "input": "$w", "method": "approximate" } },
        doc! { "$mergeObjects": "$o" },
        doc! { "$min": "$v" },
        doc! { "$minN": { "n": 2, "input": "$v" } },
        doc! { "$percentile": { "input": "$w", "p": [0.1, 0.9], "method": "approximate" } },
        doc! { "$push": "$v" },
        doc! { "$setUnion": { "$concatArrays": [["$w"], ["$v"]] } },
        doc! { "$stdDevPop": "$w" },
        doc! { "$stdDevSamp": "$w" },
        doc! { "$sum": "$v" },
        doc! { "$top": { "sortBy": { "o.p": -1 }, "output": "$v" } },
        doc! { "$topN": sorted(3) },
    ];
    let tested: Vec<&String> = accumulators.iter().flat_map(Document::keys).collect();
    for name in crate::pipeline::accumulator_names() {
        assert!(tested.iter().any(|tested| *tested == name), "{name}");
    }
    for accumulator in accumulators {
        let grows =
            doc! { "$push": { "$concat": ["0123456789012345678901234567890123456789", ""] } };
        assert_same_when_spilled(&doc! { "_id": "$k", "v": accumulator, "grows": grows }, &docs);
    }
}

#[test]
fn spilled_group_keys_match_in_memory_keys() {
    let mut docs = docs();
    let wide = |n: i32| doc! { "k": f64::from(n), "v": 1, "s": "x".repeat(300) };
    docs.extend((0..2000).chain(0..2000).map(wide));
    docs.extend((0..8000).map(|n| doc! { "k": { "a": n } }));
    let sum = doc! { "$sum": 1 };
    assert_same_when_spilled(&doc! { "_id": "$k", "n": sum.clone() }, &docs);
    assert_same_when_spilled(&doc! { "_id": { "one": "$k" }, "n": sum.clone() }, &docs);
    assert_same_when_spilled(&doc! { "_id": { "a": "$k", "b": "$v" }, "n": sum.clone() }, &docs);
    assert_same_when_spilled(
        &doc! { "_id": ["$k", "$s"], "n": sum, "s": { "$first": "$s" } },
        &docs,
    );
}

#[test]
fn single_group_over_memory_budget_fails() {
    let docs: Vec<Document> = (0..3000).map(|n| doc! { "n": n, "pad": "x".repeat(1000) }).collect();
    let workspace = small_workspace(&MemoryStore::default());
    let constants = Arc::new(Constants { workspace, ..Constants::default() });
    for id in [bson!(null), bson!({ "$lt": ["$n", 10] })] {
        let group = doc! { "$group": { "_id": id, "all": { "$push": "$pad" } } };
        let error = run_parsed(&parse_by(&constants, [group]).unwrap(), docs.clone()).unwrap_err();
        assert_eq!(error.code().number(), 462, "{error:?}");
    }
}

/// A stage that could spill leaves a quarter of its tenant's share free. One that cannot may use it.
#[test]
fn allowing_disk_use_never_makes_a_stage_fail() {
    let all = doc! { "$push": "$pad" };
    let first = doc! { "$max": "$pad", "window": { "documents": [0, "unbounded"] } };
    let stages = [
        doc! { "$group": { "_id": null, "all": &all } },
        doc! { "$bucketAuto": { "groupBy": "$absent", "buckets": 1, "output": { "all": &all } } },
        doc! { "$facet": { "all": [{ "$match": {} }] } },
        doc! { "$setWindowFields": { "sortBy": { "n": 1 }, "output": { "first": first } } },
    ];
    let succeeds = |stage: &Document, disk: DiskUse, count: i32| {
        let workspace = Workspace { memory: Arc::new(MemoryBudget::new(4 << 20)), disk };
        let constants = Arc::new(Constants { workspace, ..Constants::default() });
        let docs = (0..count).map(|n| doc! { "n": n, "pad": format!("{:010000}", count - n) });
        run_parsed(&parse_by(&constants, [stage.clone()]).unwrap(), docs.collect()).is_ok()
    };

    for stage in &stages {
        let counts = (50..500).step_by(10);
        let fitting: Vec<i32> =
            counts.take_while(|count| succeeds(stage, DiskUse::NotAllowed, *count)).collect();
        assert!((1..45).contains(&fitting.len()), "{stage}: {fitting:?}");
        for count in fitting {
            let disk = DiskUse::Allowed(Arc::new(MemoryStore::default()));
            assert!(succeeds(stage, disk, count), "{stage}: {count} documents");
        }
    }
}

/// When the matches of a `$lookup` followed by `$unwind` do not fit in memory, they are queried
/// again for each row instead of being cached.
#[test]
fn unwound_lookup_streams_oversized_matches() {
    let foreign = (0..3000).map(|n| doc! { "_id": n, "k": 1, "pad": "x".repeat(1000) });
    let foreign = [("f", foreign.collect::<Vec<Document>>())];
    let rows: Vec<Document> = (1..=3).map(|n| doc! { "_id": n, "k": n % 2 }).collect();
    let for_each = bson!([{ "$match": { "$expr": { "$lte": ["$k", "$$k"] } } }]);
    for (inner, of_second) in [(for_each, 0), (bson!([]), 3000)] {
        let options = doc! { "from": "f", "let": { "k": "$k" }, "pipeline": inner, "as": "found" };
        let lookup = doc! { "$lookup": options };
        let count = doc! { "$group": { "_id": "$_id", "n": { "$sum": 1 } } };
        let workspace = small_workspace(&MemoryStore::default());
        let small = Arc::new(Constants { workspace: workspace.clone(), ..(*constants()).clone() });
        let joined = |stages: Vec<Document>, flow| {
            let pipeline = parse_by(&small, stages).unwrap().optimised().unwrap();
            join_once(&pipeline, CollectionsInMemory::of(&foreign, true), rows.clone(), flow)
        };
        let counts = [(1, 3000), (2, of_second), (3, 3000)].into_iter().filter(|(_, n)| *n > 0);
        let expected: Vec<Document> = counts.map(|(id, n)| doc! { "_id": id, "n": n }).collect();
        for flow in [Flow::More, Flow::Full] {
            let stages = vec![lookup.clone(), doc! { "$unwind": "$found" }, count.clone()];
            assert_eq!(joined(stages, flow).unwrap(), expected);
        }
        assert_eq!(joined(vec![lookup], Flow::More).unwrap_err().code().number(), 462);
        assert_eq!(workspace.memory.used(), 0);
    }
}

#[test]
fn lookup_joins_from_spilled_table() {
    let foreign = (0..2000).map(|n| doc! { "_id": n, "f": n % 1500, "pad": "x".repeat(1000) });
    let foreign = [("f", foreign.collect::<Vec<Document>>())];
    let rows = |count: i32| (0..count).map(|n| doc! { "_id": n, "l": [n, n + 1] }).collect();
    let fields = doc! { "from": "f", "localField": "l", "foreignField": "f", "as": "found" };
    let mut with_pipeline = fields.clone();
    with_pipeline.insert("pipeline", bson!([{ "$match": { "_id": { "$gt": 10 } } }]));
    for (lookup, count) in [(fields, 1600), (with_pipeline, 30)] {
        let rows: Vec<Document> = rows(count);
        let stages = [doc! { "$lookup": lookup }, doc! { "$project": { "found": "$found._id" } }];
        let joined = |constants: &Arc<Constants>, has_indexes| {
            let pipeline = parse_by(constants, stages.clone()).unwrap();
            let foreign = CollectionsInMemory::of(&foreign, has_indexes);
            join_once(&pipeline, foreign, rows.clone(), Flow::More).unwrap()
        };
        let expected = joined(&constants(), false);
        for has_indexes in [false, true] {
            let store = MemoryStore::default();
            let workspace = small_workspace(&store);
            let small = Constants { workspace: workspace.clone(), ..(*constants()).clone() };
            assert!(joined(&Arc::new(small), has_indexes) == expected);
            // With an index, `$lookup` loads only the matches for one batch of input documents at a
            // time, so it does not spill.
            assert_eq!(store.created.load(Relaxed) == 0, has_indexes);
            assert_eq!((workspace.memory.used(), store.open.load(Relaxed)), (0, 0));
        }
    }
}
