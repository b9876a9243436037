//! Adaptive choice of the `$lookup` join strategy.
//!
//! | join keys | strategy |
//! |---|---|
//! | dense, as in collections that grew together | one range scan; a merge join if the rows are sorted by the `_id` they reference |
//! | sparse | an index lookup per key |
//! | so many that a full scan would have been cheaper | a hash join with the whole collection, if it fits in memory |

use super::super::foreign::ForeignSize;
use super::super::memory::STAGE_BYTES_MAX;
use super::places::ENTRY_BYTES;
use quire_errors::Result;

/// Cost of one index lookup, in sequentially scanned documents.
const DOCUMENTS_FOR_KEY: u64 = 16;

/// Maximum exponent of the backoff after consecutive sparse range scans.
const SCATTERED_MAX: u32 = 6;

/// Statistics from earlier batches that guide the choice of join strategy.
#[derive(Default)]
pub(super) struct JoinWays {
    /// Number of keys looked up in an index so far.
    searched: u64,
    /// Number of consecutive range scans that proved sparse.
    scattered: u32,
    /// Number of batches to go before a range scan is tried again.
    pause: u32,
    /// True if the foreign documents are not returned in `_id` order.
    has_no_order: bool,
    /// The size of the last join table whose documents were pruned to the needed fields.
    kept: Option<ForeignSize>,
}

impl JoinWays {
    /// Returns whether to try a range scan for the next batch, and counts down the backoff.
    pub(super) fn tries_range(&mut self) -> bool {
        let tries = self.pause == 0;
        self.pause = self.pause.saturating_sub(1);
        tries
    }

    /// Returns whether a merge join on `_id` is still possible.
    pub(super) fn may_merge(&self) -> bool {
        !self.has_no_order
    }

    /// Rules out merge joins, because the documents are stored in another order or come from a
    /// view.
    pub(super) fn found_no_merge(&mut self) {
        self.has_no_order = true;
    }

    pub(super) fn found_together(&mut self) {
        self.scattered = 0;
    }

    /// Records a sparse range scan and backs off exponentially.
    pub(super) fn found_scattered(&mut self) {
        self.scattered = (self.scattered + 1).min(SCATTERED_MAX);
        self.pause = 1 << self.scattered;
    }

    /// Records the size of a join table with pruned documents.
    pub(super) fn note_kept(&mut self, size: Option<ForeignSize>) {
        self.kept = size.or(self.kept);
    }

    /// Returns whether loading the whole collection is cheaper than looking up `keys` more keys.
    pub(super) fn reads_all(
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
        // Require the table to fit in memory: reading from a spill file is no faster than an index
        // lookup.
        let held = match self.kept {
            Some(kept) => documents.saturating_mul(kept.bytes.div_ceil(kept.documents.max(1))),
            None => bytes.saturating_add(documents.saturating_mul(ENTRY_BYTES as u64)),
        };
        Ok(held <= STAGE_BYTES_MAX as u64 && before.saturating_mul(DOCUMENTS_FOR_KEY) > documents)
    }
}
