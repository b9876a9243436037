//! Reading the state of one moment, as `readConcern: {level: "snapshot"}` asks for.
//!
//! Owns which moment that is: the newest one here, or the one that the client names. What is applied
//! is committed, so no moment is ever taken back. Of which moments the state is still there,
//! [`quire_execution::SnapshotHistory`] decides.

use crate::TransactionManager;
use quire_bson::Timestamp;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{ReadSnapshot, SnapshotUnavailable, local_failure};
use quire_replset::ReplicaSet;
use quire_replset::set::Notice;
use std::sync::Arc;

/// The moment to read; waits for it when it is still to come.
pub(super) async fn choose(
    manager: &TransactionManager,
    set: &ReplicaSet,
    at: Option<Timestamp>,
) -> Result<Arc<ReadSnapshot>> {
    manager.groups.replicated().history.set_window(manager.parameters.snapshot_window_seconds());
    // Whoever reads on may ask another member for the same moment.
    set.tell_of_snapshot_reads().await;
    if set.operation_time().time == 0 {
        return Err(CommandError::new(
            Code::SnapshotUnavailable,
            "nothing is applied here yet that could be read from; please retry the operation",
        ));
    }
    let snapshot = match at {
        Some(at) => pin_at(manager, set, at).await?,
        None => manager.groups.replicated().history.newest().map_err(local_failure)?,
    };
    if snapshot.mark_announced() {
        let (time, increment) = (snapshot.at().seconds(), snapshot.at().increment());
        set.broadcast(&Notice::SnapshotPinned(Timestamp { time, increment }));
    }
    Ok(snapshot)
}

async fn pin_at(
    manager: &TransactionManager,
    set: &ReplicaSet,
    at: Timestamp,
) -> Result<Arc<ReadSnapshot>> {
    // The moment may be still to come: then it is kept when it does.
    manager.groups.replicated().history.is_read().map_err(local_failure)?;
    set.await_time("atClusterTime", at).await?;
    let wanted = quire_log::Timestamp::new(at.time, at.increment);
    manager.groups.replicated().history.at(wanted).map_err(|unkept| match unkept {
        SnapshotUnavailable::Gone => too_old(at),
        SnapshotUnavailable::Engine(error) => local_failure(error),
    })
}

/// The error for a moment that cannot be read, any more or at all.
pub fn too_old(at: Timestamp) -> CommandError {
    CommandError::new(
        Code::SnapshotTooOld,
        format!(
            "Read timestamp Timestamp({}, {}) is older than the oldest available timestamp, or \
             lies between those that this member has kept.",
            at.time, at.increment
        ),
    )
}
