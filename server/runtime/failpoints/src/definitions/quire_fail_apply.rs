//! The `quireFailApply` fail point: applying a log entry fails. Specific to Quire.
//!
//! Evaluated on each attempt to apply an entry that changes data. With `{skip: k}`, the next `k`
//! entries succeed, and the following one fails until the fail point is disabled.

pub const NAME: &str = "quireFailApply";
