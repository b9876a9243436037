//! Linearizability checker.
//!
//! A history is linearizable if each operation can be assigned a point between its call and its
//! response such that the operations, in that order, form a valid sequential execution.
//!
//! An operation with an unknown outcome (network error or timeout) has no response: it may take
//! effect at any time after its call, or never.

mod history;
mod model;
mod search;

#[cfg(test)]
mod tests;

pub use history::{ObservedOperation, by_key};
pub use model::{Model, Register, RegisterAction};
pub use search::{SearchLimits, SearchVerdict, Witness, check};
