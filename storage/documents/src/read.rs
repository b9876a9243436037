//! Reading rows and index entries.
//!
//! Owns [`ReadView`]: a catalogue together with the keys it describes. Iteration is internal, so a
//! view can be kept, cloned and sent between threads, and nothing borrows from the engine.

mod sessions;

pub use sessions::SessionRecord;

use crate::CollectionId;
use crate::catalog::{Catalog, Index, IndexPlace};
use crate::counts::CollectionCounts;
use crate::engine_keys::{key_range, space};
use crate::index::split_entry;
use crate::open::read_applied;
use crate::row::Row;
use quire_engine::{Direction, EngineError, EntryVisitor, KeyRange, PassingVisitor, Read};
use quire_keys::{Key, KeySpace, Range};
use quire_log::AppliedPosition;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// The state to read from: of one moment, or the live one (see [`crate::Documents`]).
#[derive(Clone)]
pub struct ReadView {
    reader: Arc<dyn Read>,
    catalog: Arc<Catalog>,
}

/// What a row scan calls for each row: its key and itself.
pub type VisitRow<'v> = dyn FnMut(&[u8], Row<'_>) -> ControlFlow<()> + 'v;

/// An entry of an index, as a scan shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexEntry<'a> {
    /// All of it: the place to go on behind.
    pub key: &'a [u8],
    /// The encoded fields, which it begins with.
    pub fields: &'a [u8],
    /// The key of its row, which it ends in.
    pub row_key: &'a [u8],
    /// What is noted of the values besides: see [`crate::IndexKeys::types`].
    pub types: &'a [u8],
}

/// What an index scan calls for each entry.
pub type VisitEntry<'v> = dyn FnMut(IndexEntry<'_>) -> ControlFlow<()> + 'v;

/// What a scan calls now and then where it passes by many deleted keys, which a saved state still has: with one of
/// them, behind which there is nothing that was not shown. It ends the scan as well.
pub type VisitPassed<'v> = dyn FnMut(&[u8]) -> ControlFlow<()> + 'v;

impl ReadView {
    pub(crate) fn new(reader: Arc<dyn Read>, catalog: Arc<Catalog>) -> ReadView {
        ReadView { reader, catalog }
    }

    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// The position in the log that the view stands at, read from the view itself.
    pub fn applied(&self) -> Result<AppliedPosition, EngineError> {
        read_applied(self.reader.as_ref())
    }

