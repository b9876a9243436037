//! The join table of `$lookup`: foreign documents indexed by join key.
//!
//! If the documents exceed the memory limit, they are spilled to disk and only the keys stay in
//! memory.

use super::super::flow::Stopped;
use super::super::foreign::{ForeignCollections, ForeignCursor, ForeignSize};
use super::super::memory::{MemoryLimitHit, STAGE_BYTES_MAX, StageMemory};
use super::super::value_search::JoinKey;
use super::document_arena::DocumentArena;
use super::join::Join;
use super::key_index::{JoinKeyIndex, JoinPositions};
use crate::Constants;
use crate::context::workspace::DiskUse;
use crate::document::field_set::{FieldPicker, FieldSet};
use crate::document::row::{Flow, PipelineRow};
use crate::filter::Filter;
use crate::limits::interruption::checkpoint;
use crate::spill::SpilledRows;
use quire_bson::{ArrayBuilder, DocBuf, RawDoc};
use quire_collation::ValueOrder;
use quire_errors::Result;
use quire_memory::SpillingStage;
use std::sync::Arc;

/// A range scan is abandoned once its unmatched documents exceed both this number and twice the
/// matched ones.
const UNMATCHED_MIN: usize = 64;

/// Returns whether a range scan of the foreign collection has read too many documents that match no
/// input document.
pub(super) fn is_sparse(unmatched: usize, wanted: usize) -> bool {
    unmatched > UNMATCHED_MIN.max(wanted.saturating_mul(2))
}

/// Foreign documents indexed by join key, loaded incrementally from a cursor.
pub(super) struct JoinTable {
    /// The source cursor; `None` once loading is complete.
    cursor: Option<ForeignCursor>,
    filter: Option<Arc<Filter>>,
    picker: FieldPicker,
    /// The number of input documents that this table can still join, or `None` if the table holds
    /// the whole foreign collection.
    rows: Option<usize>,
    documents: JoinedDocuments,
    count: usize,
    by_key: JoinKeyIndex,
    key: Vec<u8>,
    /// For a range scan, the number of foreign documents that matched no input row.
    unmatched: Option<usize>,
    order: ValueOrder,
    memory: StageMemory,
    disk: DiskUse,
}

enum JoinedDocuments {
    InMemory(DocumentArena),
    OnDisk(SpilledRows),
}

pub(super) enum TableProgress {
    Complete,
    Paused,
    Full(MemoryLimitHit),
    /// Most of the scanned foreign documents match no input row.
    Sparse,
    /// `$lookup` uses a merge join instead of building a join table.
    Merged,
}

impl JoinTable {
    /// Creates a join table for the given number of input rows. `cursor` yields their matching
    /// foreign documents.
    pub(super) fn of_rows(cursor: ForeignCursor, rows: usize, constants: &Constants) -> JoinTable {
        JoinTable {
            cursor: Some(cursor),
            filter: None,
            picker: FieldPicker::new(&FieldSet::ALL),
            rows: Some(rows),
            documents: JoinedDocuments::InMemory(DocumentArena::default()),
            count: 0,
            by_key: JoinKeyIndex::of_all(),
            key: Vec::new(),
            unmatched: None,
            order: constants.order.clone(),
            memory: StageMemory::new(&constants.workspace),
            disk: constants.workspace.disk.clone(),
        }
    }

    /// Creates a table for the next `rows` input documents. `cursor` scans the foreign documents
    /// between their lowest and highest join keys.
    pub(super) fn of_range(
        cursor: ForeignCursor,
        rows: usize,
        by_key: JoinKeyIndex,
        constants: &Constants,
    ) -> JoinTable {
        JoinTable { by_key, unmatched: Some(0), ..JoinTable::of_rows(cursor, rows, constants) }
    }

    pub(super) fn of_all(cursor: ForeignCursor, constants: &Constants) -> JoinTable {
        JoinTable { rows: None, ..JoinTable::of_rows(cursor, 0, constants) }
    }

    pub(super) fn with_filter(self, filter: Option<Arc<Filter>>) -> JoinTable {
        JoinTable { filter, ..self }
    }

    pub(super) fn with_fields(self, fields: &FieldSet) -> JoinTable {
        JoinTable { picker: FieldPicker::new(fields), ..self }
    }

    /// Returns the table's size if it is in memory, is not empty, and stores only selected fields.
    pub(super) fn pruned_size(&self) -> Option<ForeignSize> {
        let is_in_memory = matches!(self.documents, JoinedDocuments::InMemory(_));
        let is_less = is_in_memory && !self.picker.picks_all() && self.count > 0;
        let size = ForeignSize { documents: self.count as u64, bytes: self.memory.used() as u64 };
        is_less.then_some(size)
    }

    pub(super) fn is_of_all(&self) -> bool {
        self.rows.is_none()
    }

    pub(super) fn is_of_range(&self) -> bool {
        self.unmatched.is_some()
    }

    pub(super) fn rows(&self) -> usize {
        self.rows.unwrap_or(usize::MAX)
    }

    pub(super) fn bytes(&self) -> usize {
        self.memory.used()
    }

    /// Counts one input document as joined. Returns true if the table has no more input to serve.
    pub(super) fn served_one(&mut self) -> bool {
        self.rows = self.rows.map(|rows| rows.saturating_sub(1));
        self.by_key.advance_row();
        self.rows == Some(0)
    }

