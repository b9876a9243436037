//! Scans that may start inside a deleted range.
//!
//! RocksDB skips the keys under a range tombstone in one call, which ignores the iterator's bounds and cannot be
//! interrupted. Any reader of the current state can meet such a range, because a drop can happen at any time.
//!
//! These scans therefore ignore range tombstones, and *verify* each key with a point lookup. The result is the
//! same for every range and snapshot, so the choice affects only the cost. `sentinels` keeps the other scans out
//! of deleted ranges.

mod sentinels;
#[cfg(test)]
mod tests;

use super::errors::to_engine_error;
use super::read::{LookupOptions, RocksSnapshot};
use super::{ID_BYTES, Store};
use crate::{Direction, EngineResult, EntryVisitor, KeyRange, Space};
use parking_lot::RwLock;
use rocksdb::ReadOptions;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};
use std::sync::atomic::Ordering;

/// Range tombstones stay in memory until they are compacted away. After this many, bottommost compactions
/// are no longer delayed.
const DELAYED_TOMBSTONES_MAX: u64 = 50_000;

/// An id, and the position of its entry in [`RocksOptions::keys_by_id`](super::RocksOptions::keys_by_id).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QualifiedId {
    group: usize,
    id: u32,
}

impl QualifiedId {
    fn word(self) -> QualifiedId {
        QualifiedId { id: self.id / u64::BITS, ..self }
    }

    fn bit(self) -> u64 {
        1 << (self.id % u64::BITS)
    }
}

/// A bitmap of the ids that were deleted since the store was opened. No reader knows an id that was deleted earlier.
#[derive(Default)]
pub(super) struct DeletedIds {
    words: RwLock<BTreeMap<QualifiedId, u64>>,
}

impl DeletedIds {
    fn insert(&self, id: QualifiedId) {
        *self.words.write().entry(id.word()).or_default() |= id.bit();
    }

    fn contains(&self, id: QualifiedId) -> bool {
        self.words.read().get(&id.word()).is_some_and(|word| word & id.bit() != 0)
    }
}

/// The state that a scan's iterators read.
#[derive(Clone, Copy)]
pub(super) struct ScanSource<'a> {
    pub(super) snapshot: &'a RocksSnapshot<'a>,
    ignores_range_tombstones: bool,
}

impl ScanSource<'_> {
    pub(super) fn options(self) -> ReadOptions {
        let mut reads = match self.ignores_range_tombstones {
            true => ignoring_range_tombstones(),
            false => ReadOptions::default(),
        };
        reads.set_snapshot(self.snapshot);
        reads
    }
}

/// Returns read options that treat range-deleted keys as live. Probes and prefetches always use them, because they
/// return no data.
pub(super) fn ignoring_range_tombstones() -> ReadOptions {
    let mut reads = ReadOptions::default();
    #[expect(
        deprecated,
        reason = "RocksDB has no limit on the keys that it skips under a range tombstone"
    )]
    reads.set_ignore_range_deletions(true);
    reads
}

impl Store {
    fn id_of(&self, space: Space, key: &[u8]) -> Option<QualifiedId> {
        let groups = self.options.keys_by_id.iter().enumerate();
        groups.filter(|(_, keys)| keys.space == space).find_map(|(group, keys)| {
            let id = key.strip_prefix(keys.prefix)?.first_chunk::<ID_BYTES>()?;
            Some(QualifiedId { group, id: u32::from_be_bytes(*id) })
        })
    }

    /// Must be called before the range tombstone is written, so that every scan that sees it is verified.
    pub(super) fn note_range_deletion(&self, space: Space, from: &[u8]) -> EngineResult<()> {
        if let Some(id) = self.id_of(space, from) {
            self.deleted_ids.insert(id);
        }

        if self.range_deletions.fetch_add(1, Ordering::Relaxed) == DELAYED_TOMBSTONES_MAX {
            let no_delay = [("bottommost_file_compaction_delay", "0")];
            for family in self.all_families() {
                self.db.set_options_cf(family, &no_delay).map_err(to_engine_error)?;
            }
        }
        Ok(())
    }

    pub(super) fn may_be_deleted(&self, space: Space, range: KeyRange<'_>) -> bool {
        let id = match range.lower {
            Bound::Included(key) | Bound::Excluded(key) => self.id_of(space, key),
            Bound::Unbounded => None,
        };
        id.is_some_and(|id| self.deleted_ids.contains(id))
            || self.options.range_deleted_spaces.contains(&space)
    }

    pub(super) fn scan(
        &self,
        snapshot: &RocksSnapshot<'_>,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let exact = ScanSource { snapshot, ignores_range_tombstones: false };
        if !self.may_be_deleted(space, range) {
            return self.scan_source(exact, space, range, direction, visit);
        }

        let candidates = ScanSource { snapshot, ignores_range_tombstones: true };
        let lookups = LookupOptions::new(&self.disk, || exact.options());
        let mut outcome = Ok(());
        self.scan_source(
            candidates,
            space,
            range,
            direction,
            &mut |key, value| match self.get_with(&lookups, space, key, &mut |_| {}) {
                Ok(true) => visit(key, value),
                Ok(false) => {
                    (self.options.on_long_read)();
                    ControlFlow::Continue(())
                }
                Err(error) => {
                    outcome = Err(error);
                    ControlFlow::Break(())
                }
            },
        )?;
        outcome
    }
}
