//! Maps keys to scan cache shards (areas) by their collection or index id.

use crate::rocks::ID_BYTES;
use crate::{Batch, BatchOperation, Space};

/// The maximum number of key spaces that can use the scan cache.
pub(super) const MAX_CACHED_SPACES: usize = 8;
/// Number of cache shards per key space; 64, so that a set of shards fits in one word.
pub(super) const AREAS: usize = u64::BITS as usize;

/// A bit set of scan cache shards, with one word per key space.
#[derive(Clone, Copy, Default)]
pub(super) struct AreaSet([u64; MAX_CACHED_SPACES]);

impl AreaSet {
    pub(super) fn of(batch: &Batch) -> AreaSet {
        let mut touched = AreaSet::default();
        for (space, operation) in batch.iter() {
            if let Some(areas) = touched.0.get_mut(usize::from(space.0)) {
                *areas |= areas_of(operation);
            }
        }
        touched
    }

    pub(super) fn insert(&mut self, number: usize) {
        if let Some(areas) = self.0.get_mut(number / AREAS) {
            *areas |= 1 << (number % AREAS);
        }
    }

    /// Returns the cache shards in this set that `operation` modifies.
    pub(super) fn changed_by(
        &self,
        space: Space,
        operation: BatchOperation<'_>,
    ) -> impl Iterator<Item = usize> {
        let space = usize::from(space.0);
        let areas = self.0.get(space).map_or(0, |areas| areas & areas_of(operation));
        numbers(space, areas)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = usize> {
        self.0.iter().enumerate().flat_map(|(space, areas)| numbers(space, *areas))
    }
}

fn numbers(space: usize, mut areas: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let bit = (areas != 0).then(|| areas.trailing_zeros() as usize)?;
        areas &= areas - 1;
        Some(space * AREAS + bit)
    })
}

fn areas_of(operation: BatchOperation<'_>) -> u64 {
    match operation {
        BatchOperation::Put { key, .. } | BatchOperation::Delete { key } => 1 << bit(id_at(key)),
        BatchOperation::DeleteRange { from, to } if from >= to => 0,
        BatchOperation::DeleteRange { from, to } => {
            common_id(from, to).map_or(u64::MAX, |id| 1 << bit(id))
        }
    }
}

fn bit(id: i64) -> usize {
    id.rem_euclid(AREAS as i64) as usize
}

/// Returns the collection or index id that prefixes a key. A shorter key maps to the preceding id,
/// possibly -1.
fn id_at(key: &[u8]) -> i64 {
    let whole = key.len() >= ID_BYTES;
    padded_id(key) - i64::from(!whole)
}

/// Returns the collection or index id shared by all keys in `[from, to)`, if any.
pub(super) fn common_id(from: &[u8], to: &[u8]) -> Option<i64> {
    let is_past_id = to.len() > ID_BYTES;
    let last = padded_id(to) - i64::from(!is_past_id);
    (id_at(from) == last).then_some(last)
}

/// Decodes the id prefix of a key, zero-padding a short key.
fn padded_id(key: &[u8]) -> i64 {
    let byte = |offset: usize| key.get(offset).copied().unwrap_or_default();
    (0..ID_BYTES).fold(0, |id, offset| (id << 8) | i64::from(byte(offset)))
}

/// Returns the cache shard for the keys in `[from, to)`, or `None` if the range spans several
/// collections or indexes.
pub(super) fn area_of(space: Space, from: &[u8], to: &[u8]) -> Option<usize> {
    Some(usize::from(space.0) * AREAS + bit(common_id(from, to)?))
}
