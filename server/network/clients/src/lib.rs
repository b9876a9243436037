//! The MongoDB port: accepts client connections and runs the request loop of each.

mod connection;
mod intake;
pub mod listener;
pub mod registry;
mod reply_pace;
pub mod script_threads;
pub mod traffic;
