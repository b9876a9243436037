//! Merges a base backup with the changes that the replayed log made to it.

use super::chunks::{BaseReader, QualifiedKey};
use quire_engine::{Direction, EngineResult, EntryVisitor, KeyRange, Read, Space, get_each};
use rpds::RedBlackTreeMapSync;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

#[derive(Clone)]
pub(super) struct MergedView {
    pub(super) base: Arc<BaseReader>,
    /// An empty value is a tombstone. All other values have a one-byte prefix.
    pub(super) changes: Arc<dyn Read>,
    /// Range tombstones, which let a drop be replayed without reading the collection. Maps the
    /// starts of disjoint ranges of `base` to their exclusive ends.
    pub(super) deleted: RedBlackTreeMapSync<QualifiedKey, QualifiedKey>,
}

impl MergedView {
    pub(super) fn delete_range(&mut self, mut start: QualifiedKey, mut end: QualifiedKey) {
        if start >= end {
            return;
        }
        while let Some(old) = self.deleted_in(&start..&end, Direction::Backward) {
            let old_start = old.start.clone();
            end = end.max(old.end.clone());
            self.deleted.remove_mut(&old_start);
            start = start.min(old_start);
        }
        self.deleted.insert_mut(start, end);
    }

    /// Returns the first range tombstone in `direction` that overlaps `range`.
    fn deleted_in(
        &self,
        range: Range<&QualifiedKey>,
        direction: Direction,
    ) -> Option<Range<&QualifiedKey>> {
        if range.is_empty() {
            return None;
        }
        let last_before = |key: &QualifiedKey| {
            self.deleted.range(..key.clone()).next_back().filter(|(_, end)| *end > range.start)
        };
        let (start, end) = match direction {
            Direction::Forward => last_before(range.start)
                .or_else(|| self.deleted.range(range.start.clone()..range.end.clone()).next()),
            Direction::Backward => last_before(range.end),
        }?;
        Some(start..end)
    }

    /// Scans the parts of the base backup that no range tombstone covers.
    fn scan_base<'a>(
        &'a self,
        mut rest: Range<&'a QualifiedKey>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<ControlFlow<()>> {
        while let Some(deleted) = self.deleted_in(rest.clone(), direction) {
            let live = advance_past(&mut rest, deleted, direction);
            if self.base.scan(live, direction, visit)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        self.base.scan(rest, direction, visit)
    }
}

/// Shrinks `rest` to the part that follows `skipped` in `direction`. Returns the preceding part.
fn advance_past<K>(rest: &mut Range<K>, skipped: Range<K>, direction: Direction) -> Range<K> {
    match direction {
        Direction::Forward => std::mem::replace(&mut rest.start, skipped.end)..skipped.start,
        Direction::Backward => skipped.end..std::mem::replace(&mut rest.end, skipped.start),
    }
}

/// Returns the range that contains only `key`.
fn point(space: Space, key: &[u8]) -> Range<QualifiedKey> {
    (space, key.to_vec())..(space, [key, &[0]].concat())
}

fn half_open(space: Space, range: KeyRange<'_>) -> Range<QualifiedKey> {
    let start = match range.lower {
        Bound::Included(key) => point(space, key).start,
        Bound::Excluded(key) => point(space, key).end,
        Bound::Unbounded => (space, Vec::new()),
    };
    let end = match range.upper {
        Bound::Included(key) => point(space, key).end,
        Bound::Excluded(key) => point(space, key).start,
        Bound::Unbounded => (Space(space.0 + 1), Vec::new()),
    };
    start..end
}

impl Read for MergedView {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        if let Some(changed) = self.changes.get(space, key)? {
            return Ok(changed.get(1..).map(visit).is_some());
        }
        let Range { start, end } = point(space, key);
        let flow = self.scan_base(&start..&end, Direction::Forward, &mut |_, value| {
            visit(value);
            ControlFlow::Break(())
        })?;
        Ok(flow.is_break())
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        get_each(self, space, keys, visit)
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let (mut rest, mut flow) = (half_open(space, range), Ok(ControlFlow::Continue(())));
        self.changes.scan(space, range, direction, &mut |key, changed| {
            let unchanged = advance_past(&mut rest, point(space, key), direction);
            flow = self.scan_base(&unchanged.start..&unchanged.end, direction, visit);
            if let (Ok(ControlFlow::Continue(())), [_, value @ ..]) = (&flow, changed) {
                flow = Ok(visit(key, value));
            }
            flow.clone().unwrap_or(ControlFlow::Break(()))
        })?;
        if flow?.is_break() {
            return Ok(());
        }
        self.scan_base(&rest.start..&rest.end, direction, visit).map(drop)
    }
}
