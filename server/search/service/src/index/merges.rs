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
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

const SMALL_SEGMENTS_MAX: usize = 12;

/// The largest segment that the writer produces by merging several. It bounds the delay of an update.
const WRITER_MERGE_BYTES: usize = 16 * SMALL_BYTES;

/// The writer leaves this many segments that it could merge to the merge job.
const BACKLOG_SEGMENTS_MAX: usize = 32;

const RETRY_DELAY: Duration = Duration::from_secs(10);

/// A segment is merged with all smaller ones unless it is this many times as large as they are.
const SIZE_RATIO: usize = 3;

/// The progress of the merges of large segments.
pub(super) struct MergeState {
    /// Stays set until it is published, so that the next merge does not select the same segments.
    finished: Option<Arc<FinishedMerge>>,
    /// The parts of the running or finished merge, which the writer's merges of the backlog leave alone.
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
    /// Merges small segments if there are many. The first `kept` segments stay in place.
    pub(super) fn merge_small_segments(&mut self, index: &OpenIndex, kept: usize) -> Result<()> {
        let small = self.segments[kept..].iter().filter(is_small);
        if small.clone().count() <= SMALL_SEGMENTS_MAX {
            return Ok(());
        }

        let parts = by_size(small, 1, WRITER_MERGE_BYTES);
        self.merge_without_graphs(index, &parts, kept)
    }

    /// Merges some segments if the merge job has fallen behind.
    pub(super) fn merge_backlog(&mut self, index: &OpenIndex) -> Result<()> {
        let taken = index.merges.lock().parts.clone();
        let is_taken = |part: &LiveSegment| {
            taken.iter().any(|segment| segment.as_ptr() == Arc::as_ptr(&part.segment))
        };
        let backlog = self.segments.iter().filter(|part| {
            !is_small(part) && live_bytes(part) <= WRITER_MERGE_BYTES / 2 && !is_taken(part)
        });
        if backlog.clone().count() <= BACKLOG_SEGMENTS_MAX {
            return Ok(());
        }

        // Without disk space, this would move the content of files into memory.
        let has_room = index.files.has_room_for(WRITER_MERGE_BYTES);
        let candidates = backlog.filter(|part| has_room || part.segment.path().is_none());
        let parts = by_size(candidates, 1, WRITER_MERGE_BYTES);
        self.merge_without_graphs(index, &parts, 0)
    }

    /// Rewrites the segments that found no disk space, if many of their documents are deleted. Updates alone
    /// would otherwise exhaust the index's memory while merges wait for space or for a worker.
    pub(super) fn purge_segments_in_memory(&mut self, index: &OpenIndex) -> Result<()> {
        let is_due = |part: &&LiveSegment| {
            index.files.awaits_file(&part.segment)
                && has_many_deletions(part)
                && live_bytes(part) <= index.limits.segment
        };
        while let Some(part) = self.segments.iter().find(is_due).cloned() {
            self.merge_without_graphs(index, &[part], 0)?;
        }
        Ok(())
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
        .filter(|part| !is_small(part) && (1..=bytes_max).contains(&live_bytes(part)));
    let is_due = |part: &&LiveSegment| {
        has_many_deletions(part) || part.segment.needs_graph() || files.awaits_file(&part.segment)
    };
    let parts = match by_size(large.clone(), SIZE_RATIO, bytes_max) {
        parts if parts.is_empty() => large.find(is_due).cloned().into_iter().collect(),
        parts => parts,
    };

    if files.has_room_for(parts.iter().map(live_bytes).sum()) { parts } else { Vec::new() }
}

fn has_many_deletions(part: &LiveSegment) -> bool {
    part.live_count() < part.segment.documents() / 4 * 3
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
