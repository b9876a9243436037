//! `quire-bench`: benchmarks the server against baselines on the same machine.
//!
//! The server and its baselines are measured alternately in one run. Their ratios are meaningful,
//! whereas absolute numbers depend on the machine and its current load.
//!
//! ```text
//! generator (threads here) --OP_MSG--> quired          the subject: one process, or a set of three
//!                          --OP_MSG--> another quired  another build, or other startup options
//!                          --OP_MSG--> canned server   the network upper bound; a separate process
//! one thread here          ----------> the engine and the log, called without a server
//!                          ----------> fdatasync in the same directory: the disk upper bound
//! ```

mod action;
mod arguments;
mod articles;
mod business;
mod client;
mod cpu_affinity;
mod dataset;
mod disk;
mod documents;
mod environment;
mod generator;
mod geo_points;
mod goals;
mod histogram;
mod in_process;
mod measure;
mod measures;
mod op_msg;
mod options;
mod process;
mod report;
mod run;
mod scratch;
mod servers;
mod stats;
mod stream;
mod target;
mod workload;
mod workloads;
mod zipf;

use arguments::BenchInvocation;
use servers::canned;
use std::io::Write;
use std::process::ExitCode;

fn main() -> ExitCode {
    let outcome =
        arguments::parse(std::env::args().skip(1)).and_then(|invocation| match invocation {
            BenchInvocation::Help => {
                Ok(writeln!(std::io::stdout().lock(), "{}", arguments::help())?)
            }
            BenchInvocation::Canned(workload) => canned::serve(workload),
            BenchInvocation::Run(options) => run::run(&options),
        });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            let _ = writeln!(std::io::stderr().lock(), "quire-bench: {failure}");
            ExitCode::FAILURE
        }
    }
}
