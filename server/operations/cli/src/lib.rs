//! The command-line operations that serve no clients: `quired backup`, `quired restore`, `quired
//! migrate`, `--repair`, `--shutdown` and `--checkHealth`.
//!
//! `quire-config` parses their arguments. Each operation blocks until it ends, and reports a
//! failure as a [`FatalError`], which determines the exit code.

mod backup;
pub mod check_health;
mod migrate;
mod progress_bar;
pub mod repair;
mod restore;
pub mod shutdown_option;

use quire_config::Tool;
use quire_process::exit::FatalError;

/// Runs a subcommand to completion.
pub fn run(tool: Tool) -> Result<(), FatalError> {
    match tool {
        Tool::Backup(location, action) => backup::run(&location, action),
        Tool::Migrate(setting) => migrate::run(&setting),
    }
}
