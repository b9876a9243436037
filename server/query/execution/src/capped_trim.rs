//! Background trimming of capped collections.
//!
//! Each write evicts about as much as it adds, which is not enough after the cap is lowered. The
//! excess is deleted here through the log, in bounded batches, so that writers wait for at most one
//! batch.

use crate::collection_job::BackgroundDeletes;
use crate::wait::yield_now;
use crate::{BatchRejection, ChangeVerdict, Sequencer, Watch};
use quire_documents::CollectionId;
use quire_errors::Result;

/// Trims a database's capped collections to their limits, and returns the number of documents deleted. If a
/// collection fails, continues with the others and returns the first error.
///
/// Collections take turns, one batch each, because the writers of one can keep it above its limits.
pub async fn trim_capped(sequencer: &Sequencer, database: &str, watch: &dyn Watch) -> Result<u64> {
    let mut deletes = BackgroundDeletes::new(sequencer, watch);
    let mut candidates = Vec::new();
    let mut listed_at = None;
    loop {
        // List the collections again only after a write has left a surplus.
        let generation = sequencer.surplus_signal().generation();
        if listed_at != Some(generation) {
            let catalog = sequencer.documents().catalog();
            let capped =
                catalog.collections_of(database).filter(|collection| collection.capped().is_some());
            candidates = capped.map(|collection| collection.id).collect();
            listed_at = Some(generation);
        }

        for id in std::mem::take(&mut candidates) {
            let batch = async {
                let Some(deleted) = trim(sequencer, id).await? else { return Ok(0) };
                candidates.push(id);
                watch.check()?;
                yield_now().await;
                Ok(deleted)
            };
            deletes.run(id, batch).await?;
        }

        if candidates.is_empty() {
            return deletes.finish();
        }
    }
}

/// Deletes one batch of a capped collection's oldest documents. Returns `None` if the collection is
/// within its limits.
async fn trim(sequencer: &Sequencer, id: CollectionId) -> Result<Option<u64>> {
    let catalog = sequencer.documents().catalog();
    let Some(collection) = catalog.collection(id) else { return Ok(None) };
    let (surplus, through) = sequencer.surplus_of(collection)?;
    if surplus.is_empty() {
        return Ok(None);
    }
    let verdicts = match sequencer.sequence(collection, surplus, false).await {
        Ok(sequenced) => sequenced.committed(sequencer).await?.unwrap_or_default(),
        Err(BatchRejection::CatalogChanged | BatchRejection::Locked { .. }) => Vec::new(),
        Err(BatchRejection::CatalogBusy { generation }) => {
            sequencer.applied_signal().changed_since(generation).await;
            Vec::new()
        }
        Err(BatchRejection::Error(error)) => return Err(error),
    };
    let accepted =
        verdicts.iter().filter(|verdict| matches!(verdict, ChangeVerdict::Accepted)).count();
    // A row that was modified concurrently has not been deleted. Record the key range as evicted
    // only if every deletion succeeded.
    if let Some(through) = through.filter(|_| accepted > 0 && accepted == verdicts.len()) {
        sequencer.note_evicted(id, &through);
    }
    Ok(Some(accepted as u64))
}
