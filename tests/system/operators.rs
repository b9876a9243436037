//! Replica set operations, tested with real processes on one machine.

mod concerns;
mod copying;
mod damaged;
mod forcing;
mod forged;
mod guide;
mod joining;
pub(crate) mod keys;
mod kinds;
mod losing;
mod reconfiguring;
mod silent;
mod stepping;
pub(crate) mod writing;
