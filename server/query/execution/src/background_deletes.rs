//! Runs the deletes of a background task, with one [job](quire_query::background_job) for each collection.

use crate::Watch;
use quire_errors::{CommandError, Result};
use quire_query::background_job::run_job;

/// One pass over the collections. A collection that fails does not keep the others from being processed.
pub(crate) struct BackgroundDeletes<'a> {
    watch: &'a dyn Watch,
    deleted: u64,
    first_failure: Option<CommandError>,
}

impl BackgroundDeletes<'_> {
    pub(crate) fn new(watch: &dyn Watch) -> BackgroundDeletes<'_> {
        BackgroundDeletes { watch, deleted: 0, first_failure: None }
    }

    /// Runs one collection's deletes as a job. Fails only if the whole task is interrupted.
    pub(crate) async fn run(&mut self, deletes: impl Future<Output = Result<u64>>) -> Result<()> {
        match run_job(deletes).await {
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
