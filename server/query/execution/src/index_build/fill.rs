//! The fill phase of an index build: scans the collection, and logs its index entries in sorted
//! runs.

use super::sorted_run::{RunBuilder, RunEntry, RunMerge, RunRows};
use super::{building, still_building};
use crate::concurrency::{ApplyCost, check_key_cost, check_key_length, check_unique_key_count};
use crate::sequencer::RowTracker;
use crate::wait::yield_now;
use crate::{LogShare, Sequencer, TimeSlice, Watch, key_error, local_failure, rules_of};
use quire_bson::RawDoc;
use quire_documents::{
    Collection, CollectionId, Direction, Effect, IndexEntryBatch, IndexId, IndexKeys, IndexStorage,
    KeyError, KeyGenerator, Range,
};
use quire_errors::{CommandError, Result};
use quire_log::Timestamp;
use quire_query::interruption::{checkpoint, current_budget};
use std::iter::Peekable;
use std::ops::{Bound, ControlFlow};

/// Limit on the memory of a run: about a million small entries. A run ends earlier if the server's
/// memory budget is tight.
const RUN_BYTES_MAX: usize = 64 << 20;

/// Limit on the size of a log entry, which may have to be encoded under the sequencer's lock.
const CHUNK_BYTES_MAX: usize = 512 << 10;

/// Added to the size of each index entry, for the cost of writing it.
const ENTRY_OVERHEAD_BYTES: usize = 24;

pub(super) struct FillPhase<'a> {
    sequencer: &'a Sequencer,
    collection: CollectionId,
    indexes: &'a [IndexId],
    watch: &'a dyn Watch,
}

/// A run whose rows are being scanned.
struct RunScan {
    entries: RunBuilder,
    /// The multikey fields found so far, for each index being built.
    multikey: Vec<u32>,
    /// The key of the last row read.
    last: Option<Vec<u8>>,
}

/// Why a time slice of the scan ended.
enum ScanStop {
    EndOfCollection,
    Paused,
    /// The last row read, which has this revision, cannot be indexed.
    Unindexable(Timestamp, CommandError),
}

