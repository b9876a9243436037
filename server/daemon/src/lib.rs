//! `quired`: starts the server's parts, connects them, and shuts them down in order.
//!
//! Start reading at `serve`, which builds the `parts` and ends with `shutdown`. `first_start`
//! creates the first user and runs the init scripts. Each of the other modules connects one
//! subsystem to the rest of the process.

mod backup;
mod first_start;
mod host;
mod http;
mod migration;
mod parts;
mod replication;
mod serve;
mod shutdown;
mod single_node;

use quire_cli::{check_health, shutdown_option};
use quire_config::{Launch, ProcessInputs};
use quire_process::exit::{self, FatalError};
use quire_process::{GIT_REVISION, fork};
use std::process::ExitCode;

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
        Launch::Tool(tool) => quire_cli::run(tool),
        Launch::Run(settings) if settings.process.shutdown => {
            shutdown_option::run(&settings.storage)
        }
        Launch::Run(settings) if settings.process.check_health => {
            check_health::run(settings.net.http_address)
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
