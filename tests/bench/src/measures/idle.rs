//! Measures the memory use of idle connections and their effect on active ones.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::generator::{self, LoadPlan};
use crate::options::BenchOptions;
use crate::process::usage;
use crate::servers::instance::ServerInstance;
use crate::servers::{quiet_launch, settle};
use crate::target::BenchTarget;
use crate::workloads;
use quire_bson::doc;
use quire_harness::{TestFailure, TestResult};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::time::Duration;

const IDLE: u32 = 10_000;

const RECORDS: u64 = 10_000;
const CONNECTIONS: u16 = 8;

/// How long to wait for the server to release the buffers of idle connections.
const SETTLE_TIME: Duration = Duration::from_secs(3);

pub(super) static IDLE_CONNECTIONS: Measure = Measure {
    name: "idle-connections",
    summary: "10,000 idle connections: memory per connection, and find throughput of 8 other \
              connections with and without them",
    run: idle_connections,
};

fn idle_connections(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    allow_descriptors(u64::from(IDLE) + 1000)?;
    let quired = ServerInstance::start(&quiet_launch(&options.quired), &options.directory, "idle")?;
    BenchClient::connect(quired.address)?.load(Dataset::Numbered, RECORDS)?;
    settle(&[quired.process_id()])?;
    let target = quired.target(RECORDS);
    // Warm up first, so that a cold server does not slow the first measurement.
    per_second(options, &target, "find-by-id", 1)?;
    let mut without = per_second(options, &target, "find-by-id", 2)?;
    std::thread::sleep(SETTLE_TIME);
    let before = usage(quired.process_id())?.rss_bytes;
    let mut connections = open(&quired)?;
    std::thread::sleep(SETTLE_TIME);
    let after = usage(quired.process_id())?.rss_bytes;
    let mut with = per_second(options, &target, "find-by-id", 3)?;
    // Alternate between measuring with and without the idle connections, so that one slow period
    // does not skew the ratio.
    for round in 0..options.rounds.saturating_sub(1) {
        with += per_second(options, &target, "find-by-id", 4 + 2 * round)?;
        connections.clear();
        std::thread::sleep(SETTLE_TIME);
        without += per_second(options, &target, "find-by-id", 5 + 2 * round)?;
        connections = open(&quired)?;
    }
    let each = after.saturating_sub(before) as f64 / 1024.0 / f64::from(IDLE);
    Ok(vec![
        MeasuredValue::new("memory per connection", each, "KiB"),
        MeasuredValue::new("find throughput with vs. without them", with / without, "x"),
    ])
}

fn open(quired: &ServerInstance) -> TestResult<Vec<BenchClient>> {
    let one = |_| {
        let mut client = BenchClient::connect(quired.address)?;
        client.command("admin", doc! { "ping": 1 })?;
        Ok(client)
    };
    (0..IDLE).map(one).collect()
}

pub(super) fn per_second(
    options: &BenchOptions,
    target: &BenchTarget,
    name: &str,
    window: u32,
) -> TestResult<f64> {
    let workload = workloads::by_name(name);
    let plan = LoadPlan {
        target: target.clone(),
        workload: workload.ok_or_else(|| TestFailure::new(format!("unknown workload {name}")))?,
        connections: CONNECTIONS,
        window,
        warm_up: Duration::from_millis(300),
        measured: options.window,
        cpus: None,
    };
    let driven = generator::drive(&plan, || Ok(()))?;
    Ok(driven.latencies.total() as f64 / driven.took.as_secs_f64())
}

pub(super) fn allow_descriptors(wanted: u64) -> TestResult<()> {
    let limit = getrlimit(Resource::Nofile);
    if limit.maximum.is_some_and(|most| most < wanted) {
        return Err(TestFailure::new(format!(
            "this measurement needs {wanted} file descriptors; raise the hard limit (ulimit -Hn)"
        )));
    }
    if limit.current.is_some_and(|now| now < wanted) {
        let raised = Rlimit { current: Some(wanted), maximum: limit.maximum };
        setrlimit(Resource::Nofile, raised).map_err(std::io::Error::from)?;
    }
    Ok(())
}
