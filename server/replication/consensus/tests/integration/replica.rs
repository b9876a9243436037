//! Integration tests of `Replica` over in-memory storage: commit order, failures and recovery.

#![allow(clippy::unwrap_used)]

mod commit;
mod failures;
mod fixture;
mod keepalive;
mod messages;
mod recovery;
mod shutdown;
mod ticks;
