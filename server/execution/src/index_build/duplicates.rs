//! Duplicate key detection for unique index builds.
//!
//! Scans the index in batches. Each batch starts at the last entry of the previous one, so adjacent
//! entries are always compared within one snapshot.

use crate::wait::yield_now;
use crate::{Sequencer, TimeSlice, Watch, local_failure};
use quire_bson::DocBuf;
use quire_documents::{Direction, Index, Range, ReadView};
use quire_errors::Result;
use std::ops::{Bound, ControlFlow};

/// A group of documents with the same index key.
#[derive(Clone, Debug)]
pub struct Duplicate {
    pub doc: DocBuf,
    pub key: Vec<u8>,
    /// The storage keys of all documents that share the index key.
    pub row_keys: Vec<Vec<u8>>,
}

/// Maximum number of index entries read per batch.
const CHUNK_ENTRIES: usize = 2000;

struct Entry {
    key: Vec<u8>,
    fields: Vec<u8>,
    row_key: Vec<u8>,
}

/// Returns up to `limit` duplicated keys of an index. If the index is being built, its collection
/// scan must be complete and all earlier log entries applied.
pub async fn find_duplicates(
    sequencer: &Sequencer,
    index: &Index,
    watch: &dyn Watch,
    limit: usize,
) -> Result<Vec<Duplicate>> {
    let mut found: Vec<(Vec<u8>, Duplicate)> = Vec::new();
    let mut remaining = Range::ALL;
    loop {
        watch.check()?;
        let view = sequencer.documents().view();
        let entries = read(&view, index, &remaining, watch)?;
        for pair in entries.windows(2) {
            let [before, entry] = pair else { continue };
            if before.fields != entry.fields || before.row_key == entry.row_key {
                continue;
            }
            if let Some((fields, duplicate)) = found.last_mut()
                && *fields == entry.fields
            {
                duplicate.row_keys.push(entry.row_key.clone());
            } else if found.len() >= limit {
                return Ok(only_duplicates(found));
            } else {
                found.extend(start_group(&view, index, before, entry)?);
            }
        }
        match entries.last() {
            Some(last) if entries.len() > 1 => remaining.lower = Bound::Included(last.key.clone()),
            _ => return Ok(only_duplicates(found)),
        }
        yield_now().await;
    }
}

fn only_duplicates(found: Vec<(Vec<u8>, Duplicate)>) -> Vec<Duplicate> {
    found.into_iter().map(|(_, duplicate)| duplicate).collect()
}

fn read(
    view: &ReadView,
    index: &Index,
    remaining: &Range,
    watch: &dyn Watch,
) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    let mut slice = TimeSlice::begin();
    view.scan_index(index, remaining, Direction::Forward, &mut |entry| {
        let (key, fields) = (entry.key.to_vec(), entry.fields.to_vec());
        entries.push(Entry { key, fields, row_key: entry.row_key.to_vec() });
        // Read at least two index entries per batch: each batch repeats the last entry of the
        // previous one, so the scan would not otherwise advance.
        let over = entries.len() >= CHUNK_ENTRIES || slice.is_over();
        if over && entries.len() > 1 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
    .map_err(local_failure)?;
    watch.examined(entries.len() as u64, 0);
    Ok(entries)
}

/// Starts a duplicate group from the first two entries with the same key.
fn start_group(
    view: &ReadView,
    index: &Index,
    first: &Entry,
    second: &Entry,
) -> Result<Option<(Vec<u8>, Duplicate)>> {
    let mut doc = None;
    view.get_row(index.collection, &first.row_key, &mut |row| doc = Some(DocBuf::from(row.doc)))
        .map_err(local_failure)?;
    Ok(doc.map(|doc| {
        let row_keys = vec![first.row_key.clone(), second.row_key.clone()];
        (first.fields.clone(), Duplicate { doc, key: first.fields.clone(), row_keys })
    }))
}
