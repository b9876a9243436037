//! Application scenarios: one client repeats a query or an operation on each server in turn.
//!
//! Every server receives the same data and the same requests. A scenario fails if the servers
//! return different numbers of results.

mod data;
mod metrics;
mod operations;
mod pipelines;
mod queries;

use crate::client::BenchClient;
use crate::options::BenchOptions;
use crate::process::peak_memory_mib;
use crate::report::{self, SummaryGroup, SummaryRow};
use crate::servers::instance::ServerInstance;
use crate::servers::{compared_launches, settle};
use crate::stats::median;
use data::{Draw, ScenarioData};
use quire_bson::{Document, doc};
use quire_harness::{TestFailure, TestResult};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The background writer updates ten orders at this interval, 1,000 per second in total.
const WRITER_INTERVAL: Duration = Duration::from_millis(10);

/// Runs one operation, and returns the number of its results.
type ScenarioStep = dyn Fn(&mut ScenarioServer, &mut Draw) -> TestResult<usize> + Send + Sync;

#[derive(Clone)]
struct Scenario {
    name: String,
    group: SummaryGroup,
    data: ScenarioData,
    has_writer: bool,
    step: Arc<ScenarioStep>,
}

impl Scenario {
    fn operation(
        name: &str,
        data: ScenarioData,
        step: impl Fn(&mut ScenarioServer, &mut Draw) -> TestResult<usize> + Send + Sync + 'static,
    ) -> Scenario {
        let (name, group) = (name.to_owned(), SummaryGroup::Operations);
        Scenario { name, group, data, has_writer: false, step: Arc::new(step) }
    }

    /// A query command. `make` receives the name of the collection.
    fn query(
        name: &str,
        data: ScenarioData,
        make: impl Fn(&str, &mut Draw) -> Document + Send + Sync + 'static,
    ) -> Scenario {
        let scenario = Scenario::operation(name, data, move |server, draw| {
            server.client.count_results(make(data.collection(), draw))
        });
        Scenario { group: SummaryGroup::Queries, ..scenario }
    }

    /// A `find` command with the fields that `make` returns.
    fn find(name: &str, data: ScenarioData, make: fn(&mut Draw) -> Document) -> Scenario {
        Scenario::query(name, data, move |collection, draw| {
            let mut command = doc! { "find": collection };
            command.extend(make(draw));
            command
        })
    }

    fn pipeline(name: &str, data: ScenarioData, make: fn(&mut Draw) -> Vec<Document>) -> Scenario {
        Scenario::query(name, data, move |collection, draw| {
            doc! { "aggregate": collection, "pipeline": make(draw), "cursor": {} }
        })
    }

    fn beside_writer(self) -> Scenario {
        Scenario { name: format!("{}-with-writer", self.name), has_writer: true, ..self }
    }
}

/// Returns all scenarios. Those that modify data come last.
fn all() -> Vec<Scenario> {
    let families =
        [queries::all, pipelines::all, metrics::all, queries::with_writer, operations::all];
    families.iter().flat_map(|family| family()).collect()
}

/// Returns the scenario names that equal `pattern`, or that start with it if it ends with `*`.
pub(crate) fn names(pattern: &str) -> Vec<String> {
    let matches = |name: &String| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == pattern,
    };
    all().into_iter().map(|scenario| scenario.name).filter(matches).collect()
}

struct ScenarioServer {
    name: &'static str,
    instance: ServerInstance,
    client: BenchClient,
}

