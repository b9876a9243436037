//! Top-k sort workloads: the first 100 documents, without and with an index.

use super::{BenchBaseline, BenchWorkload, CountingUnit, throughput};
use crate::action::{Analysis, BenchAction};
use crate::dataset::Dataset;

static BY_PRICE: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "find",
    fill: |builder| {
        builder.append_with("sort", |sort| {
            sort.append_i32("price", -1);
        });
        builder.append_i32("limit", 100).append_bool("singleBatch", true);
    },
    sql: "select d from business order by (d->>'price')::float8 desc limit 100",
    documents_min: 100,
};

static BY_DATE: Analysis = Analysis {
    dataset: Dataset::BusinessByDate,
    command: "find",
    fill: |builder| {
        builder.append_with("sort", |sort| {
            sort.append_i32("created", -1);
        });
        builder.append_i32("limit", 100).append_bool("singleBatch", true);
    },
    sql: "select d from business_by_date order by ((d->>'created')::bigint) desc limit 100",
    documents_min: 100,
};

pub(super) static WITHOUT_INDEX: BenchWorkload = BenchWorkload {
    name: "sort-limit",
    summary: "top 100 by a field without an index, 254 bytes, per document examined; read committed",
    connections: &[1],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&BY_PRICE)),
    counted: CountingUnit::Collection,
    durable_bytes: 0,
    baselines: &[BenchBaseline::Postgres],
    goals: &[throughput(1, "postgresql", 1.5)],
};

pub(super) static WITH_INDEX: BenchWorkload = BenchWorkload {
    name: "sort-limit-index",
    summary: "top 100 by an indexed field, 254 bytes; read committed",
    connections: &[1],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::BusinessByDate),
    actions: |_| Box::new(|| BenchAction::Analysis(&BY_DATE)),
    counted: CountingUnit::Request,
    durable_bytes: 0,
    baselines: &[BenchBaseline::Postgres],
    goals: &[throughput(1, "postgresql", 1.0)],
};
