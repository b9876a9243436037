//! [`ReadView`]: reads rows and index entries together with the matching catalog.
//!
//! Scans use callbacks, so a view borrows nothing from the engine and can be stored, cloned and
//! sent between threads.

mod by_id;
mod sessions;
mod time_series;

pub use by_id::RecordId;
pub use sessions::SessionRecord;
pub use time_series::Measurements;
pub(crate) use time_series::StoredBlocks;

use crate::CollectionId;
use crate::catalog::{Catalog, Index, IndexStorage};
use crate::checkpoints::checkpoint_while_skipping;
use crate::counts::CollectionCounts;
use crate::engine_keys::{key_range, space};
use crate::index::IndexEntry;
use crate::open::read_applied;
use quire_engine::{
    Direction, EngineError, EntryVisitor, KeyRange, Prefetcher, Read, ScanProgressVisitor,
    ValueBound,
};
use quire_keys::{Key, KeySpace, Range};
use quire_log::AppliedPosition;
use quire_records::{Row, abbreviated};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// A consistent view of the documents, indexes and catalog: either a snapshot or the live state
/// (see [`crate::Documents`]).
#[derive(Clone)]
pub struct ReadView {
    reader: Arc<dyn Read>,
    catalog: Arc<Catalog>,
    /// The engine snapshot below `reader`, which does not expand column blocks. Set only if the
    /// store has time series and the view adds no uncommitted changes.
    pub(crate) stored: Option<StoredBlocks>,
}

pub type VisitRow<'v> = dyn FnMut(&[u8], Row<'_>) -> ControlFlow<()> + 'v;

pub type VisitEntry<'v> = dyn FnMut(IndexEntry<'_>) -> ControlFlow<()> + 'v;

/// Called periodically while a scan skips deleted keys, with the key to resume after. May stop the
/// scan.
pub type VisitSkipped<'v> = dyn FnMut(&[u8]) -> ControlFlow<()> + 'v;

/// Lets the memory limit abort the reader of a large borrowed value, before it copies or keeps that value.
#[inline]
fn check_borrowed(value: &[u8]) {
    const LARGE_BYTES: usize = 1 << 20;
    if value.len() >= LARGE_BYTES {
        quire_bson::call_decode_hook();
    }
}

#[inline]
fn decode_row(value: &[u8]) -> Option<Row<'_>> {
    check_borrowed(value);
    Row::decode(value)
}

impl ReadView {
    pub(crate) fn new(reader: Arc<dyn Read>, catalog: Arc<Catalog>) -> ReadView {
        ReadView { reader, catalog, stored: None }
    }

    pub(crate) fn with_stored(self, stored: Option<StoredBlocks>) -> ReadView {
        ReadView { stored, ..self }
    }

    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    pub fn applied(&self) -> Result<AppliedPosition, EngineError> {
        read_applied(self.reader.as_ref())
    }

    /// Returns the engine's prefetcher while reads miss the cache and wait for a slow disk.
    pub fn prefetcher(&self) -> Option<&dyn Prefetcher> {
        self.reader.prefetcher()
    }

    /// Loads the data that `reads` needs in parallel; see [`quire_engine::prefetch`].
    pub fn prefetch(&self, reads: impl Fn()) {
        quire_engine::prefetch(self.reader(), reads);
    }

