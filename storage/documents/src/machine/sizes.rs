//! Estimates of the storage size of collections and indexes.
//!
//! The engine's size estimate for memtables is rough, so results are capped at the uncompressed
//! size computed from row counts.

use super::Documents;
use crate::engine_keys::key_range;
use crate::layers::KeyLayer;
use crate::read::prefixed_range;
use crate::{Collection, CollectionCounts, Index, IndexStorage, ReadView};
use quire_engine::{Direction, LARGE_VALUE_BYTES};
use quire_keys::Range;
use std::ops::ControlFlow;

/// The number of rows sampled to estimate the average key length. It is small because documents can
/// be large.
const ROWS_SAMPLED: u64 = 8;
const ENTRIES_SAMPLED: u64 = 64;

const RANGES_SIZED: usize = 16;

/// The size of the last-write timestamp that is stored before each document.
const REVISION_BYTES: u64 = 8;

/// The estimated storage size of a collection, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredBytes {
    pub rows: u64,
    /// The size of each index, in catalog order. If rows are keyed by `_id`, their keys count as
    /// the `_id` index.
    pub indexes: Vec<u64>,
    /// Bytes occupied by old document versions that compaction has not reclaimed yet.
    pub free_rows: u64,
    /// Space of old index entries that compaction has not reclaimed yet.
    pub free_entries: u64,
}

impl Documents {
    /// Estimates the size of a collection of `view`.
    pub fn stored_bytes(
        &self,
        view: &ReadView,
        collection: &Collection,
        counts: CollectionCounts,
    ) -> StoredBytes {
        if collection.is_view() {
            return StoredBytes::default();
        }
        let _bound = collection.value_bound().enter();
        let own = KeyLayer::Rows(collection.id.0);
        let key_bytes = key_length(view, own, ROWS_SAMPLED);
        let keys = counts.documents.saturating_mul(key_bytes);
        let row_bytes =
            counts.documents.saturating_mul(REVISION_BYTES).saturating_add(counts.bytes);
        let plain = row_bytes.saturating_add(keys);
        let occupied = self.estimate(own).max(self.blob_share(counts));
        let stored = occupied.min(plain);
        let keys = share(stored, keys, plain);
        let mut rows = stored;
        let mut indexes = Vec::with_capacity(collection.indexes.len());
        let mut free_entries = 0_u64;
        let mut entries = |index: &Index| {
            let (stored, free) = self.stored_entries(view, index, counts.documents);
            free_entries = free_entries.saturating_add(free);
            stored
        };
        for index in &collection.indexes {
            indexes.push(match index.storage {
                IndexStorage::Rows => {
                    rows = rows.saturating_sub(keys);
                    keys
                }
                IndexStorage::Entries => entries(index),
                IndexStorage::NotStored => 0,
            });
        }
        StoredBytes { rows, indexes, free_rows: occupied.saturating_sub(stored), free_entries }
    }

    /// Estimates a collection's part of the blob files, which the engine cannot attribute to key
    /// ranges. Returns zero unless large documents may make up much of the collection.
    fn blob_share(&self, counts: CollectionCounts) -> u64 {
        match counts.bytes.checked_div(counts.documents) {
            Some(average) if average >= LARGE_VALUE_BYTES / 2 => {
                counts.bytes.min(self.engine.stats().blob_bytes)
            }
            _ => 0,
        }
    }

    /// Estimates a collection's total disk use, including deleted data that awaits compaction.
    pub fn occupied_bytes(&self, collection: &Collection) -> u64 {
        let entries = |index: &Index| self.estimate(KeyLayer::Entries(index.id.0));
        let indexes = collection.indexes.iter().map(|index| entries(index));
        let rows = self.estimate(KeyLayer::Rows(collection.id.0));
        indexes.fold(rows, u64::saturating_add)
    }

    /// Estimates the fraction of an index that lies in the given key ranges. Measures only the
    /// first few ranges and extrapolates to the rest.
    pub fn fraction_in(&self, index: &Index, ranges: &[Range]) -> f64 {
        let own = match index.storage {
            IndexStorage::Rows => KeyLayer::Rows(index.collection.0),
            IndexStorage::Entries | IndexStorage::NotStored => KeyLayer::Entries(index.id.0),
        };
        let whole = self.estimate(own);
        let bytes = ranges.iter().take(RANGES_SIZED).map(|range| self.estimate_range(own, range));
        let bytes = bytes.fold(0, u64::saturating_add);
        if bytes == 0 || whole == 0 {
            return 0.0;
        }
        let unsized_too = (ranges.len() as f64 / RANGES_SIZED as f64).max(1.0);
        (bytes as f64 / whole as f64 * unsized_too).min(1.0)
    }

    /// Estimates an index's live and reclaimable bytes.
    fn stored_entries(&self, view: &ReadView, index: &Index, documents: u64) -> (u64, u64) {
        let own = KeyLayer::Entries(index.id.0);
        let estimate = self.estimate(own);
        // A multikey index has an unknown number of entries, so the document count gives no upper
        // bound on its size.
        if index.is_multikey() {
            return (estimate, 0);
        }
        let key_bytes = key_length(view, own, ENTRIES_SAMPLED);
        let stored = estimate.min(documents.saturating_mul(key_bytes));
        (stored, estimate.saturating_sub(stored))
    }

    fn estimate(&self, own: KeyLayer) -> u64 {
        self.estimate_range(own, &Range::ALL)
    }

    /// Returns the engine's size estimate for a key range. Data shared copy-on-write counts fully
    /// for each collection that uses it.
    fn estimate_range(&self, own: KeyLayer, range: &Range) -> u64 {
        let layers = self.layer_stack(own).into_iter();
        let bytes = |layer: KeyLayer| {
            let full = prefixed_range(layer.range(), layer.id(), range);
            self.engine.approximate_bytes(layer.space(), key_range(&full))
        };
        layers.map(bytes).fold(0, u64::saturating_add)
    }
}

/// Returns the average length of sampled keys. For an index, adds the length of the value.
fn key_length(view: &ReadView, own: KeyLayer, sampled: u64) -> u64 {
    let (mut count, mut bytes) = (0_u64, 0_u64);
    let mut look = |key: &[u8], value: &[u8]| {
        count += 1;
        let extra = if matches!(own, KeyLayer::Entries(_)) { value.len() } else { 0 };
        bytes = bytes.saturating_add(key.len() as u64 + extra as u64);
        let is_large = (key.len() + value.len()) as u64 >= LARGE_VALUE_BYTES;
        if count < sampled && !is_large {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    };
    // Ignore read errors: this is only an estimate.
    let range = own.range();
    let all = key_range(&range);
    let _ = view.reader().scan(own.space(), all, Direction::Forward, &mut look);
    bytes.checked_div(count).unwrap_or(0)
}

fn share(stored: u64, part: u64, plain: u64) -> u64 {
    let share = u128::from(stored).saturating_mul(u128::from(part)).checked_div(u128::from(plain));
    u64::try_from(share.unwrap_or(0)).unwrap_or(u64::MAX)
}
