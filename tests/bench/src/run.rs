//! Runs the benchmark rounds, alternating between the server and its baselines at each connection
//! count, and computes the metrics of each measurement.

use crate::cpu_affinity::Pinned;
use crate::disk::{self, WritePattern};
use crate::environment::BenchEnvironment;
use crate::generator::{self, LoadPlan, LoadResult};
use crate::options::BenchOptions;
use crate::process::{self, Disturbance, MachineTicks, ProcessUsage};
use crate::report;
use crate::servers::settle;
use crate::stats::{MeasuredRound, ProcessStats, Window, WorkloadStats};
use crate::target::{BenchTarget, TargetProtocol};
use crate::workloads::{BenchBaseline, BenchWorkload};
use quire_tests::{TestFailure, TestResult};
use std::time::Duration;

/// The warm-up time before each measurement.
const WARM_UP: Duration = Duration::from_millis(300);

pub(crate) fn run(options: &BenchOptions) -> TestResult<()> {
    report::begin(options)?;
    let mut run = Run { options, environment: BenchEnvironment::new(options), windows: 0 };
    for workload in &options.workloads {
        let measured = run
            .measure(workload)
            .map_err(|failure| TestFailure::new(format!("{}: {failure}", workload.name)))?;
        report::workload(workload, &measured)?;
    }
    // Stop the idle servers, which would disturb the remaining measurements.
    drop(run);
    for measure in &options.measures {
        let values = (measure.run)(options)
            .map_err(|failure| TestFailure::new(format!("{}: {failure}", measure.name)))?;
        report::measure(measure, &values)?;
    }
    report::end()
}

struct Run<'a> {
    options: &'a BenchOptions,
    environment: BenchEnvironment<'a>,
    /// Number of measurements so far. It seeds the request generator, so that no two measurements
    /// send the same requests.
    windows: u32,
}

/// A server or baseline system that is benchmarked at every connection count.
struct Runner {
    name: &'static str,
    target: BenchTarget,
    workload: &'static BenchWorkload,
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
        for round in 0..self.options.rounds {
            self.environment.begin_round();
            let runners = self.runners(workload)?;
            let once = self.single_threaded_baselines(workload, u64::from(round))?;
            for (connections, rounds) in connections.iter().zip(&mut rounds) {
                rounds.push(self.round(workload, &runners, *connections, &once)?);
            }
        }
        self.environment.end_workload();
        let stats = rounds.iter().map(|rounds| WorkloadStats::of(rounds));
        Ok(connections.iter().copied().zip(stats).collect())
    }

    fn baselines(&self, workload: &BenchWorkload) -> &'static [BenchBaseline] {
        if self.options.without_baselines { &[] } else { workload.baselines }
    }

    /// Returns the systems to benchmark in turn: the server under test, then its baselines.
    fn runners(&mut self, workload: &'static BenchWorkload) -> TestResult<Vec<Runner>> {
        let mut runners: Vec<Runner> = Vec::new();
        for (name, target) in self.environment.variants(workload)? {
            runners.push(Runner { name, target, workload });
        }
        // Transaction workloads are not run through the official driver, because it would use its
        // own session.
        if self.options.through_driver
            && !workload.is_transactional()
            && !workload.uses_tls
            && let Some(subject) = runners.first()
        {
            let target = BenchTarget { protocol: TargetProtocol::Driver, ..subject.target.clone() };
            runners.push(Runner { name: "through-driver", target, workload });
        }
        for baseline in self.baselines(workload) {
            let (target, other) = match baseline {
                BenchBaseline::Wire => (Some(self.environment.wire(workload)?), workload),
                BenchBaseline::Own(other) => (self.environment.subject(other)?, *other),
                BenchBaseline::InProcess(_) | BenchBaseline::Disk => continue,
            };
            let name = baseline.names().first().copied().unwrap_or_default();
            runners.extend(target.map(|target| Runner { name, target, workload: other }));
        }
        Ok(runners)
    }

    /// Measures the single-threaded baselines once per round. Their results apply to every
    /// connection count.
    fn single_threaded_baselines(
        &mut self,
        workload: &BenchWorkload,
        seed: u64,
    ) -> TestResult<Vec<(&'static str, Window)>> {
        let mut windows = Vec::new();
        let documents = workload.documents_per_operation(self.options.records);
        let duration = self.options.window / 2;
        for baseline in self.baselines(workload) {
            let mut add = |name: Option<&&'static str>, (latencies, took): (_, _)| {
                let window = Window::new(&latencies, took, documents);
                windows.extend(name.map(|name| (*name, window)));
            };
            match baseline {
                BenchBaseline::InProcess(work) => {
                    let measured = self.environment.in_process(workload, *work, seed, duration)?;
                    add(baseline.names().first(), measured);
                }
                BenchBaseline::Disk => {
                    let bytes = workload.durable_bytes;
                    for (name, pattern) in
                        baseline.names().iter().zip([WritePattern::Append, WritePattern::Overwrite])
                    {
                        let directory = &self.options.directory;
                        add(Some(name), disk::measure(directory, pattern, bytes, duration)?);
                    }
                }
                BenchBaseline::Wire | BenchBaseline::Own(_) => {}
            }
        }
        Ok(windows)
    }

    fn round(
        &mut self,
        workload: &BenchWorkload,
        runners: &[Runner],
        connections: u16,
        once: &[(&'static str, Window)],
    ) -> TestResult<MeasuredRound> {
        let mut windows = Vec::new();
        let mut disturbances = Vec::new();
        for runner in runners {
            if workload.durable_bytes > 0 {
                settle(&runner.target.processes)?;
            }
            self.windows += 1;
            let (window, disturbance) = self
                .window(runner, connections)
                .map_err(TestFailure::during(format!("{}, {connections}", runner.name)))?;
            windows.push((runner.name, window));
            disturbances.push(disturbance);
        }
        if windows.is_empty() {
            return Err(TestFailure::new("there is no server to measure"));
        }
        let (_, subject) = windows.remove(0);
        windows.extend_from_slice(once);
        Ok(MeasuredRound { subject, baselines: windows, disturbances })
    }

    fn window(&self, runner: &Runner, connections: u16) -> TestResult<(Window, Disturbance)> {
        let Runner { target, workload, .. } = runner;
        let processes = &target.processes;
        let is_pinned = connections == 1 && processes.len() == 1;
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
