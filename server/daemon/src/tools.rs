//! `quired replay`, `quired lint` and `quired matrix`: what the program does with recordings, besides serving.
//!
//! Owns nothing but who does which. They block, have threads of their own where they need some, and tell people what
//! came out: the exit code is 1 where something differs or fails.

pub(crate) mod check_health;
mod files;
mod lint;
mod matrix;
mod own_server;
mod replay;
pub(crate) mod stop_other;
mod versions;

use crate::process::exit::FatalError;
use quire_config::Tool;

pub(crate) fn run(tool: Tool) -> Result<(), FatalError> {
    match tool {
        Tool::Replay { recordings, against } => replay::run(&recordings, &against),
        Tool::Lint { recordings, versions } => lint::run(&recordings, &versions),
        Tool::Matrix(setting) => matrix::run(&setting),
    }
}
