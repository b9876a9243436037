//! Redirects each write to the newest copy-on-write layer of its collection or index, so that data
//! shared with named snapshots stays unchanged.

use super::{KeyLayer, LayerMap, TOMBSTONE};
use crate::engine_keys::key_range;
use quire_engine::{Batch, BatchOperation, Direction, EngineError, Read, cache_only};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// A dropped copy-on-write layer with at most this many keys is deleted key by key, to avoid a
/// RocksDB range tombstone.
const DELETED_SINGLY_MAX: usize = 16;

/// Redirects a batch's keys to copy-on-write layers, and deletes the layers that the batch leaves
/// unreferenced. `is_isolated` means that the batch writes no documents or index entries.
pub(crate) fn route_to_layers(
    batch: Batch,
    (before, after): (Option<&Arc<LayerMap>>, Option<&Arc<LayerMap>>),
    (stored, is_isolated): (&dyn Read, bool),
) -> Result<Batch, EngineError> {
    // Most batches do not change the catalog, so comparing pointers is enough.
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
            // A range delete drops a whole collection or index. Data in copy-on-write layers may be
            // shared, so skip it here. The loop below deletes the layers that nothing references
            // any more.
            BatchOperation::DeleteRange { from, to } => {
                // Do not delete the data of a dropped collection or index if the same log entry
                // also saved that data in a named snapshot.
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

/// Returns true if no key in the batch belongs to a collection or index that has copy-on-write
/// layers.
fn needs_no_mapping(batch: &Batch, map: &LayerMap) -> bool {
    batch.iter().all(|(space, operation)| match operation {
        BatchOperation::Put { key, .. }
        | BatchOperation::Delete { key }
        | BatchOperation::DeleteRange { from: key, .. } => map.find(space, key).is_none(),
    })
}

/// Deletes all keys of a copy-on-write layer. Small layers, which are common in tests, are deleted
/// key by key because range tombstones slow down reads.
fn drop_layer(
    layer: KeyLayer,
    stored: &dyn Read,
    is_isolated: bool,
    routed: &mut Batch,
) -> Result<(), EngineError> {
    let (space, range) = (layer.space(), layer.range());
    let keys = if is_isolated { keys_if_few(layer, stored)? } else { None };
    if let Some(keys) = keys {
        keys.iter().for_each(|key| routed.delete(space, key));
    } else if let (Bound::Included(from), Bound::Excluded(to)) = (&range.lower, &range.upper) {
        routed.delete_range(space, from, to);
    }
    Ok(())
}

/// Returns the stored keys of a layer, if they are few and cached.
fn keys_if_few(layer: KeyLayer, stored: &dyn Read) -> Result<Option<Vec<Vec<u8>>>, EngineError> {
    let mut keys = Vec::new();
    let (scanned, _) = cache_only(|| {
        stored.scan(layer.space(), key_range(&layer.range()), Direction::Forward, &mut |key, _| {
            keys.push(key.to_vec());
            match keys.len() > DELETED_SINGLY_MAX {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        })
    });

    match scanned {
        Ok(()) => Ok((keys.len() <= DELETED_SINGLY_MAX).then_some(keys)),
        Err(EngineError::NotCached) => Ok(None),
        Err(error) => Err(error),
    }
}
