//! Logical session and transaction commands.

mod end;
mod kill;
mod patterns;
mod start;
#[cfg(test)]
mod tests;
mod transactions;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[
    &end::COMMAND,
    &kill::KILL_SESSIONS,
    &kill::KILL_ALL_SESSIONS,
    &kill::KILL_BY_PATTERN,
    &start::START,
    &start::REFRESH,
    &transactions::ABORT,
    &transactions::COMMIT,
];
