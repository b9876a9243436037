//! Write blocking: the fsync lock, per-collection write blocks and disk-full handling.
//!
//! The fsync lock blocks all writes during a file backup. Writes to one collection are blocked
//! while it is rebuilt. When the disk is full, writes are rejected.

use super::releases::Release;
use super::{Sequencer, State};
use crate::concurrency::{BatchRejection, WriteBatch};
use quire_documents::CollectionId;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskSpaceLevel {
    /// The disk has no space for any write, not even a delete.
    None,
    /// The disk has space only for writes that free space.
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
    pub(super) fn check_not_fsync_locked(&self) -> Result<(), BatchRejection> {
        if self.fsync_locks > 0 { Err(self.busy()) } else { Ok(()) }
    }

    pub(super) fn check_not_held(&self, batch: &WriteBatch<'_, '_>) -> Result<(), BatchRejection> {
        let is_held = !self.held.is_empty()
            && batch.writes.iter().any(|one| self.held.contains(&one.collection().id));
        if is_held { Err(self.busy()) } else { Ok(()) }
    }

    /// Returns a rejection that makes the writer wait and retry. The wakeup cannot be lost,
    /// because unblocking writes takes the same lock.
    pub(super) fn busy(&self) -> BatchRejection {
        BatchRejection::CatalogBusy { generation: self.control.progress().generation }
    }
}

impl Sequencer {
    /// Records the free disk space level, which determines which writes are allowed. Returns the
    /// previous level.
    pub fn set_disk_space(&self, level: DiskSpaceLevel) -> DiskSpaceLevel {
        std::mem::replace(&mut *self.disk_space.lock(), level)
    }

    pub fn disk_space(&self) -> DiskSpaceLevel {
        *self.disk_space.lock()
    }

    /// Acquires the fsync lock (reentrant), blocking all later writes. Returns the new lock count.
    pub fn fsync_lock(&self) -> u32 {
        let mut state = self.lock();
        state.fsync_locks = state.fsync_locks.saturating_add(1);
        state.fsync_locks
    }

    /// Releases the fsync lock once. Returns the remaining count, or `None` if it was not held.
    pub fn fsync_unlock(&self) -> Option<u32> {
        let left = {
            let mut state = self.lock();
            state.fsync_locks = state.fsync_locks.checked_sub(1)?;
            state.fsync_locks
        };
        if left == 0 {
            self.applied.notify();
        }
        Some(left)
    }

    pub fn fsync_lock_count(&self) -> u32 {
        self.published.lock().fsync_locks
    }

    /// Blocks a collection's writers, then waits for its open transactions to end and its pending
    /// writes to be applied.
    pub async fn hold_collection(&self, collection: CollectionId) -> CollectionHold<'_> {
        self.wait_for_long_hold().await;
        self.lock().held.push(collection);
        let hold = CollectionHold { sequencer: self, collection };
        self.drain_transactions(collection).await;
        self.caught_up().await;
        hold
    }
}

impl Drop for CollectionHold<'_> {
    fn drop(&mut self) {
        self.sequencer.release(Release::Held(self.collection));
    }
}
