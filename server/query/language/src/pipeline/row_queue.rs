//! A FIFO queue of rows that can spill to disk.

use crate::document::row::{OwnedPipelineRow, PipelineRow};
use crate::spill::{SpillStore, SpilledQueue};
use quire_errors::Result;
use std::collections::VecDeque;

#[derive(Default)]
pub(super) struct RowQueue {
    rows: VecDeque<OwnedPipelineRow>,
    bytes: usize,
    /// The on-disk queue. Once it exists, it holds all the rows.
    spilled: Option<SpilledQueue>,
    len: usize,
}

impl RowQueue {
    pub(super) fn push(&mut self, row: PipelineRow<'_>) -> Result<()> {
        self.len = self.len.saturating_add(1);
        if let Some(spilled) = &mut self.spilled {
            return spilled.put(row);
        }
        let row = OwnedPipelineRow::from(row);
        self.bytes = self.bytes.saturating_add(bytes_of(&row));
        self.rows.push_back(row);
        Ok(())
    }

    pub(super) fn pop(&mut self) -> Result<Option<OwnedPipelineRow>> {
        self.len = self.len.saturating_sub(1);
        if let Some(spilled) = &mut self.spilled {
            return spilled.take();
        }
        let row = self.rows.pop_front();
        self.bytes = self.bytes.saturating_sub(row.as_ref().map_or(0, bytes_of));
        Ok(row)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Moves all current and future rows to a spill file.
    pub(super) fn spill(&mut self, store: &dyn SpillStore) -> Result<()> {
        if self.spilled.is_some() {
            return Ok(());
        }
        let mut spilled = SpilledQueue::new(store)?;
        for row in std::mem::take(&mut self.rows) {
            spilled.put(row.as_row())?;
        }
        self.spilled = Some(spilled);
        self.bytes = 0;
        Ok(())
    }

    /// Releases the spill file's buffers while the cursor is idle.
    pub(super) fn on_idle(&mut self) {
        if let Some(spilled) = &mut self.spilled {
            spilled.on_idle();
        }
    }
}

fn bytes_of(row: &OwnedPipelineRow) -> usize {
    size_of::<OwnedPipelineRow>().saturating_add(row.len())
}

#[cfg(test)]
mod tests {
    use super::RowQueue;
    use crate::spill::testing::MemoryStore;
    use quire_bson::{Bson, DocBuf, doc};

    #[test]
    fn fifo_order_survives_spilling() {
        let store = MemoryStore::default();
        let mut queue = RowQueue::default();
        let (mut pushed, mut popped) = (0, 0);
        let pop = |queue: &mut RowQueue, expected: i32| {
            let row = queue.pop().unwrap().expect("a row");
            assert_eq!(row.as_row().doc.get("n").unwrap().to_bson(), Bson::Int32(expected));
        };
        for round in 0..300 {
            for _ in 0..3 {
                let doc = DocBuf::from(&doc! { "n": pushed, "text": "x".repeat(1000) });
                queue.push(doc.as_raw().into()).unwrap();
                pushed += 1;
            }
            if round == 100 {
                assert!(queue.bytes() > 100_000);
                queue.spill(&store).unwrap();
                assert_eq!(queue.bytes(), 0);
            }
            if round % 50 == 0 {
                queue.on_idle();
            }
            pop(&mut queue, popped);
            popped += 1;
        }
        while !queue.is_empty() {
            pop(&mut queue, popped);
            popped += 1;
        }
        assert_eq!(popped, pushed);
        assert!(queue.pop().unwrap().is_none());
    }
}
