//! Backfill of the insertion-order index.
//!
//! If a collection was large when its insertion-order index started, a natural-order scan first
//! reads the key range of the older rows. That is efficient while they are the majority. Once newer
//! rows equal them in number, the older rows are indexed too, last first, so the backfill writes no
//! more keys than the inserts did.

use super::{ProposalPace, Sequencer, lost};
use crate::concurrency::{BatchRefusal, EarlierRows};
use crate::wait::yield_now;
use crate::{Watch, local_failure};
use quire_consensus::Submitted;
use quire_documents::{Collection, CollectionId, Direction, ReadView};
use quire_errors::Result;
use std::ops::ControlFlow;

/// Limits per log entry: rows backfilled, rows examined and bytes examined.
const ROWS_MAX: usize = 500;
const EXAMINED_MAX: usize = 2000;
const EXAMINED_BYTES_MAX: usize = 4 << 20;

/// Backfills the insertion-order index of every collection where that is worthwhile.
pub async fn settle_arrivals(sequencer: &Sequencer, watch: &dyn Watch) -> Result<()> {
    let catalog = sequencer.documents().catalog();
    let has_unnoted = |collection: &&std::sync::Arc<Collection>| {
        collection.arrivals.as_ref().is_some_and(|arrivals| arrivals.unnoted.is_some())
    };
    for collection in catalog.collections().filter(has_unnoted) {
        loop {
            watch.check()?;
            let view = sequencer.documents().view();
            let Some(earlier) = read(&view, collection.id, watch)? else { break };
            drop(view);
            sequencer.note_earlier(earlier).await?;
            yield_now().await;
        }
    }
    Ok(())
}

/// Reads the last unindexed rows, up to one log entry's worth. Returns `None` if no backfill is
/// needed.
fn read(view: &ReadView, id: CollectionId, watch: &dyn Watch) -> Result<Option<EarlierRows>> {
    let Some(arrivals) = view.catalog().collection(id).and_then(|found| found.arrivals.clone())
    else {
        return Ok(None);
    };
    let Some((range, (first, _))) = arrivals.unnoted_range().zip(arrivals.unnoted.clone()) else {
        return Ok(None);
    };
    let counts = view.counts(id).map_err(local_failure)?;
    if counts.documents / 2 < counts.unnoted {
        return Ok(None);
    }
    let read_at = view.applied().map_err(local_failure)?.timestamp;
    let (mut rows, mut examined, mut bytes, mut unnoted) = (Vec::new(), 0, 0, None);
    view.scan_rows(id, &range, Direction::Backward, &mut |row_key, row| {
        if rows.len() >= ROWS_MAX || examined >= EXAMINED_MAX || bytes >= EXAMINED_BYTES_MAX {
            unnoted = Some((first.clone(), row_key.to_vec()));
            return ControlFlow::Break(());
        }
        examined += 1;
        bytes += row.doc.as_bytes().len();
        if !arrivals.has_noted(row.arrival, row_key) {
            rows.push((row_key.to_vec(), row.arrival));
        }
        ControlFlow::Continue(())
    })
    .map_err(local_failure)?;
    watch.examined(0, examined as u64);
    Ok(Some(EarlierRows { collection: id, arrivals, rows, unnoted, read_at }))
}

impl Sequencer {
    async fn note_earlier(&self, earlier: EarlierRows) -> Result<()> {
        match self.propose_earlier(earlier) {
            Ok(Some(submitted)) => submitted.commit().await.map(|_| ()).map_err(lost),
            Ok(None) | Err(BatchRefusal::CatalogChanged) => Ok(()),
            Err(BatchRefusal::CatalogBusy { generation }) => {
                self.applied.changed_since(generation).await;
                Ok(())
            }
            Err(refusal) => Err(refusal.into_error()),
        }
    }

    /// Proposes a backfill batch, unless the collection's insertion-order index changed in the
    /// meantime.
    fn propose_earlier(&self, earlier: EarlierRows) -> Result<Option<Submitted>, BatchRefusal> {
        let mut state = self.lock_for_writes()?;
        let (live, now) = (self.documents.live(), self.clock.now_millis());
        let Some(mut entry) = state.control.note_earlier(&live, earlier, now)? else {
            return Ok(None);
        };
        self.propose(&mut state.control, &mut entry, None, ProposalPace::AtOnce).map(Some)
    }
}
