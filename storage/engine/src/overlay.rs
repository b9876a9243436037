//! A private write buffer on top of a snapshot, for reading uncommitted changes.
//!
//! Reads return the buffered change for a key if there is one, and otherwise fall through to the
//! snapshot. The buffer is a persistent map, so a clone is a cheap point-in-time view.

use crate::memory::in_range;
use crate::{
    Batch, BatchOperation, Direction, EngineResult, EntryVisitor, KeyRange, Prefetcher, Read,
    ScanProgressVisitor, Space, get_each,
};
use rpds::RedBlackTreeMapSync;
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::ops::ControlFlow;
use std::sync::Arc;

/// The new value of a key, or `None` if the key was deleted.
type Changed = Option<Arc<[u8]>>;

type Changes = RedBlackTreeMapSync<Vec<u8>, Changed>;

/// Estimated memory overhead per buffered change, excluding key and value.
const CHANGE_BYTES: usize = 96;

/// Buffered writes on top of a base state, which must not change while the overlay exists.
#[derive(Clone)]
pub struct Overlay {
    base: Arc<dyn Read>,
    changes: BTreeMap<Space, Changes>,
    bytes: usize,
}

impl Overlay {
    pub fn over(base: Arc<dyn Read>) -> Overlay {
        Overlay { base, changes: BTreeMap::new(), bytes: 0 }
    }

    /// Returns a point-in-time reader that includes the buffered changes.
    pub fn reader(&self) -> Arc<dyn Read> {
        if self.changes.is_empty() { Arc::clone(&self.base) } else { Arc::new(self.clone()) }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Discards the buffered changes. Existing clones and readers keep them.
    pub fn clear(&mut self) {
        self.changes.clear();
        self.bytes = 0;
    }

    /// Buffers a batch. Existing clones and readers do not see it.
    pub fn write(&mut self, batch: &Batch) -> EngineResult<()> {
        self.write_yielding(batch, || ())
    }

    /// Like [`Overlay::write`], but calls `yield_cpu` before each operation.
    pub fn write_yielding(&mut self, batch: &Batch, yield_cpu: fn()) -> EngineResult<()> {
        for (space, operation) in batch.iter() {
            yield_cpu();
            match operation {
                BatchOperation::Put { key, value } => self.change(space, key, Some(value.into())),
                BatchOperation::Delete { key } => self.change(space, key, None),
                BatchOperation::DeleteRange { from, to } => {
                    let mut deleted_keys = Vec::new();
                    let range = KeyRange::between(from, to);
                    self.scan(space, range, Direction::Forward, &mut |key, _| {
                        deleted_keys.push(key.to_vec());
                        ControlFlow::Continue(())
                    })?;
                    deleted_keys.iter().for_each(|key| self.change(space, key, None));
                }
            }
        }
        Ok(())
    }

    fn change(&mut self, space: Space, key: &[u8], changed: Changed) {
        let changes = self.changes.entry(space).or_default();
        let bytes = |changed: &Changed| changed.as_ref().map_or(0, |value| value.len());
        self.bytes = match changes.get(key) {
            Some(before) => self.bytes.saturating_sub(bytes(before)),
            None => self.bytes.saturating_add(CHANGE_BYTES).saturating_add(key.len()),
        };
        self.bytes = self.bytes.saturating_add(bytes(&changed));
        changes.insert_mut(key.to_vec(), changed);
    }

    /// Merges buffered changes into a scan of the base state. `changes` must be ordered in the scan
    /// direction.
    fn merge<'c>(
        &self,
        (space, range, direction): (Space, KeyRange<'_>, Direction),
        mut changes: Peekable<impl Iterator<Item = (&'c Vec<u8>, &'c Changed)>>,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let is_due = |changed: &[u8], key: &[u8]| match direction {
            Direction::Forward => changed <= key,
            Direction::Backward => changed >= key,
        };
        let mut flow = ControlFlow::Continue(());
        self.base.scan(space, range, direction, &mut |key, value| {
            while let Some((changed, now)) = changes.next_if(|(changed, _)| is_due(changed, key)) {
                flow = visit_change(changed, now, visit);
                if flow.is_break() || changed.as_slice() == key {
                    return flow;
                }
            }
            flow = visit(key, value);
            flow
        })?;
        while flow.is_continue()
            && let Some((changed, now)) = changes.next()
        {
            flow = visit_change(changed, now, visit);
        }
        Ok(())
    }
}

fn visit_change(key: &[u8], changed: &Changed, visit: &mut EntryVisitor<'_>) -> ControlFlow<()> {
    match changed {
        Some(value) => visit(key, value),
        None => ControlFlow::Continue(()),
    }
}

impl Read for Overlay {
    fn get_with(
        &self,
        space: Space,
        key: &[u8],
        visit: &mut dyn FnMut(&[u8]),
    ) -> EngineResult<bool> {
        match self.changes.get(&space).and_then(|changes| changes.get(key)) {
            None => self.base.get_with(space, key, visit),
            Some(None) => Ok(false),
            Some(Some(value)) => {
                visit(value);
                Ok(true)
            }
        }
    }

    fn get_many(
        &self,
        space: Space,
        keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
    ) -> EngineResult<()> {
        if !self.changes.contains_key(&space) {
            return self.base.get_many(space, keys, visit);
        }
        get_each(self, space, keys, visit)
    }

    fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.base.prefetcher()
    }

    fn scan(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> EngineResult<()> {
        let Some(changes) = self.changes.get(&space) else {
            return self.base.scan(space, range, direction, visit);
        };
        let (walk, changes) = ((space, range, direction), in_range(changes, range));
        match direction {
            Direction::Forward => self.merge(walk, changes.peekable(), visit),
            Direction::Backward => self.merge(walk, changes.rev().peekable(), visit),
        }
    }

    fn scan_with_progress(
        &self,
        space: Space,
        range: KeyRange<'_>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        pass: &mut ScanProgressVisitor<'_>,
    ) -> EngineResult<()> {
        match self.changes.contains_key(&space) {
            // If the overlay has buffered changes, scan without reporting progress. A buffered
            // change is visited only after the scan of the base state has passed its key, so
            // resuming from a reported position could miss it.
            true => self.scan(space, range, direction, visit),
            false => self.base.scan_with_progress(space, range, direction, visit, pass),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Overlay;
    use crate::{Batch, Direction, Durability, Engine, KeyRange, MemoryEngine, Read, Space};
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::ops::{Bound, ControlFlow};

    const SPACE: Space = Space(0);

    #[derive(Clone, Debug)]
    enum Operation {
        Put(u8, u8),
        Delete(u8),
        DeleteRange(u8, u8),
    }

    fn operations() -> impl Strategy<Value = Vec<Operation>> {
        let key = || 0_u8..12;
        let one = prop_oneof![
            (key(), any::<u8>()).prop_map(|(key, value)| Operation::Put(key, value)),
            key().prop_map(Operation::Delete),
            (key(), key()).prop_map(|(from, to)| Operation::DeleteRange(from, to)),
        ];
        vec(one, 0..12)
    }

    fn batch(operations: &[Operation]) -> Batch {
        let mut batch = Batch::new();
        for operation in operations {
            match operation {
                Operation::Put(key, value) => batch.put(SPACE, &[*key], &[*value]),
                Operation::Delete(key) => batch.delete(SPACE, &[*key]),
                Operation::DeleteRange(from, to) => batch.delete_range(SPACE, &[*from], &[*to]),
            }
        }
        batch
    }

    fn read(
        reader: &dyn Read,
        (from, to): (u8, u8),
        direction: Direction,
        wanted: usize,
    ) -> Vec<(Vec<u8>, Vec<u8>)> {
        let (from, to) = ([from], [to]);
        let range = KeyRange { lower: Bound::Excluded(&from), upper: Bound::Included(&to) };
        let mut found = Vec::new();
        reader
            .scan(SPACE, range, direction, &mut |key, value| {
                found.push((key.to_vec(), value.to_vec()));
                let is_full = found.len() >= wanted;
                if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })
            .unwrap();
        found
    }

    proptest! {
        #[test]
        fn overlay_reads_match_direct_writes(
            before in operations(), changes in operations(), more in operations(),
            range in (0_u8..13, 0_u8..13), wanted in 1_usize..14,
        ) {
            let engine = MemoryEngine::new(1);
            engine.write(&batch(&before), Durability::Unsynced).unwrap();
            let mut overlay = Overlay::over(engine.snapshot());
            overlay.write(&batch(&changes)).unwrap();
            let kept = overlay.clone();
            overlay.write(&batch(&more)).unwrap();
            engine.write(&batch(&changes), Durability::Unsynced).unwrap();
            let written = engine.snapshot();
            engine.write(&batch(&more), Durability::Unsynced).unwrap();
            for direction in [Direction::Forward, Direction::Backward] {
                let read = |reader: &dyn Read| read(reader, range, direction, wanted);
                prop_assert_eq!(read(&overlay), read(&engine));
                prop_assert_eq!(read(&kept), read(written.as_ref()));
            }
            let keys: Vec<[u8; 1]> = (0..12).map(|key| [key]).collect();
            let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
            let many = |reader: &dyn Read| {
                let mut found = Vec::new();
                let mut keep = |n, value: Option<&[u8]>| found.push((n, value.map(<[u8]>::to_vec)));
                reader.get_many(SPACE, &keys, &mut keep).unwrap();
                found
            };
            prop_assert_eq!(many(&overlay), many(&engine));
        }
    }

    #[test]
    fn reader_does_not_see_later_writes() {
        let mut overlay = Overlay::over(MemoryEngine::new(1).snapshot());
        let readers = [1_u8, 2].map(|value| {
            let reader = overlay.reader();
            let mut batch = Batch::new();
            batch.put(SPACE, b"key", &[value]);
            overlay.write(&batch).unwrap();
            reader
        });
        let seen = readers.map(|reader| reader.get(SPACE, b"key").unwrap());
        assert_eq!(seen, [None, Some(vec![1])]);
    }

    #[test]
    fn overwritten_key_is_counted_once() {
        let mut overlay = Overlay::over(MemoryEngine::new(1).snapshot());
        let mut write = |length| {
            let mut batch = Batch::new();
            batch.put(SPACE, b"key", &vec![0; length]);
            overlay.write(&batch).unwrap();
            overlay.bytes()
        };
        let (long, short) = (write(1000), write(10));
        assert_eq!(long - short, 990);
        assert_eq!(write(1000), long);
    }
}
