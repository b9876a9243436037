//! Authentication, authorization and the audit log of a running server.
//!
//! The data model (users, roles, privileges) is in the lower-level crate `quire-privileges`, because
//! connections, commands and server parameters also depend on it.

pub mod access_control;
pub mod audit;
pub mod secrets;
mod state;

pub use state::SecurityState;
