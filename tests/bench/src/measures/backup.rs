//! Measures the cost of a continuous backup to a directory, and the time of a restore.

use super::disk::directory_size;
use super::{Measure, MeasuredValue};
use crate::client::BenchClient;
use crate::dataset::Dataset;
use crate::generator::{self, LoadPlan};
use crate::histogram::Histogram;
use crate::op_msg::DATABASE;
use crate::options::BenchOptions;
use crate::process::{peak_memory_mib, usage};
use crate::servers::instance::ServerInstance;
use crate::servers::{quiet_launch, settle};
use crate::stats::median;
use crate::workloads;
use quire_bson::doc;
use quire_harness::{DaemonLaunch, TestFailure, TestResult, scratch_directory};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// The log is archived once a second, so a measurement must span several seconds.
const WINDOW_MIN: Duration = Duration::from_secs(5);
const LAG_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

pub(super) static BACKUP: Measure = Measure {
    name: "backup",
    summary: "continuous backup to a directory: archive lag and overhead under inserts from 64 \
              connections; base backup size and restore time for orders with two secondary indexes",
    run: |options| Ok(overhead(options)?.into_iter().chain(restore(options)?).collect()),
};

fn launch(options: &BenchOptions, binary: &Path) -> DaemonLaunch {
    quiet_launch(binary).with(&["--wiredTigerCacheSizeGB", &options.cache_gib.to_string()])
}

fn start_quired(options: &BenchOptions, destination: Option<&Path>) -> TestResult<ServerInstance> {
    let mut launch = launch(options, &options.quired);
    if let Some(directory) = destination {
        launch = launch.with(&[Path::new("--backupUrl"), directory]);
    }
    let server = ServerInstance::start(&launch, &options.directory, "source")?;
    if destination.is_some() {
        BenchClient::connect(server.address)?.command("admin", doc! { "quireBackup": 1 })?;
    }
    Ok(server)
}

struct InsertRound {
    per_second: f64,
    cpu_per_write: f64,
    peak_mib: f64,
}

fn overhead(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let (mut lags, mut rounds) = (Histogram::new(), Vec::new());
    for _ in 0..options.rounds {
        rounds.push((insert_round(options, Some(&mut lags))?, insert_round(options, None)?));
    }
    let value = |label: &str, unit, of: fn(&InsertRound, &InsertRound) -> f64| {
        let values = rounds.iter().map(|(on, off)| of(on, off));
        MeasuredValue::new(label, median(values.collect()), unit)
    };
    Ok(vec![
        MeasuredValue::new("archive lag, p99", lags.quantile(0.99).as_secs_f64(), "s"),
        value("writes with backup", "per second", |on, _| on.per_second),
        value("throughput vs. no backup", "x", |on, off| on.per_second / off.per_second),
        value("CPU per write vs. no backup", "x", |on, off| on.cpu_per_write / off.cpu_per_write),
        value("peak memory with backup", "MiB", |on, _| on.peak_mib),
        value("peak memory without backup", "MiB", |_, off| off.peak_mib),
    ])
}

/// Measures a new server, which is backed up only if `lags` is given.
fn insert_round(
    options: &BenchOptions,
    mut lags: Option<&mut Histogram>,
) -> TestResult<InsertRound> {
    let destination = scratch_directory(&options.directory, "backup")?;
    let server = start_quired(options, lags.is_some().then(|| destination.path()))?;
    let (mut client, process) = (BenchClient::connect(server.address)?, server.process_id());
    let plan = LoadPlan {
        target: server.target(options.records),
        workload: workloads::by_name("insert").ok_or_else(|| TestFailure::new("no workload"))?,
        connections: 64,
        window: 1,
        warm_up: Duration::from_secs(1),
        measured: options.window.max(WINDOW_MIN),
        cpus: None,
    };
    let load = std::thread::scope(|scope| {
        let load = scope.spawn(|| generator::drive(&plan, || usage(process)));
        while !load.is_finished() {
            // Both variants pay for the sampling.
            let status = client.command("admin", doc! { "serverStatus": 1 })?;
            if let Some(lags) = &mut lags {
                let lag =
                    status.get_document("backup").and_then(|it| it.get_i64("archiveLagMillis"));
                let lag = lag.map_err(TestFailure::during("reading the archive lag"))?;
                lags.record(Duration::from_millis(lag.unsigned_abs()));
            }
            std::thread::sleep(LAG_SAMPLE_INTERVAL);
        }
        load.join().map_err(|_| TestFailure::new("the load generator panicked"))?
    })?;
    if lags.is_some() {
        // The peak memory must include a base backup.
        client.command("admin", doc! { "quireBackup": 1 })?;
    }
    let writes = load.latencies.total() as f64;
    Ok(InsertRound {
        per_second: writes / load.took.as_secs_f64(),
        cpu_per_write: load.after.cpu.saturating_sub(load.before.cpu).as_secs_f64() / writes,
        peak_mib: peak_memory_mib(process)?,
    })
}

