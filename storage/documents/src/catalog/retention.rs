//! Estimates the memory that readers retain by keeping old versions of the catalog.

use super::{Catalog, Collection};
use std::sync::Arc;

/// Each version has its own maps, which take about this much for a collection.
const MAP_ENTRY_BYTES: usize = 128;

/// The memory of a collection's entry and its caches, apart from its definitions.
const ENTRY_BYTES: usize = 8 << 10;

/// The memory of a range tombstone in the storage engine, including a compaction's copy.
const TOMBSTONE_BYTES: usize = 512;

/// The sizes of all entries that were added and replaced since the catalog was loaded. They are not part
/// of the replicated state.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DefinitionTotals {
    added: usize,
    replaced: usize,
    /// The number of range tombstones that these changes wrote.
    tombstones: usize,
}

impl DefinitionTotals {
    pub(super) fn record_change(&mut self, before: Option<&Collection>, now: Option<&Collection>) {
        let bytes = |collection: &Collection| ENTRY_BYTES + collection.memory_bytes();
        self.replaced += before.map_or(0, bytes);
        self.added += now.map_or(0, bytes);
    }
}

impl PartialEq for DefinitionTotals {
    fn eq(&self, _: &DefinitionTotals) -> bool {
        true
    }
}

impl Eq for DefinitionTotals {}

impl Catalog {
    /// Estimates the memory of all entries, most of which other versions share.
    pub(crate) fn entry_bytes(&self) -> usize {
        self.totals.added - self.totals.replaced
    }

    /// Estimates the memory that this version needs even if it shares all entries.
    pub(crate) fn map_bytes(&self) -> usize {
        self.by_id.len() * MAP_ENTRY_BYTES
    }

    /// Estimates the memory that `versions` do not share with this catalog, which must be the newest.
    pub fn bytes_retained_by(&self, mut versions: Vec<Arc<Catalog>>) -> usize {
        versions.retain(|version| !std::ptr::eq(version.as_ref(), self));
        versions.sort_by_key(|version| (version.totals.replaced, Arc::as_ptr(version)));
        versions.dedup_by(|a, b| Arc::ptr_eq(a, b));

        let mut bytes = 0;
        let mut successor = self;
        for version in versions.iter().rev() {
            let replaced_since = successor.totals.replaced.saturating_sub(version.totals.replaced);
            bytes += replaced_since.min(version.entry_bytes()) + version.map_bytes();
            successor = version;
        }

        // The oldest version's reader retains all later tombstones, even those of collections that it never saw.
        let tombstones = self.totals.tombstones.saturating_sub(successor.totals.tombstones);
        bytes + tombstones * TOMBSTONE_BYTES
    }

    /// Returns a counter of the range tombstones that have been written up to this version.
    pub fn tombstones_written(&self) -> usize {
        self.totals.tombstones
    }

    /// Counts the range tombstones that are written together with this version.
    pub(crate) fn record_tombstones(&mut self, count: usize) {
        self.totals.tombstones += count;
    }
}
