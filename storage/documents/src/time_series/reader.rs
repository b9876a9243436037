//! The read path for column blocks: presents each block as its individual entries.

use super::{BlockLayers, DecodedBlockCache, block_layer, corrupt_block, deferred};
use crate::layers::KeyLayer;
use quire_engine::{
    Direction, Engine, EngineResult, EntryVisitor, KeyRange, Prefetcher, Read, Space, get_each,
    prefetch,
};
use quire_time_series::column_block::{ColumnBlock, KeyValue, first_key, is_block};
use std::ops::{Bound, ControlFlow, RangeBounds};
use std::sync::Arc;

pub(crate) enum StoredKeys {
    Snapshot(Arc<dyn Read>),
    Live(Arc<dyn Engine>),
}

impl StoredKeys {
    fn reader(&self) -> &dyn Read {
        match self {
            StoredKeys::Snapshot(reader) => &**reader,
            StoredKeys::Live(engine) => &**engine,
        }
    }

    /// Returns a snapshot, for operations that read twice and need a consistent state.
    fn snapshot(&self) -> Arc<dyn Read> {
        match self {
            StoredKeys::Snapshot(reader) => Arc::clone(reader),
            StoredKeys::Live(engine) => engine.snapshot(),
        }
    }

    /// Returns the underlying reader, which does not expand column blocks into their entries.
    pub(crate) fn into_reader(self) -> Arc<dyn Read> {
        match self {
            StoredKeys::Snapshot(reader) => reader,
            StoredKeys::Live(engine) => engine,
        }
    }
}

/// A reader that expands compressed column blocks into their entries. A scanned range must not span
/// several collections or indexes.
pub(crate) struct ColumnBlockReader {
    stored: StoredKeys,
    block_layers: Arc<BlockLayers>,
    /// The layers whose deferred changes the reader includes.
    deferred_layers: Arc<BlockLayers>,
    recent: Arc<DecodedBlockCache>,
}

/// The result of a point lookup.
enum Found {
    /// The entry is stored by itself, and has been visited.
    Single,
    /// This block may contain the key.
    InBlock(Arc<ColumnBlock>),
}

impl ColumnBlockReader {
    pub(crate) fn new(
        stored: StoredKeys,
        block_layers: Arc<BlockLayers>,
        deferred_layers: Arc<BlockLayers>,
        recent: Arc<DecodedBlockCache>,
    ) -> ColumnBlockReader {
        ColumnBlockReader { stored, block_layers, deferred_layers, recent }
    }

    /// Returns a snapshot that ignores deferred changes.
    fn blocks_only(&self) -> ColumnBlockReader {
        ColumnBlockReader {
            stored: StoredKeys::Snapshot(self.stored.snapshot()),
            block_layers: Arc::clone(&self.block_layers),
            deferred_layers: Arc::default(),
            recent: Arc::clone(&self.recent),
        }
    }

