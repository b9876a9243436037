//! Measures how reads that wait for a slow disk affect other requests.

use super::start::median_millis;
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use quire_bson::{Document, doc};
use quire_harness::{TestFailure, TestResult};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// The number of documents. Each fills a storage block, so its first read is a cache miss.
const DOCUMENTS: u32 = 10_000;
const DOCUMENT_BYTES: usize = 16 << 10;
const INSERTED_AT_ONCE: u32 = 500;

const COLD_READERS: u32 = 16;
const IN_KEYS: u32 = 100;
const IN_QUERIES: u32 = 5;

/// The cold readers together stop after reading for this long, or when no cold document is left.
const COLD_READING: Duration = Duration::from_secs(2);

pub(super) static SLOW_DISK: Measure = Measure {
    name: "slow-disk",
    summary: "with cache misses delayed by 2 ms and by 20 ms: latency of cached reads and writes \
              beside 16 cold readers, and the time of a cold $in of 100 ids",
    run: slow_disk,
};

fn slow_disk(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let arguments = ["--setParameter", "enableTestCommands=1"];
    let launch = quiet_launch(&options.quired).with(&arguments);
    let mut quired = ServerInstance::start(&launch, &options.directory, "slow-disk")?;
    let mut client = BenchClient::connect(quired.address)?;
    let padding = "x".repeat(DOCUMENT_BYTES);
    for first in (0..DOCUMENTS).step_by(INSERTED_AT_ONCE as usize) {
        let document = |id: u32| doc! { "_id": i64::from(id), "padding": padding.as_str() };
        let documents: Vec<Document> = (first..first + INSERTED_AT_ONCE).map(document).collect();
        client.command("test", doc! { "insert": "cold", "documents": documents })?;
    }
    client.command("test", doc! { "insert": "hot", "documents": [{ "_id": 0, "n": 0 }] })?;
    let mut values = Vec::new();
    for delay in [2, 20] {
        // A restart empties the cache.
        quired.process.stop();
        quired.restart()?;
        values.extend(with_delay(&quired, delay)?);
    }
    Ok(values)
}

fn with_delay(quired: &ServerInstance, delay: i32) -> TestResult<Vec<MeasuredValue>> {
    let mut client = BenchClient::connect(quired.address)?;
    let (read_alone, write_alone) = cached_latencies(&mut client, |done| done < 200)?;
    let data = doc! { "target": "reads", "action": "delay", "delayMS": delay };
    let slow = doc! { "configureFailPoint": "quireDisk", "mode": "alwaysOn", "data": data };
    client.command("admin", slow)?;

    let (next, started) = (AtomicU32::new(IN_KEYS * IN_QUERIES), Instant::now());
    let read_cold = || -> TestResult<()> {
        let mut client = BenchClient::connect(quired.address)?;
        while let id @ ..DOCUMENTS = next.fetch_add(1, Ordering::Relaxed)
            && started.elapsed() < COLD_READING
        {
            client.command("test", find_cold(id..id + 1))?;
        }
        Ok(())
    };
    let (read, write) = std::thread::scope(|scope| {
        let readers: Vec<_> = (0..COLD_READERS).map(|_| scope.spawn(read_cold)).collect();
        let latencies =
            cached_latencies(&mut client, |_| !readers.iter().any(|it| it.is_finished()));
        for reader in readers {
            reader.join().map_err(|_| TestFailure::new("a cold reader panicked"))??;
        }
        latencies
    })?;
    let cold_reads = next.into_inner() - IN_KEYS * IN_QUERIES - COLD_READERS;
    let cold_rate = f64::from(cold_reads) / started.elapsed().as_secs_f64();

    let mut batches = Vec::new();
    for first in (0..IN_QUERIES).map(|query| query * IN_KEYS) {
        batches.push(timed(&mut client, find_cold(first..first + IN_KEYS))?);
    }
    let value =
        |name: &str, value, unit| MeasuredValue::new(format!("{delay} ms: {name}"), value, unit);
    Ok(vec![
        value("cached read, alone", read_alone, "ms"),
        value("cached read, beside cold readers", read, "ms"),
        value("cached write, alone", write_alone, "ms"),
        value("cached write, beside cold readers", write, "ms"),
        value("cold reads", cold_rate, "/s"),
        value("cold $in of 100", median_millis(batches), "ms"),
    ])
}

fn find_cold(ids: std::ops::Range<u32>) -> Document {
    let ids: Vec<i64> = ids.map(i64::from).collect();
    doc! { "find": "cold", "filter": { "_id": { "$in": ids } }, "projection": { "padding": 0 } }
}

/// Returns the median latencies of a cached read and a cached write. `continues` receives the
/// number of samples so far.
fn cached_latencies(
    client: &mut BenchClient,
    continues: impl Fn(usize) -> bool,
) -> TestResult<(f64, f64)> {
    let (mut reads, mut writes) = (Vec::new(), Vec::new());
    while continues(reads.len()) {
        reads.push(timed(client, doc! { "find": "hot", "filter": { "_id": 0 } })?);
        let update = doc! { "q": { "_id": 0 }, "u": { "$inc": { "n": 1 } } };
        writes.push(timed(client, doc! { "update": "hot", "updates": [update] })?);
    }
    Ok((median_millis(reads), median_millis(writes)))
}

fn timed(client: &mut BenchClient, command: Document) -> TestResult<Duration> {
    let started = Instant::now();
    client.command("test", command)?;
    Ok(started.elapsed())
}
