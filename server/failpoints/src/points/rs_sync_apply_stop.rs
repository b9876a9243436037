//! The `rsSyncApplyStop` fail point: a secondary receives and persists log entries, but does not
//! apply them.
//!
//! Reads on the node see only what was applied before. It has no effect on the leader. Entered each
//! time applying is postponed.

pub const NAME: &str = "rsSyncApplyStop";