pub(crate) fn run(options: &BenchOptions) -> TestResult<Vec<SummaryRow>> {
    let mut rows = Vec::new();
    if options.scenarios.is_empty() {
        return Ok(rows);
    }
    let mut servers = Vec::new();
    for (name, launch) in compared_launches(options) {
        let instance = ServerInstance::start(&launch, &options.directory, name)?;
        let client = BenchClient::connect(instance.address)?;
        servers.push(ScenarioServer { name, instance, client });
    }
    let mut loaded = Vec::new();
    let mut peaks = vec![0.0_f64; servers.len()];
    for scenario in all().iter().filter(|scenario| options.scenarios.contains(&scenario.name)) {
        if !loaded.contains(&scenario.data) {
            loaded.push(scenario.data);
            for server in &mut servers {
                scenario.data.load(&mut server.client, options.records)?;
                server.client.command("admin", doc! { "fsync": 1 })?;
                settle(&[server.instance.process_id()])?;
            }
        }
        let row = compare(scenario, &mut servers, options);
        let row = row.map_err(TestFailure::during(&scenario.name))?;
        report::scenario(&row)?;
        rows.push(row);
        for (server, peak) in servers.iter().zip(&mut peaks) {
            *peak = peak.max(peak_memory_mib(server.instance.process_id())?);
        }
    }
    let ratios = servers.iter().zip(&peaks).skip(1).map(|(it, peak)| (it.name, peak / peaks[0]));
    rows.push(SummaryRow {
        name: "peak during the scenarios".to_owned(),
        group: SummaryGroup::Memory,
        per_second: peaks[0],
        ratios: ratios.collect(),
    });
    Ok(rows)
}

fn compare(
    scenario: &Scenario,
    servers: &mut [ScenarioServer],
    options: &BenchOptions,
) -> TestResult<SummaryRow> {
    let mut counts = Vec::new();
    for server in servers.iter_mut() {
        counts.push((server.name, (scenario.step)(server, &mut Draw::new(0, options.records))?));
    }
    if counts.iter().any(|(_, count)| *count == 0 || *count != counts[0].1) {
        return Err(TestFailure::new(format!("result counts are zero or differ: {counts:?}")));
    }
    let mut rates = vec![Vec::new(); servers.len()];
    for round in 1..=options.rounds {
        for (server, rates) in servers.iter_mut().zip(&mut rates) {
            let mut draw = Draw::new(round.into(), options.records);
            rates.push(measure(scenario, server, &mut draw, options.window / 2)?);
            // One server's background work must not slow the next server.
            if scenario.group == SummaryGroup::Operations {
                settle(&[server.instance.process_id()])?;
            }
        }
    }
    let ratio = |other: &[f64]| median(rates[0].iter().zip(other).map(|(a, b)| a / b).collect());
    let ratios = servers.iter().zip(&rates).skip(1).map(|(it, rates)| (it.name, ratio(rates)));
    Ok(SummaryRow {
        name: scenario.name.clone(),
        group: scenario.group,
        per_second: median(rates[0].clone()),
        ratios: ratios.collect(),
    })
}

/// Repeats a scenario for at least `duration`, and returns its operations per second.
fn measure(
    scenario: &Scenario,
    server: &mut ScenarioServer,
    draw: &mut Draw,
    duration: Duration,
) -> TestResult<f64> {
    let stops = AtomicBool::new(false);
    let (address, mut writer_draw) = (server.instance.address, draw.branch());
    std::thread::scope(|scope| {
        let write = || {
            let mut client = BenchClient::connect(address)?;
            let mut next = Instant::now();
            while !stops.load(Ordering::Relaxed) {
                client.count_results(operations::update_views(&mut writer_draw, 10))?;
                next += WRITER_INTERVAL;
                std::thread::sleep(next.saturating_duration_since(Instant::now()));
            }
            Ok::<_, TestFailure>(())
        };
        let writer = scenario.has_writer.then(|| scope.spawn(write));
        let (started, mut steps) = (Instant::now(), 0.0);
        let mut outcome = Ok(0);
        while outcome.is_ok() && started.elapsed() < duration {
            outcome = (scenario.step)(server, draw);
            steps += 1.0;
        }
        let rate = steps / started.elapsed().as_secs_f64();
        stops.store(true, Ordering::Relaxed);
        if let Some(writer) = writer {
            writer.join().map_err(|_| TestFailure::new("the background writer panicked"))??;
        }
        outcome.map(|_| rate)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    #[test]
    fn names_are_unique() {
        let mut names: HashSet<_> = crate::workloads::ALL.iter().map(|it| it.name.into()).collect();
        for scenario in super::all() {
            assert!(names.insert(scenario.name.clone()), "{}", scenario.name);
        }
    }
}
