//! Legacy commands, available only when emulating older MongoDB versions.

mod last_error;
mod nonce;
#[cfg(test)]
mod tests;

pub use last_error::{record_outcome, record_rejection};

use quire_server_state::Command;

pub const COMMANDS: &[&Command] = &[&last_error::GET, &last_error::RESET, &nonce::COMMAND];
