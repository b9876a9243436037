//! From a request to its reply.
//!
//! Owns the registry of all commands and what happens around each: finding it, admission, its time
//! limit, and the form of its reply.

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
