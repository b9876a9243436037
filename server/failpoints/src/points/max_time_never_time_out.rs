//! The `maxTimeNeverTimeOut` fail point: `maxTimeMS` is not enforced.
//!
//! Entered once per operation that has a time limit, its own or its cursor's. `appName` in `data`
//! restricts it to one application. Takes precedence over `maxTimeAlwaysTimeOut`.

pub const NAME: &str = "maxTimeNeverTimeOut";
