//! The durable bulk insert workload: 1,000 documents of 1 KiB per request.

use super::{BenchWorkload, Beside, Counted, throughput};
use crate::action::{BATCH_DOCUMENTS, BenchAction, Ids};
use crate::documents::DOCUMENT_BYTES;
use crate::in_process::MeasuredWork;

pub(super) static ONE_NODE: BenchWorkload = BenchWorkload {
    name: "insert-many",
    summary: "insertMany of 1000 documents of 1 KiB, per document; w: 1, j: true, synchronous_commit = \
         on",
    connections: &[1],
    members: 1,
    encrypts: false,
    dataset: None,
    actions: |_| Box::new(|| BenchAction::Insert { ids: Ids::Objects, count: BATCH_DOCUMENTS }),
    counted: Counted::Documents(BATCH_DOCUMENTS as u64),
    durable_bytes: BATCH_DOCUMENTS as usize * DOCUMENT_BYTES,
    beside: &[
        Beside::Wire,
        Beside::Postgres,
        Beside::InProcess(MeasuredWork::Commit(BATCH_DOCUMENTS)),
        Beside::Disk,
    ],
    goals: &[throughput(1, "in-process", 0.5), throughput(1, "postgresql", 3.0)],
};
