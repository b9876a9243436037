//! The MongoDB port: accepts client connections and runs the request loop of each.

pub(crate) mod connection;
pub(crate) mod connections;
pub(crate) mod intake;
pub(crate) mod listener;
pub(crate) mod reply_pace;
pub(crate) mod traffic;
