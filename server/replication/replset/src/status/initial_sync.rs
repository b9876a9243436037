//! The `initialSyncStatus` section of `replSetGetStatus`.

use super::date;
use crate::host_port::HostPort;
use crate::optime::OpTime;
use quire_bson::{Bson, Document, doc};

/// Reported as `maxFailedInitialSyncAttempts` for compatibility. Quire retries indefinitely.
const REPORTED_MAX_ATTEMPTS: i32 = 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    pub duration_millis: i64,
    pub status: String,
    pub source: HostPort,
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialSync {
    pub start_millis: i64,
    pub elapsed_millis: i64,
    /// Estimated total size, if the sync source reported it.
    pub bytes_total: Option<u64>,
    pub bytes_copied: u64,
    /// The optime of the snapshot being copied by initial sync; log replay starts after it.
    pub begins_at: OpTime,
    /// Number of entries applied after the snapshot.
    pub applied_entries: u64,
    pub failed_attempts: Vec<Attempt>,
}

impl InitialSync {
    pub(super) fn to_document(&self) -> Document {
        let attempts = self.failed_attempts.iter().map(|attempt| Bson::from(attempt.to_document()));
        let mut reply = doc! {
            "failedInitialSyncAttempts": i32::try_from(self.failed_attempts.len()).unwrap_or(i32::MAX),
            "maxFailedInitialSyncAttempts": REPORTED_MAX_ATTEMPTS,
            "initialSyncStart": date(self.start_millis),
            "totalInitialSyncElapsedMillis": self.elapsed_millis,
        };
        if let Some(remaining) = self.remaining_millis() {
            reply.insert("remainingInitialSyncEstimatedMillis", remaining);
        }
        if let Some(total) = self.bytes_total {
            reply.insert("approxTotalDataSize", signed(total));
        }
        reply.insert("approxTotalBytesCopied", signed(self.bytes_copied));
        reply.insert("initialSyncAttempts", attempts.collect::<Vec<Bson>>());
        reply.insert("appliedOps", signed(self.applied_entries));
        if !self.begins_at.is_null() {
            reply.insert("initialSyncOplogStart", self.begins_at.ts);
        }
        reply
    }

    /// Estimates the remaining initial sync time from the average copy rate so far.
    fn remaining_millis(&self) -> Option<i64> {
        let (total, copied) = (self.bytes_total?, self.bytes_copied);
        let left = u128::from(total.saturating_sub(copied));
        let elapsed = u128::try_from(self.elapsed_millis).ok()?;
        let millis = left.checked_mul(elapsed)?.checked_div(u128::from(copied))?;
        Some(i64::try_from(millis).unwrap_or(i64::MAX))
    }
}

impl Attempt {
    fn to_document(&self) -> Document {
        doc! {
            "durationMillis": self.duration_millis,
            "status": &self.status,
            "syncSource": self.source.to_string(),
            "approxTotalBytesCopied": signed(self.bytes),
        }
    }
}

fn signed(n: u64) -> i64 {
    i64::try_from(n).unwrap_or(i64::MAX)
}
