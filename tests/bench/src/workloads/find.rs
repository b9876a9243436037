//! Read workloads: a point lookup by `_id`, a range of 100 documents, and 100 documents through a
//! secondary index.

use super::{BenchBaseline, BenchWorkload, throughput};
use crate::action::{BenchAction, GROUP_DOCUMENTS};
use crate::dataset::{Dataset, groups};
use crate::goals::{Goal, GoalMetric};
use crate::in_process::MeasuredWork;

pub(super) static BY_ID: BenchWorkload = BenchWorkload {
    name: "find-by-id",
    summary: "findOne by _id, uniform keys, 1 KiB; read committed",
    connections: &[1, 8, 64],
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        Box::new(move || BenchAction::Find(stream.store.uniform(&mut random)))
    },
    baselines: &[BenchBaseline::Wire, BenchBaseline::InProcess(MeasuredWork::Get)],
    goals: &[
        throughput(64, "wire", 0.60),
        Goal { connections: 64, of: "wire", metric: GoalMetric::Cpu, threshold: 2.2 },
        Goal { connections: 1, of: "wire", metric: GoalMetric::Median, threshold: 20.0 },
    ],
    ..BenchWorkload::DEFAULT
};

pub(super) static BY_ID_ENCRYPTED: BenchWorkload = BenchWorkload {
    name: "find-by-id-tls",
    summary: "findOne by _id over TLS, uniform keys, 1 KiB; read committed",
    connections: &[1, 64],
    uses_tls: true,
    dataset: Some(Dataset::Numbered),
    actions: |stream| (BY_ID.actions)(stream),
    baselines: &[BenchBaseline::Own(&BY_ID)],
    goals: &[throughput(64, "find-by-id", 0.8)],
    ..BenchWorkload::DEFAULT
};

pub(super) static RANGE: BenchWorkload = BenchWorkload {
    name: "find-range",
    summary: "range of 100 documents of 1 KiB in _id order, in one batch; read committed",
    connections: &[1, 8],
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        let count = GROUP_DOCUMENTS as u16;
        Box::new(move || BenchAction::Range { from: stream.store.uniform(&mut random), count })
    },
    baselines: &[BenchBaseline::Wire, BenchBaseline::InProcess(MeasuredWork::Range)],
    goals: &[throughput(8, "in-process", 0.5)],
    ..BenchWorkload::DEFAULT
};

pub(super) static BY_INDEX: BenchWorkload = BenchWorkload {
    name: "find-by-index",
    summary: "100 documents of 1 KiB by a secondary index, in one batch; read committed",
    connections: &[1, 8],
    dataset: Some(Dataset::Indexed),
    actions: |stream| {
        let mut random = stream.random();
        let groups = groups(stream.store.records);
        Box::new(move || BenchAction::Group(random.below_u64(groups).cast_signed()))
    },
    baselines: &[BenchBaseline::Wire, BenchBaseline::InProcess(MeasuredWork::MultiGet)],
    goals: &[throughput(8, "in-process", 0.5)],
    ..BenchWorkload::DEFAULT
};
