//! The durable bulk insert workload: 1,000 documents of 1 KiB per request.

use super::{BenchWorkload, CountingUnit};
use crate::action::{BATCH_DOCUMENTS, BenchAction, Ids};
use crate::documents::DOCUMENT_BYTES;

pub(super) static ONE_NODE: BenchWorkload = BenchWorkload {
    name: "insert-many",
    summary: "insertMany of 1000 documents of 1 KiB, per document; w: 1, j: true",
    actions: |_| Box::new(|| BenchAction::Insert { ids: Ids::Objects, count: BATCH_DOCUMENTS }),
    counted: CountingUnit::Documents(BATCH_DOCUMENTS as u64),
    durable_bytes: BATCH_DOCUMENTS as usize * DOCUMENT_BYTES,
    ..BenchWorkload::DEFAULT
};
