//! Durable single-document insert workloads, without secondary indexes and with five.

use super::{BenchBaseline, BenchWorkload, throughput};
use crate::action::{BenchAction, Ids};
use crate::business;
use crate::dataset::Dataset;
use crate::documents::DOCUMENT_BYTES;
use crate::in_process::MeasuredWork;

pub(super) static ONE_NODE: BenchWorkload = BenchWorkload {
    name: "insert",
    summary: "insertOne of 1 KiB; w: 1, j: true",
    connections: &[1, 8, 64],
    actions: |_| Box::new(|| BenchAction::Insert { ids: Ids::Objects, count: 1 }),
    durable_bytes: DOCUMENT_BYTES,
    baselines: &[
        BenchBaseline::Wire,
        BenchBaseline::InProcess(MeasuredWork::Commit(1)),
        BenchBaseline::Disk,
    ],
    goals: &[throughput(1, "fdatasync-overwrite", 0.65), throughput(64, "wire", 0.5)],
    ..BenchWorkload::DEFAULT
};

pub(super) static WITH_INDEXES: BenchWorkload = BenchWorkload {
    name: "insert-indexed",
    summary: "insertOne of 254 bytes into a preloaded collection with five indexes; w: 1, j: true",
    connections: &[1, 8, 64],
    dataset: Some(Dataset::Orders),
    actions: |_| Box::new(|| BenchAction::InsertOrder),
    durable_bytes: business::DOCUMENT_BYTES,
    ..BenchWorkload::DEFAULT
};