impl<'a> FillPhase<'a> {
    pub(super) fn new(
        sequencer: &'a Sequencer,
        collection: CollectionId,
        indexes: &'a [IndexId],
        watch: &'a dyn Watch,
    ) -> FillPhase<'a> {
        FillPhase { sequencer, collection, indexes, watch }
    }

    pub(super) async fn run(self) -> Result<()> {
        let mut next = Some(Bound::Unbounded);
        while let Some(start) = next {
            next = self.fill_run(start).await?;
        }
        Ok(())
    }

    /// Scans and logs one run. Returns the start of the next run, if rows remain.
    async fn fill_run(&self, start: Bound<Vec<u8>>) -> Result<Option<Bound<Vec<u8>>>> {
        let tracker = self.sequencer.track_rows(self.collection, start.clone()).await;
        let mut scan = RunScan {
            entries: RunBuilder::default(),
            multikey: vec![0; self.indexes.len()],
            last: None,
        };
        let is_last_run = loop {
            self.watch.check()?;
            let lower = scan.last.clone().map_or_else(|| start.clone(), Bound::Excluded);
            let stop = self.scan_slice(&Range { lower, upper: Bound::Unbounded }, &mut scan)?;
            let Some(last) = &scan.last else { return Ok(None) };
            let bytes = scan.entries.bytes();
            let is_memory_tight = current_budget().is_some_and(|budget| budget.is_tight());
            match stop {
                ScanStop::EndOfCollection => break true,
                ScanStop::Paused => yield_now().await,
                ScanStop::Unindexable(revision, error) => {
                    self.check_unindexable(last, revision, error).await?;
                }
            }
            if bytes >= RUN_BYTES_MAX || is_memory_tight || tracker.ends_before(last).is_some() {
                break false;
            }
        };
        self.log(&tracker, scan.entries, &scan.multikey).await?;
        Ok(scan.last.and_then(|last| match tracker.ends_before(&last) {
            Some(untracked) => Some(Bound::Included(untracked)),
            None => (!is_last_run).then_some(Bound::Excluded(last)),
        }))
    }

    /// Adds rows to the run for one time slice.
    fn scan_slice(&self, range: &Range, scan: &mut RunScan) -> Result<ScanStop> {
        let view = self.sequencer.documents().view();
        let (collection, _) = still_building(view.catalog(), self.collection, self.indexes)?;
        let rules = rules_of(&collection)?;
        let mut slice = TimeSlice::begin();
        let (mut stop, mut rows) = (Ok(ScanStop::EndOfCollection), 0);
        view.scan_rows(self.collection, range, Direction::Forward, &mut |row_key, row| {
            rows += 1;
            row_key.clone_into(scan.last.get_or_insert_default());
            let added = rules.partial_of(row.doc).and_then(|partial| {
                let row = ScannedRow { key: row_key, doc: row.doc, partial: &partial };
                match self.add_row(&collection, &row, OlderKeys::Estimated, scan)? {
                    Err(KeyError::TooLarge) => {
                        self.add_row(&collection, &row, OlderKeys::Generated, scan)
                    }
                    added => Ok(added),
                }
            });
            stop = match added {
                Ok(Ok(())) if scan.entries.bytes() < RUN_BYTES_MAX && !slice.is_over() => {
                    return ControlFlow::Continue(());
                }
                Ok(Ok(())) => Ok(ScanStop::Paused),
                Ok(Err(error)) => Ok(ScanStop::Unindexable(row.revision, key_error(&error))),
                Err(error) => Err(error),
            };
            ControlFlow::Break(())
        })
        .map_err(local_failure)?;
        self.watch.examined(0, rows);
        stop
    }

    /// Adds a row's entries in each new index that should contain it. The inner error says why the
    /// row cannot be indexed. Adding a row twice is harmless.
    fn add_row(
        &self,
        collection: &Collection,
        &ScannedRow { key, doc, partial }: &ScannedRow<'_>,
        older: OlderKeys,
        scan: &mut RunScan,
    ) -> Result<Result<(), KeyError>> {
        let mut generator =
            KeyGenerator::new(doc, key.len()).interruptible(|| checkpoint().is_ok());
        let mut remaining = self.indexes.len();
        let mut unique_keys = 0;
        for index in collection.indexes.iter().filter(|index| !index.is_on_id()) {
            if remaining == 0 || index.storage != IndexStorage::Entries {
                continue;
            }
            let mut new = (0..=u8::MAX).zip(self.indexes).zip(&mut scan.multikey);
            let new = new.find(|((_, id), _)| **id == index.id);
            if new.is_none() && older == OlderKeys::Estimated && generator.skip(index) {
                continue;
            }
            let keys = generator.keys(index);
            remaining -= usize::from(new.is_some());
            if index.spec.partial_filter.is_some() && !partial.contains(&index.id) {
                continue;
            }
            if index.spec.unique {
                unique_keys += keys.as_ref().map_or(0, IndexKeys::len);
            }

            let Some(((position, _), multikey)) = new else { continue };
            if index.spec.unique {
                check_unique_key_count(unique_keys)?;
            }
            match keys {
                Ok(keys) if keys.is_empty() => {}
                Ok(keys) => {
                    if let Err(error) = keys.iter().try_for_each(check_key_length) {
                        return Ok(Err(error));
                    }
                    *multikey |= keys.multikey();
                    scan.entries.add(position, &keys, key)?;
                }
                Err(error) => return Ok(Err(error)),
            }
        }
        Ok(check_key_cost(generator.cost()))
    }

    /// Logs a run in key order, without the entries of rows that have changed.
    async fn log(&self, tracker: &RowTracker, entries: RunBuilder, multikey: &[u32]) -> Result<()> {
        let (mut rows, segments) = entries.finish();
        let mut merge = RunMerge::of(&segments).peekable();
        loop {
            let target = self.sequencer.entry_cost_target(&LogShare::bulk());
            let chunk = next_chunk(&mut merge, target.min(ApplyCost::of_keys(CHUNK_BYTES_MAX)));
            if chunk.is_empty() {
                return Ok(());
            }
            self.watch.check()?;
            building(self.sequencer, self.collection, self.indexes)?;
            // Encode the chunk before taking the sequencer's lock, and again under the lock only if
            // one of its rows changed in between.
            rows.mark(&tracker.take());
            let current = |rows: &RunRows| chunk.iter().filter(|e| rows.is_current(e)).count();
            let mut prepared = Some((current(&rows), self.effects(&chunk, &rows, multikey)));
            let cost = chunk.iter().map(apply_cost).sum();
            let appended = self.sequencer.append_tracked(tracker, cost, |changed| {
                let is_affected = rows.mark(&changed);
                match prepared.take() {
                    Some((count, effects)) if !is_affected || count == current(&rows) => effects,
                    _ => self.effects(&chunk, &rows, multikey),
                }
            });
            appended.await?;
            yield_now().await;
        }
    }

    /// Returns one effect for each index in a chunk. An effect is logged even if all its rows have
    /// changed, because its commit proves that those writes are not lost.
    fn effects(&self, chunk: &[RunEntry<'_>], rows: &RunRows, multikey: &[u32]) -> Vec<Effect> {
        let mut effects = Vec::new();
        let mut rest = chunk;
        for ((position, &index), &multikey) in (0..=u8::MAX).zip(self.indexes).zip(multikey) {
            let own;
            (own, rest) = rest.split_at(rest.partition_point(|entry| entry.index == position));
            if !own.is_empty() {
                let mut entries = IndexEntryBatch::default();
                entries.multikey = multikey;
                for entry in own.iter().filter(|entry| rows.is_current(entry)) {
                    entries.push(entry.key, entry.types);
                }
                effects.push(Effect::IndexEntries { collection: self.collection, index, entries });
            }
        }
        effects
    }

    /// Fails the index build because of an unindexable document, unless the document has changed
    /// since it was read. A new version was already validated when it was written.
    async fn check_unindexable(
        &self,
        row_key: &[u8],
        revision: Timestamp,
        error: CommandError,
    ) -> Result<()> {
        // Wait for proposed writes to be applied before rechecking the document, because a write
        // that is not yet committed may still be lost.
        self.sequencer.caught_up().await;
        let (collection, _) = building(self.sequencer, self.collection, self.indexes)?;
        let mut unchanged = false;
        let live = self.sequencer.documents().live();
        live.get_row(collection.id, row_key, &mut |row| unchanged = row.revision == revision)
            .map_err(local_failure)?;
        if unchanged {
            let context = format!("Index build failed: Collection {}", collection.namespace);
            return Err(error.context(&context));
        }
        Ok(())
    }
}

struct ScannedRow<'r> {
    key: &'r [u8],
    doc: RawDoc<'r>,
    /// The partial indexes that contain the row.
    partial: &'r [IndexId],
}

/// How a row's keys in the collection's older indexes are counted. The per-document limit on index
/// keys covers all indexes together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OlderKeys {
    /// By an upper bound, where one is known.
    Estimated,
    Generated,
}

fn apply_cost(entry: &RunEntry<'_>) -> ApplyCost {
    ApplyCost::of_keys(entry.key.len() + entry.types.len() + ENTRY_OVERHEAD_BYTES)
}

/// Returns the entries for one log entry, or none at the end of the run. An entry that costs more
/// than `cost_max` is logged alone.
fn next_chunk<'r>(merge: &mut Peekable<RunMerge<'r>>, cost_max: ApplyCost) -> Vec<RunEntry<'r>> {
    let mut chunk = Vec::new();
    let mut cost = ApplyCost::default();
    while let Some(entry) =
        merge.next_if(|entry| chunk.is_empty() || cost + apply_cost(entry) <= cost_max)
    {
        cost = cost + apply_cost(&entry);
        chunk.push(entry);
    }
    chunk
}
