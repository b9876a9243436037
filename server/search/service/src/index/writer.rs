//! Brings an index's segments up to date with a snapshot of the rows.
//!
//! A pass visits either the journal's rows or all rows. The full pass builds a new index, and recovers
//! after a restart or an overflow of the journal: it starts with every document deleted, and revives
//! those whose fingerprint still matches their row.

use super::open_index::Published;
use super::synonyms::CompiledSynonyms;
use super::{OpenIndex, files, storage_error};
use crate::extraction::extract;
use quire_allocator::unattributed;
use quire_bson::RawDoc;
use quire_documents::{Direction, Range, ReadView};
use quire_errors::Result;
use quire_inverted_index::{LiveSegment, SegmentBuilder};
use quire_query::interruption::checkpoint;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use twox_hash::XxHash3_64;

/// A step ends with a new segment after this time, so that other indexes are not held up.
const STEP_TIME: Duration = Duration::from_millis(200);

/// A step also ends after this much of long terms, because writing them cannot be interrupted.
const STEP_LONG_TERM_BYTES: usize = 512 << 10;

#[derive(Default)]
pub(super) struct Writer {
    pub(super) segments: Vec<LiveSegment>,
    pass: Option<Pass>,
}

struct Pass {
    started: Instant,
    synonyms: Arc<CompiledSynonyms>,
    sequence: u64,
    view: ReadView,
    /// The number of segments that existed before the pass.
    old_segments: usize,
    remaining: Remaining,
}

enum Remaining {
    /// In descending order.
    Keys(Vec<Vec<u8>>),
    Scan(Range),
}

impl Writer {
    pub(super) fn is_in_pass(&self) -> bool {
        self.pass.is_some()
    }

    /// Continues or starts a pass. After an error, the index must be discarded.
    pub(super) fn step(&mut self, index: &OpenIndex) -> Result<()> {
        let mut pass = match self.pass.take() {
            Some(pass) => pass,
            None => self.begin_pass(index)?,
        };

        let bytes_max = index.grant.account.bytes() + index.limits.step;
        let mut step =
            Step { index, builder: None, started: Instant::now(), bytes_max, long_term_bytes: 0 };
        let old_segments = &mut self.segments[..pass.old_segments];
        let is_complete = match &mut pass.remaining {
            Remaining::Keys(keys) => step.update(&pass.view, keys, old_segments)?,
            Remaining::Scan(range) => step.scan(&pass.view, range, old_segments)?,
        };
        if let Some(builder) = step.builder {
            self.segments.push(LiveSegment::all_of(index.files.store(builder.finish()?)?));
        }

        if is_complete {
            return self.end_pass(index, pass);
        }
        self.merge_small_segments(index, pass.old_segments)?;
        self.pass = Some(pass);
        Ok(())
    }

    fn end_pass(&mut self, index: &OpenIndex, pass: Pass) -> Result<()> {
        let has_adopted_merge = self.adopt_merge(index);
        self.segments
            .extract_if(.., |part| part.live_count() == 0)
            .for_each(|part| files::remove(&part.segment));
        self.purge_segments_in_memory(index)?;
        self.merge_backlog(index)?;
        self.merge_small_segments(index, 0)?;

        index.publish(Published {
            segments: self.segments.as_slice().into(),
            synonyms: pass.synonyms,
            sequence: pass.sequence,
            generation: index.generation.load(Ordering::Relaxed),
            as_of: pass.started,
        });
        if has_adopted_merge {
            index.allow_next_merge();
        }
        Ok(())
    }

    fn begin_pass(&mut self, index: &OpenIndex) -> Result<Pass> {
        let previous = index.published();
        if previous.is_none() {
            let (segments, damaged) = index.files.load()?;
            self.segments = segments.into_iter().map(LiveSegment::none_of).collect();
            index.damaged_files.store(damaged, Ordering::Relaxed);
        }

        let started = Instant::now();
        let synonyms = match previous {
            Some(previous) if previous.synonyms.is_current(index) => previous.synonyms.clone(),
            _ => Arc::new(CompiledSynonyms::compile(index)?),
        };

        let journal = index.journal.drain();
        let remaining = match journal.keys {
            Some(mut keys) => {
                keys.sort_unstable_by(|a, b| b.cmp(a));
                keys.dedup();
                Remaining::Keys(keys)
            }
            None => {
                self.segments
                    .iter_mut()
                    .for_each(|it| *it = LiveSegment::none_of(it.segment.clone()));
                index.generation.fetch_add(1, Ordering::Relaxed);
                index.truncated_documents.store(0, Ordering::Relaxed);
                Remaining::Scan(Range::ALL)
            }
        };
        Ok(Pass {
            started,
            synonyms,
            sequence: journal.sequence,
            view: index.documents.view(),
            old_segments: self.segments.len(),
            remaining,
        })
    }
}

/// Marks the stored fingerprint of a partly indexed row, so that such rows can be counted without indexing them again.
const TRUNCATED_FLAG: u64 = 1;

fn is_truncated(stored_fingerprint: u64) -> bool {
    stored_fingerprint & TRUNCATED_FLAG != 0
}

