//! A merging scan over several layers.
//!
//! Engines scan by callback and have no iterator, so each layer is prefetched in batches. Batches
//! start small and grow, since most scans end early.

use super::DELETED;
use quire_engine::{Direction, EngineResult, EntryVisitor, KeyRange, PassingVisitor, Read, Space};
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow};

/// The size of the first prefetch batch, in entries.
const AHEAD_FIRST: usize = 8;
const AHEAD_MAX: usize = 1024;

/// Soft limit on the bytes prefetched from one layer.
const AHEAD_BYTES_MAX: usize = 1 << 20;

/// The caller gets a chance to stop the scan each time this many tombstones have been skipped.
const PASSED_AT_ONCE: u32 = 1024;

/// A prefetching cursor over a key range of one layer.
pub(super) struct LayerWalk<'r> {
    reader: &'r dyn Read,
    space: Space,
    /// The part of the range not yet read.
    left: (Bound<Vec<u8>>, Bound<Vec<u8>>),
    direction: Direction,
    /// Prefetched keys (without their id) and values.
    ahead: VecDeque<(Vec<u8>, Vec<u8>)>,
    wanted: usize,
    is_over: bool,
}

impl<'r> LayerWalk<'r> {
    pub(super) fn new(
        reader: &'r dyn Read,
        space: Space,
        left: (Bound<Vec<u8>>, Bound<Vec<u8>>),
        direction: Direction,
    ) -> LayerWalk<'r> {
        let (ahead, wanted) = (VecDeque::new(), AHEAD_FIRST);
        LayerWalk { reader, space, left, direction, ahead, wanted, is_over: false }
    }

    /// Refills the prefetch buffer if it is empty.
    fn look_ahead(&mut self) -> EngineResult<()> {
        if !self.ahead.is_empty() || self.is_over {
            return Ok(());
        }
        let (lower, upper) = (self.left.0.as_ref(), self.left.1.as_ref());
        let range = KeyRange { lower: lower.map(Vec::as_slice), upper: upper.map(Vec::as_slice) };
        let (mut bytes, mut last, mut is_full) = (0_usize, None, false);
        let (ahead, wanted) = (&mut self.ahead, self.wanted);
        self.reader.scan(self.space, range, self.direction, &mut |key, value| {
            ahead.push_back((key.get(4..).unwrap_or_default().to_vec(), value.to_vec()));
            bytes = bytes.saturating_add(key.len()).saturating_add(value.len());
            is_full = ahead.len() >= wanted || bytes >= AHEAD_BYTES_MAX;
            if !is_full {
                return ControlFlow::Continue(());
            }
            last = Some(key.to_vec());
            ControlFlow::Break(())
        })?;
        self.is_over = !is_full;
        self.wanted = wanted.saturating_mul(4).min(AHEAD_MAX);
        match (last, self.direction) {
            (Some(last), Direction::Forward) => self.left.0 = Bound::Excluded(last),
            (Some(last), Direction::Backward) => self.left.1 = Bound::Excluded(last),
            (None, _) => {}
        }
        Ok(())
    }

    fn next_key(&self) -> Option<&[u8]> {
        self.ahead.front().map(|(key, _)| key.as_slice())
    }
}

/// Merges the cursors (newest layer first) and visits each live entry under the logical id `own`.
/// Calls `pass` periodically while skipping tombstones.
pub(super) fn merge(
    mut walks: Vec<LayerWalk<'_>>,
    own: [u8; 4],
    direction: Direction,
    visit: &mut EntryVisitor<'_>,
    pass: &mut PassingVisitor<'_>,
) -> EngineResult<()> {
    let (mut full, mut passed) = (Vec::new(), 0);
    loop {
        walks.iter_mut().try_for_each(LayerWalk::look_ahead)?;
        let next = walks.iter().filter_map(LayerWalk::next_key).reduce(|first, key| {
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
        for walk in &mut walks {
            if let Some((_, value)) = walk.ahead.pop_front_if(|(next, _)| next == key) {
                newest.get_or_insert(value);
            }
        }
        let flow = match newest.filter(|value| value != DELETED) {
            Some(value) => visit(&full, &value),
            None => {
                passed = (passed + 1) % PASSED_AT_ONCE;
                if passed == 0 { pass(&full) } else { ControlFlow::Continue(()) }
            }
        };
        if flow.is_break() {
            return Ok(());
        }
    }
}
