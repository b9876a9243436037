//! Test-only commands, available only with `enableTestCommands`.

mod api_versions;
mod cap_trunc;
mod clear_log;
mod configure_fail_point;
#[cfg(test)]
mod fail_point_tests;
mod god_insert;
mod is_self;
mod object_id;
mod quire_clock;
mod quire_defect;
mod quire_expire;
mod quire_fork;
mod quire_restore;
mod quire_seed;
mod quire_snapshot;
mod quire_state_hash;
mod session_cache;
mod sleep;
#[cfg(test)]
mod state_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod time_tests;
mod wait_for_fail_point;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &api_versions::TEST_DEPRECATION,
    &api_versions::TEST_DEPRECATION_IN_VERSION_2,
    &api_versions::TEST_REMOVAL,
    &api_versions::TEST_VERSION_2,
    &api_versions::TEST_VERSIONS_1_AND_2,
    &cap_trunc::COMMAND,
    &clear_log::COMMAND,
    &configure_fail_point::COMMAND,
    &god_insert::COMMAND,
    &is_self::COMMAND,
    &object_id::COMMAND,
    &quire_clock::COMMAND,
    &quire_expire::COMMAND,
    &quire_fork::COMMAND,
    &quire_restore::COMMAND,
    &quire_seed::COMMAND,
    &quire_snapshot::DROP,
    &quire_snapshot::SAVE,
    &quire_defect::COMMAND,
    &quire_state_hash::COMMAND,
    &session_cache::REAP,
    &session_cache::REFRESH,
    &sleep::COMMAND,
    &wait_for_fail_point::COMMAND,
];
