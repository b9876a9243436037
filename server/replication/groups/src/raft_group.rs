//! A Raft group: one replicated log and the data built from it.
//!
//! One group holds all documents except a replica set member's `local` database.
//! [`GroupRouter`](crate::GroupRouter) chooses the group for a database.

use quire_consensus::Replica;
use quire_documents::Documents;
use quire_execution::{Sequencer, SnapshotHistory};
use std::sync::Arc;

/// Handles for reading and writing the data of one Raft group.
#[derive(Clone)]
pub struct RaftGroup {
    /// The documents and catalog, as applied on this member.
    pub documents: Arc<Documents>,
    /// Validates and orders writes.
    pub sequencer: Arc<Sequencer>,
    /// Retained snapshots for reads at earlier timestamps.
    pub history: Arc<SnapshotHistory>,
}

impl RaftGroup {
    pub fn replica(&self) -> &Arc<Replica> {
        self.sequencer.replica()
    }
}