    pub fn get_row(
        &self,
        collection: CollectionId,
        row_key: &[u8],
        visit: &mut dyn FnMut(Row<'_>),
    ) -> Result<bool, EngineError> {
        let key = Key::Row { collection: collection.0, row_key }.encode();
        let mut outcome = Ok(());
        let _bound = self.value_bound(collection).enter();
        let found = self.reader.get_with(
            space(KeySpace::Rows),
            &key,
            &mut |value| match decode_row(value) {
                Some(row) => visit(row),
                None => outcome = Err(corrupt_row(collection, row_key)),
            },
        )?;
        outcome.map(|()| found)
    }

    /// Looks up several rows, calling `visit` with each key's position and result, in order.
    pub fn get_rows(
        &self,
        collection: CollectionId,
        row_keys: &[&[u8]],
        visit: &mut dyn FnMut(usize, Option<Row<'_>>),
    ) -> Result<(), EngineError> {
        let _bound = self.value_bound(collection).enter();
        let mut first = 0;
        for batch in row_keys.chunks(self.rows_per_fetch(collection)) {
            self.fetch_rows(collection, batch, &mut |n, row| visit(first + n, row))?;
            first += batch.len();
        }
        Ok(())
    }

    /// Returns how many rows [`ReadView::get_rows`] fetches together.
    pub fn rows_per_fetch(&self, collection: CollectionId) -> usize {
        self.catalog.collection(collection).map_or(usize::MAX, |found| found.rows_per_fetch())
    }

    /// Every read of a collection's rows must enter this bound, even if it uses only their keys.
    fn value_bound(&self, collection: CollectionId) -> ValueBound {
        self.catalog.collection(collection).map_or(ValueBound(0), |found| found.value_bound())
    }

    fn fetch_rows(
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
            let (key, tail) = rest.split_at(4 + row_key.len());
            rest = tail;
            key
        };
        let keys: Vec<&[u8]> = row_keys.iter().map(&mut next).collect();
        let mut outcome = Ok(());
        self.reader.get_many(space(KeySpace::Rows), &keys, &mut |n, value| match value {
            None => visit(n, None),
            Some(value) => match decode_row(value) {
                Some(row) => visit(n, Some(row)),
                None => outcome = Err(corrupt_row(collection, row_keys[n])),
            },
        })?;
        outcome
    }

    /// Scans the rows in `range` until the visitor breaks.
    pub fn scan_rows(
        &self,
        collection: CollectionId,
        range: &Range,
        direction: Direction,
        visit: &mut VisitRow<'_>,
    ) -> Result<(), EngineError> {
        self.scan_rows_yielding(collection, range, direction, visit, &mut |_| {
            ControlFlow::Continue(())
        })
    }

    /// Scans rows. While skipping tombstones, calls the `pass` callback so that the caller can
    /// yield. The visitor is generic so that it can be inlined.
    pub fn scan_rows_yielding(
        &self,
        collection: CollectionId,
        range: &Range,
        direction: Direction,
        visit: &mut (impl FnMut(&[u8], Row<'_>) -> ControlFlow<()> + ?Sized),
        pass: &mut VisitSkipped<'_>,
    ) -> Result<(), EngineError> {
        let full = prefixed_range(Key::rows_of(collection.0), collection.0, range);
        let mut outcome = Ok(());
        let mut visit_stored = |key: &[u8], value: &[u8]| {
            let row_key = without_id(key);
            match decode_row(value) {
                Some(row) => visit(row_key, row),
                None => {
                    outcome = Err(corrupt_row(collection, row_key));
                    ControlFlow::Break(())
                }
            }
        };
        let (rows, full) = (space(KeySpace::Rows), key_range(&full));
        let pass: &mut ScanProgressVisitor<'_> = &mut |key| pass(without_id(key));
        let _bound = self.value_bound(collection).enter();
        self.reader.scan_with_progress(rows, full, direction, &mut visit_stored, pass)?;
        outcome
    }

    /// Like [`ReadView::scan_rows`], but visits undecoded values, for validation.
    pub(crate) fn scan_raw_rows(
        &self,
        collection: CollectionId,
        range: &Range,
        visit: &mut EntryVisitor<'_>,
    ) -> Result<(), EngineError> {
        let full = prefixed_range(Key::rows_of(collection.0), collection.0, range);
        let rows = space(KeySpace::Rows);
        let mut visit_stored = |key: &[u8], value: &[u8]| visit(without_id(key), value);

        let _bound = self.value_bound(collection).enter();
        self.reader.scan_with_progress(
            rows,
            key_range(&full),
            Direction::Forward,
            &mut visit_stored,
            &mut checkpoint_while_skipping,
        )
    }

    pub(crate) fn reader(&self) -> &dyn Read {
        self.reader.as_ref()
    }

    pub(crate) fn shared_reader(&self) -> Arc<dyn Read> {
        Arc::clone(&self.reader)
    }

    /// Scans index entries until the visitor breaks. Entry keys start with the encoded index
    /// fields, so the entries for one value form a prefix range.
    ///
    /// If documents are stored in `_id` order, the `_id` index is read from the documents
    /// themselves. An index without stored entries yields nothing: see [`Index::is_usable`].
    pub fn scan_index(
        &self,
        index: &Index,
        range: &Range,
        direction: Direction,
        visit: &mut VisitEntry<'_>,
    ) -> Result<(), EngineError> {
        let ranges = std::slice::from_ref(range);
        self.scan_index_yielding(
            index,
            ranges,
            direction,
            visit,
            &mut |_| ControlFlow::Continue(()),
        )
    }

    /// Scans several index ranges, given in scan order. While skipping tombstones, calls the `pass`
    /// callback so that the caller can yield.
    pub fn scan_index_yielding(
        &self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitEntry<'_>,
        pass: &mut VisitSkipped<'_>,
    ) -> Result<(), EngineError> {
        let pass: &mut ScanProgressVisitor<'_> = &mut |key| pass(without_id(key));
        match index.storage {
            IndexStorage::NotStored => Ok(()),
            IndexStorage::Rows => {
                let id = index.collection.0;
                let full = ranges
                    .iter()
                    .map(|range| prefixed_range(Key::rows_of(id), id, range))
                    .collect();
                let mut visit_row = |key: &[u8], value: &[u8]| {
                    check_borrowed(value);
                    let row_key = without_id(key);
                    visit(IndexEntry { key: row_key, fields: row_key, row_key, types: &[] })
                };
                let _bound = self.value_bound(index.collection).enter();
                self.scan_full(KeySpace::Rows, full, direction, &mut visit_row, pass)
            }
            IndexStorage::Entries => self.scan_entries(index, ranges, direction, visit, pass),
        }
    }

    fn scan_entries(
        &self,
        index: &Index,
        ranges: &[Range],
        direction: Direction,
        visit: &mut VisitEntry<'_>,
        pass: &mut ScanProgressVisitor<'_>,
    ) -> Result<(), EngineError> {
        let id = index.id.0;
        let full =
            ranges.iter().map(|range| prefixed_range(Key::entries_of(id), id, range)).collect();
        let mut outcome = Ok(());
        let mut visit_stored = |key: &[u8], value: &[u8]| {
            let key = without_id(key);
            match index.decode_entry(key, value) {
                Some(entry) => visit(entry),
                None => {
                    outcome = Err(corrupt_entry(index, key));
                    ControlFlow::Break(())
                }
            }
        };
        self.scan_full(KeySpace::Index, full, direction, &mut visit_stored, pass)?;
        outcome
    }

    /// Scans ranges of storage engine keys, which include the collection or index id as a prefix.
    fn scan_full(
        &self,
        keys: KeySpace,
        ranges: Vec<Range>,
        direction: Direction,
        visit: &mut EntryVisitor<'_>,
        pass: &mut ScanProgressVisitor<'_>,
    ) -> Result<(), EngineError> {
        let ranges: Vec<KeyRange<'_>> = ranges.iter().map(key_range).collect();
        self.reader.scan_ranges(space(keys), &ranges, direction, visit, pass)
    }

    /// Returns the key of a row other than `except` that has the index key `key`. Used for unique
    /// checks.
    pub fn find_row_with_key(
        &self,
        index: &Index,
        key: &[u8],
        except: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, EngineError> {
        if index.storage == IndexStorage::Rows {
            let held = except != Some(key) && self.get_row(index.collection, key, &mut |_| {})?;
            return Ok(held.then(|| key.to_vec()));
        }
        if index.is_on_id() {
            let holder = self.record_id(index, key)?.map(Vec::from);
            return Ok(holder.filter(|holder| except != Some(holder.as_slice())));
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

    /// Returns a collection's document count and data size, exact for this view.
    pub fn counts(&self, collection: CollectionId) -> Result<CollectionCounts, EngineError> {
        let key = Key::Counts { collection: collection.0 }.encode();
        match self.reader.get(space(KeySpace::Meta), &key)? {
            Some(bytes) => CollectionCounts::decode(&bytes).map_err(|why| {
                EngineError::Corruption(format!(
                    "the stored document count and data size of collection {collection} are \
                     corrupt: {why}"
                ))
            }),
            None => Ok(CollectionCounts::default()),
        }
    }
}

/// Converts a range of document or index keys to storage engine keys, by prefixing the collection
/// or index `id`.
pub(crate) fn prefixed_range(all: Range, id: u32, range: &Range) -> Range {
    let prefixed = |bound: &Bound<Vec<u8>>, open: Bound<Vec<u8>>| match bound {
        Bound::Included(key) => Bound::Included([&id.to_be_bytes(), key.as_slice()].concat()),
        Bound::Excluded(key) => Bound::Excluded([&id.to_be_bytes(), key.as_slice()].concat()),
        Bound::Unbounded => open,
    };
    Range { lower: prefixed(&range.lower, all.lower), upper: prefixed(&range.upper, all.upper) }
}

pub(crate) fn without_id(key: &[u8]) -> &[u8] {
    key.get(4..).unwrap_or_default()
}

fn corrupt_entry(index: &Index, key: &[u8]) -> EngineError {
    let (name, key) = (&index.spec.name, abbreviated(key));
    EngineError::Corruption(format!("corrupt entry in index {name} ({}): {key}", index.id))
}

pub(crate) fn corrupt_row(collection: CollectionId, row_key: &[u8]) -> EngineError {
    EngineError::Corruption(format!("corrupt row in collection {collection}: key {row_key:02x?}"))
}
