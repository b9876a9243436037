//! The read path for column blocks: presents each block as its individual entries.

use super::encoding::{Pack, RecentPacks, first_key};
use super::{KeyValue, PackedLayers, damaged, is_pack, packed_layer};
use crate::layers::KeyLayer;
use quire_engine::{Direction, Engine, EngineResult, EntryVisitor, KeyRange, Read, Space};
use std::ops::{Bound, ControlFlow, RangeBounds};
use std::sync::Arc;

/// A source of physically stored keys.
pub(crate) enum StoredKeys {
    /// A fixed snapshot.
    Still(Arc<dyn Read>),
    /// The engine's latest state at each call.
    Live(Arc<dyn Engine>),
}

impl StoredKeys {
    fn reader(&self) -> &dyn Read {
        match self {
            StoredKeys::Still(reader) => &**reader,
            StoredKeys::Live(engine) => &**engine,
        }
    }

    /// Returns a snapshot, for operations that read twice and need a consistent state.
    fn still(&self) -> Arc<dyn Read> {
        match self {
            StoredKeys::Still(reader) => Arc::clone(reader),
            StoredKeys::Live(engine) => engine.snapshot(),
        }
    }

    /// Returns the underlying reader, which does not expand blocks.
    pub(crate) fn into_reader(self) -> Arc<dyn Read> {
        match self {
            StoredKeys::Still(reader) => reader,
            StoredKeys::Live(engine) => engine,
        }
    }
}

/// A reader that expands column blocks. A range that starts with an id must stay within that id.
pub(crate) struct PackReader {
    stored: StoredKeys,
    packed: Arc<PackedLayers>,
    recent: Arc<RecentPacks>,
}

/// The result of a point lookup: a single entry, or the block that may contain the key.
enum Found {
    Alone(Vec<u8>),
    Within(Arc<Pack>),
}

impl PackReader {
    pub(crate) fn new(
        stored: StoredKeys,
        packed: Arc<PackedLayers>,
        recent: Arc<RecentPacks>,
    ) -> PackReader {
        PackReader { stored, packed, recent }
    }

    /// Seeks to the first stored key at or after `key`, since a block is stored under its last
    /// entry's key.
    fn find(&self, layer: KeyLayer, key: &[u8]) -> EngineResult<Option<Found>> {
        let all = layer.range();
        let behind = KeyRange { lower: Bound::Included(key), upper: all.bounds().1 };
        let mut found = Ok(None);
        self.stored.reader().scan(
            layer.space(),
            behind,
            Direction::Forward,
            &mut |next, value| {
                if is_pack(value) {
                    let pack = self.unpacked(next, value, Bound::Included(key));
                    found = pack.map(|pack| pack.map(Found::Within));
                } else if next == key {
                    found = Ok(Some(Found::Alone(value.to_vec())));
                }
                ControlFlow::Break(())
            },
        )?;
        found
    }

