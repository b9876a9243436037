//! Measures the cost of idle change streams: memory, idle CPU time, and the effect on writes to
//! other collections.

use super::idle::{allow_descriptors, per_second};
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::op_msg::DATABASE;
use crate::options::BenchOptions;
use crate::process::usage;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use crate::target::BenchTarget;
use quire_bson::doc;
use quire_harness::{TestFailure, TestResult};
use std::net::SocketAddr;
use std::time::Duration;

const IDLE: u32 = 10_000;

/// The collection that all streams watch. It receives no writes during the measurement.
pub(super) const WATCHED: &str = "watched";

/// How long it takes the server to free the buffers of connections that are blocked in `getMore`.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// The interval over which idle CPU time is measured. The kernel counts it in units of 10 ms.
const IDLE_INTERVAL: Duration = Duration::from_secs(3);

const RECORDS: u64 = 1000;

pub(super) static IDLE_STREAMS: Measure = Measure {
    name: "idle-streams",
    summary: "10,000 idle change streams on one collection: memory, idle CPU use, and inserts \
              into another collection with and without them",
    run: idle_streams,
};

fn idle_streams(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    allow_descriptors(u64::from(IDLE) + 1000)?;
    let (quired, target) = start(options, "idle-streams")?;
    // Warm up first, so that a cold server does not slow the first measurement.
    per_second(options, &target, "insert", 0)?;
    let (mut with, mut without) = (ServerWork::default(), ServerWork::default());
    let (mut bytes, mut at_rest) = (0, Duration::ZERO);
    for round in 0..options.rounds {
        without.add(&quired, || per_second(options, &target, "insert", 1 + 2 * round))?;
        std::thread::sleep(SETTLE_TIME);
        let before = usage(quired.process_id())?.rss_bytes;
        let waiting = (0..IDLE)
            .map(|_| open_waiting_stream(quired.address))
            .collect::<TestResult<Vec<_>>>()?;
        std::thread::sleep(SETTLE_TIME);
        let settled = usage(quired.process_id())?;
        if round == 0 {
            bytes = settled.rss_bytes.saturating_sub(before);
        }
        std::thread::sleep(IDLE_INTERVAL);
        at_rest += usage(quired.process_id())?.cpu.saturating_sub(settled.cpu);
        with.add(&quired, || per_second(options, &target, "insert", 2 + 2 * round))?;
        drop(waiting);
        std::thread::sleep(SETTLE_TIME);
    }
    let each = bytes as f64 / 1024.0 / f64::from(IDLE);
    let rested = IDLE_INTERVAL.as_secs_f64() * f64::from(options.rounds);
    let busy = at_rest.as_secs_f64() / rested * 100.0;
    let (speed, cost) = (with.per_second / without.per_second, with.cost() / without.cost());
    Ok(vec![
        MeasuredValue::new("memory per stream, including its connection", each, "KiB"),
        MeasuredValue::new("CPU use while idle, of one core", busy, "%"),
        MeasuredValue::new("insert throughput with vs. without them", speed, "x"),
        MeasuredValue::new("CPU time per insert with vs. without them", cost, "x"),
    ])
}

/// The throughput and CPU time of a server, summed over measurement intervals of equal length.
#[derive(Default)]
struct ServerWork {
    per_second: f64,
    cpu: Duration,
}

impl ServerWork {
    fn add(
        &mut self,
        quired: &ServerInstance,
        window: impl FnOnce() -> TestResult<f64>,
    ) -> TestResult<()> {
        let before = usage(quired.process_id())?.cpu;
        self.per_second += window()?;
        self.cpu += usage(quired.process_id())?.cpu.saturating_sub(before);
        Ok(())
    }

    fn cost(&self) -> f64 {
        self.cpu.as_secs_f64() / self.per_second
    }
}

pub(super) fn start(
    options: &BenchOptions,
    name: &str,
) -> TestResult<(ServerInstance, BenchTarget)> {
    let quired = ServerInstance::start(&quiet_launch(&options.quired), &options.directory, name)?;
    let target = quired.target(RECORDS);
    Ok((quired, target))
}

fn open_waiting_stream(address: SocketAddr) -> TestResult<BenchClient> {
    let mut client = BenchClient::connect(address)?;
    let stages = vec![doc! { "$changeStream": {} }];
    let open = doc! { "aggregate": WATCHED, "pipeline": stages, "cursor": {} };
    let reply = client.command(DATABASE, open)?;
    let cursor = reply.get_document("cursor").map_err(TestFailure::during("opening a stream"))?;
    let id = cursor.get_i64("id").map_err(TestFailure::during("opening a stream"))?;
    let more = doc! { "getMore": id, "collection": WATCHED, "maxTimeMS": i32::MAX };
    client.send(DATABASE, more)?;
    Ok(client)
}
