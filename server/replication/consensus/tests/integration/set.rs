//! Deterministic multi-member tests of membership changes, catch-up and failures, over in-memory
//! storage.

#![allow(clippy::unwrap_used)]

mod catch_up;
mod commit_broadcast;
mod disk_loss;
mod divergence;
mod fixture;
mod forced_reconfig;
mod membership;
mod reads;
mod resync;
mod term_guard;
