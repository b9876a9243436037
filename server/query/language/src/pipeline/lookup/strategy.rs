//! Adaptive choice of the `$lookup` join strategy, per batch of input documents.
//!
//! - If the join keys match most foreign documents in their range: one range scan, or a merge join
//!   if the input is sorted by the referenced `_id`.
//! - If they match few: an index lookup per key.
//! - If a full scan costs less than the lookups: a hash join, if the collection fits in memory.

use super::super::foreign::ForeignSize;
use super::super::memory::STAGE_BYTES_MAX;
use super::key_index::ENTRY_BYTES;
use quire_errors::Result;

/// Cost of one index lookup, in sequentially scanned documents.
const DOCUMENTS_FOR_KEY: u64 = 16;

/// Caps the exponential backoff: after `n` consecutive range scans with too few matches, none is
/// tried for 2^n batches.
const BACKOFF_EXPONENT_MAX: u32 = 6;

/// Statistics from earlier batches that guide the choice of join strategy.
#[derive(Default)]
pub(super) struct JoinStrategyChooser {
    /// Number of keys looked up in an index so far.
    searched: u64,
    /// Number of consecutive range scans abandoned because too few documents matched.
    sparse_scans: u32,
    /// Number of batches to process before trying a range scan again.
    backoff: u32,
    /// True if the foreign documents are not returned in `_id` order.
    has_no_order: bool,
    /// The size of the last join table whose documents were pruned to the needed fields.
    pruned_size: Option<ForeignSize>,
}

impl JoinStrategyChooser {
    /// Returns whether to try a range scan for the next batch. Decrements the backoff counter.
    pub(super) fn tries_range(&mut self) -> bool {
        let tries = self.backoff == 0;
        self.backoff = self.backoff.saturating_sub(1);
        tries
    }

    pub(super) fn may_merge(&self) -> bool {
        !self.has_no_order
    }

    /// Rules out merge joins, because the foreign documents are not read in `_id` order or come
    /// from a view.
    pub(super) fn disable_merge(&mut self) {
        self.has_no_order = true;
    }

    pub(super) fn record_dense_range(&mut self) {
        self.sparse_scans = 0;
    }

    /// Records a range scan that matched too few documents, and backs off exponentially before
    /// trying another.
    pub(super) fn record_sparse_range(&mut self) {
        self.sparse_scans = (self.sparse_scans + 1).min(BACKOFF_EXPONENT_MAX);
        self.backoff = 1 << self.sparse_scans;
    }

    pub(super) fn record_pruned_size(&mut self, size: Option<ForeignSize>) {
        self.pruned_size = size.or(self.pruned_size);
    }

    /// Returns whether loading the whole collection is cheaper than further index lookups.
    pub(super) fn prefers_full_scan(
        &mut self,
        keys: usize,
        size: impl FnOnce() -> Result<Option<ForeignSize>>,
    ) -> Result<bool> {
        let before = self.searched;
        self.searched = before.saturating_add(keys as u64);
        if before == 0 {
            return Ok(false);
        }
        let Some(ForeignSize { documents, bytes }) = size()? else { return Ok(false) };
        // The join table must fit in memory: reading a spill file is no faster than an index
        // lookup.
        let held = match self.pruned_size {
            Some(pruned_size) => {
                documents.saturating_mul(pruned_size.bytes.div_ceil(pruned_size.documents.max(1)))
            }
            None => bytes.saturating_add(documents.saturating_mul(ENTRY_BYTES as u64)),
        };
        Ok(held <= STAGE_BYTES_MAX as u64 && before.saturating_mul(DOCUMENTS_FOR_KEY) > documents)
    }
}
