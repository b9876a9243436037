//! Online index builds.
//!
//! Writers maintain an index as soon as it is in the catalog. The leader scans the collection in
//! runs, sorts each run's index entries, and logs them in key order. It leaves out the rows written
//! since the scan, because their writers already indexed them. A build therefore never blocks
//! writes and holds no snapshot between time slices. See `docs/src/design/0010-index-builds.md`.
//!
//! | the builder stops because | the index |
//! |---|---|
//! | all documents are indexed without duplicates | becomes ready |
//! | a document cannot be indexed, or a unique key is duplicated | is dropped |
//! | its command was killed, timed out or ran out of memory | is dropped by the background task |
//! | the background task ran out of memory | is retried by that task |
//! | its client disconnected, the bucket is unreachable, or the process stopped | is finished by the background task |
//! | this member stepped down | is finished by the next primary's background task |

mod duplicates;
mod fill;
mod registry;
mod sorted_run;

pub use duplicates::{Duplicate, find_duplicates};
pub use registry::{IndexBuildGuard, IndexBuildRegistry};

use crate::DuplicateKey;
use crate::collection_job::run_collection_job;
use crate::{Sequencer, Watch};
use fill::FillPhase;
use quire_documents::{Catalog, Collection, CollectionId, Effect, Index, IndexId, IndexState};
use quire_errors::{Code, CommandError, Result};
use std::sync::Arc;

/// Runs an index build to completion. On failure, drops the indexes unless the build can be resumed
/// later.
pub async fn build(sequencer: &Sequencer, mut registration: IndexBuildGuard<'_>) -> Result<()> {
    let outcome = run(sequencer, &registration).await;
    if let Err(error) = &outcome {
        if is_resumable(error) {
            return outcome;
        }
        registration.fail();
        drop_indexes(sequencer, registration.collection, &registration.indexes).await?;
    }
    registration.finish();
    outcome
}

async fn run(sequencer: &Sequencer, registration: &IndexBuildGuard<'_>) -> Result<()> {
    let watch = registration.watch;
    FillPhase::new(sequencer, registration.collection, &registration.indexes, watch).run().await?;
    // Writes checked against the incomplete index may have added duplicates. Wait until they are
    // applied, so that the final check sees them.
    sequencer.caught_up().await;
    let (collection, indexes) =
        building(sequencer, registration.collection, &registration.indexes)?;
    for index in indexes.iter().filter(|index| index.spec.unique) {
        let found = find_duplicates(sequencer, index, watch, 1).await?;
        if let Some(duplicate) = found.first() {
            let error =
                DuplicateKey::new(&collection, index, &duplicate.doc, &duplicate.key).to_error();
            return Err(
                error.context(&format!("Index build failed: Collection {}", collection.namespace))
            );
        }
    }
    let (id, indexes) = (registration.collection, &registration.indexes);
    sequencer
        .change_catalog(|catalog| {
            still_building(catalog, id, indexes)?;
            let ready = |index: &IndexId| Effect::IndexReady { collection: id, index: *index };
            Ok((indexes.iter().map(ready).collect(), ()))
        })
        .await
}

/// Returns the indexes of a collection that are being built, or whose build has stopped.
pub fn unfinished(collection: &Collection) -> impl Iterator<Item = IndexId> {
    let building = collection.indexes.iter().filter(|index| index.state == IndexState::Building);
    building.map(|index| index.id)
}

/// Drops the indexes of a database's cancelled builds, and resumes its builds that no task is running.
/// Returns the builds that failed.
pub async fn resume_builds(
    sequencer: &Sequencer,
    database: &str,
    builders: &IndexBuildRegistry,
    watch: &dyn Watch,
) -> Vec<(Arc<Collection>, CommandError)> {
    // Wait for pending writes first: an index build may have stopped before the log entry that
    // creates its indexes was applied.
    sequencer.caught_up().await;

    let mut builds = Vec::new();
    for collection in sequencer.documents().catalog().collections_of(database) {
        builds.extend(unfinished(collection).map(|index| (collection.id, index)));
    }

    let mut failures = Vec::new();
    for (id, index) in builds {
        // The index may have been finished or dropped during the previous builds.
        let Ok((collection, _)) = building(sequencer, id, &[index]) else { continue };
        let Some(registration) = builders.register(id, vec![index], watch) else { continue };

        let build = adopt(sequencer, builders, registration);
        if let Err(error) = run_collection_job(sequencer, id, build).await {
            failures.push((collection, error));
        }
    }
    failures
}

/// Resumes an abandoned index build, or drops its indexes if it was cancelled.
pub async fn adopt(
    sequencer: &Sequencer,
    builders: &IndexBuildRegistry,
    mut registration: IndexBuildGuard<'_>,
) -> Result<()> {
    if registration.indexes.iter().any(|index| builders.is_cancelled(*index)) {
        drop_indexes(sequencer, registration.collection, &registration.indexes).await?;
        registration.finish();
        return Ok(());
    }
    build(sequencer, registration).await
}

/// Returns true for errors unrelated to the index itself, after which the build is resumed rather
/// than dropped.
fn is_resumable(error: &CommandError) -> bool {
    matches!(
        error.code(),
        Code::ClientDisconnect
            | Code::InterruptedAtShutdown
            | Code::PrimarySteppedDown
            | Code::NotWritablePrimary
            | Code::InterruptedDueToReplStateChange
            | Code::OutOfDiskSpace
            | Code::HostUnreachable
            | Code::TemporarilyUnavailable
            | Code::InternalError
            | Code::DataCorruptionDetected
    )
}

async fn drop_indexes(sequencer: &Sequencer, id: CollectionId, indexes: &[IndexId]) -> Result<()> {
    sequencer
        .change_catalog(|catalog| {
            let existing = catalog.collection(id).into_iter().flat_map(|c| &c.indexes);
            let wanted =
                existing.filter(|i| i.state == IndexState::Building && indexes.contains(&i.id));
            let drops = wanted.map(|i| Effect::DropIndex { collection: id, index: i.id }).collect();
            Ok((drops, ()))
        })
        .await
}

/// Returns the current collection and its indexes under construction. Fails if any was dropped.
fn building(
    sequencer: &Sequencer,
    id: CollectionId,
    indexes: &[IndexId],
) -> Result<(Arc<Collection>, Vec<Arc<Index>>)> {
    still_building(&sequencer.documents().catalog(), id, indexes)
}

fn still_building(
    catalog: &Catalog,
    id: CollectionId,
    indexes: &[IndexId],
) -> Result<(Arc<Collection>, Vec<Arc<Index>>)> {
    let collection = catalog.collection(id).ok_or_else(aborted)?;
    let found = indexes.iter().map(|index| {
        let index = collection.index(*index).filter(|i| i.state == IndexState::Building);
        index.cloned().ok_or_else(aborted)
    });
    Ok((collection.clone(), found.collect::<Result<_>>()?))
}

fn aborted() -> CommandError {
    CommandError::new(
        Code::IndexBuildAborted,
        "Index build failed: the index or its collection was dropped during the build",
    )
}
