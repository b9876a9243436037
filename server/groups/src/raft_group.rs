//! One replicated log, and what is built from it.
//!
//! Owns nothing of its own. There is one for all documents but those that a member of a set has for itself
//! ([`OwnGroup`](crate::OwnGroup)); [`GroupRouter`](crate::GroupRouter) chooses between them.

use quire_consensus::Replica;
use quire_documents::Documents;
use quire_execution::{Sequencer, SnapshotHistory};
use std::sync::Arc;

/// What the documents of one log are read from, and written through.
#[derive(Clone)]
pub struct RaftGroup {
    /// The state as it is applied here.
    pub documents: Arc<Documents>,
    /// Where writes get their order.
    pub sequencer: Arc<Sequencer>,
    /// Snapshots for reads of the past.
    pub history: Arc<SnapshotHistory>,
}

impl RaftGroup {
    /// The member that keeps the log in step with others.
    pub fn replica(&self) -> &Arc<Replica> {
        self.sequencer.replica()
    }
}
