//! Process-level facilities: exit codes, signals, forking, the clock, randomness and facts about the host.

pub(crate) mod exit;
pub(crate) mod file_modes;
pub(crate) mod fork;
pub(crate) mod machine;
pub(crate) mod random;
pub(crate) mod request_memory;
pub(crate) mod shutdown;
pub(crate) mod system_metrics;
pub(crate) mod wall_clock;

/// The Git commit of a release build, set by `deploy/build`.
pub(crate) const GIT_REVISION: &str = match option_env!("QUIRE_REVISION") {
    Some(revision) if !revision.is_empty() => revision,
    _ => "unknown",
};
