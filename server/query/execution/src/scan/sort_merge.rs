//! Sort-merge scan (`SORT_MERGE`): merges several index ranges into one sort order.
//!
//! Within a range, keys share a prefix and their suffixes are in the requested order, so all ranges
//! can resume from the last suffix returned. Prefetched keys are discarded after each batch or
//! write.

use super::interruptible::scan_index;
use super::step::ScanContext;
use super::{RepeatableKey, VisitHit};
use crate::local_failure;
use quire_documents::{Direction, Index, IndexEntry, Range, ReadView};
use quire_errors::Result;
use quire_log::AppliedPosition;
use quire_query::pipeline::Stopped;
use std::cmp::Ordering;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// Index ranges whose keys share a prefix.
#[derive(Clone, Debug)]
pub struct SortedPart {
    pub index: Arc<Index>,
    pub prefix: Vec<u8>,
    /// The key ranges, in scan order.
    pub ranges: Vec<Range>,
}

/// Maximum number of keys read ahead per range. Fewer are read if they are long.
const AHEAD_MAX: usize = 64;
const AHEAD_BYTES: usize = 16 << 10;

/// An index key without the prefix shared by all keys in its ranges, and the entry's row key.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct KeySuffix {
    bytes: Vec<u8>,
    row_key: RepeatableKey,
}

