//! Merges segments, purges deleted documents, and builds vector graphs.
//!
//! The number of segments is logarithmic in the size of the index until segments reach the size
//! limit for a merge. Beyond that it grows linearly.
//!
//! The writer merges small segments itself. A separate job merges large ones from the published
//! state, and the writer adopts the result at the end of a pass. Neither waits for the other.
//! That job can be delayed for long by graph builds, also of other databases. The writer then merges
//! the backlog without graphs, so that segments and deleted documents do not accumulate.

use super::OpenIndex;
use super::files::{self, SMALL_BYTES, SegmentDirectory};
use super::writer::Writer;
use quire_allocator::unattributed;
use quire_errors::{Code, CommandError, Result};
use quire_inverted_index::{IndexSegment, LiveSegment, merge};
use quire_query::interruption::checkpoint;
use std::cmp::Reverse;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

const SMALL_SEGMENTS_MAX: usize = 12;

/// Limits the [cost](LiveSegment::merge_cost) of the writer's merges, during which other databases may wait for its worker.
const WRITER_MERGE_COST: usize = 16 * SMALL_BYTES;

/// Limits the cost of one pass's purges to about that of indexing the largest document.
const PURGE_COST: usize = 16 << 20;

/// The writer leaves this many segments that it could merge to the merge job.
const BACKLOG_SEGMENTS_MAX: usize = 32;

const RETRY_DELAY: Duration = Duration::from_secs(10);

/// A segment is merged with all smaller ones unless it is this many times as large as they are.
const SIZE_RATIO: usize = 3;

/// The progress of the merges of large segments.
pub(super) struct MergeState {
    /// Stays set until it is published, so that the next merge does not select the same segments.
    finished: Option<Arc<FinishedMerge>>,
    /// The parts of the running or finished merge, which the writer leaves alone.
    parts: Vec<Weak<IndexSegment>>,
    failed_at: Option<Instant>,
    /// The size limit for the next merge, which is reduced while memory is short.
    bytes_max: usize,
}

impl MergeState {
    pub fn new(bytes_max: usize) -> MergeState {
        MergeState { finished: None, parts: Vec::new(), failed_at: None, bytes_max }
    }
}

struct FinishedMerge {
    parts: Vec<LiveSegment>,
    merged: Arc<IndexSegment>,
    generation: u64,
}

/// Returns whether merging a segment is left to the writer.
fn is_small(part: &&LiveSegment) -> bool {
    part.segment.bytes() < SMALL_BYTES && part.merge_cost() < WRITER_MERGE_COST / 4
}

fn is_in_memory(part: &LiveSegment) -> bool {
    part.segment.path().is_none()
}

/// Returns at least two segments, largest first, or none. Their total size is at most `size_max`.
fn by_size<'a>(
    parts: impl Iterator<Item = &'a LiveSegment>,
    size_of: fn(&LiveSegment) -> usize,
    ratio: usize,
    size_max: usize,
) -> Vec<LiveSegment> {
    let mut parts: Vec<_> = parts.filter(|it| (1..=size_max / 2).contains(&size_of(it))).collect();
    parts.sort_by_key(|it| Reverse(size_of(it)));
    let (mut smaller, mut total) = (parts.iter().map(|it| size_of(it)).sum::<usize>(), 0);
    let candidates = parts.into_iter().skip_while(|it| {
        smaller -= size_of(it);
        size_of(it) > ratio * smaller
    });
    let fitting = candidates.take_while(|it| {
        total += size_of(it);
        total <= size_max
    });
    fitting.cloned().collect()
}

fn select_for_writer<'a>(parts: impl Iterator<Item = &'a LiveSegment>) -> Vec<LiveSegment> {
    by_size(parts, LiveSegment::merge_cost, 1, WRITER_MERGE_COST)
}

impl Writer {
    /// Merges small segments if there are many. The first `kept` segments stay in place.
    pub(super) fn merge_small_segments(&mut self, index: &OpenIndex, kept: usize) -> Result<()> {
        let small = self.segments[kept..].iter().filter(is_small);
        if small.clone().count() <= SMALL_SEGMENTS_MAX {
            return Ok(());
        }

        let parts = select_for_writer(small);
        self.merge_without_graphs(index, &parts, kept)
    }

