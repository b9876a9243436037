//! The benchmark's command-line options.

use crate::measures;
use crate::options::BenchOptions;
use crate::{scenarios, workloads};
use quire_harness::{TestFailure, TestResult};
use std::path::PathBuf;
use std::time::Duration;

/// Maximum number of benchmark connections, bounded by the 16-bit connection numbers and TCP ports.
const CONNECTIONS_MAX: u16 = 20_000;

pub(crate) enum BenchInvocation {
    Help,
    Run(Box<BenchOptions>),
}

pub(crate) fn help() -> String {
    let mut text = String::from(
        "Benchmarks quired against mongod or another build, measured in the same run.

Usage: quire-bench [OPTIONS]

Options:
  --quired PATH        Server binary [default: $QUIRE_BIN]
  --workload NAME      Workload, scenario or measurement to run; may be repeated. A trailing *
                       selects all scenarios with that prefix
                       [default: all workloads and scenarios]
  --connections LIST   Comma-separated connection counts [default: depends on the workload]
  --rounds N           Number of rounds [default: 5 with --workload, otherwise 3]
  --seconds S          Length of each measurement; use 60 for sustained load
                       [default: 1.2 with --workload, otherwise 0.6]
  --records N          Number of documents in each preloaded collection [default: 200000]
  --cache-gib N        Block cache size in GiB [default: 2]
  --directory PATH     Data directory; must not be a tmpfs [default: the temporary directory]
  --mongod PATH        Also measure this mongod, which should be a release build
  --other PATH         Also measure a second quired binary

Workloads:
",
    );
    for workload in workloads::ALL {
        text.push_str(&format!("  {:<20} {}\n", workload.name, workload.summary));
    }
    text.push_str("\nScenarios:\n");
    for name in scenarios::names("*") {
        text.push_str(&format!("  {name}\n"));
    }
    text.push_str("\nOther measurements (not load tests):\n");
    for measure in measures::ALL {
        text.push_str(&format!("  {:<20} {}\n", measure.name, measure.summary));
    }
    text
}

/// The options whose defaults depend on other options. Each is `None` unless set on the command
/// line.
#[derive(Default)]
struct ExplicitOptions {
    rounds: Option<u32>,
    seconds: Option<f64>,
}

pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> TestResult<BenchInvocation> {
    let mut options = BenchOptions {
        workloads: Vec::new(),
        measures: Vec::new(),
        scenarios: Vec::new(),
        connections: Vec::new(),
        rounds: 0,
        window: Duration::ZERO,
        records: 200_000,
        cache_gib: 2,
        directory: std::env::temp_dir(),
        quired: std::env::var_os("QUIRE_BIN").map(PathBuf::from).unwrap_or_default(),
        other: None,
        mongod: None,
    };
    let mut explicit = ExplicitOptions::default();
    let mut arguments = arguments;
    while let Some(flag) = arguments.next() {
        match flag.as_str() {
            "--help" | "-h" => return Ok(BenchInvocation::Help),
            _ => {
                let value = arguments
                    .next()
                    .ok_or_else(|| TestFailure::new(format!("{flag} requires a value")))?;
                let invalid = || {
                    TestFailure::new(format!(
                        "unknown option or invalid value: {flag} {value}; see --help"
                    ))
                };
                set(&mut options, &mut explicit, &flag, &value).ok_or_else(invalid)?;
            }
        }
    }
    let all =
        options.workloads.is_empty() && options.measures.is_empty() && options.scenarios.is_empty();
    if all {
        options.workloads = workloads::ALL.to_vec();
        options.scenarios = scenarios::names("*");
    }
    options.rounds = explicit.rounds.unwrap_or(if all { 3 } else { 5 });
    let seconds = explicit.seconds.unwrap_or(if all { 0.6 } else { 1.2 });
    options.window = Duration::from_secs_f64(seconds);
    if options.quired.as_os_str().is_empty() {
        return Err(TestFailure::new("no server binary: pass --quired PATH or set QUIRE_BIN"));
    }
    Ok(BenchInvocation::Run(Box::new(options)))
}

fn set(
    options: &mut BenchOptions,
    explicit: &mut ExplicitOptions,
    flag: &str,
    value: &str,
) -> Option<()> {
    fn within<T: PartialOrd + std::str::FromStr>(value: &str, least: T, most: T) -> Option<T> {
        value.parse().ok().filter(|number| *number >= least && *number <= most)
    }
    match flag {
        "--workload" => match (workloads::by_name(value), measures::by_name(value)) {
            (Some(workload), _) => options.workloads.push(workload),
            (None, Some(measure)) => options.measures.push(measure),
            (None, None) => {
                let names = scenarios::names(value);
                options.scenarios.extend((!names.is_empty()).then_some(names)?);
            }
        },
        "--connections" => {
            let numbers = value.split(',').map(|number| within(number, 1, CONNECTIONS_MAX));
            options.connections = numbers.collect::<Option<_>>()?;
        }
        "--rounds" => explicit.rounds = Some(within(value, 1, 1000)?),
        "--seconds" => explicit.seconds = Some(within(value, 0.1, 3600.0)?),
        "--records" => options.records = within(value, 10_000, 1_000_000_000)?,
        "--cache-gib" => options.cache_gib = within(value, 1, 255)?,
        "--directory" => options.directory = PathBuf::from(value),
        "--quired" => options.quired = PathBuf::from(value),
        "--other" => options.other = Some(PathBuf::from(value)),
        "--mongod" => options.mongod = Some(PathBuf::from(value)),
        _ => return None,
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> TestResult<BenchInvocation> {
        parse(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn flags_override_defaults() {
        let line = "--quired q --workload insert --connections 2,4 --seconds 0.5 --mongod m";
        let Ok(BenchInvocation::Run(options)) = parsed(line) else { panic!() };
        assert_eq!(options.connections, [2, 4]);
        assert_eq!(options.window, Duration::from_millis(500));
        assert_eq!((options.rounds, options.mongod.is_some()), (5, true));
        assert_eq!(options.workloads.iter().map(|w| w.name).collect::<Vec<_>>(), ["insert"]);
        assert!(options.measures.is_empty());
    }

    #[test]
    fn all_workloads_run_by_default() {
        let Ok(BenchInvocation::Run(options)) = parsed("--quired q") else { panic!() };
        assert_eq!(options.workloads.len(), workloads::ALL.len());
        assert_eq!(options.scenarios.len(), scenarios::names("*").len());
        assert_eq!((options.rounds, options.window), (3, Duration::from_millis(600)));
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            "--workload nothing",
            "--connections 0",
            "--connections 1,x",
            "--rounds 0",
            "--seconds -1",
            "--seconds NaN",
            "--records 10",
            "--quired",
            "--strange 1",
        ] {
            assert!(parsed(line).is_err(), "{line}");
        }
    }
}
