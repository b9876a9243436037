//! Merges a base backup with the changes that the replayed log has made to it.
//!
//! A key's value comes from the first of these that covers the key: a local put or tombstone, a
//! range tombstone, the base backup. That order is correct because deleting a range also removes
//! the local changes in it, so any remaining local change is newer than the range tombstone.

use super::chunks::BaseReader;
use crate::manifest::QualifiedKey;
use quire_engine::{Direction, EngineResult, EntryVisitor, KeyRange, Read, Space, get_each};
use rpds::RedBlackTreeMapSync;
use std::mem;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

/// The value that marks a key as deleted in the store of local changes.
pub(super) const TOMBSTONE: &[u8] = &[];

/// Encodes a value for the store of local changes. A one-byte prefix distinguishes an empty value
/// from a tombstone.
pub(super) fn encode_put(value: &[u8]) -> Vec<u8> {
    [&[1], value].concat()
}

/// Decodes a value from the store of local changes. Returns `None` for a tombstone.
fn decode_change(change: &[u8]) -> Option<&[u8]> {
    change.get(1..)
}

/// A snapshot of a base backup with local changes on top of it. Cloning it is cheap.
#[derive(Clone)]
pub(super) struct MergedView {
    pub base: Arc<BaseReader>,
    /// The puts and tombstones of the keys that have changed since the base backup.
    pub changes: Arc<dyn Read>,
    /// The deleted key ranges, as a map from start to exclusive end; they never overlap. They allow
    /// dropping a collection without downloading its keys.
    range_tombstones: RedBlackTreeMapSync<QualifiedKey, QualifiedKey>,
}

impl MergedView {
    pub fn new(base: Arc<BaseReader>, changes: Arc<dyn Read>) -> MergedView {
        MergedView { base, changes, range_tombstones: RedBlackTreeMapSync::default() }
    }

    /// Hides the base backup's keys in `start..end`.
    pub fn add_range_tombstone(&mut self, mut start: QualifiedKey, mut end: QualifiedKey) {
        debug_assert_eq!(start.space, end.space);
        if start >= end {
            return;
        }

        // Merge all overlapping tombstones into the new one, so that tombstones stay disjoint.
        while let Some(overlapping) = self.first_tombstone_in(&start..&end, Direction::Backward) {
            let absorbed = overlapping.start.clone()..overlapping.end.clone();
            self.range_tombstones.remove_mut(&absorbed.start);
            start = start.min(absorbed.start);
            end = end.max(absorbed.end);
        }
        self.range_tombstones.insert_mut(start, end);
    }

    /// Returns the first range tombstone that a scan of `range` in `direction` would encounter.
    fn first_tombstone_in(
        &self,
        range: Range<&QualifiedKey>,
        direction: Direction,
    ) -> Option<Range<&QualifiedKey>> {
        if range.is_empty() {
            return None;
        }

        let last_starting_before = |key: &QualifiedKey| {
            let (start, end) = self.range_tombstones.range(..key.clone()).next_back()?;
            let overlaps = end > range.start;
            overlaps.then_some(start..end)
        };
        let first_starting_inside = || {
            let (start, end) =
                self.range_tombstones.range(range.start.clone()..range.end.clone()).next()?;
            Some(start..end)
        };

        match direction {
            Direction::Forward => last_starting_before(range.start).or_else(first_starting_inside),
            Direction::Backward => last_starting_before(range.end),
        }
    }

    /// Scans a key range of the base backup, skipping the keys that range tombstones cover.
    fn scan_base(
        &self,
        range: &Range<QualifiedKey>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<ControlFlow<()>> {
        let mut remaining = &range.start..&range.end;
        while let Some(tombstone) = self.first_tombstone_in(remaining.clone(), direction) {
            let visible = advance_past(&mut remaining, tombstone, direction);
            if self.base.scan(visible, direction, visit)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        self.base.scan(remaining, direction, visit)
    }
}

/// Splits a scan's `remaining` range around `skipped`. Returns the part that comes before `skipped`
/// in scan order, and leaves the part after it in `remaining`.
fn advance_past<K>(remaining: &mut Range<K>, skipped: Range<K>, direction: Direction) -> Range<K> {
    match direction {
        Direction::Forward => {
            let start = mem::replace(&mut remaining.start, skipped.end);
            start..skipped.start
        }
        Direction::Backward => {
            let end = mem::replace(&mut remaining.end, skipped.start);
            skipped.end..end
        }
    }
}

/// Returns the half-open range that contains only `key`.
fn single_key_range(space: Space, key: &[u8]) -> Range<QualifiedKey> {
    QualifiedKey::new(space, key)..QualifiedKey::after(space, key)
}

/// Converts a key range with arbitrary bounds into the equivalent half-open range.
fn half_open(space: Space, range: KeyRange<'_>) -> Range<QualifiedKey> {
    let start = match range.lower {
        Bound::Included(key) => QualifiedKey::new(space, key),
        Bound::Excluded(key) => QualifiedKey::after(space, key),
        Bound::Unbounded => QualifiedKey::new(space, &[]),
    };
    let end = match range.upper {
        Bound::Included(key) => QualifiedKey::after(space, key),
        Bound::Excluded(key) => QualifiedKey::new(space, key),
        Bound::Unbounded => QualifiedKey::new(Space(space.0 + 1), &[]),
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
        if let Some(change) = self.changes.get(space, key)? {
            let Some(value) = decode_change(&change) else { return Ok(false) };
            visit(value);
            return Ok(true);
        }

        let range = single_key_range(space, key);
        let flow = self.scan_base(&range, Direction::Forward, &mut |_, value| {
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
        // For each changed key, first visit the base backup's keys before it, and then its new
        // value.
        let mut remaining = half_open(space, range);
        let mut merge_change = |key: &[u8], change: &[u8]| -> EngineResult<ControlFlow<()>> {
            let unchanged = advance_past(&mut remaining, single_key_range(space, key), direction);
            let flow = self.scan_base(&unchanged, direction, visit)?;
            match decode_change(change) {
                Some(value) if flow.is_continue() => Ok(visit(key, value)),
                _ => Ok(flow),
            }
        };

        // A scan's visitor cannot return an error, so save the error and stop the scan instead.
        let mut outcome = Ok(ControlFlow::Continue(()));
        self.changes.scan(space, range, direction, &mut |key, change| {
            outcome = merge_change(key, change);
            match outcome {
                Ok(flow) => flow,
                Err(_) => ControlFlow::Break(()),
            }
        })?;
        if outcome?.is_break() {
            return Ok(());
        }

        // Visit the base backup's keys that follow the last changed key.
        self.scan_base(&remaining, direction, visit).map(drop)
    }
}
