//! Routes each write to the top layer of its collection or index.

use super::{KeyLayer, LayerMap, TOMBSTONE};
use crate::engine_keys::key_range;
use quire_engine::{Batch, BatchOperation, Direction, EngineError, Read};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Layers with at most this many keys are deleted key by key, to avoid a range tombstone.
const DELETED_SINGLY_MAX: usize = 16;

/// Maps a batch's keys to their layers using the map `before`, and deletes the layers that `after`
/// no longer references. `is_isolated` means that the batch writes no rows or index entries.
pub(crate) fn route_to_layers(
    batch: Batch,
    (before, after): (Option<&Arc<LayerMap>>, Option<&Arc<LayerMap>>),
    (stored, is_isolated): (&dyn Read, bool),
) -> Result<Batch, EngineError> {
    // Most batches do not change the catalog, so both maps are the same object.
    let changed = before.filter(|before| after.is_none_or(|after| !Arc::ptr_eq(before, after)));
    if changed.is_none() && before.is_some_and(|before| needs_no_mapping(&batch, before)) {
        return Ok(batch);
    }
    let mut routed = Batch::with_capacity(batch.bytes());
    for (space, operation) in batch.iter() {
        let find = |key| {
            let (layers, rest) = before?.find(space, key)?;
            let (newest, below) = layers.split_first()?;
            Some((newest.key(rest), below))
        };
        match operation {
            BatchOperation::Put { key, value } => match find(key) {
                Some((key, _)) => routed.put(space, &key, value),
                None => routed.put(space, key, value),
            },
            BatchOperation::Delete { key } => match find(key) {
                Some((key, [_, ..])) => routed.put(space, &key, TOMBSTONE),
                Some((key, [])) => routed.delete(space, &key),
                None => routed.delete(space, key),
            },
            // A range delete drops a whole collection or index. Layered data is instead deleted
            // below, once unreferenced.
            BatchOperation::DeleteRange { from, to } => {
                // The same entry may have captured the dropped range in a snapshot.
                let is_in_snapshot = KeyLayer::of(space, from)
                    .zip(after)
                    .is_some_and(|((own, _), after)| after.used.contains(&own));
                if find(from).is_none() && !is_in_snapshot {
                    routed.delete_range(space, from, to);
                }
            }
        }
    }
    let is_unreferenced =
        |layer: &&KeyLayer| after.is_none_or(|after| !after.used.contains(*layer));
    for layer in changed.into_iter().flat_map(|before| &before.used).filter(is_unreferenced) {
        drop_layer(*layer, stored, is_isolated, &mut routed)?;
    }
    Ok(routed)
}

/// Returns whether no key in the batch needs mapping to a layer.
fn needs_no_mapping(batch: &Batch, map: &LayerMap) -> bool {
    batch.iter().all(|(space, operation)| match operation {
        BatchOperation::Put { key, .. }
        | BatchOperation::Delete { key }
        | BatchOperation::DeleteRange { from: key, .. } => map.find(space, key).is_none(),
    })
}

/// Deletes a layer. Small layers, which are common in tests, are deleted key by key because range
/// tombstones slow down reads.
fn drop_layer(
    layer: KeyLayer,
    stored: &dyn Read,
    is_isolated: bool,
    routed: &mut Batch,
) -> Result<(), EngineError> {
    let (space, range) = (layer.space(), layer.range());
    let mut keys = Vec::new();
    if is_isolated {
        stored.scan(space, key_range(&range), Direction::Forward, &mut |key, _| {
            keys.push(key.to_vec());
            match keys.len() > DELETED_SINGLY_MAX {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })?;
    }
    if is_isolated && keys.len() <= DELETED_SINGLY_MAX {
        keys.iter().for_each(|key| routed.delete(space, key));
    } else if let (Bound::Included(from), Bound::Excluded(to)) = (&range.lower, &range.upper) {
        routed.delete_range(space, from, to);
    }
    Ok(())
}
