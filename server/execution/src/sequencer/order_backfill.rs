//! Backfills the hidden insertion-order index, which provides natural order.
//!
//! Documents older than the index may be missing from it, so a natural-order scan first reads their
//! whole key range. The backfill runs, last to first, once at least half of the collection is
//! indexed. It therefore at most doubles the index writes.

use super::{ProposalPace, Sequencer, lost};
use crate::concurrency::{BackfillRows, BatchRejection};
use crate::wait::yield_now;
use crate::{Watch, local_failure};
use quire_consensus::Submitted;
use quire_documents::{Collection, CollectionId, Direction, ReadView};
use quire_errors::Result;
use std::ops::ControlFlow;

/// Limits for one log entry of the backfill: documents indexed, documents examined and bytes
/// examined.
const ROWS_MAX: usize = 500;
const EXAMINED_MAX: usize = 2000;
const EXAMINED_BYTES_MAX: usize = 4 << 20;

/// Adds older documents to the insertion-order index of each collection that is at least half
/// indexed.
pub async fn backfill_insertion_order(sequencer: &Sequencer, watch: &dyn Watch) -> Result<()> {
    let catalog = sequencer.documents().catalog();
    let has_unindexed = |collection: &&std::sync::Arc<Collection>| {
        collection
            .insertion_order
            .as_ref()
            .is_some_and(|order_index| order_index.unindexed.is_some())
    };
    for collection in catalog.collections().filter(has_unindexed) {
        loop {
            watch.check()?;
            let view = sequencer.documents().view();
            let Some(batch) = read(&view, collection.id, watch)? else { break };
            drop(view);
            sequencer.backfill(batch).await?;
            yield_now().await;
        }
    }
    Ok(())
}

/// Reads the next batch of documents that are missing from the insertion-order index, scanning
/// backwards. A batch fits in one log entry. Returns `None` if no backfill is needed.
fn read(view: &ReadView, id: CollectionId, watch: &dyn Watch) -> Result<Option<BackfillRows>> {
    let Some(order_index) =
        view.catalog().collection(id).and_then(|found| found.insertion_order.clone())
    else {
        return Ok(None);
    };
    let Some((range, (first, _))) =
        order_index.unindexed_range().zip(order_index.unindexed.clone())
    else {
        return Ok(None);
    };
    let counts = view.counts(id).map_err(local_failure)?;
    if counts.documents / 2 < counts.unindexed {
        return Ok(None);
    }
    let read_at = view.applied().map_err(local_failure)?.timestamp;
    let (mut rows, mut examined, mut bytes, mut unindexed) = (Vec::new(), 0, 0, None);
    view.scan_rows(id, &range, Direction::Backward, &mut |row_key, row| {
        if rows.len() >= ROWS_MAX || examined >= EXAMINED_MAX || bytes >= EXAMINED_BYTES_MAX {
            unindexed = Some((first.clone(), row_key.to_vec()));
            return ControlFlow::Break(());
        }
        examined += 1;
        bytes += row.doc.as_bytes().len();
        if !order_index.is_indexed(row.inserted_at, row_key) {
            rows.push((row_key.to_vec(), row.inserted_at));
        }
        ControlFlow::Continue(())
    })
    .map_err(local_failure)?;
    watch.examined(0, examined as u64);
    Ok(Some(BackfillRows { collection: id, order_index, rows, unindexed, read_at }))
}

impl Sequencer {
    async fn backfill(&self, batch: BackfillRows) -> Result<()> {
        match self.propose_backfill(batch) {
            Ok(Some(submitted)) => submitted.commit().await.map(|_| ()).map_err(lost),
            Ok(None) | Err(BatchRejection::CatalogChanged) => Ok(()),
            Err(BatchRejection::CatalogBusy { generation }) => {
                self.applied.changed_since(generation).await;
                Ok(())
            }
            Err(rejection) => Err(rejection.into_error()),
        }
    }

    /// Proposes a backfill batch, unless the collection's insertion-order index changed in the
    /// meantime.
    fn propose_backfill(&self, batch: BackfillRows) -> Result<Option<Submitted>, BatchRejection> {
        let mut state = self.lock_for_writes()?;
        let (live, now) = (self.documents.live(), self.clock.now_millis());
        let Some(mut entry) = state.control.plan_backfill(&live, batch, now)? else {
            return Ok(None);
        };
        self.propose(&mut state.control, &mut entry, None, ProposalPace::Immediate).map(Some)
    }
}
