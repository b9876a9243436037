//! Commands that only older versions have.

mod last_error;
mod nonce;
#[cfg(test)]
mod tests;

pub use last_error::note;

use quire_context::Command;

pub const COMMANDS: &[&Command] = &[&last_error::GET, &last_error::RESET, &nonce::COMMAND];