fn restore(options: &BenchOptions) -> TestResult<Vec<MeasuredValue>> {
    let destination = scratch_directory(&options.directory, "backup")?;
    let mut server = start_quired(options, Some(destination.path()))?;
    let mut client = load_orders(options, &server)?;
    let take_base = |client: &mut BenchClient| -> TestResult<f64> {
        client.command("admin", doc! { "quireBackup": 1 })?;
        Ok(directory_size(&destination.path().join("chunks"))? as f64 / 1e6)
    };
    let first = take_base(&mut client)?;
    let update =
        doc! { "q": { "_id": { "$lt": 100 } }, "u": { "$set": { "seen": true } }, "multi": true };
    client.command(DATABASE, doc! { "update": Dataset::Business.name(), "updates": [update] })?;
    let second = take_base(&mut client)? - first;
    server.process.stop();
    let seconds = median_of_rounds(options, || {
        let data = scratch_directory(&options.directory, "restored")?;
        let mut quired = Command::new(&options.quired);
        timed(quired.arg("restore").arg(destination.path()).arg("--dbpath").arg(data.path()))
    })?;
    let mut values = vec![
        MeasuredValue::new("first base backup", first, "MB"),
        MeasuredValue::new("second, after updating 100 adjacent documents", second, "MB"),
        MeasuredValue::new("quired restore", seconds, "s"),
    ];
    if let Some(mongod) = &options.mongod {
        let baseline = mongorestore_seconds(options, mongod)?;
        values.push(MeasuredValue::new("mongorestore into mongod", baseline, "s"));
        values.push(MeasuredValue::new("restore speed vs. mongorestore", baseline / seconds, "x"));
    }
    Ok(values)
}

fn load_orders(options: &BenchOptions, server: &ServerInstance) -> TestResult<BenchClient> {
    let mut client = BenchClient::connect(server.address)?;
    client.load(Dataset::Business, options.records)?;
    let indexes: Vec<_> = Dataset::Orders.indexes().into_iter().take(2).collect();
    let command = doc! { "createIndexes": Dataset::Business.name(), "indexes": indexes };
    client.command(DATABASE, command)?;
    Ok(client)
}

/// Uses the `mongodump` and `mongorestore` beside `mongod`, or else those on the `PATH`.
fn mongorestore_seconds(options: &BenchOptions, mongod: &Path) -> TestResult<f64> {
    let dump = scratch_directory(&options.directory, "dump")?;
    let start = || ServerInstance::start(&launch(options, mongod), &options.directory, "mongod");
    let run = |name: &str, server: &ServerInstance, flag: &str| {
        settle(&[server.process_id()])?;
        let beside = mongod.with_file_name(name);
        let mut tool = Command::new(if beside.exists() { beside } else { name.into() });
        timed(tool.args(["--host", &server.address.to_string(), flag]).arg(dump.path()))
    };
    let source = start()?;
    load_orders(options, &source)?;
    run("mongodump", &source, "--out")?;
    drop(source);
    median_of_rounds(options, || run("mongorestore", &start()?, "--dir"))
}

fn median_of_rounds(options: &BenchOptions, run: impl Fn() -> TestResult<f64>) -> TestResult<f64> {
    (0..options.rounds).map(|_| run()).collect::<TestResult<_>>().map(median)
}

/// Runs a program, and returns its duration in seconds.
fn timed(command: &mut Command) -> TestResult<f64> {
    let begun = Instant::now();
    let output = command.output().map_err(TestFailure::during(format!("starting {command:?}")))?;
    if !output.status.success() {
        return Err(TestFailure::new(format!("{command:?} failed: {output:?}")));
    }
    Ok(begun.elapsed().as_secs_f64())
}
