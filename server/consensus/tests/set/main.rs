//! Deterministic multi-member tests of membership changes, catch-up and failures, over in-memory
//! storage.

#![allow(clippy::unwrap_used)]

mod belonging;
mod bench;
mod catching_up;
mod damaged;
mod forcing;
mod leaping;
mod telling;
