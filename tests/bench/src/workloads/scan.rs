//! The collection scan workload: a filter that no index supports.

use super::{BenchWorkload, CountingUnit};
use crate::action::{Analysis, BenchAction};
use crate::dataset::Dataset;
use quire_bson::{DocBuf, doc};
use std::sync::LazyLock;

static ANALYSIS: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "find",
    fields: LazyLock::new(|| {
        let filter = doc! { "status": "closed", "age": { "$gt": 85 }, "qty": { "$lt": 50 } };
        DocBuf::from(&doc! { "filter": filter, "batchSize": 100_000 })
    }),
    documents_min: 1,
};

pub(super) static FILTER: BenchWorkload = BenchWorkload {
    name: "scan-filter",
    summary: "find by three fields without an index, 254 bytes, per document examined; read committed",
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&ANALYSIS)),
    counted: CountingUnit::Collection,
    ..BenchWorkload::DEFAULT
};
