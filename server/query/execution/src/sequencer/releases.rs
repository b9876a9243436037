//! Releases of locks by destructors, which cannot wait asynchronously for the sequencer's lock.
//!
//! Releases join a list, and each holder of that lock performs them first. No later writer therefore
//! sees a released lock. Only the first caller waits, to ensure that there is such a holder.

use super::{Sequencer, State};
use crate::concurrency::TransactionId;
use quire_documents::CollectionId;
use quire_query::abort::AbortShield;

#[derive(Clone, Copy)]
pub(super) enum Release {
    /// The write locks of a transaction or a key reservation.
    WriteLocks(TransactionId),
    /// A block on a collection's new transactional writers.
    Closed(CollectionId),
    /// A block on all writers of a collection.
    Held(CollectionId),
}

impl Sequencer {
    pub(super) fn release(&self, release: Release) {
        let _shield = AbortShield::raise();
        let is_first = {
            let mut releases = self.releases.lock();
            releases.push(release);
            releases.len() == 1
        };
        if is_first {
            drop(self.lock());
        }
    }

    pub(super) fn perform_releases(&self, state: &mut State) {
        let releases = std::mem::take(&mut *self.releases.lock());
        for release in releases {
            match release {
                Release::WriteLocks(id) => state.end_transaction(id),
                Release::Closed(collection) => self.unblock(&mut state.closed, collection),
                Release::Held(collection) => self.unblock(&mut state.held, collection),
            }
        }
    }

    /// Removes only one occurrence of the collection, because other callers may also be blocking it.
    fn unblock(&self, blocked: &mut Vec<CollectionId>, collection: CollectionId) {
        if let Some(own) = blocked.iter().position(|id| *id == collection) {
            blocked.swap_remove(own);
        }
        self.applied.notify();
    }
}
