//! The `maxTimeAlwaysTimeOut` fail point: an operation with `maxTimeMS` times out immediately.
//!
//! Entered once per operation that has a time limit, its own or its cursor's. `appName` in `data`
//! restricts it to one application.

pub const NAME: &str = "maxTimeAlwaysTimeOut";
