//! Durable single-document insert workloads, without secondary indexes and with five.

use super::BenchWorkload;
use crate::action::{BenchAction, Ids};
use crate::business;
use crate::dataset::Dataset;
use crate::documents::DOCUMENT_BYTES;

pub(super) static ONE_NODE: BenchWorkload = BenchWorkload {
    name: "insert",
    summary: "insertOne of 1 KiB; w: 1, j: true",
    connections: &[1, 8, 64],
    actions: |_| Box::new(|| BenchAction::Insert { ids: Ids::Objects, count: 1 }),
    durable_bytes: DOCUMENT_BYTES,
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
