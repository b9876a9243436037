//! JavaScript in queries (`$where`, `$function`, `$accumulator`, `mapReduce`) and in initialisation scripts.
//!
//! The engine (QuickJS) is written in C and is not trusted with client input, so each operation's scripts run in a
//! sandboxed worker process that is killed when the operation ends.
//!
//! ```text
//!  server                                  worker process
//!  session ─► launcher (spawn, reap)       worker ─► sandbox (rlimits, seccomp)
//!     └────────── protocol ─────────────────►  └───► machine (QuickJS)
//! ```
//!
//! Initialisation scripts (`shell`) come from the operator and run inside the server.

mod failure;
mod from_js;
mod launcher;
mod machine;
mod natives;
mod protocol;
mod sandbox;
mod session;
mod shell;
mod to_js;
mod worker;

#[cfg(test)]
mod tests;

pub use launcher::WORKER_FLAG;
pub use session::{JavaScript, decode_value};
pub use shell::{RunCommand, ShellScript};
pub use worker::worker_main;
