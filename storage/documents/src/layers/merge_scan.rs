//! A scan that merges several copy-on-write layers of a collection or index.
//!
//! Engines scan by callback and have no iterator, so each layer is prefetched in batches. Batches
//! start small and grow, since most scans end early.

use super::TOMBSTONE;
use quire_engine::{
    Direction, EngineResult, EntryVisitor, KeyRange, Read, ScanProgressVisitor, Space,
};
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow};

/// The size of the first prefetch batch, in entries.
const PREFETCH_INITIAL: usize = 8;
const PREFETCH_MAX: usize = 1024;

/// Soft limit on the bytes prefetched from one copy-on-write layer.
const PREFETCH_BYTES_MAX: usize = 1 << 20;

/// The caller gets a chance to stop the scan each time this many tombstones have been skipped.
const TOMBSTONES_PER_YIELD: u32 = 1024;

/// A prefetching cursor over a key range in one copy-on-write layer.
pub(crate) struct LayerCursor<'r> {
    reader: &'r dyn Read,
    space: Space,
    remaining: (Bound<Vec<u8>>, Bound<Vec<u8>>),
    direction: Direction,
    /// The length of the key prefix that identifies the layer.
    prefix_bytes: usize,
    /// Prefetched entries: each key without its prefix, and its value.
    prefetched: VecDeque<(Vec<u8>, Vec<u8>)>,
    wanted: usize,
    is_exhausted: bool,
}

impl<'r> LayerCursor<'r> {
    pub(crate) fn new(
        reader: &'r dyn Read,
        space: Space,
        remaining: (Bound<Vec<u8>>, Bound<Vec<u8>>),
        direction: Direction,
        prefix_bytes: usize,
    ) -> LayerCursor<'r> {
        let (prefetched, wanted) = (VecDeque::new(), PREFETCH_INITIAL);
        LayerCursor {
            reader,
            space,
            remaining,
            direction,
            prefix_bytes,
            prefetched,
            wanted,
            is_exhausted: false,
        }
    }

    fn prefetch(&mut self) -> EngineResult<()> {
        if !self.prefetched.is_empty() || self.is_exhausted {
            return Ok(());
        }
        // Each of many layers can copy a large document, so let the memory limit intervene.
        quire_bson::call_decode_hook();

        let (lower, upper) = (self.remaining.0.as_ref(), self.remaining.1.as_ref());
        let range = KeyRange { lower: lower.map(Vec::as_slice), upper: upper.map(Vec::as_slice) };
        let (mut bytes, mut last, mut is_full) = (0_usize, None, false);
        let (prefetched, wanted) = (&mut self.prefetched, self.wanted);
        self.reader.scan(self.space, range, self.direction, &mut |key, value| {
            prefetched.push_back((
                key.get(self.prefix_bytes..).unwrap_or_default().to_vec(),
                value.to_vec(),
            ));
            bytes = bytes.saturating_add(key.len()).saturating_add(value.len());
            is_full = prefetched.len() >= wanted || bytes >= PREFETCH_BYTES_MAX;
            if !is_full {
                return ControlFlow::Continue(());
            }
            last = Some(key.to_vec());
            ControlFlow::Break(())
        })?;
        self.is_exhausted = !is_full;
        self.wanted = wanted.saturating_mul(4).min(PREFETCH_MAX);
        match (last, self.direction) {
            (Some(last), Direction::Forward) => self.remaining.0 = Bound::Excluded(last),
            (Some(last), Direction::Backward) => self.remaining.1 = Bound::Excluded(last),
            (None, _) => {}
        }
        Ok(())
    }

    /// Returns the next key, without its prefix, and its value, if `is_wanted` accepts the key.
    pub(crate) fn next_if(
        &mut self,
        is_wanted: impl FnOnce(&[u8]) -> bool,
    ) -> EngineResult<Option<(Vec<u8>, Vec<u8>)>> {
        self.prefetch()?;
        Ok(self.prefetched.pop_front_if(|(key, _)| is_wanted(key)))
    }

    fn next_key(&self) -> Option<&[u8]> {
        self.prefetched.front().map(|(key, _)| key.as_slice())
    }
}

/// Merges the layers' cursors (newest first) and visits each live entry, with `own` as its key
/// prefix. Calls the `pass` callback periodically while skipping tombstones.
pub(super) fn merge(
    mut cursors: Vec<LayerCursor<'_>>,
    own: [u8; 4],
    direction: Direction,
    visit: &mut EntryVisitor<'_>,
    pass: &mut ScanProgressVisitor<'_>,
) -> EngineResult<()> {
    let (mut full, mut passed) = (Vec::new(), 0);
    loop {
        cursors.iter_mut().try_for_each(LayerCursor::prefetch)?;
        let next = cursors.iter().filter_map(LayerCursor::next_key).reduce(|first, key| {
            let is_before = match direction {
                Direction::Forward => key < first,
                Direction::Backward => key > first,
            };
            if is_before { key } else { first }
        });
        let Some(next) = next else { return Ok(()) };
        full.clear();
        full.extend_from_slice(&own);
        full.extend_from_slice(next);
        let key = &full[own.len()..];
        let mut newest = None;
        for cursor in &mut cursors {
            if let Some((_, value)) = cursor.prefetched.pop_front_if(|(next, _)| next == key) {
                newest.get_or_insert(value);
            }
        }
        let flow = match newest.filter(|value| value != TOMBSTONE) {
            Some(value) => visit(&full, &value),
            None => {
                passed = (passed + 1) % TOMBSTONES_PER_YIELD;
                if passed == 0 { pass(&full) } else { ControlFlow::Continue(()) }
            }
        };
        if flow.is_break() {
            return Ok(());
        }
    }
}
