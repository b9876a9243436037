//! Wires the parts of a server together for command handlers.
//!
//! [`Server`] owns the parts, and [`Context`] is one running command. A handler opens data only through
//! [`views`] (reads) and [`namespaces`] (writes), which check privileges.

mod command;
mod context;
pub mod maintenance;
pub mod namespaces;
pub mod profiler;
pub mod scripts;
mod server;
mod shared_settings;
pub mod views;
pub mod virtual_collections;
pub mod write_block;

pub use command::{Command, CommandRegistry, Handler};
pub use context::Context;
pub use server::{Server, ServerParts};
