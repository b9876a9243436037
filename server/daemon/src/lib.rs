//! `quired`: the server process, with its settings, logging, threads, sockets and shutdown.
//!
//! This crate connects the other crates, which are independent of the async runtime and the
//! operating system.
//!
//! Each module depends only on those listed after it: `startup`, `tools`, `monitoring`, `network`,
//! `cluster`, `storage`, `transport`, `runtime`, `logging`, `process`.

mod cluster;
mod logging;
mod monitoring;
mod network;
mod process;
mod runtime;
mod startup;
mod storage;
mod tools;
mod transport;

use process::exit::{self, FatalError};
use process::{GIT_REVISION, fork};
use quire_config::{Launch, ProcessInputs};
use startup::serve;
use std::process::ExitCode;
use tools::{check_health, shutdown_option};

/// Runs the program according to its command line.
pub fn main() -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|first| first == quire_javascript::WORKER_FLAG) {
        return quire_javascript::worker_main();
    }
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

fn run() -> Result<(), FatalError> {
    match quire_config::load(ProcessInputs::from_current_process())? {
        Launch::Print(text) => {
            exit::print(&text);
            Ok(())
        }
        Launch::Version => {
            exit::print(&quire_config::version(
                &quire_compat::emulated_version::EmulatedVersion::default().version(),
                GIT_REVISION,
            ));
            Ok(())
        }
        Launch::Tool(tool) => tools::run(tool),
        Launch::Run(settings) if settings.process.shutdown => {
            shutdown_option::run(&settings.storage)
        }
        Launch::Run(settings) if settings.process.check_health => {
            check_health::run(settings.net.admin)
        }
        // `--repair` serves no clients, so it runs in the foreground even with `--fork`.
        Launch::Run(settings) if settings.storage.repair => serve::serve(*settings),
        Launch::Run(settings) if settings.process.fork && !fork::is_child() => fork::launch(),
        Launch::Run(settings) => {
            if fork::is_child() {
                fork::detach();
            }
            serve::serve(*settings)
        }
    }
}
