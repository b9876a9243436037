//! The `maxTimeNeverTimeOut` fail point: `maxTimeMS` is not enforced.
//!
//! It triggers once for each operation that has a time limit or inherits one from its cursor.
//! `appName` in `data` restricts it to one application. It takes precedence over
//! `maxTimeAlwaysTimeOut`.

pub const NAME: &str = "maxTimeNeverTimeOut";
