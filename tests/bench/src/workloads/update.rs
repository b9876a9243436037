//! `$inc` of a field by `_id`, on disk before it is answered: of any document, always of one, or of two
//! together.

use super::{BenchWorkload, Beside, Counted, throughput};
use crate::action::{BenchAction, TransactionStep};
use crate::dataset::Dataset;
use crate::documents::DOCUMENT_BYTES;
use crate::random::LoadRandom;
use crate::stream::Stream;

/// So many connections never meet in a document of a transaction: what waiting for each other costs is no
/// part of that figure.
const CONNECTIONS_APART: i64 = 1024;

pub(super) static INCREMENT: BenchWorkload = BenchWorkload {
    name: "update-inc",
    summary: "updateOne by _id with $inc, uniformly, 1 KiB; w: 1, j: true, synchronous_commit = on",
    connections: &[1, 64],
    members: 1,
    encrypts: false,
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        Box::new(move || BenchAction::Increment(stream.store.uniform(&mut random)))
    },
    counted: Counted::Request,
    durable_bytes: DOCUMENT_BYTES,
    beside: &[Beside::Wire, Beside::Postgres, Beside::Disk],
    goals: &[throughput(64, "postgresql", 2.5), throughput(1, "postgresql", 1.0)],
};

pub(super) static HOT: BenchWorkload = BenchWorkload {
    name: "update-hot",
    summary: "updateOne with $inc, always of the same document; w: 1, j: true, \
              synchronous_commit = on",
    connections: &[64],
    members: 1,
    encrypts: false,
    dataset: Some(Dataset::Numbered),
    actions: |_| Box::new(|| BenchAction::Increment(1)),
    counted: Counted::Request,
    durable_bytes: DOCUMENT_BYTES,
    beside: &[Beside::Postgres, Beside::Own(&INCREMENT)],
    goals: &[throughput(64, "update-inc", 0.5)],
};

pub(super) static IN_TRANSACTION: BenchWorkload = BenchWorkload {
    name: "transaction",
    summary: "a transaction of two updateOne by _id with $inc, in two collections, 1 KiB each; \
              w: 1, j: true, synchronous_commit = on",
    connections: &[1, 64],
    members: 1,
    encrypts: false,
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let (mut random, mut step) = (stream.random(), TransactionStep::Commit);
        Box::new(move || {
            step = match step {
                TransactionStep::Commit => TransactionStep::First(own(&stream, &mut random)),
                TransactionStep::First(_) => TransactionStep::Second(own(&stream, &mut random)),
                TransactionStep::Second(_) => TransactionStep::Commit,
            };
            BenchAction::Transaction(step)
        })
    },
    counted: Counted::Transaction,
    durable_bytes: 2 * DOCUMENT_BYTES,
    beside: &[Beside::Postgres, Beside::Own(&INCREMENT)],
    // Half as many as single updates would be for nothing; one and a half times as slow is allowed.
    goals: &[throughput(1, "update-inc", 0.33)],
};

/// One of the documents that no other connection writes to.
fn own(stream: &Stream, random: &mut LoadRandom) -> i64 {
    let any = stream.store.uniform(random);
    let own = any - any % CONNECTIONS_APART + i64::from(stream.connection) % CONNECTIONS_APART;
    if own < stream.store.records.cast_signed() { own } else { own - CONNECTIONS_APART }
}