impl KeySuffix {
    pub(super) fn of(entry: &IndexEntry<'_>, part: &SortedPart) -> KeySuffix {
        let bytes = entry.key.get(part.prefix.len()..).unwrap_or_default().to_vec();
        KeySuffix { bytes, row_key: RepeatableKey::from(entry.row_key) }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn row_key(&self) -> &[u8] {
        &self.row_key
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Next {
    end: KeySuffix,
    input: usize,
    direction: Direction,
}

impl Ord for Next {
    /// Orders keys so that the next one in scan order is the greatest, for use in a max-heap.
    fn cmp(&self, other: &Next) -> Ordering {
        let order = self.end.bytes.cmp(&other.end.bytes);
        let order = match self.direction {
            Direction::Forward => order.reverse(),
            Direction::Backward => order,
        };
        order.then(other.input.cmp(&self.input))
    }
}

impl PartialOrd for Next {
    fn partial_cmp(&self, other: &Next) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

struct MergeInput {
    range: usize,
    after: Option<Vec<u8>>,
    ahead: VecDeque<KeySuffix>,
    at_once: usize,
}

impl MergeInput {
    fn next(
        &mut self,
        part: &SortedPart,
        direction: Direction,
        view: &ReadView,
    ) -> Result<Option<KeySuffix>> {
        while self.ahead.is_empty() {
            let Some(range) = part.ranges.get(self.range) else { return Ok(None) };
            self.read(part, range, direction, view)?;
        }
        Ok(self.ahead.pop_front())
    }

    fn read(
        &mut self,
        part: &SortedPart,
        range: &Range,
        direction: Direction,
        view: &ReadView,
    ) -> Result<()> {
        let mut rest = range.clone();
        if let Some(end) = &self.after {
            trim_through(&mut rest, [part.prefix.as_slice(), end.as_slice()].concat(), direction);
        }
        let (ahead, at_once) = (&mut self.ahead, self.at_once);
        let (mut capacity, mut is_full) = (AHEAD_BYTES, false);
        if !rest.is_empty() {
            scan_index(view, (&part.index, &rest, direction), &mut |entry| {
                let end = KeySuffix::of(&entry, part);
                capacity = capacity.saturating_sub(end.bytes.len());
                ahead.push_back(end);
                is_full = ahead.len() >= at_once || capacity == 0;
                if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        if !is_full {
            self.range += 1;
        }
        if let Some(last) = self.ahead.back() {
            self.after = Some(last.bytes.clone());
        }
        self.at_once = self.at_once.saturating_mul(2).min(AHEAD_MAX);
        Ok(())
    }
}

/// Narrows `range` to the keys that follow `key` in scan order. `key` may lie outside the range.
fn trim_through(range: &mut Range, key: Vec<u8>, direction: Direction) {
    let (begin, before) = match direction {
        Direction::Forward => (&mut range.lower, Ordering::Less),
        Direction::Backward => (&mut range.upper, Ordering::Greater),
    };
    let is_before = match &*begin {
        Bound::Included(begin) | Bound::Excluded(begin) => key.cmp(begin) == before,
        Bound::Unbounded => false,
    };
    if !is_before {
        *begin = Bound::Excluded(key);
    }
}

pub(super) struct MergeScan {
    inputs: Vec<MergeInput>,
    next: BinaryHeap<Next>,
    /// Merged keys whose rows have not been fetched yet.
    queue: VecDeque<KeySuffix>,
    /// The last applied log position when the buffered keys were read.
    position: AppliedPosition,
}

impl MergeScan {
    /// Returns true if the buffered keys are still valid for `view`. Stale keys could return
    /// updated documents out of order or twice.
    pub(super) fn is_valid_for(&self, view: &ReadView) -> Result<bool> {
        Ok(self.position == view.applied().map_err(local_failure)?)
    }

    pub(super) fn begin(
        parts: &[SortedPart],
        direction: Direction,
        walk: &ScanContext<'_>,
    ) -> Result<MergeScan> {
        let each = usize::try_from(walk.wanted).unwrap_or(usize::MAX) / parts.len().max(1);
        let at_once = each.saturating_add(1).clamp(2, AHEAD_MAX);
        let input = |_: &SortedPart| MergeInput {
            range: 0,
            after: walk.after.clone(),
            ahead: VecDeque::new(),
            at_once,
        };
        let mut merge = MergeScan {
            inputs: parts.iter().map(input).collect(),
            next: BinaryHeap::with_capacity(parts.len()),
            queue: VecDeque::new(),
            position: walk.view.applied().map_err(local_failure)?,
        };
        for input in 0..parts.len() {
            merge.advance(parts, input, direction, walk.view)?;
        }
        Ok(merge)
    }

    fn advance(
        &mut self,
        parts: &[SortedPart],
        input: usize,
        direction: Direction,
        view: &ReadView,
    ) -> Result<()> {
        if let Some((read, part)) = self.inputs.get_mut(input).zip(parts.get(input))
            && let Some(end) = read.next(part, direction, view)?
        {
            self.next.push(Next { end, input, direction });
        }
        Ok(())
    }

    /// Runs the scan. Returns why it stopped early, or `None` if it finished.
    pub(super) fn run(
        &mut self,
        parts: &[SortedPart],
        walk: &mut ScanContext<'_>,
        visit: &mut VisitHit<'_>,
    ) -> Result<Option<Stopped>> {
        let mut at_once = walk.lookups_at_once();
        loop {
            let mut keys = 0;
            while self.queue.len() < at_once
                && let Some(Next { end, input, direction }) = self.next.pop()
            {
                self.advance(parts, input, direction, walk.view)?;
                keys += 1;
                if !walk.has_seen(end.row_key()) {
                    self.queue.push_back(end);
                    continue;
                }
                if self.queue.is_empty() {
                    walk.set_position(&end.bytes);
                }
                if walk.slice.is_over() {
                    break;
                }
            }
            let row_keys: Vec<&[u8]> =
                self.queue.iter().take(at_once).map(KeySuffix::row_key).collect();
            let (count, stopped) = walk.look_up(&row_keys, visit);
            walk.watch.examined(keys, count as u64);
            if let Some(last) = count.checked_sub(1).and_then(|last| self.queue.get(last)) {
                walk.set_position(&last.bytes);
            }
            self.queue.drain(..count.min(self.queue.len()));
            if let Some(stopped) = stopped? {
                return Ok(Some(stopped));
            }
            if self.queue.is_empty() && self.next.is_empty() {
                return Ok(None);
            }
            if walk.slice.is_over() {
                return Ok(Some(Stopped::Yield));
            }
            at_once = at_once.saturating_mul(2).min(walk.lookups_max());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(lower: &[u8], upper: &[u8]) -> Range {
        Range { lower: Bound::Included(lower.to_vec()), upper: Bound::Excluded(upper.to_vec()) }
    }

    #[test]
    fn range_is_trimmed_only_before_key() {
        let cut = |key: &[u8], direction| {
            let mut range = range(b"d", b"m");
            trim_through(&mut range, key.to_vec(), direction);
            let has = |key: &&str| range.contains(key.as_bytes());
            ["a", "d", "f", "h", "l", "m", "z"].into_iter().filter(has).collect::<String>()
        };
        assert_eq!(cut(b"f", Direction::Forward), "hl");
        assert_eq!(cut(b"a", Direction::Forward), "dfhl");
        assert_eq!(cut(b"z", Direction::Forward), "");
        assert_eq!(cut(b"h", Direction::Backward), "df");
        assert_eq!(cut(b"z", Direction::Backward), "dfhl");
        assert_eq!(cut(b"a", Direction::Backward), "");
    }

    #[test]
    fn heap_yields_keys_in_scan_order() {
        let order = |direction| {
            let next = |(input, key): (usize, &str)| Next {
                end: KeySuffix { bytes: key.as_bytes().to_vec(), row_key: RepeatableKey::new() },
                input,
                direction,
            };
            let mut heap: BinaryHeap<Next> =
                [(0, "b"), (1, "a"), (2, "c"), (3, "b")].into_iter().map(next).collect();
            std::iter::from_fn(|| heap.pop().map(|next| next.input)).collect::<Vec<_>>()
        };
        assert_eq!(order(Direction::Forward), [1, 0, 3, 2]);
        assert_eq!(order(Direction::Backward), [2, 0, 3, 1]);
    }
}
