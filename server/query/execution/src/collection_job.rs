//! Runs the work of a background task, with one [job](quire_query::background_job) for each collection.

use crate::{Sequencer, Watch};
use quire_documents::{Collection, CollectionId, Documents};
use quire_errors::{CommandError, Result};
use quire_query::background_job::run_job_until_outdated;
use std::sync::{Arc, Once, Weak};

/// A step's snapshot keeps all later range tombstones in memory. This many take about 10 MB.
const TOMBSTONES_MAX: usize = 20_000;

/// Runs `work` as a job, whose long computations end if the collection is changed or dropped. That is how a user ends
/// the evaluation of a definition that takes too long. They also end before their snapshot can retain much memory.
pub(crate) async fn run_collection_job<T>(
    sequencer: &Sequencer,
    id: CollectionId,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let origin = JobOrigin::new(sequencer.documents(), id);
    run_job_until_outdated(move || origin.is_outdated(), work).await
}

/// The state of the catalog at the start of a job.
struct JobOrigin {
    documents: Arc<Documents>,
    id: CollectionId,
    collection: Weak<Collection>,
    tombstones: usize,
    report: Once,
}

impl JobOrigin {
    fn new(documents: &Arc<Documents>, id: CollectionId) -> JobOrigin {
        let catalog = documents.catalog();
        JobOrigin {
            documents: documents.clone(),
            id,
            collection: catalog.collection(id).map_or_else(Weak::new, Arc::downgrade),
            tombstones: catalog.tombstones_written(),
            report: Once::new(),
        }
    }

    /// Called only during a long computation, which it reports.
    fn is_outdated(&self) -> bool {
        let catalog = self.documents.catalog();
        let Some(collection) = catalog.collection(self.id) else { return true };

        self.report.call_once_force(|_| {
            tracing::warn!(
                target: "CONTROL",
                id = 7_148_203,
                namespace = %collection.namespace,
                "Background work on a few documents is taking long; drop the index or the collection to end it"
            );
        });

        Arc::as_ptr(collection) != self.collection.as_ptr()
            || catalog.tombstones_written() > self.tombstones + TOMBSTONES_MAX
    }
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
