//! Measures the serial steps of a write, which limit throughput however many cores there are: the
//! sequencer's lock, and applying the entry.

use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::generator::{self, LoadPlan};
use crate::options::BenchOptions;
use crate::process::usage;
use crate::servers::instance::ServerInstance;
use crate::servers::quiet_launch;
use crate::workloads;
use quire_bson::doc;
use quire_harness::{TestFailure, TestResult};
use std::time::Duration;

pub(super) static SERIAL_SHARE: Measure = Measure {
    name: "serial-share",
    summary: "time per write in the sequencer's lock and in apply, and the implied maximum rate",
    run: serial_share,
};

fn serial_share(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let mut values = Vec::new();
    for name in ["insert", "insert-indexed", "update-inc"] {
        let workload = workloads::by_name(name).ok_or_else(|| TestFailure::new(name))?;
        let launch = quiet_launch(&options.quired);
        let server = ServerInstance::start(&launch, &options.directory, "serial")?;
        let mut client = BenchClient::connect(server.address)?;
        workload.datasets().try_for_each(|dataset| client.load(dataset, options.records))?;
        let plan = LoadPlan {
            target: server.target(options.records),
            workload,
            connections: 64,
            window: 1,
            warm_up: Duration::ZERO,
            measured: options.window * options.rounds,
            cpus: None,
        };
        let load = generator::drive(&plan, || {
            let status = client.command("admin", doc! { "serverStatus": 1 })?;
            let micros = |field| {
                let micros = status.get_document("writePath").and_then(|it| it.get_i64(field));
                micros.map(|micros| micros as f64).map_err(TestFailure::during(field))
            };
            let cpu = usage(server.process_id())?.cpu.as_secs_f64() * 1e6;
            Ok([cpu, micros("sequencerLockMicros")?, micros("applyMicros")?])
        })?;
        let writes = load.latencies.total() as f64;
        let [cpu, lock, apply] = [0, 1, 2].map(|at| (load.after[at] - load.before[at]) / writes);
        values.extend([
            MeasuredValue::new(format!("{name}: CPU time"), cpu, "us"),
            MeasuredValue::new(format!("{name}: in the lock"), lock, "us"),
            MeasuredValue::new(format!("{name}: in apply"), apply, "us"),
            // The two steps run on different threads, so the slower one sets the limit.
            MeasuredValue::new(
                format!("{name}: maximum rate"),
                1e6 / lock.max(apply),
                "per second",
            ),
        ]);
    }
    Ok(values)
}
