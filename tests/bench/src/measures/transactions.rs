//! Measures the cost of idle open transactions.

use super::idle::per_second;
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::op_msg::DATABASE;
use crate::options::BenchOptions;
use crate::process::usage;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_harness::TestResult;

/// The number of transactions to keep open, slightly below the server's limit.
const OPEN: u32 = 9_900;

const RECORDS: u64 = 1000;

const COLLECTION: &str = "kept";

pub(super) static IDLE_TRANSACTIONS: Measure = Measure {
    name: "idle-transactions",
    summary: "9,900 idle transactions with one insert each: memory, and insert throughput of \
              other clients with and without them",
    run: idle_transactions,
};

fn idle_transactions(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let launch = quiet_launch(&options.quired)
        .with(&["--setParameter", "transactionLifetimeLimitSeconds=3600"]);
    let quired = ServerInstance::start(&launch, &options.directory, "idle-transactions")?;
    let target = quired.target(RECORDS);
    let mut client = BenchClient::connect(quired.address)?;
    client.command(DATABASE, doc! { "create": COLLECTION })?;
    // Warm up first, so that a cold server does not slow the first measurement.
    per_second(options, &target, "insert", 0)?;
    let (mut with, mut without, mut bytes) = (0.0, 0.0, 0);
    for round in 0..options.rounds {
        without += per_second(options, &target, "insert", 1 + 2 * round)?;
        let before = usage(quired.process_id())?.rss_bytes;
        let txn_number = i64::from(round);
        for session in 0..OPEN {
            client.command(DATABASE, begin(session, txn_number))?;
        }
        if round == 0 {
            bytes = usage(quired.process_id())?.rss_bytes.saturating_sub(before);
        }
        with += per_second(options, &target, "insert", 2 + 2 * round)?;
        for session in 0..OPEN {
            let abort = in_transaction(doc! { "abortTransaction": 1 }, session, txn_number);
            client.command("admin", abort)?;
        }
    }
    let each = bytes as f64 / 1024.0 / f64::from(OPEN);
    Ok(vec![
        MeasuredValue::new("memory per transaction", each, "KiB"),
        MeasuredValue::new("insert throughput with vs. without them", with / without, "x"),
    ])
}

fn begin(session: u32, txn_number: i64) -> Document {
    let insert = doc! { "insert": COLLECTION, "documents": [{ "text": "x".repeat(100) }] };
    let mut command = in_transaction(insert, session, txn_number);
    command.insert("startTransaction", true);
    command
}

fn in_transaction(mut command: Document, session: u32, txn_number: i64) -> Document {
    let mut id = vec![0; 12];
    id.extend(session.to_be_bytes());
    let id = Binary { subtype: BinarySubtype::Uuid, bytes: id };
    command.extend(doc! { "lsid": { "id": id }, "txnNumber": txn_number, "autocommit": false });
    command
}
