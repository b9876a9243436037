//! Deferred changes: time series writes that are applied, but not yet merged into column blocks.
//!
//! As in InnoDB's change buffer, recording a change needs no read. It is stored in the meta key space
//! under [`Key::DeferredChange`], and overrides the entry with the same key in the blocks. A later
//! write of that key replaces or removes it in the same batch, so it is always the newest version.
//!
//! Like block boundaries, deferred changes differ between members. Raft snapshots and base backups
//! copy them, and the state hash covers only their effect.

use super::BlockLayers;
use crate::engine_keys::{key_range, space};
use crate::layers::{KeyLayer, LayerCursor};
use quire_engine::{
    Batch, Direction, EngineError, EngineResult, EntryVisitor, KeyRange, Read, Space,
};
use quire_keys::{Key, KeySpace, Range};
use std::ops::{Bound, ControlFlow};

const META: Space = space(KeySpace::Meta);

/// The first byte of a stored change. The new value follows `PUT`.
const DELETE: u8 = 0;
const PUT: u8 = 1;

/// Limits on the changes that [`read_run`] returns.
const RUN_CHANGES_MAX: usize = 1024;
const RUN_BYTES_MAX: usize = 256 << 10;

pub(crate) struct DeferredChange {
    pub(crate) key: Vec<u8>,
    /// `None` is a delete.
    pub(crate) value: Option<Vec<u8>>,
}

impl DeferredChange {
    fn decode(key: Vec<u8>, stored: &[u8]) -> EngineResult<DeferredChange> {
        match stored {
            [DELETE] => Ok(DeferredChange { key, value: None }),
            [PUT, value @ ..] => Ok(DeferredChange { key, value: Some(value.to_vec()) }),
            _ => Err(EngineError::Corruption(format!("corrupt deferred change to key {key:02x?}"))),
        }
    }
}

fn stored_key(space: Space, key: &[u8]) -> Vec<u8> {
    Key::DeferredChange { space: space.0, key }.encode()
}

fn stored_range(layer: KeyLayer) -> Range {
    Range::of_prefix(&stored_key(layer.space(), &layer.key(&[])))
}

pub(super) fn record(batch: &mut Batch, space: Space, key: &[u8], value: Option<&[u8]>) {
    let key = stored_key(space, key);
    match value {
        Some(value) => batch.put(META, &key, &[&[PUT], value].concat()),
        None => batch.put(META, &key, &[DELETE]),
    }
}

pub(super) fn remove(batch: &mut Batch, space: Space, key: &[u8]) {
    batch.delete(META, &stored_key(space, key));
}

pub(crate) fn remove_all(batch: &mut Batch, layer: KeyLayer) {
    if let (Bound::Included(from), Bound::Excluded(to)) = stored_range(layer).bounds() {
        batch.delete_range(META, from, to);
    }
}

pub(super) fn get(
    stored: &dyn Read,
    space: Space,
    key: &[u8],
) -> EngineResult<Option<DeferredChange>> {
    let found = stored.get(META, &stored_key(space, key))?;
    found.map(|change| DeferredChange::decode(key.to_vec(), &change)).transpose()
}

/// Returns those of `layers` that have deferred changes.
pub(crate) fn find_layers(stored: &dyn Read, layers: &BlockLayers) -> EngineResult<BlockLayers> {
    let mut found = BlockLayers::new();
    for &layer in layers {
        stored.scan(META, key_range(&stored_range(layer)), Direction::Forward, &mut |_, _| {
            found.insert(layer);
            ControlFlow::Break(())
        })?;
    }
    Ok(found)
}

/// Returns a limited number of a layer's changes, from the key `from` on.
pub(crate) fn read_run(
    stored: &dyn Read,
    layer: KeyLayer,
    from: &[u8],
) -> EngineResult<Vec<DeferredChange>> {
    let all = layer.range();
    let range = KeyRange { lower: Bound::Included(from), upper: all.bounds().1 };
    let mut cursor = cursor(stored, layer.space(), range, Direction::Forward);

    let mut run = Vec::new();
    let mut bytes = 0;
    while run.len() < RUN_CHANGES_MAX && bytes < RUN_BYTES_MAX {
        let Some((key, change)) = cursor.next_if(|_| true)? else { break };
        bytes += key.len() + change.len();
        run.push(DeferredChange::decode(key, &change)?);
    }
    Ok(run)
}

/// Returns a cursor over the encoded changes to the keys in `range`.
fn cursor<'r>(
    stored: &'r dyn Read,
    space: Space,
    range: KeyRange<'_>,
    direction: Direction,
) -> LayerCursor<'r> {
    let prefix = stored_key(space, &[]);
    let all = Range::of_prefix(&prefix);
    let translate = |bound: Bound<&[u8]>, outermost| match bound {
        Bound::Unbounded => outermost,
        bound => bound.map(|key| stored_key(space, key)),
    };

    let bounds = (translate(range.lower, all.lower), translate(range.upper, all.upper));
    LayerCursor::new(stored, META, bounds, direction, prefix.len())
}

/// Scans `blocks`, a snapshot that expands column blocks, overlaid with its deferred changes.
pub(super) fn scan_merged(
    blocks: &dyn Read,
    space: Space,
    range: KeyRange<'_>,
    direction: Direction,
    visit: &mut EntryVisitor<'_>,
) -> EngineResult<()> {
    let mut changes = cursor(blocks, space, range, direction);

    // Visits the changes up to an entry of the blocks, and then that entry unless it is overridden.
    // `None` is the end of the range.
    let mut advance_to = |entry: Option<(&[u8], &[u8])>| -> EngineResult<ControlFlow<()>> {
        let is_due = |changed: &[u8]| match (entry, direction) {
            (Some((key, _)), Direction::Forward) => changed <= key,
            (Some((key, _)), Direction::Backward) => changed >= key,
            (None, _) => true,
        };
        while let Some((key, change)) = changes.next_if(is_due)? {
            let DeferredChange { key, value } = DeferredChange::decode(key, &change)?;
            let flow = value.map_or(ControlFlow::Continue(()), |value| visit(&key, &value));
            if flow.is_break() || entry.is_some_and(|(overridden, _)| overridden == key) {
                return Ok(flow);
            }
        }
        Ok(entry.map_or(ControlFlow::Continue(()), |(key, value)| visit(key, value)))
    };

    let mut outcome = Ok(ControlFlow::Continue(()));
    blocks.scan(space, range, direction, &mut |key, value| {
        outcome = advance_to(Some((key, value)));
        outcome.as_ref().map_or(ControlFlow::Break(()), |flow| *flow)
    })?;
    match outcome? {
        ControlFlow::Continue(()) => advance_to(None).map(drop),
        ControlFlow::Break(()) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KEYS_BY_ID;
    use quire_engine::KeysById;

    #[test]
    fn engine_is_told_the_layout_of_deleted_ranges() {
        for layer in [KeyLayer::Rows(7), KeyLayer::Entries(7)] {
            let start = stored_range(layer).lower;
            let matches = |keys: &KeysById| {
                keys.space == META
                    && start == Bound::Included([keys.prefix, &[0, 0, 0, 7]].concat())
            };
            assert!(KEYS_BY_ID.iter().any(matches), "{start:?}");
        }
    }
}
