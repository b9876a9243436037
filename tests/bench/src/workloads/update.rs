//! Durable `$inc` update workloads: uniform keys, a single hot document, and two updates in a
//! transaction.

use super::{BenchWorkload, CountingUnit};
use crate::action::{BenchAction, TransactionStep};
use crate::dataset::Dataset;
use crate::documents::DOCUMENT_BYTES;
use crate::stream::Stream;
use quire_harness::Random;

/// Documents are partitioned among this many connections, so that the transaction workload has no
/// write conflicts.
const PARTITIONS: i64 = 1024;

pub(super) static INCREMENT: BenchWorkload = BenchWorkload {
    name: "update-inc",
    summary: "updateOne by _id with $inc, uniform keys, 1 KiB; w: 1, j: true",
    connections: &[1, 64],
    dataset: Some(Dataset::Numbered),
    actions: |stream| {
        let mut random = stream.random();
        Box::new(move || BenchAction::Increment(stream.store.uniform(&mut random)))
    },
    durable_bytes: DOCUMENT_BYTES,
    ..BenchWorkload::DEFAULT
};

pub(super) static HOT: BenchWorkload = BenchWorkload {
    name: "update-hot",
    summary: "updateOne with $inc on a single hot document; w: 1, j: true",
    connections: &[64],
    dataset: Some(Dataset::Numbered),
    actions: |_| Box::new(|| BenchAction::Increment(1)),
    durable_bytes: DOCUMENT_BYTES,
    ..BenchWorkload::DEFAULT
};

pub(super) static IN_TRANSACTION: BenchWorkload = BenchWorkload {
    name: "transaction",
    summary: "a transaction of two updateOne by _id with $inc, in two collections, 1 KiB each; \
              w: 1, j: true",
    connections: &[1, 64],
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
    counted: CountingUnit::Transaction,
    durable_bytes: 2 * DOCUMENT_BYTES,
    ..BenchWorkload::DEFAULT
};

fn own(stream: &Stream, random: &mut Random) -> i64 {
    let any = stream.store.uniform(random);
    let own = any - any % PARTITIONS + i64::from(stream.connection) % PARTITIONS;
    if own < stream.store.records.cast_signed() { own } else { own - PARTITIONS }
}
