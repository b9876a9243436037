//! The subcommands that work with backups (`quired restore`, `quired backup`), with migrations
//! (`quired migrate`) and with traffic recordings (`quired replay`, `quired lint`, `quired matrix`).
//!
//! They are synchronous, print a report, and exit with code 1 if anything differs or fails.

mod backup;
pub(crate) mod check_health;
mod child_server;
mod files;
mod lint;
mod matrix;
mod migrate;
mod progress_bar;
mod replay;
mod restore;
pub(crate) mod shutdown_option;
mod versions;

use crate::process::exit::FatalError;
use quire_config::Tool;

pub(crate) fn run(tool: Tool) -> Result<(), FatalError> {
    match tool {
        Tool::Backup(location, action) => backup::run(&location, action),
        Tool::Migrate(setting) => migrate::run(&setting),
        Tool::Replay { recordings, against } => replay::run(&recordings, &against),
        Tool::Lint { recordings, versions } => lint::run(&recordings, &versions),
        Tool::Matrix(setting) => matrix::run(&setting),
    }
}