fn is_unchanged(stored_fingerprint: u64, fingerprint: u64) -> bool {
    stored_fingerprint & !TRUNCATED_FLAG == fingerprint
}

struct Step<'a> {
    index: &'a OpenIndex,
    builder: Option<SegmentBuilder>,
    started: Instant,
    /// The step ends when the index uses this much memory.
    bytes_max: usize,
    long_term_bytes: usize,
}

impl Step<'_> {
    fn is_over(&self) -> bool {
        self.started.elapsed() >= STEP_TIME
            || self.index.grant.account.bytes() >= self.bytes_max
            || self.long_term_bytes >= STEP_LONG_TERM_BYTES
    }

    /// Hashes the indexed fields, so that an update of other fields costs no indexing.
    fn fingerprint(&self, doc: RawDoc<'_>) -> u64 {
        let indexed = doc.iter().filter(|it| self.index.definition.reads_field(it.key()));
        let hash = indexed.fold(0, |hash, field| {
            let named =
                XxHash3_64::oneshot_with_seed(hash ^ u64::from(field.tag()), field.key_bytes());
            XxHash3_64::oneshot_with_seed(named, field.value_bytes())
        });
        // Leave room for `TRUNCATED_FLAG`.
        hash << 1
    }

    fn add(&mut self, key: &[u8], fingerprint: u64, doc: RawDoc<'_>) -> Result<()> {
        let builder = match &mut self.builder {
            Some(builder) => builder,
            // An empty builder reserves about 9 MB, which would make a small index look like a large one.
            // Each worker has at most one builder, so their total is bounded.
            empty => empty.insert(unattributed(SegmentBuilder::new)?),
        };

        let extracted = extract(&self.index.definition, doc)?;
        self.long_term_bytes += extracted.long_term_bytes();
        if extracted.is_truncated {
            self.index.truncated_documents.fetch_add(1, Ordering::Relaxed);
        }
        let flags = if extracted.is_truncated { TRUNCATED_FLAG } else { 0 };
        builder.add(key, fingerprint | flags, extracted.entries)
    }

    /// Brings one row up to date in the index. `doc` is `None` if the row was deleted.
    fn update_row(
        &mut self,
        key: &[u8],
        doc: Option<RawDoc<'_>>,
        segments: &mut [LiveSegment],
    ) -> Result<()> {
        let fingerprint = doc.map(|doc| self.fingerprint(doc));

        // Delete the row's live version, unless its indexed content is unchanged.
        for part in segments {
            if let Some((old_doc, old_fingerprint)) = part.segment.find_row(key)
                && part.is_live(old_doc)
            {
                if fingerprint.is_some_and(|new| is_unchanged(old_fingerprint, new)) {
                    return Ok(());
                }
                if is_truncated(old_fingerprint) {
                    self.index.truncated_documents.fetch_sub(1, Ordering::Relaxed);
                }
                part.set_row(old_doc, false);
                break;
            }
        }

        if let (Some(doc), Some(fingerprint)) = (doc, fingerprint) {
            self.add(key, fingerprint, doc)?;
        }
        Ok(())
    }

    /// Reindexes changed rows and removes them from `keys`. Returns whether all were processed.
    fn update(
        &mut self,
        view: &ReadView,
        keys: &mut Vec<Vec<u8>>,
        segments: &mut [LiveSegment],
    ) -> Result<bool> {
        let mut doc = quire_bson::DocBuf::new();
        while let Some(key) = keys.last().filter(|_| !self.is_over()) {
            checkpoint()?;
            let exists = view
                .get_row(self.index.collection, key, &mut |row| doc.copy_from(row.doc))
                .map_err(storage_error)?;

            self.update_row(key, exists.then(|| doc.as_raw()), segments)?;
            keys.pop();
        }
        Ok(keys.is_empty())
    }

    /// Indexes the rows in `range`, and advances it. A row that an `old` segment holds unchanged is
    /// revived there instead. Returns whether the scan reached the end of the collection.
    fn scan(
        &mut self,
        view: &ReadView,
        range: &mut Range,
        old: &mut [LiveSegment],
    ) -> Result<bool> {
        let mut outcome = Ok(());
        let mut last = None;
        view.scan_rows(self.index.collection, range, Direction::Forward, &mut |key, row| {
            let fingerprint = self.fingerprint(row.doc);
            let unchanged = old.iter_mut().find_map(|part| {
                let (doc, old_fingerprint) = part.segment.find_row(key)?;
                is_unchanged(old_fingerprint, fingerprint).then_some((part, doc, old_fingerprint))
            });
            outcome = match unchanged {
                Some((part, doc, old_fingerprint)) => {
                    if is_truncated(old_fingerprint) {
                        self.index.truncated_documents.fetch_add(1, Ordering::Relaxed);
                    }
                    part.set_row(doc, true);
                    checkpoint()
                }
                None => self.add(key, fingerprint, row.doc),
            };

            last = (outcome.is_err() || self.is_over()).then(|| key.to_vec());
            if last.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
        .map_err(storage_error)?;
        outcome?;

        let Some(last) = last else { return Ok(true) };
        range.lower = Bound::Excluded(last);
        Ok(false)
    }
}
