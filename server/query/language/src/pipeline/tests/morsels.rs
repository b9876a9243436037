//! Tests that merging the results of morsels gives the same output as serial execution.

use super::*;
use crate::context::workspace::{DiskUse, Workspace};
use crate::pipeline::{MorselStages, RunningStages};
use crate::spill::testing::MemoryStore;
use quire_bson::bson;
use quire_memory::MemoryBudget;
use std::sync::atomic::Ordering::Relaxed;

/// An input that passes its first document as a row and the others as morsels.
struct Morsels<'a> {
    first: Option<&'a Document>,
    rest: std::slice::Chunks<'a, Document>,
    forked: Option<MorselStages>,
}

impl Input for Morsels<'_> {
    fn produce(&mut self, output: &mut dyn Output) -> Result<Stopped> {
        let Some(first) = self.first.take() else { return Ok(Stopped::End) };
        let flow = output.push(DocBuf::from(first).as_raw().into())?;
        Ok(if flow == Flow::End { Stopped::End } else { Stopped::Yield })
    }

    fn feed(&mut self, stages: &mut RunningStages<'_>) -> Result<Stopped> {
        if self.first.is_some() {
            return self.produce(stages.as_output());
        }
        let forked = self.forked.get_or_insert_with(|| stages.fork(&Workspace::default()));
        for morsel in self.rest.by_ref() {
            for doc in morsel {
                forked.push(DocBuf::from(doc).as_raw().into())?;
            }
            if let Some(stopped) = stages.merge(forked.take()?)? {
                return Ok(stopped);
            }
        }
        Ok(Stopped::End)
    }
}

/// Runs a pipeline on morsels of `size` documents, with a batch that is full after every result.
/// The morsels run in `forked`, or else in a fork of `chain`.
pub(super) fn run_in_morsels(
    mut chain: StageChain,
    docs: &[Document],
    size: usize,
    forked: Option<MorselStages>,
) -> Result<Vec<Document>> {
    let rest = docs.get(1..).unwrap_or_default().chunks(size);
    let mut source = Morsels { first: docs.first(), rest, forked };
    let mut out = Vec::new();
    let mut keep = |row: PipelineRow<'_>| {
        out.push(row.doc.to_document());
        Ok(Flow::Full)
    };
    while chain.run(&mut source, &mut keep, &mut NoCollections)? != Stopped::End {}
    Ok(out)
}

fn documents(count: i32) -> Vec<Document> {
    let document = |n: i32| {
        let value = match n % 7 {
            0 => Bson::Null,
            1 => Bson::Int64((n % 5).into()),
            2 | 3 => Bson::Double(f64::from(n % 50) / 10.0),
            _ => Bson::Int32(n % 5),
        };
        let many = n * 7919 % (count / 3);
        let mut doc = doc! { "n": n, "few": n % 3, "many": many, "tie": n % 4, "list": [n, 1] };
        if n % 11 > 0 {
            doc.extend(doc! { "v": value, "object": { format!("k{}", n % 6): n } });
        }
        doc
    };
    (0..count).map(document).collect()
}

fn mergeable_accumulators() -> Document {
    let plain = ["sum", "avg", "min", "max", "first", "last", "push", "addToSet"];
    let plain = plain.map(|name| (name, bson!("$v")));
    let counted = ["firstN", "lastN", "minN", "maxN"];
    let counted = counted.map(|name| (name, bson!({ "input": "$v", "n": 3 })));
    let ranked = |n| bson!({ "sortBy": { "tie": 1 }, "output": "$n", "n": n });
    let others = [
        ("topN", ranked(2)),
        ("bottomN", ranked(3)),
        ("count", bson!({})),
        ("mergeObjects", bson!("$object")),
        ("concatArrays", bson!("$list")),
        ("setUnion", bson!("$list")),
        ("median", bson!({ "input": "$v", "method": "approximate" })),
    ];
    let all = plain.into_iter().chain(counted).chain(others);
    all.map(|(name, operand)| (name.to_owned(), bson!({ format!("${name}"): operand }))).collect()
}

fn group_by(id: Bson, fields: Document) -> Document {
    let mut group = doc! { "_id": id };
    group.extend(fields);
    doc! { "$group": group }
}

#[test]
fn merged_morsels_equal_serial_execution() {
    let docs = documents(400);
    let pipelines = [
        vec![group_by(Bson::Null, mergeable_accumulators())],
        vec![group_by(bson!("$v"), mergeable_accumulators())],
        vec![group_by(bson!("$many"), mergeable_accumulators())],
        vec![group_by(bson!({ "a": "$few", "b": "$v" }), mergeable_accumulators())],
        vec![group_by(bson!({ "a": "$v" }), doc! { "d": { "$stdDevPop": "$n" } })],
        vec![doc! { "$unwind": "$list" }, doc! { "$sort": { "tie": -1 } }],
        vec![doc! { "$sort": { "v": -1 } }, doc! { "$limit": 30 }],
        vec![doc! { "$match": { "few": 1 } }, doc! { "$count": "n" }],
        vec![doc! { "$unwind": "$list" }, doc! { "$skip": 3 }, doc! { "$unwind": "$few" }],
    ];
    for stages in pipelines {
        let pipeline = parse(stages.clone()).unwrap();
        let serial = run_for(pipeline.start(), docs.clone(), Flow::More).unwrap();
        for size in [7, 150] {
            let merged = run_in_morsels(pipeline.start(), &docs, size, None);
            assert_eq!(merged.unwrap(), serial, "{stages:?} in morsels of {size}");
        }
    }
}

/// An input that only forks the pipeline.
struct Fork(Option<MorselStages>);

impl Input for Fork {
    fn produce(&mut self, _: &mut dyn Output) -> Result<Stopped> {
        Ok(Stopped::Yield)
    }

    fn feed(&mut self, stages: &mut RunningStages<'_>) -> Result<Stopped> {
        self.0 = Some(stages.fork(&Workspace::default()));
        self.produce(stages.as_output())
    }
}

#[test]
fn morsels_merge_into_spilling_stages() {
    let docs = documents(6000);
    let padded = doc! { "$set": { "pad": "x".repeat(400) } };
    let group = group_by(bson!("$many"), doc! { "all": { "$push": { "n": "$n", "pad": "$pad" } } });
    let sort = |by: &str| doc! { "$sort": { by: 1 } };
    for stages in [[padded.clone(), group], [padded, sort("tie")]] {
        let store = MemoryStore::default();
        let memory = Arc::new(MemoryBudget::new(2 << 20));
        let workspace = Workspace { memory, disk: DiskUse::Allowed(Arc::new(store.clone())) };
        let small = Arc::new(Constants { workspace: workspace.clone(), ..Constants::default() });
        let chain = parse_by(&small, stages.clone()).unwrap().start();
        // Morsels fail when the budget is exhausted, so fork them from a pipeline without one.
        let mut fork = Fork(None);
        let mut ignore = |_: PipelineRow<'_>| Ok(Flow::More);
        let mut unlimited = parse(stages.clone()).unwrap().start();
        unlimited.run(&mut fork, &mut ignore, &mut NoCollections).unwrap();
        let mut merged = run_in_morsels(chain, &docs, 20, fork.0).unwrap();
        let mut serial = run_for(parse(stages).unwrap().start(), docs.clone(), Flow::More).unwrap();
        for found in [&mut merged, &mut serial] {
            found.sort_by_key(|doc| doc.get_i32("_id").ok());
        }
        assert!(merged == serial);
        assert!(store.created.load(Relaxed) > 0);
        assert_eq!(workspace.memory.used(), 0);
    }
}
