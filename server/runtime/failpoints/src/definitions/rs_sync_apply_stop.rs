//! The `rsSyncApplyStop` fail point: a secondary receives and persists log entries, but does not
//! apply them.
//!
//! Reads on the node see only what was applied earlier. The fail point has no effect on the leader.
//! Its `timesEntered` count increases each time the node postpones applying entries.

pub const NAME: &str = "rsSyncApplyStop";
