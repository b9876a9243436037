//! Insert workloads with majority write concern, on a three-node replica set on one machine.

use super::{BenchWorkload, CountingUnit};
use crate::action::{BATCH_DOCUMENTS, BenchAction, Ids};
use crate::documents::DOCUMENT_BYTES;

pub(super) static ONE: BenchWorkload = BenchWorkload {
    name: "insert-majority",
    summary: "insertOne of 1 KiB on three nodes; w: majority, j: true",
    connections: &[1, 64, 256],
    members: 3,
    actions: |_| Box::new(|| BenchAction::Insert { ids: Ids::Objects, count: 1 }),
    durable_bytes: DOCUMENT_BYTES,
    ..BenchWorkload::DEFAULT
};

pub(super) static MANY: BenchWorkload = BenchWorkload {
    name: "insert-many-majority",
    summary: "insertMany of 1000 documents of 1 KiB on three nodes, per document; w: majority, j: true",
    members: 3,
    actions: |_| Box::new(|| BenchAction::Insert { ids: Ids::Objects, count: BATCH_DOCUMENTS }),
    counted: CountingUnit::Documents(BATCH_DOCUMENTS as u64),
    durable_bytes: BATCH_DOCUMENTS as usize * DOCUMENT_BYTES,
    ..BenchWorkload::DEFAULT
};
