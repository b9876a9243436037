//! Runs the work of a background task, with one [job](quire_query::background_job) for each collection.

use crate::{Sequencer, Watch};
use quire_documents::CollectionId;
use quire_errors::{CommandError, Result};
use quire_query::background_job::run_job_until_outdated;
use std::sync::{Arc, Weak};

/// Runs `work` as a job, whose long computations end if the collection is changed or dropped. That is how a user ends
/// the evaluation of a definition that takes too long.
pub(crate) async fn run_collection_job<T>(
    sequencer: &Sequencer,
    id: CollectionId,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let documents = sequencer.documents().clone();
    let definition = move || documents.catalog().collection(id).map(Arc::downgrade);

    let original = definition();
    let is_outdated =
        move || definition().as_ref().map(Weak::as_ptr) != original.as_ref().map(Weak::as_ptr);
    run_job_until_outdated(is_outdated, work).await
}

/// One pass over the collections. A collection that fails does not keep the others from being processed.
pub(crate) struct BackgroundDeletes<'a> {
    sequencer: &'a Sequencer,
    watch: &'a dyn Watch,
    deleted: u64,
    first_failure: Option<CommandError>,
}

impl<'a> BackgroundDeletes<'a> {
    pub(crate) fn new(sequencer: &'a Sequencer, watch: &'a dyn Watch) -> BackgroundDeletes<'a> {
        BackgroundDeletes { sequencer, watch, deleted: 0, first_failure: None }
    }

    /// Runs one collection's deletes as a job. Fails only if the whole task is interrupted.
    pub(crate) async fn run(
        &mut self,
        id: CollectionId,
        deletes: impl Future<Output = Result<u64>>,
    ) -> Result<()> {
        match run_collection_job(self.sequencer, id, deletes).await {
            Ok(deleted) => self.deleted = self.deleted.saturating_add(deleted),
            Err(error) => {
                self.watch.check()?;
                self.first_failure.get_or_insert(error);
            }
        }
        Ok(())
    }

    /// Returns the number of deleted documents, or the first failure.
    pub(crate) fn finish(self) -> Result<u64> {
        self.first_failure.map_or(Ok(self.deleted), Err)
    }
}
