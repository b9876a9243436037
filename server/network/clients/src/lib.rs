//! The MongoDB port: accepts client connections and runs the request loop of each.
//!
//! [`listener`] admits a connection, and `connection` reads its requests and passes them to
//! `quire-dispatch`. A connection that starts a peer handshake is handed over to `quire-peers`.

mod connection;
mod intake;
pub mod listener;
pub mod pending_handshakes;
pub mod registry;
mod reply_pace;
pub mod script_threads;
pub mod traffic;
