//! Runs the benchmark rounds, alternating between the server and its baselines at each connection
//! count, and computes the metrics of each measurement.

use crate::cpu_affinity::Pinned;
use crate::environment::BenchEnvironment;
use crate::generator::{self, LoadPlan, LoadResult};
use crate::options::BenchOptions;
use crate::process::{self, Disturbance, MachineTicks, ProcessUsage};
use crate::report::{self, SummaryGroup, SummaryRow};
use crate::scenarios;
use crate::servers::settle;
use crate::stats::{MeasuredRound, ProcessStats, Window, WorkloadStats};
use crate::target::BenchTarget;
use crate::workloads::{BenchWorkload, CountingUnit};
use quire_harness::{TestFailure, TestResult};
use std::time::Duration;

/// The warm-up time before each measurement.
const WARM_UP: Duration = Duration::from_millis(300);

pub(crate) fn run(options: &BenchOptions) -> TestResult<()> {
    report::begin(options)?;
    let mut run = Run { options, environment: BenchEnvironment::new(options), windows: 0 };
    let mut comparisons = Vec::new();
    for workload in &options.workloads {
        let measured = run
            .measure(workload)
            .map_err(|failure| TestFailure::new(format!("{}: {failure}", workload.name)))?;
        report::workload(workload, &measured)?;
        comparisons.extend(measured.iter().map(|(connections, stats)| SummaryRow {
            name: format!("{} ×{connections}", workload.name),
            group: match workload.counted {
                CountingUnit::Collection => SummaryGroup::Queries,
                _ => SummaryGroup::Small,
            },
            per_second: stats.subject.per_second,
            ratios: stats.baselines.iter().map(|it| (it.name, it.throughput_ratio)).collect(),
        }));
    }
    // Stop the idle servers, which would disturb the remaining measurements.
    drop(run);
    comparisons.extend(scenarios::run(options)?);
    for measure in &options.measures {
        let values = (measure.run)(options)
            .map_err(|failure| TestFailure::new(format!("{}: {failure}", measure.name)))?;
        report::measure(measure, &values)?;
    }
    report::summary(&comparisons)
}

struct Run<'a> {
    options: &'a BenchOptions,
    environment: BenchEnvironment<'a>,
    /// Number of measurements so far. It seeds the request generator, so that no two measurements
    /// send the same requests.
    windows: u32,
}

/// The resource counters that are sampled at the start and end of a measurement.
struct Sample {
    server: ProcessUsage,
    own: ProcessUsage,
    written_bytes: u64,
    machine: MachineTicks,
}

impl Run<'_> {
    fn measure(
        &mut self,
        workload: &'static BenchWorkload,
    ) -> TestResult<Vec<(u16, WorkloadStats)>> {
        let connections = match self.options.connections.as_slice() {
            [] => workload.connections.to_vec(),
            chosen => chosen.to_vec(),
        };
        let mut rounds: Vec<Vec<MeasuredRound>> = connections.iter().map(|_| Vec::new()).collect();
        for _ in 0..self.options.rounds {
            self.environment.begin_round();
            let runners = self.environment.variants(workload)?;
            for (connections, rounds) in connections.iter().zip(&mut rounds) {
                rounds.push(self.round(workload, &runners, *connections)?);
            }
        }
        self.environment.end_workload();
        let stats = rounds.iter().map(|rounds| WorkloadStats::of(rounds));
        Ok(connections.iter().copied().zip(stats).collect())
    }

    fn round(
        &mut self,
        workload: &'static BenchWorkload,
        runners: &[(&'static str, BenchTarget)],
        connections: u16,
    ) -> TestResult<MeasuredRound> {
        let mut windows = Vec::new();
        let mut disturbances = Vec::new();
        for (name, target) in runners {
            if workload.durable_bytes > 0 {
                settle(&target.processes)?;
            }
            self.windows += 1;
            let (window, disturbance) = self
                .window(target, workload, connections)
                .map_err(TestFailure::during(format!("{name}, {connections}")))?;
            windows.push((*name, window));
            disturbances.push(disturbance);
        }
        if windows.is_empty() {
            return Err(TestFailure::new("there is no server to measure"));
        }
        let (_, subject) = windows.remove(0);
        Ok(MeasuredRound { subject, baselines: windows, disturbances })
    }

    fn window(
        &self,
        target: &BenchTarget,
        workload: &'static BenchWorkload,
        connections: u16,
    ) -> TestResult<(Window, Disturbance)> {
        let processes = &target.processes;
        // A scan of a whole collection may use several cores.
        let is_pinned = connections == 1
            && processes.len() == 1
            && workload.counted != CountingUnit::Collection;
        let pinned = is_pinned.then(|| Pinned::new(processes.clone())).transpose()?;
        let plan = LoadPlan {
            target: target.clone(),
            workload,
            connections,
            window: self.windows,
            warm_up: WARM_UP,
            measured: self.options.window,
            cpus: pinned.as_ref().map(Pinned::cpu),
        };
        let sample = || {
            let (server, own) =
                (process::total_usage(processes)?, process::usage(std::process::id())?);
            let written_bytes = process::disk_written_bytes()?;
            Ok(Sample { server, own, written_bytes, machine: MachineTicks::now()? })
        };
        let driven = generator::drive(&plan, sample)?;
        let server_cpu = driven.after.server.cpu.saturating_sub(driven.before.server.cpu);
        let own_cpu = driven.after.own.cpu.saturating_sub(driven.before.own.cpu);
        let window = self.stats(workload, &driven, server_cpu, own_cpu)?;
        let LoadResult { before, after, .. } = driven;
        let disturbance = after.machine.disturbance_since(before.machine, server_cpu + own_cpu);
        Ok((window, disturbance))
    }

    fn stats(
        &self,
        workload: &BenchWorkload,
        driven: &LoadResult<Sample>,
        server_cpu: Duration,
        own_cpu: Duration,
    ) -> TestResult<Window> {
        let LoadResult { latencies, took, before, after } = driven;
        if latencies.total() == 0 {
            return Err(TestFailure::new("no request was answered within the window"));
        }
        let documents = workload.documents_per_operation(self.options.records);
        let mut window = Window::new(latencies, *took, documents);
        // Resource counters cover only the measurement window. Scale them up to include requests
        // that finished after it.
        let longer = took.as_secs_f64() / self.options.window.as_secs_f64();
        let count = latencies.total() as f64;
        let per_document =
            |cpu: Duration| cpu.as_secs_f64() * longer * 1e6 / (count * documents as f64);
        let written = after.written_bytes.saturating_sub(before.written_bytes);
        let document_bytes = count * workload.durable_bytes as f64;
        window.process = Some(ProcessStats {
            cpu_us: per_document(server_cpu),
            generator_cpu_us: per_document(own_cpu),
            rss_mib: after.server.rss_bytes as f64 / f64::from(1 << 20),
            written_per_byte: (document_bytes > 0.0)
                .then(|| written as f64 * longer / document_bytes),
        });
        Ok(window)
    }
}
