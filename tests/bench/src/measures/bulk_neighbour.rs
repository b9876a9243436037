//! Measures how much a large write slows down the writers of another collection.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::op_msg::DATABASE;
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::{compared_launches, settle};
use quire_bson::{Document, doc};
use quire_harness::{TestFailure, TestResult};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const DATASET: Dataset = Dataset::Numbered;
const WRITER_COUNTS: [usize; 3] = [0, 1, 8];

pub(super) static BESIDE_BULK_WRITE: Measure = Measure {
    name: "beside-bulk-write",
    summary: "duration of an updateMany and a deleteMany of all documents, and the journaled \
              inserts of 0, 1 and 8 other clients meanwhile; compared with mongod",
    run: beside_bulk_write,
};

fn beside_bulk_write(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let update = doc! { "q": {}, "u": { "$inc": { "n": 1 } }, "multi": true };
    let bulk_writes = [
        ("updateMany", doc! { "update": DATASET.name(), "updates": [update] }),
        ("deleteMany", doc! { "delete": DATASET.name(), "deletes": [{ "q": {}, "limit": 0 }] }),
    ];

    let mut values = Vec::new();
    for writers in WRITER_COUNTS {
        for (server_name, launch) in compared_launches(options) {
            let server = ServerInstance::start(&launch, &options.directory, "bulk")?;
            let mut client = BenchClient::connect(server.address)?;
            client.load(DATASET, options.records)?;
            let index = doc! { "key": { "n": 1 }, "name": "n" };
            client
                .command(DATABASE, doc! { "createIndexes": DATASET.name(), "indexes": [index] })?;
            insert(&mut client)?;

            for (write_name, command) in &bulk_writes {
                settle(&[server.process_id()])?;
                let timings = BulkTimings::measure(&server, command, writers, options.records)?;
                values.extend(
                    timings.values(&format!("{server_name}, {write_name}, {writers} writers")),
                );
            }
        }
    }
    Ok(values)
}

/// Inserts one document, and returns the latency.
fn insert(client: &mut BenchClient) -> TestResult<Duration> {
    let started = Instant::now();
    let command = doc! { "insert": "other", "documents": [{}], "writeConcern": { "j": true } };
    client.command(DATABASE, command)?;
    Ok(started.elapsed())
}

struct BulkTimings {
    bulk_write: Duration,
    inserts: Vec<Duration>,
}

impl BulkTimings {
    fn measure(
        server: &ServerInstance,
        command: &Document,
        writers: usize,
        records: u64,
    ) -> TestResult<BulkTimings> {
        let address = server.address;
        let mut bulk_client = BenchClient::connect(address)?;
        let is_done = AtomicBool::new(false);
        let insert_until_done = || -> TestResult<Vec<Duration>> {
            let mut client = BenchClient::connect(address)?;
            let mut latencies = Vec::new();
            while !is_done.load(Ordering::Relaxed) {
                latencies.push(insert(&mut client)?);
            }
            Ok(latencies)
        };

        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..writers).map(|_| scope.spawn(insert_until_done)).collect();
            let started = Instant::now();
            let reply = bulk_client.command(DATABASE, command.clone());
            let bulk_write = started.elapsed();
            is_done.store(true, Ordering::Relaxed);

            if reply?.get_i32("n").ok().map(i64::from) != Some(records.cast_signed()) {
                return Err(TestFailure::new("the bulk write did not change every document"));
            }

            let mut inserts = Vec::new();
            for thread in threads {
                inserts.extend(thread.join().map_err(|_| TestFailure::new("a client panicked"))??);
            }
            Ok(BulkTimings { bulk_write, inserts })
        })
    }

    fn values(&self, label: &str) -> Vec<MeasuredValue> {
        let seconds = self.bulk_write.as_secs_f64();
        let mut values = vec![MeasuredValue::new(format!("{label}: duration"), seconds, "s")];
        if let Some(slowest) = self.inserts.iter().max() {
            let rate = self.inserts.len() as f64 / seconds;
            let millis = slowest.as_secs_f64() * 1e3;
            values.push(MeasuredValue::new(format!("{label}: inserts"), rate, "per second"));
            values.push(MeasuredValue::new(format!("{label}: slowest insert"), millis, "ms"));
        }
        values
    }
}
