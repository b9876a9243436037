//! The `local.oplog.rs` virtual collection: the Raft log presented as MongoDB's oplog.
//!
//! It is read-only, spans the oldest retained to the newest applied entry, and supports reverse
//! scans and tailable cursors.

mod bounds;
mod modification;
mod operation;
mod scan;

use quire_consensus::Retention;
use quire_groups::GroupRouter;

pub use bounds::OplogBounds;
pub use modification::Modification;
pub use operation::{command_of, effects_of, identity_of, time_of};
pub use scan::{OplogDirection, OplogScan};

pub const DATABASE: &str = "local";
pub const NAME: &str = "oplog.rs";
pub const NAMESPACE: &str = "local.oplog.rs";

/// Oplog statistics for `listCollections` and `collStats`.
pub struct OplogStats {
    pub bytes: u64,
    pub entries: u64,
    pub bytes_max: u64,
}

/// Returns the oplog statistics, or `None` on a standalone server.
pub fn stats(groups: &GroupRouter) -> Option<OplogStats> {
    groups.replica_set()?;
    let replica = groups.replicated().replica();
    let log = replica.log();
    let (first, last) = (log.first_index(), log.last_index());
    let bytes = log.bytes_from(first);
    Some(OplogStats {
        bytes,
        entries: last.0.saturating_add(1).saturating_sub(first.0),
        bytes_max: match replica.retention() {
            Retention::Size { bytes, .. } => bytes,
            // Retention by entry count (`quireLogRetainEntries`) has no byte limit, so report the
            // current size.
            Retention::Entries(_) => bytes,
        },
    })
}
