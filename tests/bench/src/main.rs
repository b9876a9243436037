//! `quire-bench`: benchmarks the server against `mongod`, or against another build of itself.
//!
//! The servers are measured alternately in one run. Their ratios are meaningful, whereas absolute
//! numbers depend on the machine and its current load. There are three kinds of benchmark:
//!
//! - `workloads`: many connections send small requests from a load generator;
//! - `scenarios`: one client runs the queries and operations of an application;
//! - `measures`: memory, startup time and other figures of `quired` alone.

mod action;
mod arguments;
mod articles;
mod business;
mod client;
mod cpu_affinity;
mod dataset;
mod documents;
mod environment;
mod generator;
mod geo_points;
mod histogram;
mod measure;
mod measures;
mod op_msg;
mod options;
mod process;
mod report;
mod run;
mod scenarios;
mod servers;
mod stats;
mod stream;
mod target;
mod workload;
mod workloads;
mod zipf;

use arguments::BenchInvocation;
use options::BenchOptions;
use quire_harness::{TestResult, remove_abandoned_directories, scratch_directory};
use std::io::Write;
use std::process::ExitCode;

fn main() -> ExitCode {
    let outcome =
        arguments::parse(std::env::args().skip(1)).and_then(|invocation| match invocation {
            BenchInvocation::Help => {
                Ok(writeln!(std::io::stdout().lock(), "{}", arguments::help())?)
            }
            BenchInvocation::Run(options) => run_in_scratch_directory(*options),
        });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            let _ = writeln!(std::io::stderr().lock(), "quire-bench: {failure}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the benchmarks with all data in one directory. If the run is killed, the next one removes it.
fn run_in_scratch_directory(options: BenchOptions) -> TestResult<()> {
    let scratch = scratch_directory(&options.directory, "bench")?;
    remove_abandoned_directories(&options.directory, "bench")?;

    run::run(&BenchOptions { directory: scratch.path().to_owned(), ..options })
}