    /// Looks up `key`. A block is stored under its last entry's key, so this seeks forward.
    /// An entry outside a block can be large, so it is visited in place.
    fn find(
        &self,
        layer: KeyLayer,
        key: &[u8],
        visit_single: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<Option<Found>> {
        let all = layer.range();
        let following = KeyRange { lower: Bound::Included(key), upper: all.bounds().1 };
        let mut found = Ok(None);
        self.stored.reader().scan(
            layer.space(),
            following,
            Direction::Forward,
            &mut |next, value| {
                if is_block(value) {
                    let block = self.decode_block(next, value, Bound::Included(key));
                    found = block.map(|block| block.map(Found::InBlock));
                } else if next == key {
                    visit_single(value);
                    found = Ok(Some(Found::Single));
                }
                ControlFlow::Break(())
            },
        )?;
        found
    }

    /// Decodes a block, unless it starts beyond the upper bound.
    fn decode_block(
        &self,
        key: &[u8],
        stored: &[u8],
        upper: Bound<&[u8]>,
    ) -> EngineResult<Option<Arc<ColumnBlock>>> {
        let first = first_key(stored).map_err(|why| corrupt_block(key, why))?;
        match range_contains(KeyRange { lower: Bound::Unbounded, upper }, first) {
            true => self.recent.get_or_decode(key, stored).map(Some),
            false => Ok(None),
        }
    }

    fn forward(
        &self,
        (space, range, end): (Space, KeyRange<'_>, Bound<&[u8]>),
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let mut outcome = Ok(());
        // The last entries of the range may be in a block stored under a key past the range.
        let all = KeyRange { lower: range.lower, upper: end };
        self.stored.reader().scan(space, all, Direction::Forward, &mut |key, value| {
            if is_block(value) {
                match self.decode_block(key, value, range.upper) {
                    Ok(Some(block)) => visit_in_range(range, block.iter(), visit)?,
                    Ok(None) => return ControlFlow::Break(()),
                    Err(error) => {
                        outcome = Err(error);
                        return ControlFlow::Break(());
                    }
                }
            } else if range_contains(range, key) {
                visit(key, value)?;
            }
            let upper = KeyRange { lower: Bound::Unbounded, upper: range.upper };
            if range_contains(upper, key) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        outcome
    }

    fn backward(
        &self,
        (space, range, end): (Space, KeyRange<'_>, Bound<&[u8]>),
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let (stored, mut outcome) = (self.stored.snapshot(), Ok(()));
        let mut visit_stored = |key: &[u8], value: &[u8]| {
            if !is_block(value) {
                return if range_contains(range, key) {
                    visit(key, value)
                } else {
                    ControlFlow::Continue(())
                };
            }
            match self.decode_block(key, value, range.upper) {
                Ok(Some(block)) => visit_in_range(range, block.iter().rev(), visit),
                Ok(None) => ControlFlow::Continue(()),
                Err(error) => {
                    outcome = Err(error);
                    ControlFlow::Break(())
                }
            }
        };
        let following = match range.upper {
            Bound::Included(last) => Some(Bound::Excluded(last)),
            Bound::Excluded(end) => Some(Bound::Included(end)),
            Bound::Unbounded => None,
        };
        let mut flow = ControlFlow::Continue(());
        if let Some(lower) = following {
            let following = KeyRange { lower, upper: end };
            stored.scan(space, following, Direction::Forward, &mut |key, value| {
                flow = visit_stored(key, value);
                ControlFlow::Break(())
            })?;
        }
        if flow.is_continue() {
            stored.scan(space, range, Direction::Backward, &mut visit_stored)?;
        }
        outcome
    }
}

impl Read for ColumnBlockReader {
    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.stored.reader().prefetcher()
    }

    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        let Some(layer) = block_layer(&self.block_layers, space, key) else {
            return self.stored.reader().get_with(space, key, visit);
        };

        // Read the deferred change first: a concurrent merge moves it into a block.
        if self.deferred_layers.contains(&layer)
            && let Some(change) = deferred::get(self.stored.reader(), space, key)?
        {
            change.value.iter().for_each(|value| visit(value));
            return Ok(change.value.is_some());
        }

        match self.find(layer, key, visit)? {
            Some(Found::Single) => Ok(true),
            Some(Found::InBlock(block)) => Ok(block.find(key).map(visit).is_some()),
            None => Ok(false),
        }
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        if keys.iter().all(|key| block_layer(&self.block_layers, space, key).is_none()) {
            return self.stored.reader().get_many(space, keys, visit);
        }
        if keys.iter().any(|key| block_layer(&self.deferred_layers, space, key).is_some()) {
            return get_each(self, space, keys, visit);
        }
        prefetch(self, || keys.iter().for_each(|key| drop(self.get_with(space, key, &mut |_| ()))));
        // Keys requested together are often in the same block.
        let mut last: Option<Arc<ColumnBlock>> = None;
        for (position, key) in keys.iter().enumerate() {
            if let Some(value) = last.as_ref().and_then(|block| block.find(key)) {
                visit(position, Some(value));
                continue;
            }

            let visit_single = &mut |value: &[u8]| visit(position, Some(value));
            let found = match block_layer(&self.block_layers, space, key) {
                Some(layer) => self.find(layer, key, visit_single)?,
                None => self
                    .stored
                    .reader()
                    .get_with(space, key, visit_single)?
                    .then_some(Found::Single),
            };
            match found {
                Some(Found::Single) => {}
                Some(Found::InBlock(block)) => {
                    visit(position, block.find(key));
                    last = Some(block);
                }
                None => visit(position, None),
            }
        }
        Ok(())
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        if range.is_empty() {
            return Ok(());
        }
        let layer = match range.lower {
            Bound::Included(key) | Bound::Excluded(key) => {
                let Some(layer) = block_layer(&self.block_layers, space, key) else {
                    return self.stored.reader().scan(space, range, direction, visit);
                };
                Some(layer)
            }
            Bound::Unbounded if self.block_layers.iter().any(|layer| layer.space() == space) => {
                None
            }
            Bound::Unbounded => return self.stored.reader().scan(space, range, direction, visit),
        };

        let has_deferred = match layer {
            Some(layer) => self.deferred_layers.contains(&layer),
            None => !self.deferred_layers.is_empty(),
        };
        if has_deferred {
            return deferred::scan_merged(&self.blocks_only(), space, range, direction, visit);
        }

        let all = layer.map(KeyLayer::range);
        let end = all.as_ref().map_or(Bound::Unbounded, |all| all.bounds().1);
        match direction {
            Direction::Forward => self.forward((space, range, end), visit),
            Direction::Backward => self.backward((space, range, end), visit),
        }
    }
}

fn visit_in_range<'p>(
    range: KeyRange<'_>,
    mut entries: impl Iterator<Item = KeyValue<'p>>,
    visit: &mut EntryVisitor<'_>,
) -> ControlFlow<()> {
    entries.try_for_each(|(key, value)| match range_contains(range, key) {
        true => visit(key, value),
        false => ControlFlow::Continue(()),
    })
}

fn range_contains(range: KeyRange<'_>, key: &[u8]) -> bool {
    RangeBounds::<[u8]>::contains(&(range.lower, range.upper), key)
}
