//! Compatibility with MongoDB: emulated versions, the Stable API, server parameters, build information,
//! Extended JSON and the bucket format of time series collections.

pub mod buckets;
pub mod facts;
pub mod json;
pub mod parameters;
pub mod persona;
pub mod stable_api;
