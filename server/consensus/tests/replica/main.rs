//! Integration tests of `Replica` over in-memory storage: commit order, failures and recovery.

#![allow(clippy::unwrap_used)]

mod bench;
mod committing;
mod failing;
mod hearing;
mod recovering;
mod stopping;
mod working;
