//! Authentication, authorization and the audit log of a running server.
//!
//! The data model (users, roles, privileges) is in `quire-access`, below this crate, because connections,
//! commands and server parameters refer to it.

pub mod access;
pub mod audit;
mod state;

pub use state::SecurityState;
