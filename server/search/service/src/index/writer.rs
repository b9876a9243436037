//! Brings an index's segments up to date with a snapshot of the rows.
//!
//! A pass visits either the journal's rows or all rows. The full pass builds a new index, and recovers
//! after a restart or an overflow of the journal: it starts with every document deleted, and revives
//! those whose fingerprint still matches their row.

use super::{LocalIndex, files, storage_error};
use crate::extraction::extract;
use quire_bson::RawDoc;
use quire_documents::{Direction, Range, ReadView};
use quire_errors::Result;
use quire_inverted_index::{LiveSegment, SegmentBuilder};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::time::{Duration, Instant};
use twox_hash::XxHash3_64;

/// A step ends with a new segment at either limit, so that other indexes are not held up.
const STEP_TIME: Duration = Duration::from_millis(200);
const STEP_BYTES: usize = 32 << 20;

/// The size of the rows that a query may index on its connection's thread.
const INLINE_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effort {
    Inline,
    Background,
}

#[derive(Default)]
pub(super) struct Writer {
    pub(super) segments: Vec<LiveSegment>,
    /// Replaced by each full pass, which invalidates running merges by reviving documents.
    pub(super) generation: Arc<()>,
    is_loaded: bool,
    pass: Option<Pass>,
}

struct Pass {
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

    pub(super) fn is_in_full_pass(&self) -> bool {
        matches!(self.pass, Some(Pass { remaining: Remaining::Scan(_), .. }))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.is_loaded && !self.is_in_pass() && !self.has_many_small_segments()
    }

    pub(super) fn step(&mut self, index: &LocalIndex, effort: Effort) -> Result<()> {
        let mut pass = match self.pass.take() {
            Some(pass) => pass,
            None => self.begin_pass(index)?,
        };
        let mut step = Step { index, builder: None, started: Instant::now() };
        let is_complete = match &mut pass.remaining {
            Remaining::Keys(keys) => step.update(&pass.view, keys, &mut self.segments, effort)?,
            Remaining::Scan(_) if effort == Effort::Inline => false,
            Remaining::Scan(range) => {
                step.scan(&pass.view, range, &mut self.segments[..pass.old_segments])?
            }
        };
        if let Some(builder) = step.builder {
            self.segments.push(LiveSegment::all_of(index.files.store(builder.finish()?)?));
        }
        if !is_complete {
            self.pass = Some(pass);
            return Ok(());
        }
        self.segments
            .extract_if(.., |it| it.live_count() == 0)
            .for_each(|it| files::remove(&it.segment));
        if effort == Effort::Background {
            self.merge_small_segments(index)?;
        }
        index.publish(&self.segments, Some(pass.sequence));
        Ok(())
    }

    fn begin_pass(&mut self, index: &LocalIndex) -> Result<Pass> {
        if !std::mem::replace(&mut self.is_loaded, true) {
            let (segments, damaged) = index.files.load()?;
            self.segments = segments.into_iter().map(LiveSegment::none_of).collect();
            index.status.lock().damaged_files += damaged;
        }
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
                self.generation = Arc::default();
                Remaining::Scan(Range::ALL)
            }
        };
        Ok(Pass {
            sequence: journal.sequence,
            view: index.documents.view(),
            old_segments: self.segments.len(),
            remaining,
        })
    }
}

struct Step<'a> {
    index: &'a LocalIndex,
    builder: Option<SegmentBuilder>,
    started: Instant,
}

impl Step<'_> {
    fn is_over(&self) -> bool {
        self.started.elapsed() >= STEP_TIME
            || self.builder.as_ref().is_some_and(|it| it.bytes() >= STEP_BYTES)
    }

    /// Hashes the indexed fields, so that an update of other fields costs no indexing.
    fn fingerprint(&self, doc: RawDoc<'_>) -> u64 {
        doc.iter().filter(|it| self.index.definition.reads_field(it.key())).fold(
            0,
            |hash, field| {
                let named =
                    XxHash3_64::oneshot_with_seed(hash ^ u64::from(field.tag()), field.key_bytes());
                XxHash3_64::oneshot_with_seed(named, field.value_bytes())
            },
        )
    }

    fn add(&mut self, key: &[u8], fingerprint: u64, doc: RawDoc<'_>) -> Result<()> {
        let builder = match &mut self.builder {
            Some(builder) => builder,
            empty => empty.insert(SegmentBuilder::new()?),
        };
        builder.add(key, fingerprint, extract(&self.index.definition, doc))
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
                if fingerprint == Some(old_fingerprint) {
                    return Ok(());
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
        effort: Effort,
    ) -> Result<bool> {
        let mut doc = quire_bson::DocBuf::new();
        let mut bytes = 0;
        while let Some(key) = keys.last().filter(|_| !self.is_over()) {
            let exists = view
                .get_row(self.index.collection, key, &mut |row| doc.copy_from(row.doc))
                .map_err(storage_error)?;
            bytes += doc.as_bytes().len();
            if effort == Effort::Inline && bytes > INLINE_BYTES {
                break;
            }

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
                (old_fingerprint == fingerprint).then_some((part, doc))
            });
            match unchanged {
                Some((part, doc)) => part.set_row(doc, true),
                None => outcome = self.add(key, fingerprint, row.doc),
            }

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
