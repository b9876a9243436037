//! Command dispatch: takes a request to its reply.
//!
//! Holds the command registry and the steps around every command: lookup, admission control,
//! authorisation, time limits and reply formatting.

mod carry_out;
mod collection_uuid;
mod dispatch;
mod gate;
mod injected;
mod recorded_queries;
mod registry;
mod scripts;
mod trailer;

pub use dispatch::{Response, run};
pub use registry::registry;
pub use scripts::may_run_scripts;
