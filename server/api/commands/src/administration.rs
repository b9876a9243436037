//! Administration commands.

mod cluster_parameters;
mod feature_version;
mod finalize_upgrade;
mod fsync;
mod kill_op;
mod log_application_message;
mod log_rotate;
mod no_ops;
mod profile;
mod rotate_certificates;
mod set_parameter;
mod shutdown;
#[cfg(test)]
mod tests;
mod user_write_block;

pub use cluster_parameters::{default_read_limit, image_lifetime};
pub(crate) use fsync::FsyncLockGuard;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &cluster_parameters::GET,
    &cluster_parameters::SET,
    &feature_version::COMMAND,
    &finalize_upgrade::COMMAND,
    &fsync::FSYNC,
    &fsync::UNLOCK,
    &kill_op::COMMAND,
    &log_application_message::COMMAND,
    &log_rotate::COMMAND,
    &no_ops::AUTO_COMPACT,
    &no_ops::CONN_POOL_SYNC,
    &no_ops::DROP_CONNECTIONS,
    &profile::COMMAND,
    &rotate_certificates::COMMAND,
    &set_parameter::COMMAND,
    &shutdown::COMMAND,
    &user_write_block::COMMAND,
];
