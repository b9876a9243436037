//! Merges deferred time series changes into their column blocks, between log entries.
//!
//! A merge leaves the logical contents unchanged, so each member merges on its own and logs nothing.
//! It sweeps the changes in key order: the longer the backlog, the more changes share one rewrite.

use super::Documents;
use crate::layers::KeyLayer;
use crate::time_series::deferred::{self, DeferredChange};
use crate::time_series::merge_deferred;
use quire_engine::{Batch, CacheMiss, Durability, EngineResult, cache_only};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The key at which the sweep continues.
pub(super) struct SweepPosition {
    layer: KeyLayer,
    key: Vec<u8>,
}

impl SweepPosition {
    fn start_of(layer: KeyLayer) -> SweepPosition {
        SweepPosition { layer, key: layer.key(&[]) }
    }
}

enum MergeStep {
    Idle,
    Advanced,
    /// None of the changes could be merged, because their blocks are not cached.
    Cold {
        layer: KeyLayer,
        run: Vec<DeferredChange>,
        misses: Vec<CacheMiss>,
    },
}

impl Documents {
    pub fn has_deferred_changes(&self) -> bool {
        !self.visible.read().deferred_layers.is_empty()
    }

    /// Merges a few deferred time series changes, which delays log entries by milliseconds. Returns
    /// false if there was nothing to do, or if compactions are behind. May wait for object storage, but then
    /// holds no lock.
    pub fn merge_deferred_changes(&self) -> EngineResult<bool> {
        if self.has_high_backlog() {
            return Ok(false);
        }

        match self.merge_cached()? {
            MergeStep::Idle => Ok(false),
            MergeStep::Advanced => Ok(true),
            MergeStep::Cold { layer, run, misses } => {
                if let Some(prefetcher) = self.engine.prefetcher() {
                    prefetcher.load(&misses);
                }

                // A dry run loads the rest of the data for the next call, or reports why it cannot.
                merge_deferred(layer, &run, &*self.engine.snapshot(), &mut Batch::new())?;
                Ok(true)
            }
        }
    }

    fn merge_cached(&self) -> EngineResult<MergeStep> {
        // Exclude the other writers of the engine. A partly installed store has no deferred layers.
        let _installation = self.installation.lock();
        let _apply = self.counts.lock();
        if self.is_write_uncertain.load(Ordering::Relaxed) {
            return Ok(MergeStep::Idle);
        }

        let layers = Arc::clone(&self.visible.read().deferred_layers);
        let Some(&first) = layers.first() else { return Ok(MergeStep::Idle) };
        let mut sweep = self.merge_sweep.lock();
        sweep.take_if(|position| !layers.contains(&position.layer));
        let position = sweep.get_or_insert_with(|| SweepPosition::start_of(first));
        let layer = position.layer;

        let run = deferred::read_run(&*self.engine, layer, &position.key)?;
        let Some(last) = run.last() else {
            let is_fully_merged = position.key == layer.key(&[]);
            if is_fully_merged {
                Arc::make_mut(&mut self.visible.write().deferred_layers).remove(&layer);
            }
            let next = layers.range((Bound::Excluded(layer), Bound::Unbounded)).next();
            *sweep = next.copied().map(SweepPosition::start_of);
            return Ok(MergeStep::Advanced);
        };

        let mut batch = Batch::new();
        let (remaining, misses) =
            cache_only(|| merge_deferred(layer, &run, &*self.engine, &mut batch));
        position.key = remaining?.unwrap_or(&last.key).to_vec();
        if batch.is_empty() {
            return Ok(MergeStep::Cold { layer, run, misses });
        }

        self.engine.write(&batch, Durability::Unsynced)?;
        Ok(MergeStep::Advanced)
    }
}
