//! Checking that rows, index entries and counts of a collection agree.
//!
//! Owns the check behind the `validate` command and behind the crash tests. Reads one view and
//! changes nothing. Memory is bounded and time is linear: each row's keys are generated once and looked
//! up in the indexes. Only an index with more entries than were found that way is searched for the
//! entries that belong to no row.

mod entries;

use crate::catalog::{Collection, Index, IndexPlace, IndexState};
use crate::codec::is_document;
use crate::engine_keys::space;
use crate::index::{IndexKeys, KeyGenerator};
use crate::row::{Row, abbreviated};
use crate::{CollectionCounts, IndexId, ReadView};
use entries::{ExpectedEntries, ExpectedEntry, Walked, key_of};
use quire_bson::RawDoc;
use quire_engine::{Direction, EngineError};
use quire_keys::{KeySpace, Range};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// How many findings of a report are kept in words; all are counted.
const FINDINGS_MAX: usize = 100;

/// How many rows or entries are looked up at once.
const CHUNK: usize = 512;

/// A chunk also ends once its keys take this many bytes.
const CHUNK_BYTES: usize = 4 << 20;

/// For each index, how many of its entries belong to a row.
type MatchedEntries = BTreeMap<IndexId, u64>;

/// Tells whether a partial index wants a document. The filter is the query language's business, so
/// whoever has one evaluates it; without one a partial index is not searched for missing entries.
pub type PartialIndexTest<'m> = dyn Fn(&Index, RawDoc<'_>) -> bool + 'm;

