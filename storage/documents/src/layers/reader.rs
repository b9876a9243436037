//! Reads through a stack of copy-on-write layers: for each key, the newest layer wins.

use super::merge_scan::{LayerCursor, merge};
use super::{KeyLayer, LayerMap, TOMBSTONE};
use quire_engine::{
    Direction, EngineResult, EntryVisitor, KeyRange, Prefetcher, Read, ScanProgressVisitor, Space,
    get_each,
};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// A reader that looks keys up in a stack of copy-on-write layers. Ranges that do not start with a
/// collection or index id are read directly.
pub(crate) struct LayeredReader {
    below: Arc<dyn Read>,
    layers: Arc<LayerMap>,
}

impl LayeredReader {
    pub(crate) fn new(below: Arc<dyn Read>, layers: Arc<LayerMap>) -> LayeredReader {
        LayeredReader { below, layers }
    }
}

impl Read for LayeredReader {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        let Some((layers, rest)) = self.layers.find(space, key) else {
            return self.below.get_with(space, key, visit);
        };
        for layer in layers {
            let mut is_deleted = false;
            let found = self.below.get_with(space, &layer.key(rest), &mut |value| {
                is_deleted = value == TOMBSTONE;
                if !is_deleted {
                    visit(value);
                }
            })?;
            if found {
                return Ok(!is_deleted);
            }
        }
        Ok(false)
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        if keys.iter().all(|key| self.layers.find(space, key).is_none()) {
            return self.below.get_many(space, keys, visit);
        }
        get_each(self, space, keys, visit)
    }

    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.below.prefetcher()
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        self.scan_with_progress(space, range, direction, visit, &mut |_| ControlFlow::Continue(()))
    }

    /// Scans a range across all copy-on-write layers. Without a snapshot, the newest layer is read
    /// in batches that may see concurrent writes; older layers are immutable.
    fn scan_with_progress(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        pass: &mut ScanProgressVisitor<'_>,
    ) -> EngineResult<()> {
        let found = match range.lower {
            Bound::Included(key) | Bound::Excluded(key) => {
                let found = self.layers.find(space, key);
                found.and_then(|(layers, _)| Some((layers, key.first_chunk::<4>()?)))
            }
            Bound::Unbounded => None,
        };
        let Some((layers, own)) = found else {
            return self.below.scan(space, range, direction, visit);
        };
        let walk = |layer: &KeyLayer| {
            let all = layer.range();
            let lower = translate_bound(*layer, own, range.lower, all.lower);
            let upper = translate_bound(*layer, own, range.upper, all.upper);
            LayerCursor::new(self.below.as_ref(), space, (lower, upper), direction, own.len())
        };
        merge(layers.iter().map(walk).collect(), *own, direction, visit, pass)
    }
}

/// Replaces the key prefix `own` in a range bound with the layer's id. Returns the `open` argument
/// if there is no such prefix.
fn translate_bound(
    layer: KeyLayer,
    own: &[u8; 4],
    bound: Bound<&[u8]>,
    open: Bound<Vec<u8>>,
) -> Bound<Vec<u8>> {
    let moved = |key: &[u8]| key.strip_prefix(own).map(|rest| layer.key(rest));
    match bound {
        Bound::Included(key) => moved(key).map_or(open, Bound::Included),
        Bound::Excluded(key) => moved(key).map_or(open, Bound::Excluded),
        Bound::Unbounded => open,
    }
}
