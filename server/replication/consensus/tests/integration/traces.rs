//! Scripted Raft scenarios with three members, FIFO message delivery and manually advanced timers.
//!
//! After each section, every member's role, term, last entry, commit index and applied state are
//! compared with a table. The exact messages are implementation-specific and are checked only
//! against general Raft invariants.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod apply_failure;
mod cluster;
mod leadership_transfer;
mod rewrite;
mod rules;
