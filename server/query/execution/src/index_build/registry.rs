//! Registry of running index builds.
//!
//! Ensures that each index has one builder at a time. When a build's future is dropped midway, the
//! registry records whether the build should be cancelled or resumed.

use super::is_resumable;
use crate::Watch;
use crate::wait::Signal;
use parking_lot::Mutex;
use quire_documents::{CollectionId, IndexId};
use quire_query::abort::AbortShield;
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
        Some(IndexBuildGuard { registry: self, collection, indexes, watch, outcome: None })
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
    outcome: Option<BuildOutcome>,
}

#[derive(Clone, Copy)]
enum BuildOutcome {
    /// The indexes are ready, or have been dropped.
    Finished,
    /// The indexes must be dropped.
    Failed,
    /// Another builder should continue.
    Abandoned,
}

impl IndexBuildGuard<'_> {
    pub(super) fn finish(&mut self) {
        self.outcome = Some(BuildOutcome::Finished);
    }

    pub(super) fn fail(&mut self) {
        self.outcome = Some(BuildOutcome::Failed);
    }

    /// Returns the outcome of a build whose future is dropped midway, or is unwinding.
    fn outcome_of_interruption(&self) -> BuildOutcome {
        match self.watch.check() {
            Err(error) if !is_resumable(&error) => BuildOutcome::Failed,
            _ => BuildOutcome::Abandoned,
        }
    }
}

impl Drop for IndexBuildGuard<'_> {
    fn drop(&mut self) {
        let _shield = AbortShield::raise();
        let outcome = self.outcome.unwrap_or_else(|| self.outcome_of_interruption());

        let mut state = self.registry.state.lock();
        for index in &self.indexes {
            state.active.remove(index);
            match outcome {
                BuildOutcome::Finished => _ = state.cancelled.remove(index),
                BuildOutcome::Failed => _ = state.cancelled.insert(*index),
                BuildOutcome::Abandoned => {}
            }
        }
        drop(state);

        self.registry.changed.notify();
    }
}
