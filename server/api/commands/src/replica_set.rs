//! Replica set commands. They parse requests and format replies; the logic is in `server/replication/replset`.
//!
//! A standalone rejects all of these commands. A server started without `--replSet`, which runs as
//! a single-node replica set, rejects the commands that would change the replica set.

mod abort_catch_up;
mod default_concerns;
mod freeze;
mod get_config;
mod get_rollback_id;
mod get_status;
mod initiate;
mod maintenance;
mod oplog_note;
mod reconfig;
mod resize_oplog;
mod step_down;
mod step_up;
mod sync_from;
mod test;
#[cfg(test)]
mod tests;

pub use get_rollback_id::ROLLBACK_ID;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &abort_catch_up::COMMAND,
    &default_concerns::GET,
    &default_concerns::SET,
    &freeze::COMMAND,
    &get_config::COMMAND,
    &get_rollback_id::COMMAND,
    &get_status::COMMAND,
    &initiate::COMMAND,
    &maintenance::COMMAND,
    &oplog_note::COMMAND,
    &reconfig::COMMAND,
    &resize_oplog::COMMAND,
    &step_down::COMMAND,
    &step_up::COMMAND,
    &sync_from::COMMAND,
    &test::COMMAND,
];
