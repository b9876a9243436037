//! Registry of running index builds.
//!
//! Ensures that each index has one builder at a time. When a build's future is dropped midway, the
//! registry records whether the index should be cancelled or resumed.

use crate::Watch;
use crate::wait::Signal;
use parking_lot::Mutex;
use quire_documents::{CollectionId, IndexId};
use quire_errors::Code;
use std::collections::HashSet;

/// The index builds running in this process.
#[derive(Debug, Default)]
pub struct Builders {
    state: Mutex<State>,
    changed: Signal,
}

#[derive(Debug, Default)]
struct State {
    claimed: HashSet<IndexId>,
    /// Cancelled builds whose indexes have not been dropped yet.
    cancelled: HashSet<IndexId>,
}

impl Builders {
    /// Registers a build of `indexes`. Returns `None` if any of them is already being built.
    pub fn claim<'a>(
        &'a self,
        collection: CollectionId,
        indexes: Vec<IndexId>,
        watch: &'a dyn Watch,
    ) -> Option<Build<'a>> {
        let mut state = self.state.lock();
        if indexes.iter().any(|index| state.claimed.contains(index)) {
            return None;
        }
        state.claimed.extend(&indexes);
        drop(state);
        Some(Build { builders: self, collection, indexes, watch, settled: false })
    }

    pub fn is_cancelled(&self, index: IndexId) -> bool {
        self.state.lock().cancelled.contains(&index)
    }

    /// Returns the signal that fires when a builder stops.
    pub fn changed(&self) -> &Signal {
        &self.changed
    }
}

/// A registered build of one collection's indexes. Dropping it lets another builder take over.
pub struct Build<'a> {
    builders: &'a Builders,
    pub(super) watch: &'a dyn Watch,
    pub(super) collection: CollectionId,
    pub(super) indexes: Vec<IndexId>,
    settled: bool,
}

impl Build<'_> {
    /// Marks the build as finished, successfully or not.
    pub(super) fn settle(&mut self) {
        self.settled = true;
    }

    /// Returns true if the operation was killed or timed out, so its indexes must be dropped.
    fn is_called_off(&self) -> bool {
        self.watch
            .check()
            .is_err_and(|error| matches!(error.code(), Code::Interrupted | Code::MaxTimeMSExpired))
    }
}

impl Drop for Build<'_> {
    fn drop(&mut self) {
        let called_off = !self.settled && self.is_called_off();
        {
            let mut state = self.builders.state.lock();
            for index in &self.indexes {
                state.claimed.remove(index);
                if called_off {
                    state.cancelled.insert(*index);
                } else if self.settled {
                    state.cancelled.remove(index);
                }
            }
        }
        self.builders.changed.notify();
    }
}
