//! The resumable scan from which Raft snapshots and base backups are cut into chunks.

use super::is_snapshot_key;
use crate::engine_keys::space;
use quire_engine::{Direction, EngineResult, KeyRange, Read};
use quire_keys::KeySpace;
use std::ops::{Bound, ControlFlow};

/// A position in the exported state, which is ordered by key space and then by key. It holds no
/// engine iterator, so it can be kept between chunks.
#[derive(Clone, Default)]
pub(super) struct ExportCursor {
    /// An index into [`KeySpace::ALL`].
    space_index: usize,
    /// The smallest key of that space that has not been exported.
    next_key: Vec<u8>,
}

/// Where a chunk ends, relative to the pair that is being visited.
#[derive(Clone, Copy)]
pub(super) enum ChunkEnd {
    /// The next scan visits the pair again.
    Before,
    After,
}

impl ExportCursor {
    /// Visits the remaining pairs of the current key space. Returns `Continue` if the cursor has
    /// moved on to the next space, and `Break` if the visitor ended the chunk or no space is left.
    /// After an error, the cursor is unchanged.
    pub(super) fn scan_space(
        &mut self,
        reader: &dyn Read,
        mut visit: impl FnMut(KeySpace, &[u8], &[u8]) -> ControlFlow<ChunkEnd>,
    ) -> EngineResult<ControlFlow<()>> {
        let Some(&key_space) = KeySpace::ALL.get(self.space_index) else {
            return Ok(ControlFlow::Break(()));
        };
        let range = match self.next_key.as_slice() {
            [] => KeyRange::ALL,
            key => KeyRange { lower: Bound::Included(key), upper: Bound::Unbounded },
        };

        let mut resume_at = None;
        reader.scan(space(key_space), range, Direction::Forward, &mut |key, value| {
            if !is_snapshot_key(key_space, key) {
                return ControlFlow::Continue(());
            }
            resume_at = match visit(key_space, key, value) {
                ControlFlow::Continue(()) => return ControlFlow::Continue(()),
                ControlFlow::Break(ChunkEnd::Before) => Some(key.to_vec()),
                // Appending a zero byte gives the smallest greater key.
                ControlFlow::Break(ChunkEnd::After) => Some([key, &[0]].concat()),
            };
            ControlFlow::Break(())
        })?;

        if let Some(key) = resume_at {
            self.next_key = key;
            return Ok(ControlFlow::Break(()));
        }
        self.space_index += 1;
        self.next_key.clear();
        Ok(ControlFlow::Continue(()))
    }

    pub(super) fn is_finished(&self) -> bool {
        self.space_index == KeySpace::ALL.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;
    use quire_engine::{Batch, Durability, Engine, MemoryEngine};
    use quire_keys::Key;

    proptest! {
        #[test]
        fn each_key_is_exported_once_wherever_chunks_end(
            suffixes in btree_set((0..KeySpace::ALL.len(), vec(0_u8..2, 0..4)), 0..40),
            ends in vec(0_u8..3, 0..60),
        ) {
            let mut batch = Batch::new();
            let mut expected = Vec::new();
            for (space_index, suffix) in suffixes {
                let key_space = KeySpace::ALL[space_index];
                let key = [&[0xF0], suffix.as_slice()].concat();
                batch.put(space(key_space), &key, b"exported");
                expected.push((key_space, key));
            }
            batch.put(space(KeySpace::Meta), &Key::Applied.encode(), b"not exported");
            let engine = MemoryEngine::new(4);
            engine.write(&batch, Durability::Unsynced).unwrap();

            let mut cursor = ExportCursor::default();
            let mut ends = ends.into_iter();
            let mut exported = Vec::new();
            while !cursor.is_finished() {
                let scanned = cursor.scan_space(&engine, |key_space, key, _| {
                    let flow = match ends.next() {
                        Some(0) => return ControlFlow::Break(ChunkEnd::Before),
                        Some(1) => ControlFlow::Break(ChunkEnd::After),
                        _ => ControlFlow::Continue(()),
                    };
                    exported.push((key_space, key.to_vec()));
                    flow
                });
                prop_assert!(scanned.is_ok());
            }

            prop_assert_eq!(exported, expected);
        }
    }
}
