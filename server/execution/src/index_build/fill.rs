//! The scan phase of an index build: reads the collection and logs the documents to add to the
//! index.

use super::building;
use crate::concurrency::ENTRY_KEY_COST_TARGET;
use crate::wait::yield_now;
use crate::{Sequencer, TimeSlice, Watch, key_error, local_failure, rules_of};
use quire_documents::{
    Collection, CollectionId, Direction, Effect, Index, IndexId, IndexStorage, KeyGenerator, Range,
    ReadView, Row,
};
use quire_errors::{CommandError, Result};
use quire_log::Timestamp;
use quire_query::interruption::checkpoint;
use std::ops::{Bound, ControlFlow};

/// Maximum number of documents per index build batch. A batch ends earlier if its index keys are
/// large.
const CHUNK_ROWS: usize = 500;

pub(super) struct FillPhase<'a> {
    sequencer: &'a Sequencer,
    collection: CollectionId,
    indexes: &'a [IndexId],
    watch: &'a dyn Watch,
    remaining: Range,
}

struct Chunk {
    /// For each index being built, the storage keys and last-write timestamps of the documents to
    /// add.
    members: Vec<Vec<(Vec<u8>, Timestamp)>>,
    /// A document that cannot be indexed: its storage key, last-write timestamp and error.
    unindexable: Option<(Vec<u8>, Timestamp, CommandError)>,
    last: Option<Vec<u8>>,
    rows: usize,
    /// The estimated cost of generating and storing this batch's index entries.
    key_cost: usize,
    ended: bool,
}

impl<'a> FillPhase<'a> {
    pub(super) fn new(
        sequencer: &'a Sequencer,
        collection: CollectionId,
        indexes: &'a [IndexId],
        watch: &'a dyn Watch,
    ) -> FillPhase<'a> {
        FillPhase { sequencer, collection, indexes, watch, remaining: Range::ALL }
    }

    pub(super) async fn run(mut self) -> Result<()> {
        loop {
            self.watch.check()?;
            let chunk = self.read()?;
            let (ended, unindexable) = (chunk.ended, chunk.unindexable.clone());
            let last = chunk.last.clone();
            self.log(chunk).await?;
            if let Some((row_key, revision, error)) = unindexable {
                self.check_unindexable(&row_key, revision, error).await?;
            }
            if ended {
                return Ok(());
            }
            if let Some(last) = last {
                self.remaining.lower = Bound::Excluded(last);
            }
            yield_now().await;
        }
    }

    fn read(&self) -> Result<Chunk> {
        let (collection, indexes) = building(self.sequencer, self.collection, self.indexes)?;
        let view = self.sequencer.documents().view();
        let mut chunk = Chunk {
            members: indexes.iter().map(|_| Vec::new()).collect(),
            unindexable: None,
            last: None,
            rows: 0,
            key_cost: 0,
            ended: true,
        };
        let failure = self.read_rows(&view, &collection, &indexes, &mut chunk)?;
        self.watch.examined(0, chunk.rows as u64);
        failure.map_or(Ok(chunk), Err)
    }

    fn read_rows(
        &self,
        view: &ReadView,
        collection: &Collection,
        indexes: &[std::sync::Arc<Index>],
        chunk: &mut Chunk,
    ) -> Result<Option<CommandError>> {
        let rules = rules_of(collection)?;
        let mut slice = TimeSlice::begin();
        let mut failure = None;
        view.scan_rows(
            self.collection,
            &self.remaining,
            Direction::Forward,
            &mut |row_key, row| {
                match rules.partial_of(row.doc) {
                    Ok(partial) => chunk.add(collection, indexes, &partial, row_key, row),
                    Err(error) => failure = Some(error),
                }
                let stop = failure.is_some()
                    || chunk.unindexable.is_some()
                    || chunk.rows >= CHUNK_ROWS
                    || chunk.key_cost >= ENTRY_KEY_COST_TARGET
                    || slice.is_over();
                if !stop {
                    return ControlFlow::Continue(());
                }
                chunk.ended = false;
                chunk.last = Some(row_key.to_vec());
                ControlFlow::Break(())
            },
        )
        .map_err(local_failure)?;
        Ok(failure)
    }

    /// Logs a batch of rows as one entry, or as one entry per index if key generation is expensive.
    async fn log(&self, chunk: Chunk) -> Result<()> {
        let members = self.indexes.iter().zip(chunk.members);
        let effects = members.filter(|(_, rows)| !rows.is_empty()).map(|(index, rows)| {
            Effect::IndexRows { collection: self.collection, index: *index, rows }
        });
        if chunk.key_cost >= ENTRY_KEY_COST_TARGET {
            for effect in effects {
                self.sequencer.append_with_cost(vec![effect], chunk.key_cost).await?;
            }
            return Ok(());
        }
        let effects: Vec<Effect> = effects.collect();
        if effects.is_empty() {
            Ok(())
        } else {
            self.sequencer.append_with_cost(effects, chunk.key_cost).await
        }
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

impl Chunk {
    /// Adds a document to the batch for each new index that should contain it. Keys are also
    /// generated for the collection's older indexes, because the per-document limit on index keys
    /// covers all indexes together.
    fn add(
        &mut self,
        collection: &Collection,
        indexes: &[std::sync::Arc<Index>],
        partial: &[IndexId],
        row_key: &[u8],
        row: Row<'_>,
    ) {
        self.rows += 1;
        let mut generator =
            KeyGenerator::new(row.doc, row_key.len()).interruptible(|| checkpoint().is_ok());
        let mut remaining = indexes.len();
        for index in &collection.indexes {
            let new = indexes.iter().position(|new| new.id == index.id);
            if remaining == 0 || index.storage != IndexStorage::Entries {
                continue;
            }
            let cost_before = generator.cost();
            let keys = generator.keys(index);
            let Some(new) = new else { continue };
            remaining -= 1;
            if index.spec.partial_filter.is_some() && !partial.contains(&index.id) {
                continue;
            }
            match keys {
                Ok(keys) if keys.is_empty() => {}
                Ok(_) => {
                    self.key_cost += generator.cost() - cost_before;
                    self.members[new].push((row_key.to_vec(), row.revision));
                }
                Err(error) => {
                    let error = key_error(&error);
                    self.unindexable = Some((row_key.to_vec(), row.revision, error));
                }
            }
        }
    }
}
