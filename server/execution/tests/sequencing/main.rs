//! Integration tests of the write path: sequencer, replica and document store over in-memory
//! engines.

#![allow(clippy::unwrap_used)]

mod capping;
mod crashes;
mod history;
mod natural;
mod node;
mod numbered;
mod ordering;
mod slices;
mod statements;
mod transactions;
