//! One writer's record of its acknowledged writes and of the write still awaiting a reply, for
//! verification after a crash.

use quire_bson::{Document, doc};
use std::collections::BTreeMap;

/// Size of each writer's id range.
const IDS_PER_WRITER: i64 = 1_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct LedgerRow {
    pub(super) version: i64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct InFlightWrite {
    pub(super) id: i64,
    /// The new state of the row, or `None` for a delete.
    pub(super) new_row: Option<LedgerRow>,
}

pub(super) struct WriteLedger {
    first_id: i64,
    pub(super) next_id: i64,
    pub(super) rows: BTreeMap<i64, LedgerRow>,
    pub(super) in_flight: Option<InFlightWrite>,
}

impl WriteLedger {
    pub(super) fn new(writer: usize) -> WriteLedger {
        let first_id = i64::try_from(writer).expect("few writers") * IDS_PER_WRITER;
        WriteLedger { first_id, next_id: first_id, rows: BTreeMap::new(), in_flight: None }
    }

    pub(super) fn document(id: i64, row: LedgerRow) -> Document {
        let payload = (id ^ row.version).wrapping_mul(0x9E37_79B9) % 1_000;
        doc! { "_id": id, "unique": id, "version": row.version, "payload": payload }
    }

    /// Records the write in flight as acknowledged.
    pub(super) fn acknowledge(&mut self) {
        if let Some(InFlightWrite { id, new_row }) = self.in_flight.take() {
            match new_row {
                Some(row) => self.rows.insert(id, row),
                None => self.rows.remove(&id),
            };
        }
    }

    /// Verifies this writer's documents and returns their count. Also resolves the write that was
    /// in flight at the crash.
    pub(super) fn verify(&mut self, all: &[Document], when: &str) -> usize {
        let mut found: BTreeMap<i64, &Document> = all
            .iter()
            .map(|document| (document.get_i64("_id").expect("an id"), document))
            .filter(|(id, _)| (self.first_id..self.first_id + IDS_PER_WRITER).contains(id))
            .collect();
        let count = found.len();
        if let Some(InFlightWrite { id, new_row }) = self.in_flight {
            let actual = found.get(&id).map(|document| (*document).clone());
            let done = new_row.map(|row| WriteLedger::document(id, row));
            let before = self.rows.get(&id).map(|row| WriteLedger::document(id, *row));
            assert!(
                actual == done || actual == before,
                "{when}: partial write of {id}: {actual:?}"
            );
            if actual == done {
                self.acknowledge();
            }
            self.in_flight = None;
        }
        for (id, row) in &self.rows {
            let Some(document) = found.remove(id) else {
                panic!("{when}: the acknowledged write of {id} is lost");
            };
            assert_eq!(*document, WriteLedger::document(*id, *row), "{when}: stale or torn row");
        }
        assert!(found.is_empty(), "{when}: deleted rows reappeared: {:?}", found.keys());
        count
    }
}
