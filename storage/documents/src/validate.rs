//! Checks that a collection's documents, index entries and counts are consistent, for the
//! `validate` command and crash tests.
//!
//! The check is read-only and takes bounded memory and linear time: each document's index keys are
//! generated once and looked up. An index is searched for stray entries only if it has more entries
//! than those lookups found. The server interrupts it through the checkpoint hook.

mod entries;

use crate::catalog::{Collection, Index, IndexState, IndexStorage};
use crate::checkpoints::{checkpoint_while_skipping, continue_after_checkpoint};
use crate::engine_keys::space;
use crate::index::{IndexKeys, KeyGenerator};
use crate::{CollectionCounts, IndexEntry, IndexId, ReadView, VisitEntry};
use entries::{ExpectedEntries, ExpectedEntry, ScannedEntry};
use quire_bson::{RawDoc, call_checkpoint_hook};
use quire_engine::{Direction, EngineError};
use quire_keys::{KeySpace, Range};
use quire_records::codec::is_document;
use quire_records::{Row, abbreviated};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Maximum number of validation errors whose message is kept. Further errors are only counted.
const FINDINGS_MAX: usize = 100;

/// The number of rows or entries looked up per batch.
const CHUNK: usize = 512;

/// Maximum total key size of one validation chunk, in bytes.
const CHUNK_BYTES: usize = 4 << 20;

/// For each index, the number of its entries that validation has matched to a row.
type MatchedEntries = BTreeMap<IndexId, u64>;

/// Evaluates a partial index's filter on a document. Supplied by the query layer; without it,
/// partial indexes are not checked for missing entries.
pub type PartialIndexTest<'m> = dyn Fn(&Index, RawDoc<'_>) -> bool + 'm;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidationReport {
    /// The number of documents and bytes that validation actually scanned.
    pub counts: CollectionCounts,
    /// The number of entries per index name.
    pub keys_per_index: BTreeMap<String, u64>,
    /// The number of validation errors found.
    pub errors: u64,
    /// The messages of the first validation errors, each with the name of the index concerned, if
    /// any.
    pub findings: Vec<(Option<String>, String)>,
}

impl ValidationReport {
    pub fn is_valid(&self) -> bool {
        self.errors == 0
    }

    fn add(&mut self, index: Option<&Index>, text: String) {
        self.errors = self.errors.saturating_add(1);
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push((index.map(|index| index.spec.name.clone()), text));
        }
    }
}

impl ReadView {
    pub fn validate(
        &self,
        collection: &Collection,
        partial_test: Option<&PartialIndexTest<'_>>,
    ) -> Result<ValidationReport, EngineError> {
        let mut report = ValidationReport::default();
        if collection.is_view() {
            return Ok(report);
        }
        let matched = self.check_rows(collection, partial_test, &mut report)?;
        let counted = self.counts(collection.id)?;
        if counted != report.counts {
            let walked = report.counts;
            report.add(
                None,
                format!(
                    "the collection's stored counts {counted:?} do not match the counts from a \
                     full scan {walked:?}"
                ),
            );
        }
        for index in &collection.indexes {
            let entries = match index.storage {
                IndexStorage::Rows => report.counts.documents,
                IndexStorage::NotStored => 0,
                IndexStorage::Entries => {
                    self.check_index(index, &matched, partial_test, &mut report)?
                }
            };
            report.keys_per_index.insert(index.spec.name.clone(), entries);
        }
        Ok(report)
    }

    /// Checks the entries of an index and returns their number.
    fn check_index(
        &self,
        index: &Index,
        matched: &MatchedEntries,
        partial_test: Option<&PartialIndexTest<'_>>,
        report: &mut ValidationReport,
    ) -> Result<u64, EngineError> {
        let checked = self.count_entries(index, report).and_then(|entries| {
            if entries > 0 && matched.get(&index.id) != Some(&entries) {
                self.find_stray_entries(index, partial_test, report)?;
            }
            Ok(entries)
        });
        match checked {
            // A corrupt entry or row ends the check of this index only.
            Err(EngineError::Corruption(text)) => {
                report.add(Some(index), text);
                Ok(0)
            }
            checked => checked,
        }
    }

