//! Compatibility with MongoDB: emulated versions, the Stable API, server parameters, build information
//! and Extended JSON.

pub mod emulated_version;
pub mod json;
pub mod parameters;
pub mod server_info;
pub mod stable_api;
