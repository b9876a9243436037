//! The subcommands that work with backups (`quired restore`, `quired backup`) and with
//! migrations (`quired migrate`).
//!
//! They are synchronous, print a report, and exit with code 1 if anything differs or fails.

mod backup;
pub(crate) mod check_health;
mod migrate;
mod progress_bar;
mod restore;
pub(crate) mod shutdown_option;

use crate::process::exit::FatalError;
use quire_config::Tool;

pub(crate) fn run(tool: Tool) -> Result<(), FatalError> {
    match tool {
        Tool::Backup(location, action) => backup::run(&location, action),
        Tool::Migrate(setting) => migrate::run(&setting),
    }
}
