//! One replicated log, and what is built from it.
//!
//! Owns nothing of its own. There is one for all documents but those that a member of a set has for itself
//! ([`LocalGroup`](crate::OwnGroup)); [`GroupRouter`](crate::GroupRouter) chooses between them.

use quire_consensus::Replica;
use quire_documents::Documents;
use quire_execution::{Sequencer, SnapshotHistory};
use std::sync::Arc;

/// Handles for reading and writing the data of one Raft group.
#[derive(Clone)]
pub struct RaftGroup {
    /// The state applied on this member.
    pub documents: Arc<Documents>,
    /// Validates and orders writes.
    pub sequencer: Arc<Sequencer>,
    /// Retained snapshots for reads at earlier timestamps.
    pub history: Arc<SnapshotHistory>,
}

impl RaftGroup {
    /// Returns the replica that drives this group's Raft member.
    pub fn replica(&self) -> &Arc<Replica> {
        self.sequencer.replica()
    }
}