    /// Scans the rows in batches and looks up their expected index entries.
    fn check_rows(
        &self,
        collection: &Collection,
        partial_test: Option<&PartialIndexTest<'_>>,
        report: &mut ValidationReport,
    ) -> Result<MatchedEntries, EngineError> {
        let (mut range, mut matched) = (Range::ALL, MatchedEntries::new());
        loop {
            let mut expected = ExpectedEntries::default();
            let mut last = None;
            let mut rows = 0;
            self.scan_raw_rows(collection.id, &range, &mut |row_key, value| {
                call_checkpoint_hook();
                check_row(collection, row_key, value, partial_test, report, &mut expected);
                rows += 1;
                if rows < CHUNK && expected.bytes < CHUNK_BYTES {
                    return ControlFlow::Continue(());
                }
                last = Some(row_key.to_vec());
                ControlFlow::Break(())
            })?;
            self.look_up(collection, &expected, &mut matched, report)?;
            match last {
                Some(row_key) => range.lower = std::ops::Bound::Excluded(row_key),
                None => return Ok(matched),
            }
        }
    }

    fn look_up(
        &self,
        collection: &Collection,
        expected: &ExpectedEntries,
        matched: &mut MatchedEntries,
        report: &mut ValidationReport,
    ) -> Result<(), EngineError> {
        for chunk in expected.entries.chunks(CHUNK) {
            call_checkpoint_hook();
            let keys: Vec<&[u8]> = chunk.iter().map(|entry| entry.key.as_slice()).collect();
            self.reader().get_many(space(KeySpace::Index), &keys, &mut |n, stored| {
                let ExpectedEntry { index, key, value, is_required } = &chunk[n];
                *matched.entry(*index).or_default() += u64::from(stored.is_some());
                let why = match stored {
                    None if *is_required => "missing index entry",
                    Some(stored) if *stored != **value => {
                        "the BSON types or the record id in the index entry differ from those of \
                         the document"
                    }
                    _ => return,
                };
                let index = collection.index(*index);
                report.add(index.map(AsRef::as_ref), format!("{why}: {}", abbreviated(key)));
            })?;
        }
        Ok(())
    }

    /// Returns the number of entries in an index, and checks a unique index for duplicate keys.
    fn count_entries(
        &self,
        index: &Index,
        report: &mut ValidationReport,
    ) -> Result<u64, EngineError> {
        let unique = index.spec.unique && index.state == IndexState::Ready;
        let (mut entries, mut previous) = (0_u64, Vec::new());
        self.scan_with_checkpoints(index, &Range::ALL, &mut |entry| {
            if unique {
                if entries > 0 && previous == entry.fields {
                    let key = abbreviated(entry.fields);
                    report.add(Some(index), format!("duplicate key in unique index: {key}"));
                }
                entry.fields.clone_into(&mut previous);
            }
            entries += 1;
            ControlFlow::Continue(())
        })?;
        Ok(entries)
    }

