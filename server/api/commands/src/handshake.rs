//! Connection handshake and monitoring commands: `hello`, `isMaster` and `ping`.

mod hello;
mod ping;
#[cfg(test)]
mod tests;

pub(crate) use hello::append_set;

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[&hello::COMMAND, &hello::LEGACY, &ping::COMMAND];
