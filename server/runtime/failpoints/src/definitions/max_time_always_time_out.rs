//! The `maxTimeAlwaysTimeOut` fail point: an operation with `maxTimeMS` times out immediately.
//!
//! It triggers once per operation, also if the limit comes from a cursor. `data.appName` restricts
//! it to one application.

pub const NAME: &str = "maxTimeAlwaysTimeOut";
