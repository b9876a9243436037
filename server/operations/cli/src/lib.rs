//! The subcommands that work with backups (`quired restore`, `quired backup`) and with
//! migrations (`quired migrate`).
//!
//! They are synchronous, print a report, and exit with code 1 if anything differs or fails.

mod backup;
pub mod check_health;
mod migrate;
mod progress_bar;
pub mod repair;
mod restore;
pub mod shutdown_option;

use quire_config::Tool;
use quire_process::exit::FatalError;

pub fn run(tool: Tool) -> Result<(), FatalError> {
    match tool {
        Tool::Backup(location, action) => backup::run(&location, action),
        Tool::Migrate(setting) => migrate::run(&setting),
    }
}
