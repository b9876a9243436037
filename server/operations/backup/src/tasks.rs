//! The background tasks that drive a member's [`BackupService`].
//!
//! Three loops run independently, so that a slow step in one does not delay the others: archiving,
//! maintenance (which includes base backups), and retaining the unarchived log.

mod seeder;

use crate::{BackupService, BackupState, Leadership};
use quire_consensus::{LogHold, Replica};
use quire_log::LogIndex;
use seeder::BackupSeeder;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const ARCHIVE_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long an unreachable destination can delay startup and shutdown.
const DESTINATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Limits the log that is retained for archiving to this fraction (one third) of the free disk
/// space.
const FREE_SPACE_DIVISOR: u64 = 3;

/// The size limit of the unarchived log on a server without a disk.
const IN_MEMORY_HOLD_BYTES: u64 = 128 << 20;

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Connects a [`BackupService`] to the member's Raft replica and to Tokio's timers.
#[derive(Clone)]
pub struct BackupTasks {
    pub service: Arc<BackupService>,
    pub replica: Arc<Replica>,
    /// The configured size limit of the unarchived log that this member retains.
    pub hold_bytes_max: u64,
}

impl BackupTasks {
    /// Lets an empty member load its data from the backup instead of from the primary. Must be
    /// called before other members can connect.
    pub async fn enable_seeding(&self) {
        if self.replica.log().last_index() != LogIndex::ZERO {
            return;
        }

        // Run one archiving round to cache the manifest. The decision to load data from the backup
        // is made later from that cache, because it must not block.
        let _ = timeout(DESTINATION_TIMEOUT, self.archive()).await;
        self.replica.add_seeder(Arc::new(BackupSeeder::new(&self.service, &self.replica)));
    }

    /// Returns the background tasks as futures, for the caller to spawn and to cancel at shutdown.
    /// `free_disk_bytes` returns `None` for in-memory storage.
    pub fn loops(&self, free_disk_bytes: impl Fn() -> Option<u64> + Send + 'static) -> [Task; 3] {
        let archived = Arc::new(Notify::new());
        [
            Box::pin(self.clone().archive_loop(archived.clone())),
            Box::pin(self.clone().maintenance_loop(archived)),
            Box::pin(self.clone().log_retention_loop(free_disk_bytes)),
        ]
    }

    /// Stops the service and archives the last writes before a shutdown.
    pub async fn finish(&self) {
        self.service.stop();
        let _ = timeout(DESTINATION_TIMEOUT, self.archive()).await;

        // In a replica set, the next primary archives the remaining writes.
        if self.replica.is_alone() && self.service.status().lag_millis > 0 {
            tracing::warn!(
                target: "STORAGE",
                id = 7_300_013,
                "Shutting down with writes that are not yet in the backup"
            );
        }
    }

    /// Runs one archiving round. The service reports failures in its status.
    async fn archive(&self) {
        let service = self.service.clone();
        let leadership = self.confirm_leadership().await;
        let _ = spawn_blocking(move || service.archive(leadership.as_ref())).await;
    }

    /// Confirms with a majority that this member is still the leader. Returns `None` if that fails.
    async fn confirm_leadership(&self) -> Option<Leadership> {
        // Read the clock before the Raft read barrier, so that all writes acknowledged by that time
        // are applied when the barrier completes.
        let millis = self.service.now();
        let view = self.replica.view();
        if !view.writable {
            return None;
        }

        // A deposed leader may lack recent writes, so it must not mark the present as restorable.
        if !self.replica.is_alone() {
            let barrier = self.replica.read_barrier().ok()?;
            timeout(ARCHIVE_INTERVAL, barrier).await.ok()?.ok()?;
        }

        Some(Leadership { term: view.term, members: view.membership.members().collect(), millis })
    }

    /// Archives the log at every interval, and notifies `archived` after each round.
    async fn archive_loop(self, archived: Arc<Notify>) {
        loop {
            let next_round = Instant::now() + ARCHIVE_INTERVAL;
            let was_leader = self.replica.view().writable;
            self.archive().await;
            archived.notify_one();

            // A backup request or a change of leadership starts the next round early.
            while let Some(remaining) = next_round.checked_duration_since(Instant::now()) {
                sleep(remaining.min(POLL_INTERVAL)).await;
                if self.service.has_request() || self.replica.view().writable != was_leader {
                    break;
                }
            }
        }
    }

    /// Runs a maintenance round after each archiving round.
    async fn maintenance_loop(self, archived: Arc<Notify>) {
        loop {
            archived.notified().await;
            let service = self.service.clone();
            let _ = spawn_blocking(move || service.maintain()).await;
        }
    }

    /// Prevents the truncation of unarchived log entries. Every member does so, which lets a new
    /// primary continue the archive without a gap.
    async fn log_retention_loop(self, free_disk_bytes: impl Fn() -> Option<u64>) {
        loop {
            let hold = self.log_hold(free_disk_bytes());
            let replica = self.replica.clone();
            let _ = spawn_blocking(move || replica.hold_log(hold)).await;

            sleep(ARCHIVE_INTERVAL).await;
        }
    }

    /// Returns the part of the log to retain, or `None` if an ownership conflict prevents
    /// archiving.
    fn log_hold(&self, free_disk_bytes: Option<u64>) -> Option<LogHold> {
        let status = self.service.status();
        if status.state == BackupState::Conflict {
            return None;
        }

        let available =
            free_disk_bytes.map_or(IN_MEMORY_HOLD_BYTES, |free| free / FREE_SPACE_DIVISOR);
        let from = status.archived.unwrap_or(LogIndex::ZERO);
        Some(LogHold { from, bytes_max: self.hold_bytes_max.min(available) })
    }
}