    /// Merges some segments if the merge job has fallen behind.
    pub(super) fn merge_backlog(&mut self, index: &OpenIndex) -> Result<()> {
        let mut backlog = self.large_segments_not_being_merged(index);
        backlog.retain(|part| part.merge_cost() <= WRITER_MERGE_COST / 2);
        if backlog.len() <= BACKLOG_SEGMENTS_MAX {
            return Ok(());
        }

        // Without disk space, this would move the content of files into memory.
        if !index.files.has_room_for(WRITER_MERGE_COST) {
            backlog.retain(is_in_memory);
        }
        self.merge_without_graphs(index, &select_for_writer(backlog.iter()), 0)
    }

    /// Rewrites the segments that have no file, if many of their documents are deleted. Updates alone
    /// would otherwise exhaust the index's memory while merges wait for space or for a worker.
    pub(super) fn purge_segments_in_memory(&mut self, index: &OpenIndex) -> Result<()> {
        let mut due = self.large_segments_not_being_merged(index);
        due.retain(|part| is_in_memory(part) && has_many_deletions(part));
        due.sort_by_key(|part| Reverse(part.segment.bytes() - part.live_bytes()));

        // The published state keeps the old segments until the pass ends, so the rest wait for the next one.
        let mut budget = index.limits.segment.min(PURGE_COST);
        for part in due {
            if let Some(remaining) = budget.checked_sub(part.merge_cost()) {
                budget = remaining;
                self.merge_without_graphs(index, &[part], 0)?;
            }
        }
        Ok(())
    }

    fn large_segments_not_being_merged(&self, index: &OpenIndex) -> Vec<LiveSegment> {
        let taken: Vec<_> = index.merges.lock().parts.iter().map(Weak::as_ptr).collect();
        let is_free = |part: &&LiveSegment| !taken.contains(&Arc::as_ptr(&part.segment));
        self.segments.iter().filter(|part| !is_small(part)).filter(is_free).cloned().collect()
    }

    fn merge_without_graphs(
        &mut self,
        index: &OpenIndex,
        parts: &[LiveSegment],
        position: usize,
    ) -> Result<()> {
        if !parts.is_empty() {
            let merged = index.files.store(merge(parts, false)?)?;
            self.replace(parts, merged, position);
        }
        Ok(())
    }

    /// Applies a finished merge, or discards it if it is outdated. Returns whether there was one.
    pub(super) fn adopt_merge(&mut self, index: &OpenIndex) -> bool {
        let Some(finished) = index.merges.lock().finished.clone() else { return false };
        if finished.generation == index.generation.load(Ordering::Relaxed) {
            self.replace(&finished.parts, finished.merged.clone(), 0);
        } else {
            files::remove(&finished.merged);
        }
        true
    }

    /// Carries over the deletions that happened during the merge. A part that has been removed or
    /// rewritten since counts as deleted.
    fn replace(&mut self, parts: &[LiveSegment], merged: Arc<IndexSegment>, position: usize) {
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
        self.segments.insert(position, merged);
    }
}

/// Selects the large segments to merge next, or none if the disk has no room for the result.
fn select(
    segments: &[LiveSegment],
    bytes_max: usize,
    files: &SegmentDirectory,
) -> Vec<LiveSegment> {
    let mut large = segments
        .iter()
        .filter(|part| !is_small(part) && (1..=bytes_max).contains(&part.live_bytes()));
    let is_due = |part: &&LiveSegment| {
        has_many_deletions(part) || part.segment.needs_graph() || files.awaits_file(&part.segment)
    };
    let parts = match by_size(large.clone(), LiveSegment::live_bytes, SIZE_RATIO, bytes_max) {
        parts if parts.is_empty() => large.find(is_due).cloned().into_iter().collect(),
        parts => parts,
    };

    if files.has_room_for(parts.iter().map(LiveSegment::live_bytes).sum()) {
        parts
    } else {
        Vec::new()
    }
}

fn has_many_deletions(part: &LiveSegment) -> bool {
    part.live_count() < part.segment.documents() / 4 * 3
        || part.live_bytes() < part.segment.bytes() / 4 * 3
}