/// What a check found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidationReport {
    /// The documents and bytes that were walked.
    pub counts: CollectionCounts,
    /// The number of entries of each index by its name.
    pub keys_per_index: BTreeMap<String, u64>,
    /// The number of findings.
    pub errors: u64,
    /// The first findings in words, with the index they are about.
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
    /// Checks a collection and all its indexes.
    pub fn validate(
        &self,
        collection: &Collection,
        member: Option<&PartialIndexTest<'_>>,
    ) -> Result<ValidationReport, EngineError> {
        let mut report = ValidationReport::default();
        if collection.is_view() {
            return Ok(report);
        }
        let matched = self.check_rows(collection, member, &mut report)?;
        let counted = self.counts(collection.id)?;
        if counted != report.counts {
            let walked = report.counts;
            report.add(None, format!("the counts say {counted:?}, the rows are {walked:?}"));
        }
        for index in &collection.indexes {
            let entries = match index.place {
                IndexPlace::Rows => report.counts.documents,
                IndexPlace::Nowhere => 0,
                IndexPlace::Entries => {
                    self.check_index(collection, index, &matched, member, &mut report)?
                }
            };
            report.keys_per_index.insert(index.spec.name.clone(), entries);
        }
        if let Some(order) = collection.arrival_index() {
            self.check_index(collection, &order, &matched, member, &mut report)?;
        }
        Ok(report)
    }

    /// Checks the entries of an index and gives their number.
    fn check_index(
        &self,
        collection: &Collection,
        index: &Index,
        matched: &MatchedEntries,
        member: Option<&PartialIndexTest<'_>>,
        report: &mut ValidationReport,
    ) -> Result<u64, EngineError> {
        let checked = self.count_entries(index, report).and_then(|entries| {
            if entries > 0 && matched.get(&index.id) != Some(&entries) {
                self.find_stray_entries(collection, index, member, report)?;
            }
            Ok(entries)
        });
        match checked {
            // an unreadable entry or row ends the check of this index only
            Err(EngineError::Corruption(text)) => {
                report.add(Some(index), text);
                Ok(0)
            }
            checked => checked,
        }
    }

    /// Walks the rows a chunk at a time and looks up the entries they should have.
    fn check_rows(
        &self,
        collection: &Collection,
        member: Option<&PartialIndexTest<'_>>,
        report: &mut ValidationReport,
    ) -> Result<MatchedEntries, EngineError> {
        let (mut range, mut matched) = (Range::ALL, MatchedEntries::new());
        loop {
            let mut expected = ExpectedEntries::of(collection);
            let mut last = None;
            let mut rows = 0;
            self.scan_raw_rows(collection.id, &range, &mut |row_key, value| {
                check_row(collection, row_key, value, member, report, &mut expected);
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
            let keys: Vec<&[u8]> = chunk.iter().map(|entry| entry.key.as_slice()).collect();
            self.reader().get_many(space(KeySpace::Index), &keys, &mut |n, stored| {
                let ExpectedEntry { index, key, types, is_required } = &chunk[n];
                *matched.entry(*index).or_default() += u64::from(stored.is_some());
                let why = match stored {
                    None if *is_required => "a row's entry is missing",
                    Some(stored) if *stored != **types => "an entry has other types than its row",
                    _ => return,
                };
                let is_arrival = expected.is_arrival(&chunk[n]);
                let index = collection.index(*index).filter(|_| !is_arrival);
                report.add(index.map(AsRef::as_ref), format!("{why}: {}", abbreviated(key)));
            })?;
        }
        Ok(())
    }

    /// Returns the number of entries in an index, and checks that those of a unique index differ.
    fn count_entries(
        &self,
        index: &Index,
        report: &mut ValidationReport,
    ) -> Result<u64, EngineError> {
        let unique = index.spec.unique && index.state == IndexState::Ready;
        let (mut entries, mut previous) = (0_u64, Vec::new());
        self.scan_index(index, &Range::ALL, Direction::Forward, &mut |entry| {
            if unique {
                if entries > 0 && previous == entry.fields {
                    let key = abbreviated(entry.fields);
                    report.add(Some(index), format!("a unique key is there twice: {key}"));
                }
                entry.fields.clone_into(&mut previous);
            }
            entries += 1;
            ControlFlow::Continue(())
        })?;
        Ok(entries)
    }

    /// Walks the entries of a damaged index: each must be a key of the row it names.
    fn find_stray_entries(
        &self,
        collection: &Collection,
        index: &Index,
        member: Option<&PartialIndexTest<'_>>,
        report: &mut ValidationReport,
    ) -> Result<(), EngineError> {
        let mut range = Range::ALL;
        // The keys of the row that was examined last: neighbouring entries often name the same one.
        let mut known: Option<(Vec<u8>, Option<IndexKeys>)> = None;
        loop {
            let (mut chunk, mut bytes) = (Vec::<Walked>::new(), 0);
            self.scan_index(index, &range, Direction::Forward, &mut |entry| {
                bytes += entry.key.len();
                chunk.push(entry.into());
                let is_full = chunk.len() >= CHUNK || bytes >= CHUNK_BYTES;
                if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            let row_keys: Vec<&[u8]> = chunk.iter().map(|entry| entry.row_key.as_slice()).collect();
            self.get_rows(index.collection, &row_keys, &mut |n, row| {
                let Walked { key, fields, row_key } = &chunk[n];
                let mut has_key = |doc| {
                    known.take_if(|(known, _)| known != row_key);
                    let generate = || KeyGenerator::new(doc, row_key.len()).keys(index).ok();
                    let (_, keys) = known.get_or_insert_with(|| (row_key.clone(), generate()));
                    keys.as_ref().is_some_and(|keys| keys.contains(fields))
                };
                let finding = match row {
                    None => "an entry names a row that is not there",
                    Some(row) if !has_key(row.doc) => "an entry is no key of the row it names",
                    Some(row) if is_wanted(index, row.doc, member) == Some(false) => {
                        "an entry names a row that the index's filter does not want"
                    }
                    Some(row)
                        if key_of(collection, index, fields, row_key, row).as_ref()
                            != Some(key) =>
                    {
                        "an entry tells another arrival than the row it names"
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
}

fn check_row(
    collection: &Collection,
    row_key: &[u8],
    value: &[u8],
    member: Option<&PartialIndexTest<'_>>,
    report: &mut ValidationReport,
    expected: &mut ExpectedEntries,
) {
    let Some(row) = Row::decode(value) else {
        report.add(None, format!("row {} cannot be read", abbreviated(row_key)));
        return;
    };
    report.counts.add(row.doc.as_bytes().len());
    if !is_document(row.doc.as_bytes()) {
        report.add(None, format!("row {} is not valid BSON", abbreviated(row_key)));
    }
    let by_id = collection.layout == crate::Layout::ById;
    if by_id && collection.row_key(row.doc, row.revision) != row_key {
        report.add(None, format!("row {} has the _id of another row", abbreviated(row_key)));
    }
    if !expected.add_arrival(collection, row_key, row) {
        report.counts.unnoted = report.counts.unnoted.saturating_add(1);
    }
    let mut generator = KeyGenerator::new(row.doc, row_key.len());
    for index in collection.indexes.iter().filter(|index| index.is_maintained()) {
        let (keys, wanted) = (generator.keys(index), is_wanted(index, row.doc, member));
        let is_required = wanted == Some(true) && index.state == IndexState::Ready;
        let Some(keys) = keys.ok().filter(|_| wanted != Some(false)) else {
            if is_required {
                report.add(Some(index), format!("row {} cannot be indexed", abbreviated(row_key)));
            }
            continue;
        };
        if is_required && keys.multikey() & !index.multikey != 0 {
            report.add(
                Some(index),
                format!("row {} has an array, the index says no", abbreviated(row_key)),
            );
        }
        for fields in keys.iter() {
            if let Some(entry) = key_of(collection, index, fields, row_key, row) {
                expected.push(index.id, &entry, keys.types(), is_required);
            }
        }
    }
}

/// Whether the index should hold the document; `None` when that cannot be told without its filter.
fn is_wanted(
    index: &Index,
    doc: RawDoc<'_>,
    member: Option<&PartialIndexTest<'_>>,
) -> Option<bool> {
    match member {
        _ if index.spec.partial_filter.is_none() => Some(true),
        Some(member) => Some(member(index, doc)),
        None => None,
    }
}
