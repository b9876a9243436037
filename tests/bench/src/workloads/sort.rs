//! Top-k sort workloads: the first 100 documents, without and with an index.

use super::{BenchWorkload, CountingUnit};
use crate::action::{Analysis, BenchAction};
use crate::dataset::Dataset;
use quire_bson::{DocBuf, doc};
use std::sync::LazyLock;

fn top_hundred(field: &str) -> DocBuf {
    DocBuf::from(&doc! { "sort": { field: -1 }, "limit": 100, "singleBatch": true })
}

static BY_PRICE: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "find",
    fields: LazyLock::new(|| top_hundred("price")),
    documents_min: 100,
};

static BY_DATE: Analysis = Analysis {
    dataset: Dataset::BusinessByDate,
    command: "find",
    fields: LazyLock::new(|| top_hundred("created")),
    documents_min: 100,
};

pub(super) static WITHOUT_INDEX: BenchWorkload = BenchWorkload {
    name: "sort-limit",
    summary: "top 100 by a field without an index, 254 bytes, per document examined; read committed",
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&BY_PRICE)),
    counted: CountingUnit::Collection,
    ..BenchWorkload::DEFAULT
};

pub(super) static WITH_INDEX: BenchWorkload = BenchWorkload {
    name: "sort-limit-index",
    summary: "top 100 by an indexed field, 254 bytes; read committed",
    dataset: Some(Dataset::BusinessByDate),
    actions: |_| Box::new(|| BenchAction::Analysis(&BY_DATE)),
    ..BenchWorkload::DEFAULT
};
