//! Read workloads: a point lookup by `_id`, a range of 100 documents, and 100 documents through a
//! secondary index.

use super::{BenchBaseline, BenchWorkload, CountingUnit, best, throughput};
use crate::action::{BenchAction, GROUP_DOCUMENTS};
use crate::dataset::{Dataset, groups};
use crate::goals::{Goal, GoalMetric};
use crate::in_process::MeasuredWork;

pub(super) static BY_ID: BenchWorkload = BenchWorkload {
    name: "find-by-id",
    summary: "findOne by _id, uniform keys, 1 KiB; read committed",
    connections: &[1, 8, 64],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        Box::new(move || BenchAction::Find(stream.store.uniform(&mut random)))
    },
    counted: CountingUnit::Request,
    durable_bytes: 0,
    baselines: &[
        BenchBaseline::Wire,
        BenchBaseline::Postgres,
        BenchBaseline::InProcess(MeasuredWork::Get),
    ],
    goals: &[
        throughput(64, "wire", 0.60),
        Goal { connections: 64, of: "wire", metric: GoalMetric::Cpu, threshold: 2.2 },
        best(64, "postgresql", 2.2),
        Goal { connections: 1, of: "wire", metric: GoalMetric::Median, threshold: 20.0 },
    ],
};

pub(super) static BY_ID_ENCRYPTED: BenchWorkload = BenchWorkload {
    name: "find-by-id-tls",
    summary: "findOne by _id over TLS, uniform keys, 1 KiB; read committed",
    connections: &[1, 64],
    members: 1,
    uses_tls: true,
    dataset: Some(Dataset::Numbered),
    actions: |stream| (BY_ID.actions)(stream),
    counted: CountingUnit::Request,
    durable_bytes: 0,
    baselines: &[BenchBaseline::Own(&BY_ID)],
    goals: &[throughput(64, "find-by-id", 0.8)],
};

pub(super) static RANGE: BenchWorkload = BenchWorkload {
    name: "find-range",
    summary: "range of 100 documents of 1 KiB in _id order, in one batch; read committed",
    connections: &[1, 8],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        let count = GROUP_DOCUMENTS as u16;
        Box::new(move || BenchAction::Range { from: stream.store.uniform(&mut random), count })
    },
    counted: CountingUnit::Request,
    durable_bytes: 0,
    baselines: &[
        BenchBaseline::Wire,
        BenchBaseline::Postgres,
        BenchBaseline::InProcess(MeasuredWork::Range),
    ],
    goals: &[throughput(8, "in-process", 0.5), throughput(8, "postgresql", 3.0)],
};

pub(super) static BY_INDEX: BenchWorkload = BenchWorkload {
    name: "find-by-index",
    summary: "100 documents of 1 KiB by a secondary index, in one batch; read committed",
    connections: &[1, 8],
    members: 1,
    uses_tls: false,
    dataset: Some(Dataset::Indexed),
    actions: |stream| {
        let mut random = stream.random();
        let groups = groups(stream.store.records);
        Box::new(move || BenchAction::Group(random.below(groups).cast_signed()))
    },
    counted: CountingUnit::Request,
    durable_bytes: 0,
    baselines: &[
        BenchBaseline::Wire,
        BenchBaseline::Postgres,
        BenchBaseline::InProcess(MeasuredWork::MultiGet),
    ],
    goals: &[throughput(8, "in-process", 0.5), throughput(8, "postgresql", 1.5)],
};
