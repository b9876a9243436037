//! Aggregation workloads over a whole collection: `$group` with few and many groups, `$lookup` by
//! key, and a running sum with `$setWindowFields`.
//!
//! Large results are aggregated again, so that network transfer is not measured.

use super::{BenchWorkload, CountingUnit};
use crate::action::{Analysis, BenchAction};
use crate::dataset::Dataset;
use quire_bson::{DocBuf, Document, doc};
use std::sync::LazyLock;

static FEW: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fields: LazyLock::new(|| DocBuf::from(&doc! { "pipeline": [group("$status")], "cursor": {} })),
    documents_min: 4,
};

static MANY: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fields: LazyLock::new(|| {
        let total =
            doc! { "_id": null, "documents": { "$sum": "$documents" }, "qty": { "$sum": "$qty" } };
        let pipeline = vec![group("$user"), doc! { "$group": total }];
        DocBuf::from(&doc! { "pipeline": pipeline, "allowDiskUse": true, "cursor": {} })
    }),
    documents_min: 1,
};

fn group(by: &str) -> Document {
    doc! { "$group": { "_id": by, "documents": { "$sum": 1 }, "qty": { "$sum": "$qty" } } }
}

pub(super) static FEW_GROUPS: BenchWorkload = BenchWorkload {
    name: "group-few",
    summary: "$group into 4 groups, 254 bytes, per document examined; read committed",
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&FEW)),
    counted: CountingUnit::Collection,
    ..BenchWorkload::DEFAULT
};

pub(super) static MANY_GROUPS: BenchWorkload = BenchWorkload {
    name: "group-many",
    summary: "$group into one group per 10 documents, 254 bytes, per document examined; read committed",
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&MANY)),
    counted: CountingUnit::Collection,
    ..BenchWorkload::DEFAULT
};

static JOIN: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fields: LazyLock::new(|| {
        let from = Dataset::Business.name();
        let lookup =
            doc! { "from": from, "localField": "_id", "foreignField": "_id", "as": "found" };
        let pipeline = vec![
            doc! { "$lookup": lookup },
            doc! { "$unwind": "$found" },
            doc! { "$group": { "_id": null, "qty": { "$sum": "$found.qty" } } },
        ];
        DocBuf::from(&doc! { "pipeline": pipeline, "cursor": {} })
    }),
    documents_min: 1,
};

pub(super) static LOOKUP: BenchWorkload = BenchWorkload {
    name: "lookup",
    summary: "$lookup by _id for every document, 254 bytes, per document examined; read committed",
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&JOIN)),
    counted: CountingUnit::Collection,
    ..BenchWorkload::DEFAULT
};

static SUM: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fields: LazyLock::new(|| {
        let total = doc! { "$sum": "$qty", "window": { "documents": ["unbounded", "current"] } };
        let pipeline = vec![
            doc! { "$setWindowFields": { "sortBy": { "_id": 1 }, "output": { "total": total } } },
            doc! { "$group": { "_id": null, "total": { "$max": "$total" } } },
        ];
        DocBuf::from(&doc! { "pipeline": pipeline, "allowDiskUse": true, "cursor": {} })
    }),
    documents_min: 1,
};

pub(super) static RUNNING_SUM: BenchWorkload = BenchWorkload {
    name: "running-sum",
    summary: "running sum with $setWindowFields, 254 bytes, per document examined; read committed",
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&SUM)),
    counted: CountingUnit::Collection,
    ..BenchWorkload::DEFAULT
};
