//! The background tasks that drive a member's [`BackupService`].
//!
//! Three tasks run independently, so that a slow step in one does not delay the others: archiving,
//! maintenance (which includes base backups), and retaining the unarchived log.

mod seeder;

use crate::{BackupService, BackupState, Leadership};
use futures_util::FutureExt;
use quire_consensus::{LogHold, Replica};
use quire_log::LogIndex;
use quire_tasks::{Next, RoundResult, Task, TaskHandle, TaskSupervisor, repeat_on, run_blocking};
use seeder::BackupSeeder;
use std::future::pending;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};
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
        self.try_archive().await;
        self.replica.add_seeder(Arc::new(BackupSeeder::new(&self.service, &self.replica)));
    }

    /// Starts the background tasks. `free_disk_bytes` returns `None` for in-memory storage.
    pub fn start(
        &self,
        tasks: &TaskSupervisor,
        free_disk_bytes: impl Fn() -> Option<u64> + Clone + Send + 'static,
    ) {
        // Clients wait for these two tasks, so a backoff must not be longer than their interval.
        let task = Task::new("backup-maintenance").backoff_max(ARCHIVE_INTERVAL);
        let maintenance = tasks.spawn(task, self.clone(), BackupTasks::maintenance_round);
        let task = Task::new("backup-archive").backoff_max(ARCHIVE_INTERVAL);
        tasks.spawn(task, (self.clone(), maintenance), |(backup, maintenance)| {
            backup.archive_round(maintenance)
        });

        let task = Task::new("backup-log-retention");
        tasks.spawn(task, (self.clone(), free_disk_bytes), |(backup, free_disk_bytes)| {
            backup.log_retention_round(free_disk_bytes())
        });
    }

    /// Stops the service and archives the last writes before a shutdown.
    pub async fn finish(&self) {
        self.service.stop();
        self.try_archive().await;

        // In a replica set, the next primary archives the remaining writes.
        if self.replica.is_alone() && self.service.status().lag_millis > 0 {
            tracing::warn!(
                target: "STORAGE",
                id = 7_300_013,
                "Shutting down with writes that are not yet in the backup"
            );
        }
    }

    /// Archives once at startup or shutdown, which neither a failure nor a panic may prevent.
    async fn try_archive(&self) {
        let _ = timeout(DESTINATION_TIMEOUT, AssertUnwindSafe(self.archive()).catch_unwind()).await;
    }

    /// Archives the new log entries. The service reports failures in its status.
    async fn archive(&self) {
        let service = self.service.clone();
        let leadership = self.confirm_leadership().await;
        run_blocking(move || service.archive(leadership.as_ref())).await;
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

    /// Archives the log, and then wakes the maintenance task.
    async fn archive_round(self, maintenance: TaskHandle) -> RoundResult {
        let next_round = Instant::now() + ARCHIVE_INTERVAL;
        let was_leader = self.replica.view().writable;
        self.archive().await;
        let outcome = self.service.archive_outcome();
        maintenance.wake();

        // A backup request or a change of leadership starts the next round early.
        let due = async move {
            while let Some(remaining) = next_round.checked_duration_since(Instant::now()) {
                sleep(remaining.min(POLL_INTERVAL)).await;
                if self.service.has_request() || self.replica.view().writable != was_leader {
                    break;
                }
            }
        };
        repeat_on(due, outcome)
    }

    /// Runs the maintenance that is due, and then waits to be woken.
    async fn maintenance_round(self) -> RoundResult {
        let service = self.service.clone();
        run_blocking(move || service.maintain()).await;

        self.service.maintenance_outcome()?;
        Ok(Next::on(pending()))
    }

    /// Prevents the truncation of unarchived log entries. Every member does so, which lets a new
    /// primary continue the archive without a gap.
    async fn log_retention_round(self, free_disk_bytes: Option<u64>) -> RoundResult {
        let hold = self.log_hold(free_disk_bytes);
        run_blocking(move || self.replica.hold_log(hold)).await;
        Ok(Next::After(ARCHIVE_INTERVAL))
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
