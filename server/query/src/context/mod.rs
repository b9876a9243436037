//! What a query knows of its surroundings: time, variables, randomness, script engine, memory and disk.
//!
//! [`constants::Constants`] holds all of it and is fixed when a command begins.

pub(crate) mod clock;
pub(crate) mod constants;
pub(crate) mod metadata;
pub(crate) mod random;
pub mod scripts;
pub(crate) mod variable_scope;
pub(crate) mod vocabulary;
pub(crate) mod workspace;
