//! Several layers as one walk.
//!
//! Engines call a visitor and cannot be asked for one entry at a time, so a little is read ahead of each layer: more
//! and more, for most walks end soon.

use super::DELETED;
use quire_engine::{Direction, EngineResult, EntryVisitor, KeyRange, PassingVisitor, Read, Space};
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow};

/// How many entries are read ahead at first, and at last.
const AHEAD_FIRST: usize = 8;
const AHEAD_MAX: usize = 1024;

/// The bytes that are read ahead of a layer, but for the entry that fills them.
const AHEAD_BYTES_MAX: usize = 1 << 20;

/// After so many deleted keys whoever walks is asked whether to go on.
const PASSED_AT_ONCE: u32 = 1024;

/// The entries of one layer in a range.
pub(super) struct LayerWalk<'r> {
    reader: &'r dyn Read,
    space: Space,
    /// What was not read yet.
    left: (Bound<Vec<u8>>, Bound<Vec<u8>>),
    direction: Direction,
    /// Keys without their id, and values.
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

    /// Has the next entry at hand, if there is one.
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

/// Shows what the walks, the newest layer's first, have together, as keys of the id `own`. What was deleted is
/// shown to `pass`, a key of many.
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
