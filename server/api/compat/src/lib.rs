//! Compatibility with MongoDB: emulated versions, the Stable API, server parameters, build information,
//! Extended JSON and the bucket format of time series collections.

pub mod buckets;
pub mod emulated_version;
pub mod json;
pub mod parameters;
pub mod server_info;
pub mod stable_api;
