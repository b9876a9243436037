//! Model checks of the replication protocol: Raft with Quire's additions, explored exhaustively by
//! [Stateright](https://www.stateright.rs).
//!
//! There is one specification. Each [`Scenario`] bounds it to a set size and a number of events of
//! each kind, and each [`Guard`] is a rule that can be removed from it. The specification is split
//! by subject:
//!
//! | module in `protocol` | subject | design records |
//! |---|---|---|
//! | `elections`, `replication`, `membership`, `reads` | Raft, as the `raft` crate implements it | |
//! | `state_loss` | restored, damaged and rolled-back disks | 0002, 0005 |
//! | `histories` | term guard, forced reconfiguration, divergence | 0003, 0004, 0006 |
//! | `resync` | corrupt data and snapshots | 0007 |
//!
//! `state` explains how messages are modelled. `docs/src/design/0020-model-checking.md` lists the
//! assumptions.

mod guard;
mod invariants;
mod log;
mod protocol;
mod scenario;
pub mod scenarios;
mod state;

pub use guard::Guard;
pub use invariants::Invariant;
pub use protocol::{CheckReport, Counterexample, check};
pub use scenario::Scenario;
