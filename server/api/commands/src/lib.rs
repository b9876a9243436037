//! The command handlers: one file for each command, and one registration table for each family of
//! commands.
//!
//! Only this crate and `quire-server-state` convert storage and consensus errors to MongoDB error codes.

pub mod access_control;
pub mod administration;
mod advisor;
mod apply_ops;
mod backup;
pub mod catalog;
pub mod crud;
mod current_op;
pub mod diagnostics;
mod first_batch;
pub mod handshake;
pub mod legacy;
mod migration;
pub mod replica_set;
mod search_indexes;
pub mod session_commands;
pub mod test_commands;
#[cfg(test)]
mod tests;

use quire_server_state::Command;

/// All commands, by family. Register a new command in its family's `COMMANDS` table.
pub const FAMILIES: &[&[&Command]] = &[
    access_control::COMMANDS,
    administration::COMMANDS,
    advisor::COMMANDS,
    &[&apply_ops::COMMAND],
    backup::COMMANDS,
    catalog::COMMANDS,
    crud::COMMANDS,
    diagnostics::COMMANDS,
    handshake::COMMANDS,
    legacy::COMMANDS,
    migration::COMMANDS,
    replica_set::COMMANDS,
    search_indexes::COMMANDS,
    session_commands::COMMANDS,
    test_commands::COMMANDS,
];
