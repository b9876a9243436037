//! The collection scan workload: a filter that no index supports.

use super::{BenchBaseline, BenchWorkload, CountingUnit, throughput};
use crate::action::{Analysis, BenchAction};
use crate::dataset::Dataset;
use crate::in_process::MeasuredWork;

static ANALYSIS: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "find",
    fill: |builder| {
        builder.append_with("filter", |filter| {
            filter.append_str("status", "closed");
            filter.append_with("age", |age| {
                age.append_i32("$gt", 85);
            });
            filter.append_with("qty", |qty| {
                qty.append_i32("$lt", 50);
            });
        });
        builder.append_i32("batchSize", 100_000);
    },
    sql: "select d from business where d->>'status' = 'closed' and (d->>'age')::int > 85 \
          and (d->>'qty')::int < 50",
    documents_min: 1,
};

pub(super) static FILTER: BenchWorkload = BenchWorkload {
    name: "scan-filter",
    summary: "find by three fields without an index, 254 bytes, per document examined; read committed",
    connections: &[1],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&ANALYSIS)),
    counted: CountingUnit::Collection,
    durable_bytes: 0,
    baselines: &[BenchBaseline::Postgres, BenchBaseline::InProcess(MeasuredWork::Scan)],
    goals: &[throughput(1, "in-process", 0.75), throughput(1, "postgresql", 1.0)],
};
