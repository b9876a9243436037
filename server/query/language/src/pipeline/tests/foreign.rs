//! Tests of stages that read foreign collections: `$lookup` and `$unionWith`.

mod strategies;

use super::*;
use crate::pipeline::{
    ForeignCollections, ForeignCursor, ForeignQuery, ForeignSize, ForeignSource,
};
use quire_bson::bson;
use std::collections::BTreeMap;

/// In-memory foreign collections. Each read returns at most one document, as if its time slice had
/// expired.
#[derive(Default)]
pub(super) struct CollectionsInMemory {
    collections: BTreeMap<&'static str, Vec<Document>>,
    has_indexes: bool,
    /// The simulated document size. If `None`, collections report no size.
    document_bytes: Option<u64>,
    open: BTreeMap<usize, (YieldingInput, StageChain, CollectionsInMemory)>,
    /// The first stage of each query that was run on a foreign collection.
    opened: Vec<String>,
}

impl CollectionsInMemory {
    pub(super) fn of(
        collections: &[(&'static str, Vec<Document>)],
        has_indexes: bool,
    ) -> CollectionsInMemory {
        let collections = collections.iter().cloned().collect();
        CollectionsInMemory { collections, has_indexes, ..CollectionsInMemory::default() }
    }
}

impl ForeignCollections for CollectionsInMemory {
    fn open(&mut self, query: ForeignQuery<'_>) -> Result<ForeignCursor> {
        let docs = match query.source {
            ForeignSource::Collection(name) => {
                self.collections.get(name).cloned().unwrap_or_default()
            }
            ForeignSource::Documents(docs) => {
                let docs = docs.as_raw().iter().filter_map(|doc| doc.value().as_document());
                docs.map(|doc| doc.to_document()).collect()
            }
            ForeignSource::Pipeline => {
                let source = query.pipeline.source().expect("a source stage");
                let docs = crate::pipeline::documents(
                    source.options(),
                    query.constants,
                    query.pipeline.variables(),
                )?;
                docs.iter().map(|doc| doc.as_raw().to_document()).collect()
            }
        };
        let first = query.pipeline.stages().first();
        self.opened.push(
            first.map_or_else(String::new, |stage| {
                stage.to_bson().as_raw().to_document().to_string()
            }),
        );
        let id = self.opened.len();
        let is_filtered = matches!(query.pipeline.stages(), [only] if only.name() == "$match");
        let is_by_id = self.has_indexes && is_filtered && is_in_id_order(&docs);
        let source = YieldingInput { docs: docs.into_iter(), yielded: false };
        let collections = self.collections.clone();
        let below = CollectionsInMemory {
            collections,
            has_indexes: self.has_indexes,
            document_bytes: self.document_bytes,
            ..CollectionsInMemory::default()
        };
        self.open.insert(id, (source, query.pipeline.start(), below));
        Ok(ForeignCursor { id, is_collection_scan: !self.has_indexes, is_in_id_order: is_by_id })
    }

    fn size(&mut self, cursor: &ForeignCursor) -> Result<Option<ForeignSize>> {
        let (source, ..) = self.open.get(&cursor.id).expect("an open cursor");
        let documents = source.docs.len() as u64;
        Ok(self.document_bytes.map(|bytes| ForeignSize { documents, bytes: documents * bytes }))
    }

    fn read(&mut self, cursor: &ForeignCursor, output: &mut dyn Output) -> Result<Stopped> {
        let (source, chain, below) = self.open.get_mut(&cursor.id).expect("an open cursor");
        let stopped = chain.run(source, output, below)?;
        if stopped == Stopped::End {
            assert!(below.open.is_empty(), "all cursors are exhausted or closed");
            self.open.remove(&cursor.id);
        }
        Ok(stopped)
    }

    fn close(&mut self, cursor: ForeignCursor) {
        self.open.remove(&cursor.id).expect("an open cursor");
    }
}

fn is_in_id_order(docs: &[Document]) -> bool {
    let ids: Option<Vec<&Bson>> = docs.iter().map(|doc| doc.get("_id")).collect();
    ids.is_some_and(|ids| ids.is_sorted_by(|a, b| quire_bson::compare_bson(a, b).is_lt()))
}

/// Runs the stages with and without foreign indexes and with different batch sizes, asserts that
/// the results agree, and returns them.
#[track_caller]
pub(super) fn joins(
    others: &[(&'static str, Vec<Document>)],
    stages: &[Document],
    docs: Vec<Document>,
) -> Vec<Document> {
    let pipeline = parse(stages.to_vec()).unwrap();
    let runs = [(true, Flow::More), (true, Flow::Full), (false, Flow::More), (false, Flow::Full)];
    let mut runs = runs.map(|(has_indexes, flow)| {
        join_once(&pipeline, CollectionsInMemory::of(others, has_indexes), docs.clone(), flow)
            .unwrap()
    });
    assert!(runs.iter().all(|run| *run == runs[0]), "{runs:#?}");
    std::mem::take(&mut runs[0])
}

pub(super) fn join_once(
    pipeline: &Pipeline,
    mut foreign: CollectionsInMemory,
    docs: Vec<Document>,
    flow: Flow,
) -> Result<Vec<Document>> {
    join_with(pipeline, &mut foreign, docs, flow)
}

fn join_with(
    pipeline: &Pipeline,
    foreign: &mut CollectionsInMemory,
    docs: Vec<Document>,
    flow: Flow,
) -> Result<Vec<Document>> {
    let mut source = YieldingInput { docs: docs.into_iter(), yielded: false };
    let (mut chain, mut out) = (pipeline.start(), Vec::new());
    let mut keep = |row: PipelineRow<'_>| {
        out.push(row.doc.to_document());
        Ok(flow)
    };
    while chain.run(&mut source, &mut keep, foreign)? != Stopped::End {}
    assert!(foreign.open.is_empty(), "all cursors are exhausted or closed");
    Ok(out)
}

#[track_caller]
fn finds(local: &Bson, foreign: &[Document]) -> Vec<i32> {
    let stage = doc! {
        "$lookup": { "from": "f", "localField": "l", "foreignField": "f", "as": "found" }
    };
    let row = match local {
        Bson::Undefined => doc! { "_id": 0 },
        local => doc! { "_id": 0, "l": local },
    };
    let output = joins(&[("f", foreign.to_vec())], &[stage], vec![row]);
    let found = output[0].get_array("found").unwrap();
    found.iter().map(|found| found.as_document().unwrap().get_i32("_id").unwrap()).collect()
}

#[test]
fn lookup_uses_filter_equality_semantics() {
    let regex = |pattern: &str| {
        Bson::RegularExpression(quire_bson::Regex {
            pattern: pattern.try_into().unwrap(),
            options: "".try_into().unwrap(),
        })
    };
    let foreign = [
        doc! { "_id": 1, "f": "a" },
        doc! { "_id": 2, "f": ["a", "b"] },
        doc! { "_id": 3, "f": 1 },
        doc! { "_id": 4, "f": null },
        doc! { "_id": 5 },
        doc! { "_id": 6, "f": [] },
        doc! { "_id": 7, "f": [["a"]] },
        doc! { "_id": 8, "f": regex("a") },
        doc! { "_id": 9, "f": { "$x": 1 } },
    ];
    for (local, expected) in [
        (Bson::from("a"), &[1, 2][..]),
        (bson!(["a", "b", "a"]), &[1, 2]),
        (bson!([["a"]]), &[7]),
        (Bson::from(1.0), &[3]),
        (Bson::from(true), &[]),
        (Bson::Null, &[4, 5]),
        (Bson::Undefined, &[4, 5]),
        (bson!([]), &[4, 5]),
        (bson!(["a", null]), &[1, 2, 4, 5]),
        (regex("a"), &[8]),
        (bson!({ "$x": 1 }), &[9]),
        (bson!(["b", { "$x": 1 }]), &[2, 9]),
    ] {
        assert_eq!(finds(&local, &foreign), expected, "{local}");
    }
}

#[test]
fn missing_local_field_matches_null_only_without_values() {
    let foreign = [doc! { "_id": 1, "f": 1 }, doc! { "_id": 2 }];
    let stage = doc! {
        "$lookup": { "from": "f", "localField": "a.b", "foreignField": "f", "as": "found" }
    };
    for (items, expected) in [
        (bson!([{ "b": 1 }, { "z": 1 }]), vec![1]),
        (bson!([{ "z": 1 }]), vec![2]),
        (bson!([{ "b": [] }]), vec![2]),
    ] {
        let row = doc! { "a": &items };
        let output = joins(&[("f", foreign.to_vec())], std::slice::from_ref(&stage), vec![row]);
        let found = output[0].get_array("found").unwrap();
        let found: Vec<i32> =
            found.iter().map(|it| it.as_document().unwrap().get_i32("_id").unwrap()).collect();
        assert_eq!(found, expected, "{items}");
    }
}

#[test]
fn as_path_overwrites_existing_value() {
    let foreign = [("f", vec![doc! { "_id": 7 }])];
    for (path, before, after) in [
        ("j", doc! { "j": 1, "z": 1 }, doc! { "j": [{ "_id": 7 }], "z": 1 }),
        ("a.b", doc! { "a": { "x": 1 } }, doc! { "a": { "x": 1, "b": [{ "_id": 7 }] } }),
        ("a.b", doc! { "a": [1, 2] }, doc! { "a": { "b": [{ "_id": 7 }] } }),
    ] {
        let stage = doc! { "$lookup": { "from": "f", "pipeline": [], "as": path } };
        assert_eq!(joins(&foreign, &[stage], vec![before]), [after], "{path}");
    }
}

#[test]
fn sub_pipeline_sees_let_variables() {
    let foreign = [(
        "f",
        vec![
            doc! { "_id": 1, "k": 1, "n": 1 },
            doc! { "_id": 2, "k": 1, "n": 5 },
            doc! { "_id": 3, "k": [1], "n": 5 },
            doc! { "_id": 4, "n": 9 },
        ],
    )];
    let rows =
        vec![doc! { "k": 1, "least": 2 }, doc! { "k": [1], "least": 0 }, doc! { "least": 0 }];
    let equal = doc! { "$eq": ["$k", "$$k"] };
    let above = doc! { "$gte": ["$n", "$$least"] };
    for condition in
        [doc! { "$and": [above.clone(), equal.clone()] }, doc! { "$and": [equal, above] }]
    {
        let lookup = doc! { "$lookup": {
            "from": "f",
            "let": { "k": "$k", "least": "$least" },
            "pipeline": [{ "$match": { "$expr": condition } }, { "$project": { "_id": 1 } }],
            "as": "j",
        } };
        let found =
            joins(&foreign, &[lookup, doc! { "$project": { "j": "$j._id" } }], rows.clone());
        assert_eq!(found, [doc! { "j": [2] }, doc! { "j": [3] }, doc! { "j": [4] }]);
    }
}

#[test]
fn nested_lookups_combine_fields_and_pipelines() {
    let foreign = [
        (
            "f",
            vec![doc! { "_id": 1, "f": 1 }, doc! { "_id": 2, "f": 2 }, doc! { "_id": 3, "f": 1 }],
        ),
        ("g", vec![doc! { "_id": 1, "of": 3 }, doc! { "_id": 2, "of": 1 }]),
    ];
    let inner = doc! { "$lookup": {
        "from": "g",
        "localField": "_id",
        "foreignField": "of",
        "let": { "x": { "$add": ["$$x", 1] } },
        "pipeline": [{ "$set": { "x": "$$x" } }],
        "as": "g",
    } };
    let outer = doc! { "$lookup": {
        "from": "f",
        "localField": "l",
        "foreignField": "f",
        "let": { "x": "$x" },
        "pipeline": [{ "$sort": { "_id": -1 } }, inner],
        "as": "f",
    } };
    assert_eq!(
        joins(&foreign, &[outer], vec![doc! { "l": 1, "x": 10 }]),
        [doc! { "l": 1, "x": 10, "f": [
            { "_id": 3, "f": 1, "g": [{ "_id": 1, "of": 3, "x": 11 }] },
            { "_id": 1, "f": 1, "g": [{ "_id": 2, "of": 1, "x": 11 }] },
        ] }]
    );
}

#[test]
fn large_join_preserves_input_order() {
    let foreign: Vec<Document> = (0..700).map(|n| doc! { "_id": n, "f": n % 70 }).collect();
    let rows: Vec<Document> = (0..2500).map(|n| doc! { "_id": n, "l": n % 100 }).collect();
    let lookup = doc! {
        "$lookup": { "from": "f", "localField": "l", "foreignField": "f", "as": "found" }
    };
    let stages = [lookup, doc! { "$project": { "l": 1, "n": { "$size": "$found" } } }];
    let found = joins(&[("f", foreign)], &stages, rows.clone());
    assert_eq!(found.len(), rows.len());
    for (n, found) in (0..).zip(&found) {
        let count = if n % 100 < 70 { 10 } else { 0 };
        assert_eq!(*found, doc! { "_id": n, "l": n % 100, "n": count });
    }
}

#[test]
fn union_with_appends_foreign_documents() {
    let foreign = [("f", vec![doc! { "_id": 1 }, doc! { "_id": 2 }])];
    let above = doc! { "$match": { "_id": { "$gt": 1 } } };
    let made = doc! { "$documents": [{ "_id": 3 }] };
    for (union, expected) in [
        (Bson::from("f"), vec![doc! { "_id": 0 }, doc! { "_id": 1 }, doc! { "_id": 2 }]),
        (bson!({ "coll": "f", "pipeline": [above] }), vec![doc! { "_id": 0 }, doc! { "_id": 2 }]),
        (bson!({ "pipeline": [made] }), vec![doc! { "_id": 0 }, doc! { "_id": 3 }]),
        (Bson::from("nothing"), vec![doc! { "_id": 0 }]),
    ] {
        let stage = doc! { "$unionWith": union };
        assert_eq!(joins(&foreign, &[stage], vec![doc! { "_id": 0 }]), expected);
    }
}

#[test]
fn malformed_lookup_is_rejected() {
    let rejects = |options: Document, code: i32| {
        let error = parse_error([doc! { "$lookup": options.clone() }]);
        assert_eq!(error.code().number(), code, "{options}: {error:?}");
    };
    let fields = doc! { "from": "f", "localField": "l", "foreignField": "f", "as": "j" };
    let with = |name: &str, value: Bson| {
        let mut options = fields.clone();
        options.insert(name, value);
        options
    };
    for (name, value, code) in [
        ("as", Bson::Null, 40414),
        ("as", Bson::from(1), 14),
        ("as", Bson::from("$a"), 16410),
        ("as", Bson::from(""), 40352),
        ("localField", Bson::from(""), 9),
        ("foreignField", Bson::from("a..b"), 15998),
        ("from", Bson::from(""), 9),
        ("let", bson!({ "x": 1 }), 9),
        ("other", Bson::from(1), 40415),
        ("pipeline", bson!([{ "$out": "x" }]), 51047),
        ("pipeline", bson!([{ "$set": { "x": "$$unknown" } }]), 17276),
    ] {
        rejects(with(name, value), code);
    }
    rejects(doc! { "from": "f", "let": { "X": 1 }, "pipeline": [], "as": "j" }, 9);
    let mut nested = doc! { "from": "f", "pipeline": [], "as": "j" };
    for _ in 0..19 {
        nested = doc! { "from": "f", "pipeline": [{ "$lookup": nested }], "as": "j" };
    }
    assert!(parse([doc! { "$lookup": nested.clone() }]).is_ok());
    rejects(doc! { "from": "f", "pipeline": [{ "$lookup": nested }], "as": "j" }, 232);
    let mut many = vec![doc! { "$set": { "a": 1 } }; 400];
    for _ in 0..2 {
        many.extend_from_within(..200);
        many.push(doc! { "$unionWith": { "coll": "f", "pipeline": many.clone() } });
    }
    assert_eq!(parse_error(many).code().number(), 7_749_501);
}