    /// Scans an inconsistent index and reports the entries that do not match their row.
    fn find_stray_entries(
        &self,
        index: &Index,
        partial_test: Option<&PartialIndexTest<'_>>,
        report: &mut ValidationReport,
    ) -> Result<(), EngineError> {
        let mut range = Range::ALL;
        // Cache the last row's keys, since neighbouring entries often refer to the same row.
        let mut cached: Option<(Vec<u8>, Option<IndexKeys>)> = None;
        loop {
            let (mut chunk, mut bytes) = (Vec::<ScannedEntry>::new(), 0);
            self.scan_with_checkpoints(index, &range, &mut |entry| {
                bytes += entry.key.len();
                chunk.push(entry.into());
                let is_full = chunk.len() >= CHUNK || bytes >= CHUNK_BYTES;
                if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            let row_keys: Vec<&[u8]> = chunk.iter().map(|entry| entry.row_key.as_slice()).collect();
            self.get_rows(index.collection, &row_keys, &mut |n, row| {
                call_checkpoint_hook();
                let ScannedEntry { fields, row_key, .. } = &chunk[n];
                let mut has_key = |doc| {
                    cached.take_if(|(cached, _)| cached != row_key);
                    let generate = || key_generator(doc, row_key).keys(index).ok();
                    let (_, keys) = cached.get_or_insert_with(|| (row_key.clone(), generate()));
                    keys.as_ref().is_some_and(|keys| keys.contains(fields))
                };
                let finding = match row {
                    None => "index entry refers to a missing document",
                    Some(row) if !has_key(row.doc) => {
                        "index entry does not match any key of the document that it refers to"
                    }
                    Some(row) if is_wanted(index, row.doc, partial_test) == Some(false) => {
                        "index entry refers to a document that does not match the partial filter"
                    }
                    Some(_) => return,
                };
                let (fields, row_key) = (abbreviated(fields), abbreviated(row_key));
                report.add(Some(index), format!("{finding}: {fields} of row {row_key}"));
            })?;
            let Some(last) = chunk.pop() else { return Ok(()) };
            range.lower = std::ops::Bound::Excluded(last.key);
        }
    }

    fn scan_with_checkpoints(
        &self,
        index: &Index,
        range: &Range,
        visit: &mut VisitEntry<'_>,
    ) -> Result<(), EngineError> {
        let mut visit_entry = |entry: IndexEntry<'_>| {
            call_checkpoint_hook();
            visit(entry)
        };
        let ranges = std::slice::from_ref(range);
        self.scan_index_yielding(
            index,
            ranges,
            Direction::Forward,
            &mut visit_entry,
            &mut checkpoint_while_skipping,
        )
    }
}

fn key_generator<'d>(doc: RawDoc<'d>, row_key: &[u8]) -> KeyGenerator<'d> {
    KeyGenerator::new(doc, row_key.len()).interruptible(continue_after_checkpoint)
}

fn check_row(
    collection: &Collection,
    row_key: &[u8],
    value: &[u8],
    partial_test: Option<&PartialIndexTest<'_>>,
    report: &mut ValidationReport,
    expected: &mut ExpectedEntries,
) {
    let Some(row) = Row::decode(value) else {
        report.add(
            None,
            format!("the document with storage key {} cannot be read", abbreviated(row_key)),
        );
        return;
    };
    report.counts.add(row.doc.as_bytes().len());
    if !is_document(row.doc.as_bytes()) {
        report.add(None, format!("row {} is not valid BSON", abbreviated(row_key)));
    }
    if let Some(series) = collection.time_series()
        && crate::MeasurementKey::decode(row_key).map(|key| key.time)
            != Some(series.row_key(row.doc, row.inserted_at).time)
    {
        let key = abbreviated(row_key);
        report.add(None, format!("the time of measurement {key} does not match its storage key"));
    }
    let by_id = collection.layout == crate::Layout::ById;
    if by_id && collection.row_key(row.doc, row.revision) != row_key {
        report.add(
            None,
            format!(
                "the document with storage key {} has an _id that does not match its key",
                abbreviated(row_key)
            ),
        );
    }
    let mut generator = key_generator(row.doc, row_key);
    for index in collection.indexes.iter().filter(|index| index.is_maintained()) {
        let (keys, wanted) = (generator.keys(index), is_wanted(index, row.doc, partial_test));
        let is_required = wanted == Some(true) && index.state == IndexState::Ready;
        let Some(keys) = keys.ok().filter(|_| wanted != Some(false)) else {
            if is_required {
                report.add(
                    Some(index),
                    format!(
                        "the document with storage key {} cannot be indexed",
                        abbreviated(row_key)
                    ),
                );
            }
            continue;
        };
        // An index build sets no multikey flag for a document without keys.
        if is_required && !keys.is_empty() && keys.multikey() & !index.multikey != 0 {
            report.add(
                Some(index),
                format!(
                    "the document with storage key {} has an array in a field that is not marked \
                     multikey",
                    abbreviated(row_key)
                ),
            );
        }
        for fields in keys.iter() {
            expected.push(index, (fields, keys.types()), row_key, is_required);
        }
    }
}

/// Returns whether the index should contain the document, or `None` if its partial filter cannot be
/// evaluated.
fn is_wanted(
    index: &Index,
    doc: RawDoc<'_>,
    partial_test: Option<&PartialIndexTest<'_>>,
) -> Option<bool> {
    match partial_test {
        _ if index.spec.partial_filter.is_none() => Some(true),
        Some(partial_test) => Some(partial_test(index, doc)),
        None => None,
    }
}
