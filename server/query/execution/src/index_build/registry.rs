//! Registry of running index builds.
//!
//! Ensures that each index has one builder at a time. When a build's future is dropped midway, the
//! registry records whether the build should be cancelled or resumed.

use crate::Watch;
use crate::wait::Signal;
use parking_lot::Mutex;
use quire_documents::{CollectionId, IndexId};
use quire_errors::Code;
use std::collections::HashSet;

#[derive(Debug, Default)]
pub struct IndexBuildRegistry {
    state: Mutex<State>,
    changed: Signal,
}

#[derive(Debug, Default)]
struct State {
    active: HashSet<IndexId>,
    /// Cancelled builds whose indexes have not been dropped yet.
    cancelled: HashSet<IndexId>,
}

impl IndexBuildRegistry {
    /// Registers a build of `indexes`. Returns `None` if any of them is already being built.
    pub fn register<'a>(
        &'a self,
        collection: CollectionId,
        indexes: Vec<IndexId>,
        watch: &'a dyn Watch,
    ) -> Option<IndexBuildGuard<'a>> {
        let mut state = self.state.lock();
        if indexes.iter().any(|index| state.active.contains(index)) {
            return None;
        }
        state.active.extend(&indexes);
        drop(state);
        Some(IndexBuildGuard { registry: self, collection, indexes, watch, finished: false })
    }

    pub fn is_cancelled(&self, index: IndexId) -> bool {
        self.state.lock().cancelled.contains(&index)
    }

    /// Returns the signal that fires when a builder stops.
    pub fn changed(&self) -> &Signal {
        &self.changed
    }
}

/// A guard that registers a task as building some indexes of one collection. Dropping it lets
/// another task take over the build.
pub struct IndexBuildGuard<'a> {
    registry: &'a IndexBuildRegistry,
    pub(super) watch: &'a dyn Watch,
    pub(super) collection: CollectionId,
    pub(super) indexes: Vec<IndexId>,
    finished: bool,
}

impl IndexBuildGuard<'_> {
    pub(super) fn finish(&mut self) {
        self.finished = true;
    }

    /// Returns whether the build was killed or timed out, so its indexes must be dropped.
    fn is_cancelled(&self) -> bool {
        self.watch
            .check()
            .is_err_and(|error| matches!(error.code(), Code::Interrupted | Code::MaxTimeMSExpired))
    }
}

impl Drop for IndexBuildGuard<'_> {
    fn drop(&mut self) {
        let cancelled = !self.finished && self.is_cancelled();
        {
            let mut state = self.registry.state.lock();
            for index in &self.indexes {
                state.active.remove(index);
                if cancelled {
                    state.cancelled.insert(*index);
                } else if self.finished {
                    state.cancelled.remove(index);
                }
            }
        }
        self.registry.changed.notify();
    }
}
