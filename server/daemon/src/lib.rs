//! `quired`: the daemon.
//!
//! Owns the process: its settings, log, threads, sockets and end. Everything else is in the crates
//! below, which name neither the runtime nor the operating system; this crate wires them together.

mod admin;
mod asking;
mod audit_file;
mod background;
mod check_health;
mod compute_threads;
mod connection;
mod connections;
mod corruption;
mod data_directory;
mod data_store;
mod discarded;
mod exit;
mod failing_disk;
mod failing_files;
mod file_modes;
mod first_start;
mod fork;
mod history;
mod host;
mod intake;
mod key_file;
mod listener;
mod logging;
mod lone;
mod machine;
mod metrics;
mod oplog_size;
mod oplog_window;
mod own_group;
mod peers;
mod random;
mod recorder;
mod repair;
mod replication;
mod reply_pace;
mod request_memory;
mod script_threads;
mod serve;
mod shutdown;
mod socket;
mod spill_files;
mod standalone;
mod starting_log;
mod status_page;
mod stop_other;
mod stores;
mod system_metrics;
mod tls;
mod tools;
mod traffic;
mod wall_clock;
mod web;

use exit::FatalError;
use quire_config::{Launch, ProcessInputs};
use std::process::ExitCode;

/// The revision this was built from, where the build knows it: the Makefile tells it.
const GIT_REVISION: &str = match option_env!("QUIRE_REVISION") {
    Some(revision) if !revision.is_empty() => revision,
    _ => "unknown",
};

/// Does what the arguments of this process ask for.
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
    match quire_config::load(ProcessInputs::of_this_process())? {
        Launch::Help => {
            exit::print(&quire_config::help());
            Ok(())
        }
        Launch::Version => {
            exit::print(&quire_config::version(
                &quire_service::Persona::default().version(),
                GIT_REVISION,
            ));
            Ok(())
        }
        Launch::Tool(tool) => tools::run(tool),
        Launch::Run(settings) if settings.process.shutdown => stop_other::run(&settings.storage),
        Launch::Run(settings) if settings.process.check_health => {
            check_health::run(settings.net.admin)
        }
        // A check serves nobody, so there is nothing to go on with in the background.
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