    /// Calls `visit` with the row of this key; false when there is none.
    pub fn get_row(
        &self,
        collection: CollectionId,
        row_key: &[u8],
        visit: &mut dyn FnMut(Row<'_>),
    ) -> Result<bool, EngineError> {
        let key = Key::Row { collection: collection.0, row_key }.encode();
        let mut outcome = Ok(());
        let found =
            self.reader.get_with(
                space(KeySpace::Rows),
                &key,
                &mut |value| match Row::decode(value) {
                    Some(row) => visit(row),
                    None => outcome = Err(damaged_row(collection, row_key)),
                },
            )?;
        outcome.map(|()| found)
    }

    /// Looks up many rows at once: calls `visit` once for each key, in order, with its position.
    pub fn get_rows(
        &self,
        collection: CollectionId,
        row_keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<Row<'_>>),
    ) -> Result<(), EngineError> {
        let mut full = Vec::with_capacity(row_keys.iter().map(|key| 4 + key.len()).sum());
        for row_key in row_keys {
            Key::Row { collection: collection.0, row_key }.encode_into(&mut full);
        }
        let mut rest = full.as_slice();
        let mut next = |row_key: &&[u8]| {
            let (key, behind) = rest.split_at(4 + row_key.len());
            rest = behind;
            key
        };
        let keys: Vec<&[u8]> = row_keys.iter().map(&mut next).collect();
        let mut outcome = Ok(());
        self.reader.get_many(space(KeySpace::Rows), &keys, &mut |n, value| match value {
            None => visit(n, None),
            Some(value) => match Row::decode(value) {
                Some(row) => visit(n, Some(row)),
                None => outcome = Err(damaged_row(collection, row_keys[n])),
            },
        })?;
        outcome
    }

    /// Walks the rows whose keys are in `range` until the visitor breaks.
    pub fn scan_rows(
        &self,
        collection: CollectionId,
        range: &Range,
        direction: Direction,
        visit: &mut VisitRow<'_>,
    ) -> Result<(), EngineError> {
        self.scan_rows_past(collection, range, direction, visit, &mut |_| ControlFlow::Continue(()))
    }

    /// The same for whoever may have to stop where there are no rows any more. What is called for each row is
    /// compiled into the walk where its type is known: scans of a million rows call it a million times.
    pub fn scan_rows_past(
        &self,
        collection: CollectionId,
        range: &Range,
        direction: Direction,
        visit: &mut (impl FnMut(&[u8], Row<'_>) -> ControlFlow<()> + ?Sized),
        pass: &mut VisitPassed<'_>,
    ) -> Result<(), EngineError> {
        let full = within(Key::rows_of(collection.0), collection.0, range);
        let mut outcome = Ok(());
        let mut visit_stored = |key: &[u8], value: &[u8]| {
            let row_key = without_id(key);
            match Row::decode(value) {
                Some(row) => visit(row_key, row),
                None => {
                    outcome = Err(damaged_row(collection, row_key));
                    ControlFlow::Break(())
                }
            }
        };
        let (rows, full) = (space(KeySpace::Rows), key_range(&full));
        let pass: &mut PassingVisitor<'_> = &mut |key| pass(without_id(key));
        self.reader.scan_past(rows, full, direction, &mut visit_stored, pass)?;
        outcome
    }

    /// [`ReadView::scan_rows`] over values as they are stored, for checking them.
    pub(crate) fn scan_raw_rows(
        &self,
        collection: CollectionId,
        range: &Range,
        visit: &mut EntryVisitor<'_>,
    ) -> Result<(), EngineError> {
        let full = within(Key::rows_of(collection.0), collection.0, range);
        let rows = space(KeySpace::Rows);
        self.reader.scan(rows, key_range(&full), Direction::Forward, &mut |key, value| {
            visit(without_id(key), value)
        })
    }

    pub(crate) fn reader(&self) -> &dyn Read {
        self.reader.as_ref()
    }

    pub(crate) fn shared_reader(&self) -> Arc<dyn Read> {
        Arc::clone(&self.reader)
    }

    /// Walks the entries of an index until the visitor breaks. `range` is over their keys, which begin
    /// with the encoded fields: all entries of one value are the range of its encoding as a prefix.
    ///
    /// The index on `_id` of a collection laid out by `_id` is read from the rows, with the row key
    /// as its only field. An index without entries shows none: see [`Index::is_usable`].
    pub fn scan_index(
        &self,
        index: &Index,
        range: &Range,
        direction: Direction,
        visit: &mut VisitEntry<'_>,
    ) -> Result<(), EngineError> {
        let ranges = std::slice::from_ref(range);
        self.scan_index_past(index, ranges, direction, visit, &mut |_| ControlFlow::Continue(()))
    }

    /// The same over several ranges, which lie one behind the other in this direction, and for whoever may have to
    /// stop where there are no entries any more.
    pub fn scan_index_past(
        &self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitEntry<'_>,
        pass: &mut VisitPassed<'_>,
    ) -> Result<(), EngineError> {
        let pass: &mut PassingVisitor<'_> = &mut |key| pass(without_id(key));
        match index.place {
            IndexPlace::Nowhere => Ok(()),
            IndexPlace::Rows => {
                let id = index.collection.0;
                let full = ranges.iter().map(|range| within(Key::rows_of(id), id, range)).collect();
                let mut visit_row = |key: &[u8], _: &[u8]| {
                    let row_key = without_id(key);
                    visit(IndexEntry { key: row_key, fields: row_key, row_key, types: &[] })
                };
                self.scan_full(KeySpace::Rows, full, direction, &mut visit_row, pass)
            }
            IndexPlace::Entries => self.scan_entries(index, ranges, direction, visit, pass),
        }
    }

    fn scan_entries(
        &self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitEntry<'_>,
        pass: &mut PassingVisitor<'_>,
    ) -> Result<(), EngineError> {
        let id = index.id.0;
        let full = ranges.iter().map(|range| within(Key::entries_of(id), id, range)).collect();
        let mut outcome = Ok(());
        let mut visit_stored = |key: &[u8], types: &[u8]| {
            let key = without_id(key);
            match split_entry(index, key) {
                Some((fields, reference)) => {
                    visit(IndexEntry { key, fields, row_key: reference.row_key, types })
                }
                None => {
                    let name = &index.spec.name;
                    let text = format!("an entry of index {name} ({}): {key:02x?}", index.id);
                    outcome = Err(EngineError::Corruption(text));
                    ControlFlow::Break(())
                }
            }
        };
        self.scan_full(KeySpace::Index, full, direction, &mut visit_stored, pass)?;
        outcome
    }

    /// Walks ranges of keys as they are stored.
    fn scan_full(
        &self,
        keys: KeySpace,
        ranges: Vec<Range>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        pass: &mut PassingVisitor<'_>,
    ) -> Result<(), EngineError> {
        let ranges: Vec<KeyRange<'_>> = ranges.iter().map(key_range).collect();
        self.reader.scan_ranges(space(keys), &ranges, direction, visit, pass)
    }

    /// The key of a row, other than `except`, that has this key (as [`crate::keys_of`] gives it) in
    /// the index.
    pub fn holder_of(
        &self,
        index: &Index,
        key: &[u8],
        except: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, EngineError> {
        if index.place == IndexPlace::Rows {
            let held = except != Some(key) && self.get_row(index.collection, key, &mut |_| {})?;
            return Ok(held.then(|| key.to_vec()));
        }
        let mut holder = None;
        let range = Range::of_prefix(key);
        self.scan_index(index, &range, Direction::Forward, &mut |entry| {
            if except == Some(entry.row_key) {
                return ControlFlow::Continue(());
            }
            holder = Some(entry.row_key.to_vec());
            ControlFlow::Break(())
        })?;
        Ok(holder)
    }

    /// The number of documents of a collection and their bytes, exact for this view.
    pub fn counts(&self, collection: CollectionId) -> Result<CollectionCounts, EngineError> {
        let key = Key::Counts { collection: collection.0 }.encode();
        match self.reader.get(space(KeySpace::Meta), &key)? {
            Some(bytes) => CollectionCounts::decode(&bytes).map_err(|why| {
                EngineError::Corruption(format!("the counts of collection {collection}: {why}"))
            }),
            None => Ok(CollectionCounts::default()),
        }
    }
}

/// A range of row keys or entries as one of full keys, which start with an id.
pub(crate) fn within(all: Range, id: u32, range: &Range) -> Range {
    let prefixed = |bound: &Bound<Vec<u8>>, open: Bound<Vec<u8>>| match bound {
        Bound::Included(key) => Bound::Included([&id.to_be_bytes(), key.as_slice()].concat()),
        Bound::Excluded(key) => Bound::Excluded([&id.to_be_bytes(), key.as_slice()].concat()),
        Bound::Unbounded => open,
    };
    Range { lower: prefixed(&range.lower, all.lower), upper: prefixed(&range.upper, all.upper) }
}

/// What follows the id that every row and entry key starts with.
fn without_id(key: &[u8]) -> &[u8] {
    key.get(4..).unwrap_or_default()
}

fn damaged_row(collection: CollectionId, row_key: &[u8]) -> EngineError {
    EngineError::Corruption(format!("a row of collection {collection}: {row_key:02x?}"))
}
