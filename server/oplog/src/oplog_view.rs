//! `local.oplog.rs`: the log of a replica set's member, as MongoDB's oplog shows it.
//!
//! Owns what can be asked of it: entries from the oldest that is kept to the newest that is applied,
//! in their order or against it, and whoever tails it waits for the next. It is read from the log
//! piece by piece; nobody writes to it but by writing elsewhere.

mod bounds;
mod modification;
mod operation;
mod walk;

use quire_consensus::Retention;
use quire_groups::GroupRouter;

pub use bounds::OplogBounds;
pub use modification::Modification;
pub(crate) use operation::{command_of, effects_of, identity_of, time_of};
pub use walk::{OplogDirection, Walker};

pub const DATABASE: &str = "local";
pub const NAME: &str = "oplog.rs";
pub const NAMESPACE: &str = "local.oplog.rs";

/// The oplog as `listCollections` and `collStats` tell of it.
pub struct OplogStats {
    pub bytes: u64,
    pub entries: u64,
    pub bytes_max: u64,
}

/// `None` on a node that has no oplog.
pub fn figures(groups: &GroupRouter) -> Option<OplogStats> {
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
            // A count of entries (`quireLogRetainEntries`) says nothing of bytes: it is as large as it is.
            Retention::Entries(_) => bytes,
        },
    })
}
