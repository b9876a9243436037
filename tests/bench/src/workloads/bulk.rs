//! The durable bulk insert workload: 1,000 documents of 1 KiB per request.

use super::{BenchBaseline, BenchWorkload, CountingUnit, throughput};
use crate::action::{BATCH_DOCUMENTS, BenchAction, Ids};
use crate::documents::DOCUMENT_BYTES;
use crate::in_process::MeasuredWork;

pub(super) static ONE_NODE: BenchWorkload = BenchWorkload {
    name: "insert-many",
    summary: "insertMany of 1000 documents of 1 KiB, per document; w: 1, j: true",
    actions: |_| Box::new(|| BenchAction::Insert { ids: Ids::Objects, count: BATCH_DOCUMENTS }),
    counted: CountingUnit::Documents(BATCH_DOCUMENTS as u64),
    durable_bytes: BATCH_DOCUMENTS as usize * DOCUMENT_BYTES,
    baselines: &[
        BenchBaseline::Wire,
        BenchBaseline::InProcess(MeasuredWork::Commit(BATCH_DOCUMENTS)),
        BenchBaseline::Disk,
    ],
    goals: &[throughput(1, "in-process", 0.5)],
    ..BenchWorkload::DEFAULT
};
