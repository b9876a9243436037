//! Consistency checkers for client histories: linearizability and snapshot isolation.
//!
//! They depend on no server, clock or driver, so the simulator and the process-level tests share
//! them.

mod isolation;
mod linearizability;

pub use isolation::{
    Anomaly, AnomalyKind, CommitOutcome, ListAction, ObservedStream, ObservedTransaction, Recency,
    anomalies,
};
pub use linearizability::{
    Model, ObservedOperation, Register, RegisterAction, SearchLimits, SearchVerdict, Witness,
    by_key, check,
};
