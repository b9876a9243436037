//! Aggregation workloads over a whole collection: `$group` with few and many groups, `$lookup` by
//! key, and a running sum with `$setWindowFields`.
//!
//! Large results are aggregated again, so that network transfer is not measured and PostgreSQL must
//! still compute every row.

use super::{BenchBaseline, BenchWorkload, CountingUnit, throughput};
use crate::action::{Analysis, BenchAction};
use crate::dataset::Dataset;
use crate::in_process::MeasuredWork;
use quire_bson::{DocBuilder, RawValue};

static FEW: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fill: |builder| {
        builder.append_array("pipeline", |stages| {
            stages.push_with(|stage| group(stage, "$status"));
        });
        builder.append_with("cursor", |_| ());
    },
    sql: "select d->>'status', count(*), sum((d->>'qty')::int) from business group by 1",
    documents_min: 4,
};

static MANY: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fill: |builder| {
        builder.append_array("pipeline", |stages| {
            stages.push_with(|stage| group(stage, "$user"));
            stages.push_with(|stage| {
                stage.append_with("$group", |group| {
                    group.append("_id", RawValue::Null);
                    group.append_with("documents", |sum| {
                        sum.append_str("$sum", "$documents");
                    });
                    group.append_with("qty", |sum| {
                        sum.append_str("$sum", "$qty");
                    });
                });
            });
        });
        builder.append_bool("allowDiskUse", true);
        builder.append_with("cursor", |_| ());
    },
    sql: "select sum(documents), sum(qty) from (select d->>'user', count(*) as documents, \
          sum((d->>'qty')::int) as qty from business group by 1) as groups",
    documents_min: 1,
};

fn group(stage: &mut DocBuilder, by: &str) {
    stage.append_with("$group", |group| {
        group.append_str("_id", by);
        group.append_with("documents", |sum| {
            sum.append_i32("$sum", 1);
        });
        group.append_with("qty", |sum| {
            sum.append_str("$sum", "$qty");
        });
    });
}

pub(super) static FEW_GROUPS: BenchWorkload = BenchWorkload {
    name: "group-few",
    summary: "$group into 4 groups, 254 bytes, per document examined; read committed",
    connections: &[1],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&FEW)),
    counted: CountingUnit::Collection,
    durable_bytes: 0,
    baselines: &[
        BenchBaseline::Postgres,
        BenchBaseline::InProcess(MeasuredWork::ScanAndGroup("status")),
    ],
    goals: &[throughput(1, "postgresql", 2.5), throughput(1, "in-process", 0.7)],
};

pub(super) static MANY_GROUPS: BenchWorkload = BenchWorkload {
    name: "group-many",
    summary: "$group into one group per 10 documents, 254 bytes, per document examined; read committed",
    connections: &[1],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&MANY)),
    counted: CountingUnit::Collection,
    durable_bytes: 0,
    baselines: &[
        BenchBaseline::Postgres,
        BenchBaseline::InProcess(MeasuredWork::ScanAndGroup("user")),
    ],
    goals: &[throughput(1, "postgresql", 2.5), throughput(1, "in-process", 0.7)],
};

static JOIN: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fill: |builder| {
        builder.append_array("pipeline", |stages| {
            stages.push_with(|stage| {
                stage.append_with("$lookup", |lookup| {
                    lookup.append_str("from", Dataset::Business.name());
                    lookup.append_str("localField", "_id").append_str("foreignField", "_id");
                    lookup.append_str("as", "found");
                });
            });
            stages.push_with(|stage| {
                stage.append_str("$unwind", "$found");
            });
            stages.push_with(|stage| {
                stage.append_with("$group", |group| {
                    group.append("_id", RawValue::Null);
                    group.append_with("qty", |sum| {
                        sum.append_str("$sum", "$found.qty");
                    });
                });
            });
        });
        builder.append_with("cursor", |_| ());
    },
    sql: "select sum((found.d->>'qty')::int) from business join business as found using (id)",
    documents_min: 1,
};

pub(super) static LOOKUP: BenchWorkload = BenchWorkload {
    name: "lookup",
    summary: "$lookup by _id for every document, 254 bytes, per document examined; read committed",
    connections: &[1],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&JOIN)),
    counted: CountingUnit::Collection,
    durable_bytes: 0,
    baselines: &[BenchBaseline::Postgres],
    goals: &[throughput(1, "postgresql", 2.0)],
};

static SUM: Analysis = Analysis {
    dataset: Dataset::Business,
    command: "aggregate",
    fill: |builder| {
        builder.append_array("pipeline", |stages| {
            stages.push_with(|stage| {
                stage.append_with("$setWindowFields", |windows| {
                    windows.append_with("sortBy", |sort| {
                        sort.append_i32("_id", 1);
                    });
                    windows.append_with("output", |output| {
                        output.append_with("total", |total| {
                            total.append_str("$sum", "$qty");
                            total.append_with("window", |window| {
                                window.append_array("documents", |bounds| {
                                    bounds.push(RawValue::String("unbounded"));
                                    bounds.push(RawValue::String("current"));
                                });
                            });
                        });
                    });
                });
            });
            // Reduce the result to one number, so that network transfer is not measured.
            stages.push_with(|stage| {
                stage.append_with("$group", |group| {
                    group.append("_id", RawValue::Null);
                    group.append_with("total", |most| {
                        most.append_str("$max", "$total");
                    });
                });
            });
        });
        builder.append_bool("allowDiskUse", true);
        builder.append_with("cursor", |_| ());
    },
    sql: "select max(total) from \
          (select sum((d->>'qty')::int) over (order by id) as total from business) as running",
    documents_min: 1,
};

pub(super) static RUNNING_SUM: BenchWorkload = BenchWorkload {
    name: "running-sum",
    summary: "running sum with $setWindowFields, 254 bytes, per document examined; read committed",
    connections: &[1],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Business),
    actions: |_| Box::new(|| BenchAction::Analysis(&SUM)),
    counted: CountingUnit::Collection,
    durable_bytes: 0,
    baselines: &[BenchBaseline::Postgres],
    goals: &[throughput(1, "postgresql", 1.0)],
};
