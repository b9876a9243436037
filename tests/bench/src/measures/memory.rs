//! Measures a node's memory use when idle, and under load with more data than its cache holds.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::generator::{self, LoadPlan};
use crate::options::BenchOptions;
use crate::process::usage;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use crate::workloads;
use quire_harness::{TestFailure, TestResult};
use std::time::Duration;

const MIB: f64 = (1 << 20) as f64;

const SETTING_GIB: f64 = 0.25;

/// The number of documents loaded, chosen so that the data exceeds the cache size.
const RECORDS: u64 = 400_000;
const CONNECTIONS: u16 = 64;

pub(super) static IDLE_NODE: Measure = Measure {
    name: "idle-node",
    summary: "memory of a node that has just started, with default settings",
    run: idle_node,
};

fn idle_node(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let quired = ServerInstance::start(&quiet_launch(&options.quired), &options.directory, "idle")?;
    std::thread::sleep(Duration::from_secs(2));
    let rss = usage(quired.process_id())?.rss_bytes as f64;
    Ok(vec![MeasuredValue::new("resident", rss / 1e6, "MB")])
}

pub(super) static NODE_UNDER_LOAD: Measure = Measure {
    name: "node-under-load",
    summary: "memory of a node with a 0.25 GiB cache and 400,000 documents of 1 KiB, under reads \
              and updates from 64 connections",
    run: node_under_load,
};

fn node_under_load(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let launch = quiet_launch(&options.quired);
    let launch = launch.with(&["--wiredTigerCacheSizeGB", &SETTING_GIB.to_string()]);
    let quired = ServerInstance::start(&launch, &options.directory, "loaded")?;
    BenchClient::connect(quired.address)?.load(Dataset::Numbered, RECORDS)?;
    let workload = workloads::by_name("ycsb-a");
    let plan = LoadPlan {
        target: quired.target(RECORDS),
        workload: workload.ok_or_else(|| TestFailure::new("unknown workload ycsb-a"))?,
        connections: CONNECTIONS,
        window: 1,
        warm_up: Duration::ZERO,
        measured: options.window * options.rounds,
        cpus: None,
    };
    let most = generator::drive(&plan, || Ok(usage(quired.process_id())?.rss_bytes))?;
    let rss = most.before.max(most.after) as f64;
    let setting = SETTING_GIB * 1024.0 * MIB;
    Ok(vec![
        MeasuredValue::new("resident", rss / MIB, "MiB"),
        MeasuredValue::new("resident vs. cache size", rss / setting, "x"),
    ])
}
