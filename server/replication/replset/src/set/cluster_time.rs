//! Logical time for causal consistency.
//!
//! `$clusterTime` is the highest timestamp seen from clients or in the log; `operationTime` is that
//! of the last locally applied entry.

use super::ReplicaSet;
use crate::OpTime;
use crate::hello::LastWrite;
use quire_bson::Timestamp;
use quire_errors::{Code, CommandError, Result};
use quire_log::AppliedPosition;
use std::sync::atomic::Ordering;

/// Maximum distance of a client's cluster time ahead of the wall clock: one year, as in MongoDB.
const DRIFT_MAX_SECONDS: u64 = 365 * 24 * 60 * 60;

pub(super) fn op_time(applied: AppliedPosition) -> OpTime {
    let (seconds, increment) = (applied.timestamp.seconds(), applied.timestamp.increment());
    if applied.index.0 == 0 {
        return OpTime::NULL;
    }
    OpTime::new(seconds, increment, i64::try_from(applied.term.0).unwrap_or(i64::MAX))
}

fn to_bson(time: u64) -> Timestamp {
    Timestamp { time: (time >> 32) as u32, increment: (time & 0xffff_ffff) as u32 }
}

fn from_bson(time: Timestamp) -> u64 {
    u64::from(time.time) << 32 | u64::from(time.increment)
}

impl ReplicaSet {
    pub fn cluster_time(&self) -> Timestamp {
        self.cluster_time_at(self.operation_time())
    }

    pub fn cluster_time_at(&self, operation_time: Timestamp) -> Timestamp {
        to_bson(from_bson(operation_time).max(self.seen()))
    }

    /// Advances the cluster time to a value sent by a client.
    pub fn advance_cluster_time(&self, time: Timestamp) -> Result<()> {
        // Fast path: most requests carry an old time, so avoid writing to the shared atomic.
        if from_bson(time) <= self.seen() {
            return Ok(());
        }
        self.check_drift(time)?;
        self.seen_time.fetch_max(from_bson(time), Ordering::AcqRel);
        Ok(())
    }

    /// Records a client's unverified cluster time without advancing this member's. Reads may wait
    /// for that time, since another member may have issued it.
    pub fn note_unverified_time(&self, time: Timestamp) -> Result<()> {
        self.check_drift(time)?;
        self.unverified_time.fetch_max(from_bson(time), Ordering::AcqRel);
        Ok(())
    }

    /// Rejects a cluster time that is too far ahead of the wall clock.
    fn check_drift(&self, time: Timestamp) -> Result<()> {
        let now = u64::try_from(self.host_env.now_millis() / 1000).unwrap_or(0);
        let is_far = u64::from(time.time) > now.saturating_add(DRIFT_MAX_SECONDS);
        // Accept a cluster time that the log has already reached, even if the wall clock has since
        // been set back.
        if !is_far || from_bson(time) <= self.applied_time() {
            return Ok(());
        }
        Err(CommandError::new(
            Code::ClusterTimeFailsRateLimiter,
            format!(
                "New cluster time, {}, is too far from this node's wall clock time, {now}.",
                time.time
            ),
        ))
    }

    /// Returns `operationTime`: the timestamp of the last locally applied entry.
    pub fn operation_time(&self) -> Timestamp {
        to_bson(self.applied_time())
    }

    pub fn last_write(&self) -> LastWrite {
        let applied = self.parts.get().map(|parts| parts.replica.applied()).unwrap_or_default();
        let applied = op_time(applied);
        let millis = applied.millis();
        // Every applied entry is majority-committed.
        LastWrite { applied, applied_millis: millis, majority: applied, majority_millis: millis }
    }

    pub(super) fn applied_time(&self) -> u64 {
        self.parts.get().map_or(0, |parts| parts.replica.applied().timestamp.0)
    }
}

pub(super) fn number_of(time: Timestamp) -> u64 {
    from_bson(time)
}
