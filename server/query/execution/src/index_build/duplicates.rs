//! Duplicate key detection for unique index builds.
//!
//! Scans the index in batches. Each batch starts at the last entry of the previous one, so adjacent
//! entries are always compared within one snapshot.

use crate::wait::yield_now;
use crate::{Sequencer, TimeSlice, Watch, local_failure};
use quire_bson::DocBuf;
use quire_documents::{Direction, Index, Range, ReadView};
use quire_errors::Result;
use quire_query::interruption::checkpoint;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// A group of documents with the same index key.
#[derive(Clone, Debug)]
pub struct Duplicate {
    pub doc: Arc<DocBuf>,
    pub key: Vec<u8>,
    /// The storage keys of all documents that share the index key.
    pub row_keys: Vec<Vec<u8>>,
}

/// Maximum number of duplicate entries collected per batch.
const BATCH_PAIRS_MAX: usize = 2000;

#[derive(Clone, Default)]
struct Entry {
    key: Vec<u8>,
    fields: Vec<u8>,
    row_key: Vec<u8>,
}

struct Batch {
    /// Adjacent entries of different rows with equal fields.
    pairs: Vec<(Entry, Entry)>,
    /// The key of the last entry read, unless the scan reached the end of the index.
    resume_at: Option<Vec<u8>>,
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
        let batch = read(&view, index, &remaining, watch)?;
        for (before, entry) in &batch.pairs {
            checkpoint()?;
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
        match batch.resume_at {
            Some(key) => remaining.lower = Bound::Included(key),
            None => return Ok(only_duplicates(found)),
        }
        yield_now().await;
    }
}

fn only_duplicates(found: Vec<(Vec<u8>, Duplicate)>) -> Vec<Duplicate> {
    found.into_iter().map(|(_, duplicate)| duplicate).collect()
}

fn read(view: &ReadView, index: &Index, remaining: &Range, watch: &dyn Watch) -> Result<Batch> {
    let mut batch = Batch { pairs: Vec::new(), resume_at: None };
    let (mut last, mut count) = (Entry::default(), 0);
    let mut slice = TimeSlice::begin();
    view.scan_index(index, remaining, Direction::Forward, &mut |entry| {
        let is_duplicate =
            count > 0 && last.fields == entry.fields && last.row_key != entry.row_key;
        let before = is_duplicate.then(|| last.clone());
        entry.key.clone_into(&mut last.key);
        entry.fields.clone_into(&mut last.fields);
        entry.row_key.clone_into(&mut last.row_key);
        batch.pairs.extend(before.map(|before| (before, last.clone())));
        count += 1;
        // Read at least two index entries per batch: each batch repeats the last entry of the
        // previous one, so the scan would not otherwise advance.
        if count > 1 && (batch.pairs.len() >= BATCH_PAIRS_MAX || slice.is_over()) {
            batch.resume_at = Some(entry.key.to_vec());
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    })
    .map_err(local_failure)?;
    watch.examined(count, 0);
    Ok(batch)
}

/// Starts a duplicate group from the first two entries with the same key.
fn start_group(
    view: &ReadView,
    index: &Index,
    first: &Entry,
    second: &Entry,
) -> Result<Option<(Vec<u8>, Duplicate)>> {
    let mut doc = None;
    view.get_row(index.collection, &first.row_key, &mut |row| {
        doc = Some(Arc::new(DocBuf::from(row.doc)))
    })
    .map_err(local_failure)?;
    Ok(doc.map(|doc| {
        let row_keys = vec![first.row_key.clone(), second.row_key.clone()];
        (first.fields.clone(), Duplicate { doc, key: first.fields.clone(), row_keys })
    }))
}
