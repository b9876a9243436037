//! Merges segments, purges deleted documents, and builds vector graphs.
//!
//! The number of segments is logarithmic in the size of the index until segments reach the size
//! limit for a merge. Beyond that it grows linearly.
//!
//! The writer merges small segments itself. Large ones are merged on another thread, without a lock.

use super::files::{self, SMALL_BYTES};
use super::writer::Writer;
use super::{LocalIndex, without_panic};
use quire_errors::Result;
use quire_inverted_index::{IndexSegment, LiveSegment, merge};
use std::sync::Arc;

const SMALL_SEGMENTS_MAX: usize = 12;

/// A segment is merged with all smaller ones unless it is this many times as large as they are.
const SIZE_RATIO: usize = 3;

fn is_small(part: &&LiveSegment) -> bool {
    part.segment.bytes() < SMALL_BYTES
}

fn live_bytes(part: &LiveSegment) -> usize {
    (part.segment.bytes() * part.live_count() as usize)
        .div_ceil(part.segment.documents().max(1) as usize)
}

/// Returns at least two segments, largest first, or none.
fn by_size<'a>(
    parts: impl Iterator<Item = &'a LiveSegment>,
    ratio: usize,
    bytes_max: usize,
) -> Vec<LiveSegment> {
    let mut parts: Vec<_> =
        parts.filter(|it| (1..=bytes_max / 2).contains(&live_bytes(it))).collect();
    parts.sort_by_key(|it| std::cmp::Reverse(live_bytes(it)));
    let (mut smaller, mut total) = (parts.iter().map(|it| live_bytes(it)).sum::<usize>(), 0);
    let candidates = parts.into_iter().skip_while(|it| {
        smaller -= live_bytes(it);
        live_bytes(it) > ratio * smaller
    });
    let fitting = candidates.take_while(|it| {
        total += live_bytes(it);
        total <= bytes_max
    });
    fitting.cloned().collect()
}

impl Writer {
    pub(super) fn has_many_small_segments(&self) -> bool {
        self.segments.iter().filter(is_small).count() > SMALL_SEGMENTS_MAX
    }

    pub(super) fn merge_small_segments(&mut self, index: &LocalIndex) -> Result<()> {
        let parts = by_size(self.segments.iter().filter(is_small), 1, 16 * SMALL_BYTES);
        if self.has_many_small_segments()
            && !parts.is_empty()
            && let Some(bytes) = merge(&parts, false, &mut || true)?
        {
            self.replace(&parts, index.files.store(bytes)?);
        }
        Ok(())
    }

    /// Carries over the deletions that happened during the merge.
    fn replace(&mut self, parts: &[LiveSegment], merged: Arc<IndexSegment>) {
        let (mut merged, mut first) = (LiveSegment::all_of(merged), 0);
        for part in parts {
            let now =
                self.segments.extract_if(.., |it| Arc::ptr_eq(&it.segment, &part.segment)).next();
            for (new, old) in (first..).zip(part.live_documents()) {
                if !now.as_ref().is_some_and(|it| it.is_live(old))
                    && !part.segment.row_key(old).is_empty()
                {
                    merged.set_row(new, false);
                }
            }
            first += part.live_count();
            files::remove(&part.segment);
        }
        self.segments.insert(0, merged);
    }
}

impl LocalIndex {
    /// Selects the large segments to merge next.
    pub(crate) fn next_merge(&self, segments: &[LiveSegment]) -> Vec<LiveSegment> {
        let large = || segments.iter().filter(|it| !is_small(it) && it.live_count() > 0);
        let is_due = |it: &&LiveSegment| {
            it.segment.needs_graph() || it.live_count() < it.segment.documents() / 4 * 3
        };
        match by_size(large(), SIZE_RATIO, self.segment_bytes_max) {
            parts if parts.is_empty() => large().find(is_due).cloned().into_iter().collect(),
            parts => parts,
        }
    }

    /// Runs one merge of large segments. Returns whether there was one.
    pub(crate) fn merge(&self) -> Result<bool> {
        let (parts, generation) = {
            let writer = self.writer.lock();
            let parts = if writer.is_in_full_pass() {
                Vec::new()
            } else {
                self.next_merge(&writer.segments)
            };
            (parts, Arc::downgrade(&writer.generation))
        };
        let mut is_wanted = || !self.is_closed() && generation.strong_count() > 0;
        if parts.is_empty() || !is_wanted() {
            return Ok(false);
        }
        // Damage must not be copied into a file with a valid checksum.
        if let Some(error) = parts.iter().find_map(|it| it.segment.verify().err()) {
            self.guard(&mut self.writer.lock(), |_| Err(error));
            return Ok(false);
        }
        let Some(bytes) = without_panic(|| merge(&parts, true, &mut is_wanted))? else {
            return Ok(false);
        };
        let (merged, mut writer) = (self.files.store(bytes)?, self.writer.lock());
        if !is_wanted() {
            files::remove(&merged);
            return Ok(false);
        }
        writer.replace(&parts, merged);
        if !writer.is_in_pass() {
            self.publish(&writer.segments, None);
        }
        Ok(true)
    }
}
