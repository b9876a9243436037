//! The server as an operating system process: exit codes, signals and graceful shutdown, `--fork`,
//! file permissions, the clock, randomness, and information about the machine.

pub mod exit;
pub mod file_modes;
pub mod fork;
pub mod machine;
pub mod memory_limit;
pub mod random;
pub mod shutdown;
pub mod system_metrics;
pub mod wall_clock;

/// The Git commit of a release build, set by `deploy/build`.
pub const GIT_REVISION: &str = match option_env!("QUIRE_REVISION") {
    Some(revision) if !revision.is_empty() => revision,
    _ => "unknown",
};