    /// Decodes a block, unless it lies entirely beyond `upper`.
    fn unpacked(
        &self,
        key: &[u8],
        stored: &[u8],
        upper: Bound<&[u8]>,
    ) -> EngineResult<Option<Arc<Pack>>> {
        let first = first_key(stored).map_err(|why| damaged(key, why))?;
        match holds(KeyRange { lower: Bound::Unbounded, upper }, first) {
            true => self.recent.unpacked(key, stored).map(Some),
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
            if is_pack(value) {
                match self.unpacked(key, value, range.upper) {
                    Ok(Some(pack)) => show(range, pack.iter(), visit)?,
                    Ok(None) => return ControlFlow::Break(()),
                    Err(error) => {
                        outcome = Err(error);
                        return ControlFlow::Break(());
                    }
                }
            } else if holds(range, key) {
                visit(key, value)?;
            }
            let upper = KeyRange { lower: Bound::Unbounded, upper: range.upper };
            if holds(upper, key) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        outcome
    }

    fn backward(
        &self,
        (space, range, end): (Space, KeyRange<'_>, Bound<&[u8]>),
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let (stored, mut outcome) = (self.stored.still(), Ok(()));
        let mut show_stored = |key: &[u8], value: &[u8]| {
            if !is_pack(value) {
                return if holds(range, key) {
                    visit(key, value)
                } else {
                    ControlFlow::Continue(())
                };
            }
            match self.unpacked(key, value, range.upper) {
                Ok(Some(pack)) => show(range, pack.iter().rev(), visit),
                Ok(None) => ControlFlow::Continue(()),
                Err(error) => {
                    outcome = Err(error);
                    ControlFlow::Break(())
                }
            }
        };
        let behind = match range.upper {
            Bound::Included(last) => Some(Bound::Excluded(last)),
            Bound::Excluded(end) => Some(Bound::Included(end)),
            Bound::Unbounded => None,
        };
        let mut flow = ControlFlow::Continue(());
        if let Some(lower) = behind {
            let behind = KeyRange { lower, upper: end };
            stored.scan(space, behind, Direction::Forward, &mut |key, value| {
                flow = show_stored(key, value);
                ControlFlow::Break(())
            })?;
        }
        if flow.is_continue() {
            stored.scan(space, range, Direction::Backward, &mut show_stored)?;
        }
        outcome
    }
}

impl Read for PackReader {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        let Some(layer) = packed_layer(&self.packed, space, key) else {
            return self.stored.reader().get_with(space, key, visit);
        };
        let found = self.find(layer, key)?;
        let value = match &found {
            Some(Found::Alone(value)) => Some(value.as_slice()),
            Some(Found::Within(pack)) => pack.find(key),
            None => None,
        };
        if let Some(value) = value {
            visit(value);
        }
        Ok(value.is_some())
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        if keys.iter().all(|key| packed_layer(&self.packed, space, key).is_none()) {
            return self.stored.reader().get_many(space, keys, visit);
        }
        // Keys requested together are often in the same block.
        let mut last: Option<Arc<Pack>> = None;
        for (position, key) in keys.iter().enumerate() {
            if let Some(value) = last.as_ref().and_then(|pack| pack.find(key)) {
                visit(position, Some(value));
                continue;
            }
            let found = match packed_layer(&self.packed, space, key) {
                Some(layer) => self.find(layer, key)?,
                None => self.stored.reader().get(space, key)?.map(Found::Alone),
            };
            match found {
                Some(Found::Alone(value)) => visit(position, Some(&value)),
                Some(Found::Within(pack)) => {
                    visit(position, pack.find(key));
                    last = Some(pack);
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
                let Some(layer) = packed_layer(&self.packed, space, key) else {
                    return self.stored.reader().scan(space, range, direction, visit);
                };
                Some(layer)
            }
            // A scan of a whole key space that contains blocks.
            Bound::Unbounded if self.packed.iter().any(|layer| layer.space() == space) => None,
            Bound::Unbounded => return self.stored.reader().scan(space, range, direction, visit),
        };
        let all = layer.map(KeyLayer::range);
        let end = all.as_ref().map_or(Bound::Unbounded, |all| all.bounds().1);
        match direction {
            Direction::Forward => self.forward((space, range, end), visit),
            Direction::Backward => self.backward((space, range, end), visit),
        }
    }
}

/// Visits the block entries that lie within `range`.
fn show<'p>(
    range: KeyRange<'_>,
    mut entries: impl Iterator<Item = KeyValue<'p>>,
    visit: &mut EntryVisitor<'_>,
) -> ControlFlow<()> {
    entries.try_for_each(|(key, value)| match holds(range, key) {
        true => visit(key, value),
        false => ControlFlow::Continue(()),
    })
}

fn holds(range: KeyRange<'_>, key: &[u8]) -> bool {
    RangeBounds::<[u8]>::contains(&(range.lower, range.upper), key)
}
