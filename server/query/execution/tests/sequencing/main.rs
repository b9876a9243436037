//! Integration tests of the write path: sequencer, replica and document store over in-memory
//! engines.

#![allow(clippy::unwrap_used)]

mod capped;
mod crashes;
mod fairness;
mod history;
mod index_builds;
mod natural_order;
mod node;
mod ordering;
mod parallel;
mod retryable;
mod slices;
mod statements;
mod transactions;
