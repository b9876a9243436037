//! Read concern `snapshot`: chooses the timestamp to read at, either the latest applied one or the
//! client's `atClusterTime`.
//!
//! Only committed entries are applied, so a snapshot is never rolled back.
//! [`quire_execution::SnapshotHistory`] decides which past timestamps remain readable.

use crate::TransactionManager;
use quire_bson::Timestamp;
use quire_errors::{Code, CommandError, Result};
use quire_execution::{ReadSnapshot, SnapshotUnavailable, local_failure};
use quire_replset::ReplicaSet;
use quire_replset::set::PeerNotice;
use std::sync::Arc;

/// Returns the snapshot to read, waiting if `at` has not been applied yet.
pub(super) async fn choose(
    manager: &TransactionManager,
    set: &ReplicaSet,
    at: Option<Timestamp>,
) -> Result<Arc<ReadSnapshot>> {
    manager.groups.replicated().history.set_window(manager.parameters.snapshot_window_seconds());
    // Tell the other members to retain snapshots, since the client may later read the same
    // timestamp from one of them.
    set.announce_snapshot_reads().await;
    if set.operation_time().time == 0 {
        return Err(CommandError::new(
            Code::SnapshotUnavailable,
            "no snapshot is available because this member has not applied any writes yet; please \
             retry the operation",
        ));
    }
    let snapshot = match at {
        Some(at) => pin_at(manager, set, at).await?,
        None => manager.groups.replicated().history.newest().map_err(local_failure)?,
    };
    if snapshot.mark_announced() {
        let (time, increment) = (snapshot.at().seconds(), snapshot.at().increment());
        set.broadcast(&PeerNotice::SnapshotPinned(Timestamp { time, increment }));
    }
    Ok(snapshot)
}

async fn pin_at(
    manager: &TransactionManager,
    set: &ReplicaSet,
    at: Timestamp,
) -> Result<Arc<ReadSnapshot>> {
    // Start retaining snapshots before waiting, so that a snapshot at a future timestamp is kept.
    manager.groups.replicated().history.note_read().map_err(local_failure)?;
    set.await_time("atClusterTime", at).await?;
    let wanted = quire_log::Timestamp::new(at.time, at.increment);
    manager.groups.replicated().history.at(wanted).map_err(|unavailable| match unavailable {
        SnapshotUnavailable::Gone => too_old(at),
        SnapshotUnavailable::Engine(error) => local_failure(error),
    })
}

/// Returns the `SnapshotTooOld` error for a timestamp that is not retained.
pub fn too_old(at: Timestamp) -> CommandError {
    CommandError::new(
        Code::SnapshotTooOld,
        format!(
            "Read timestamp Timestamp({}, {}) is older than the oldest available timestamp, or \
             this member retains no snapshot at that timestamp.",
            at.time, at.increment
        ),
    )
}