impl OpenIndex {
    pub(super) fn has_finished_merge(&self) -> bool {
        self.merges.lock().finished.is_some()
    }

    pub(super) fn allow_next_merge(&self) {
        let mut state = self.merges.lock();
        state.finished = None;
        state.parts.clear();
    }

    /// Returns whether a merge is due, running, or not yet published.
    pub(crate) fn is_merging(&self) -> bool {
        let bytes_max = self.merges.lock().bytes_max;
        self.published().is_some_and(|published| {
            !select(&published.segments, bytes_max, &self.files).is_empty()
        })
    }

    /// Returns the segments that can be merged now, and their generation.
    pub(crate) fn next_merge(&self) -> Option<(Vec<LiveSegment>, u64)> {
        let state = self.merges.lock();
        let published = self.published()?;
        if state.finished.is_some()
            || state.failed_at.is_some_and(|at| at.elapsed() < RETRY_DELAY)
            || published.generation != self.generation.load(Ordering::Relaxed)
        {
            return None;
        }

        let parts = select(&published.segments, state.bytes_max, &self.files);
        (!parts.is_empty()).then_some((parts, published.generation))
    }

    /// Runs the next merge of large segments, if there is one.
    pub(crate) fn merge(&self) -> Result<()> {
        let Some((parts, generation)) = self.next_merge() else { return Ok(()) };
        let taken =
            unattributed(|| parts.iter().map(|part| Arc::downgrade(&part.segment)).collect());
        self.merges.lock().parts = taken;

        // Damage must not be copied into a file with a valid checksum. It fails the index, whose
        // next attempt rebuilds the file.
        for part in &parts {
            checkpoint()?;
            part.segment.verify().inspect_err(|error| self.grant.revoke(error.clone()))?;
        }

        let bytes = merge(&parts, true)?;
        let merged = self.grant.account.enter(|| match self.files.write_segment(&bytes)? {
            Some(segment) => Ok(segment),
            // A copy counts for the index, so that the ledger knows what revoking its grant frees.
            None => IndexSegment::in_memory(bytes.clone()).map(Arc::new),
        })?;

        let mut state = self.merges.lock();
        state.finished = Some(Arc::new(FinishedMerge { parts, merged, generation }));
        state.bytes_max = (state.bytes_max * 2).min(self.limits.segment);
        Ok(())
    }

    /// Delays the next merge, and makes it smaller if this one lacked memory.
    pub(crate) fn note_failed_merge(&self, error: &CommandError) {
        let mut state = self.merges.lock();
        state.parts.clear();
        state.failed_at = Some(Instant::now());
        if error.code() == Code::ExceededMemoryLimit {
            state.bytes_max = (state.bytes_max / 2).max(8 * SMALL_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_inverted_index::{IndexedDocument, SegmentBuilder};

    /// Returns a segment with 1,000 terms, whose shared suffix takes almost no space.
    fn segment_with_suffix(suffix_bytes: usize) -> LiveSegment {
        let terms = (0..1000).map(|n| (format!("{n:03}{}", "a".repeat(suffix_bytes)), n)).collect();
        let mut builder = SegmentBuilder::new().unwrap();
        builder.add(b"key", 0, vec![IndexedDocument { terms, vectors: Vec::new() }]).unwrap();
        builder.add(b"without terms", 0, vec![IndexedDocument::default()]).unwrap();
        LiveSegment::all_of(Arc::new(IndexSegment::in_memory(builder.finish().unwrap()).unwrap()))
    }

    #[test]
    fn writer_merges_fewer_segments_if_their_terms_are_long() {
        let selected = |suffix_bytes| {
            let parts = vec![segment_with_suffix(suffix_bytes); SMALL_SEGMENTS_MAX + 1];
            assert!(parts.iter().all(|part| is_small(&part)));
            select_for_writer(parts.iter()).len()
        };

        assert_eq!(selected(10), SMALL_SEGMENTS_MAX + 1);
        // Each segment has 3 MB of terms.
        assert_eq!(selected(3000), 5);
    }

    #[test]
    fn terms_of_deleted_documents_count_for_the_writer() {
        let mut part = segment_with_suffix(3000);
        part.set_row(0, false);

        assert_eq!(select_for_writer(vec![part; 100].iter()).len(), 22);
    }
}
