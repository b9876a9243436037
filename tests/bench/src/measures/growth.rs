//! Measures the slowdown with ten times as many documents, all of which fit in the cache.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::generator::{self, LoadPlan};
use crate::options::BenchOptions;
use crate::servers::instance::ServerInstance;
use crate::servers::{quiet_launch, settle};
use crate::target::BenchTarget;
use crate::workloads;
use quire_harness::{TestFailure, TestResult};
use std::time::Duration;

const SIZE_RATIO: u64 = 10;

/// Two datasets, because the scan workload uses its own collection.
const DATASETS: [Dataset; 2] = [Dataset::SmallNumbered, Dataset::Business];

/// The workloads, each with its connection count.
const CASES: [(&str, u16); 4] =
    [("find-by-id", 8), ("update-inc", 8), ("find-range", 8), ("scan-filter", 1)];

pub(super) static SIZE_GROWTH: Measure = Measure {
    name: "growth",
    summary: "relative speed (from median latency) with all documents (254 bytes) vs. a tenth of \
              them; for the scan, per document examined",
    run: size_growth,
};

fn size_growth(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let small = LoadedServer::load(options, options.records / SIZE_RATIO)?;
    let large = LoadedServer::load(options, options.records)?;
    let both = [small.quired.process_id(), large.quired.process_id()];
    let mut values = Vec::new();
    for (name, connections) in CASES {
        let mut ratios = Vec::new();
        for round in 0..options.rounds {
            // Wait for compactions, since the server with the larger dataset has more of them to do
            // after updates.
            settle(&both)?;
            let before = small.documents_per_second(options, name, connections, round)?;
            settle(&both)?;
            let after = large.documents_per_second(options, name, connections, round)?;
            ratios.push(after / before);
        }
        ratios.sort_by(f64::total_cmp);
        let median = ratios.get(ratios.len() / 2).copied().unwrap_or(f64::NAN);
        values.push(MeasuredValue::new(name, median, "x"));
    }
    Ok(values)
}

struct LoadedServer {
    quired: ServerInstance,
    target: BenchTarget,
    records: u64,
}

impl LoadedServer {
    fn load(options: &BenchOptions, records: u64) -> TestResult<LoadedServer> {
        let cache = options.cache_gib.to_string();
        let launch = quiet_launch(&options.quired).with(&["--wiredTigerCacheSizeGB", &cache]);
        let quired =
            ServerInstance::start(&launch, &options.directory, &format!("grown-{records}"))?;
        let mut client = BenchClient::connect(quired.address)?;
        for dataset in DATASETS {
            client.load(dataset, records)?;
        }
        settle(&[quired.process_id()])?;
        let target = quired.target(records);
        let server = LoadedServer { quired, target, records };
        for (name, connections) in CASES {
            server.documents_per_second(options, name, connections, options.rounds)?;
        }
        Ok(server)
    }

    fn documents_per_second(
        &self,
        options: &BenchOptions,
        name: &str,
        connections: u16,
        window: u32,
    ) -> TestResult<f64> {
        let workload = workloads::by_name(name);
        let workload =
            workload.ok_or_else(|| TestFailure::new(format!("unknown workload {name}")))?;
        let plan = LoadPlan {
            target: self.target.clone(),
            workload,
            connections,
            window,
            warm_up: Duration::from_millis(300),
            measured: options.window,
            cpus: None,
        };
        let driven = generator::drive(&plan, || Ok(()))?;
        // Derive throughput from the median latency, because too few long scans finish during one
        // measurement to count them accurately.
        let each = driven.latencies.quantile(0.5).as_secs_f64();
        let documents = workload.documents_per_operation(self.records);
        Ok(f64::from(connections) * documents as f64 / each)
    }
}
