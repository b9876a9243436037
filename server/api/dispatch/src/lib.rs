//! Command dispatch: takes a request to its reply.
//!
//! Holds the command registry and the steps around every command: lookup, admission control,
//! authorisation, time limits and reply formatting.

mod collection_uuid;
mod dispatch;
mod execute;
mod fault_injection;
mod member_state;
mod query_stats;
mod registry;
mod scripts;
mod trailer;

pub use dispatch::{Response, is_unacknowledged_write, run};
pub use quire_commands::legacy::record_rejection;
pub use registry::registry;
pub use scripts::may_run_scripts;
