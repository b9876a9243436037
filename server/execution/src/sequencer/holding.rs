//! Write blocking: the fsync lock, per-collection holds and disk-full handling.
//!
//! The fsync lock blocks all writes during a file backup. A collection hold blocks its writers
//! while it is rebuilt. A full disk rejects writes.

use super::{Sequencer, State};
use crate::concurrency::{BatchRefusal, WriteBatch};
use quire_documents::CollectionId;

/// Which writes the remaining disk space allows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskRoom {
    /// No writes, not even deletes.
    None,
    /// Only writes that free space.
    ForDeletions,
    #[default]
    Plenty,
}

/// Blocks all document writes to a collection until dropped.
pub struct CollectionHold<'a> {
    sequencer: &'a Sequencer,
    collection: CollectionId,
}

impl State {
    pub(super) fn check_not_held_at_all(&self) -> Result<(), BatchRefusal> {
        if self.holds > 0 { Err(self.busy()) } else { Ok(()) }
    }

    pub(super) fn check_not_held(&self, batch: &WriteBatch<'_, '_>) -> Result<(), BatchRefusal> {
        let is_held = !self.held.is_empty()
            && batch.writes.iter().any(|one| self.held.contains(&one.collection().id));
        if is_held { Err(self.busy()) } else { Ok(()) }
    }

    /// Returns a `CatalogBusy` rejection. The generation is read under the lock that a release also
    /// takes, so no wakeup is lost.
    pub(super) fn busy(&self) -> BatchRefusal {
        BatchRefusal::CatalogBusy { generation: self.control.progress().generation }
    }
}

impl Sequencer {
    /// Sets which writes the disk has space for. Returns the previous setting.
    pub fn set_disk_room(&self, room: DiskRoom) -> DiskRoom {
        std::mem::replace(&mut *self.disk_room.lock(), room)
    }

    pub fn disk_room(&self) -> DiskRoom {
        *self.disk_room.lock()
    }

    /// Acquires the fsync lock (reentrant), blocking all later writes. Returns the new lock count.
    pub fn hold_writes(&self) -> u32 {
        let mut state = self.state.lock();
        state.holds = state.holds.saturating_add(1);
        state.holds
    }

    /// Releases the fsync lock once. Returns the remaining count, or `None` if it was not held.
    pub fn release_writes(&self) -> Option<u32> {
        let left = {
            let mut state = self.state.lock();
            state.holds = state.holds.checked_sub(1)?;
            state.holds
        };
        if left == 0 {
            self.applied.notify();
        }
        Some(left)
    }

    /// Returns the fsync lock count.
    pub fn holds(&self) -> u32 {
        self.state.lock().holds
    }

    /// Blocks a collection's writers, then waits for its open transactions to end and its pending
    /// writes to be applied.
    pub async fn hold_collection(&self, collection: CollectionId) -> CollectionHold<'_> {
        self.state.lock().held.push(collection);
        let hold = CollectionHold { sequencer: self, collection };
        self.free_of_transactions(collection).await;
        self.caught_up().await;
        hold
    }
}

impl Drop for CollectionHold<'_> {
    fn drop(&mut self) {
        {
            let held = &mut self.sequencer.state.lock().held;
            // Remove only one occurrence: other callers may hold the same collection.
            if let Some(own) = held.iter().position(|id| *id == self.collection) {
                held.swap_remove(own);
            }
        }
        self.sequencer.applied.notify();
    }
}
