//! The evaluation context of a query: time, variables, randomness, script engine, memory and disk.
//!
//! [`constants::Constants`] holds this context, which is fixed when a command starts.

pub(crate) mod clock;
pub(crate) mod constants;
pub(crate) mod metadata;
pub(crate) mod random;
pub mod scripts;
pub(crate) mod variable_scope;
pub(crate) mod vocabulary;
pub(crate) mod workspace;
