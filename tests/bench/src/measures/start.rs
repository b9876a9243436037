//! Measures the startup time until the first ping or the first committed transaction.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use quire_bson::{Binary, BinarySubtype, Document, doc};
use quire_harness::TestResult;
use std::time::{Duration, Instant};

const STARTS: usize = 5;

const SIZE_RATIO: u64 = 10;

pub(super) static START_TIME: Measure = Measure {
    name: "start",
    summary: "time from process start to the first ping reply, after a clean shutdown and after \
              kill -9, with all documents (254 bytes) and with a tenth of them; and to the first \
              committed transaction on an empty directory",
    run: start_time,
};

fn start_time(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let (clean, killed) = starts(options, options.records)?;
    let (clean_small, killed_small) = starts(options, options.records / SIZE_RATIO)?;
    let ratio = clean / clean_small;
    let committed = first_commit(options)?;
    Ok(vec![
        MeasuredValue::new("after a clean shutdown", clean, "ms"),
        MeasuredValue::new("all documents vs. a tenth", ratio, "x"),
        MeasuredValue::new("after kill -9, log replay included", killed, "ms"),
        MeasuredValue::new("after kill -9, with a tenth of the documents", killed_small, "ms"),
        MeasuredValue::new("empty directory, until the first commit", committed, "ms"),
    ])
}

fn starts(options: &BenchOptions, records: u64) -> TestResult<(f64, f64)> {
    let launch = quiet_launch(&options.quired);
    let mut quired = ServerInstance::start(&launch, &options.directory, "starts")?;
    BenchClient::connect(quired.address)?.load(Dataset::Business, records)?;
    // The first restart replays the log entries left by the load.
    quired.process.kill();
    let mut killed = vec![quired.restart()?];
    for _ in 1..STARTS {
        quired.process.kill();
        killed.push(quired.restart()?);
    }
    let mut clean = Vec::new();
    for _ in 0..STARTS {
        quired.process.stop();
        clean.push(quired.restart()?);
    }
    Ok((median_millis(clean), median_millis(killed)))
}

fn first_commit(options: &BenchOptions) -> TestResult<f64> {
    let launch = quiet_launch(&options.quired);
    let mut taken = Vec::new();
    for _ in 0..STARTS {
        let begun = Instant::now();
        let quired = ServerInstance::start(&launch, &options.directory, "first-commit")?;
        commit(&mut BenchClient::connect(quired.address)?)?;
        taken.push(begun.elapsed());
    }
    Ok(median_millis(taken))
}

fn commit(client: &mut BenchClient) -> TestResult<()> {
    let session = Binary { subtype: BinarySubtype::Uuid, bytes: vec![1; 16] };
    let in_transaction = |mut command: Document| {
        let lsid = doc! { "id": session.clone() };
        command.extend(doc! { "lsid": lsid, "txnNumber": 1_i64, "autocommit": false });
        command
    };
    let insert = doc! { "insert": "first", "documents": [{ "_id": 1 }], "startTransaction": true };
    client.command("test", in_transaction(insert))?;
    client.command("admin", in_transaction(doc! { "commitTransaction": 1 }))?;
    Ok(())
}

pub(super) fn median_millis(mut durations: Vec<Duration>) -> f64 {
    durations.sort();
    durations.get(durations.len() / 2).map_or(f64::NAN, |middle| middle.as_secs_f64() * 1e3)
}