    /// Loads documents until the cursor is exhausted or the time slice expires.
    pub(super) fn read(
        &mut self,
        join: &Join,
        foreign: &mut dyn ForeignCollections,
    ) -> Result<TableProgress> {
        let Some(cursor) = self.cursor.take() else { return Ok(TableProgress::Complete) };
        let mut abandoned = None;
        let mut keep = |row: PipelineRow<'_>| {
            abandoned = self.add(join, row)?;
            Ok(if abandoned.is_some() { Flow::End } else { Flow::More })
        };
        let stopped = foreign.read(&cursor, &mut keep)?;
        Ok(match (abandoned, stopped) {
            (Some(why), _) => why,
            (None, Stopped::End) => {
                if let JoinedDocuments::OnDisk(rows) = &mut self.documents {
                    rows.end()?;
                }
                TableProgress::Complete
            }
            (None, Stopped::Full | Stopped::Yield) => {
                self.cursor = Some(cursor);
                TableProgress::Paused
            }
        })
    }

    /// Adds a foreign document if it can match. Returns `Sparse` to stop loading if too many
    /// documents have matched no join key.
    fn add(&mut self, join: &Join, row: PipelineRow<'_>) -> Result<Option<TableProgress>> {
        let by_key = &mut self.by_key;
        join.foreign_keys(row.doc, &self.order, &mut self.key, &mut |key| by_key.record_key(key));
        if let Some(unmatched) = &mut self.unmatched
            && !by_key.has_pending()
        {
            *unmatched += 1;
            return Ok(is_sparse(*unmatched, self.count).then_some(TableProgress::Sparse));
        }
        if let Some(filter) = &self.filter
            && !filter.matches(row.doc)?
        {
            by_key.discard_pending();
            return Ok(None);
        }
        let at = self.count;
        self.count = at.saturating_add(1);
        let doc = self.picker.pick(row.doc);
        let mut bytes = match &mut self.documents {
            JoinedDocuments::InMemory(documents) => {
                documents.push(doc);
                doc.as_bytes().len()
            }
            JoinedDocuments::OnDisk(rows) => {
                rows.put(doc.into())?;
                SpilledRows::ROW_BYTES
            }
        };
        bytes += by_key.put(at);
        let taken = match self.documents {
            JoinedDocuments::InMemory(_) => self.memory.take_spillable(bytes),
            JoinedDocuments::OnDisk(_) => self.memory.take(bytes),
        };

        // A table for several input documents can be replaced by smaller ones.
        let growth_bytes = if self.rows() > 1 { self.by_key.imminent_growth_bytes() } else { 0 };
        match taken.and_then(|()| self.memory.reserve(growth_bytes)) {
            Ok(()) => Ok(None),
            Err(full) => Ok(self.spill(full)?.map(TableProgress::Full)),
        }
    }

    /// Spills the documents to disk. Returns `Some(full)` if disk use is forbidden or they are
    /// already spilled.
    fn spill(&mut self, full: MemoryLimitHit) -> Result<Option<MemoryLimitHit>> {
        let (JoinedDocuments::InMemory(documents), DiskUse::Allowed(store)) =
            (&mut self.documents, &self.disk)
        else {
            return Ok(Some(full));
        };
        let mut rows = SpilledRows::new(store.as_ref())?;
        let mut held = self.memory.used();
        self.memory.note_spill(SpillingStage::Lookup, self.count, held as u64);
        for document in documents.iter() {
            held = held.saturating_sub(document.as_bytes().len());
            rows.put(document.into())?;
        }
        self.memory
            .set_used(held.saturating_add(self.count.saturating_mul(SpilledRows::ROW_BYTES)));
        self.documents = JoinedDocuments::OnDisk(rows);
        Ok(None)
    }

    /// Returns the positions of the foreign documents that match these join keys.
    pub(super) fn matching(&self, keys: &[JoinKey]) -> JoinPositions {
        self.by_key.of_row(keys)
    }

    /// Returns the positions of the next input document's matches, if loading is complete and the
    /// input is sorted by join key.
    pub(super) fn of_next_row(&self) -> Option<JoinPositions> {
        if self.cursor.is_none() { self.by_key.of_next_row() } else { None }
    }

    /// Collects the documents at these positions into an array. Returns `None` if they exceed the
    /// memory limit.
    pub(super) fn collect_array(&self, positions: &[usize]) -> Result<Option<DocBuf>> {
        if let JoinedDocuments::OnDisk(rows) = &self.documents {
            let bytes =
                positions.iter().fold(0, |sum: u64, at| sum.saturating_add(rows.len_of(*at)));
            if bytes > STAGE_BYTES_MAX as u64 {
                return Ok(None);
            }
        }
        let mut collect_array = ArrayBuilder::detached();
        for position in positions {
            self.visit_document(*position, &mut |document| _ = collect_array.push_doc(document))?;
        }
        Ok(Some(collect_array.finish()))
    }

    pub(super) fn visit_document(
        &self,
        position: usize,
        look: &mut dyn FnMut(RawDoc<'_>),
    ) -> Result<()> {
        match &self.documents {
            JoinedDocuments::InMemory(documents) => {
                documents.get(position).into_iter().for_each(look);
                Ok(())
            }
            JoinedDocuments::OnDisk(rows) => {
                checkpoint()?;
                rows.read(position, |row| look(row.doc))
            }
        }
    }
}
