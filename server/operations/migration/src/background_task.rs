//! The background task that starts the migration's job whenever this member is the primary.

use crate::state::MigrationState;
use crate::{Executor, control, job};
use parking_lot::Mutex;
use quire_errors::Result;
use quire_execution::wait::{BoxedFuture, Either, race};
use quire_request::compute_pool::{BackgroundSupervisor, ComputeFuture, InlineComputePool};
use quire_server_state::Server;
use quire_tasks::{Next, RoundResult, Task, run_blocking};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How often an idle member checks whether it has a migration to run.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Short, because applications cannot write while a cut-over waits for a retry.
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// A job can run for weeks, so each period of this length without an error is a successful round.
const ROUND_LENGTH: Duration = Duration::from_secs(60);

/// Starts the task that runs migrations.
///
/// If the file `restore_marker` exists, the data was restored from a backup. The stored migration
/// is then stopped instead of resumed, because the original servers may still be running it.
pub fn start_task(server: &Arc<Server>, execute: Executor, restore_marker: Option<PathBuf>) {
    let state =
        MigrationTask { server: server.clone(), execute, restore_marker, job: Mutex::default() };
    let task = Task::new("migration").backoff_max(BACKOFF_MAX);
    server.tasks().spawn(task, Arc::new(state), MigrationTask::round);
}

struct MigrationTask {
    server: Arc<Server>,
    execute: Executor,
    restore_marker: Option<PathBuf>,
    /// The job that the previous round left running.
    job: Mutex<Option<BoxedFuture<'static, Result<()>>>>,
}

impl MigrationTask {
    async fn round(self: Arc<Self>) -> RoundResult {
        let running = self.job.lock().take();
        if let Some(job) = running {
            return self.wait_for(job).await;
        }

        let server = &self.server;
        if !server.groups().accepts_writes() || MigrationState::stored_version(server)?.is_none() {
            return Ok(Next::After(IDLE_POLL_INTERVAL));
        }

        // After a failure the marker remains, so the next round tries again.
        if let Some(marker) = self.restore_marker.as_ref().filter(|marker| marker.exists()) {
            control::stop_after_restore(server).await?;
            std::fs::remove_file(marker)?;
        }

        self.wait_for(Box::pin(run_job(server.clone(), self.execute))).await
    }

    /// Waits until the job ends, or else leaves it to the next round.
    async fn wait_for(&self, mut job: BoxedFuture<'static, Result<()>>) -> RoundResult {
        let Ok(outcome) = timeout(ROUND_LENGTH, &mut job).await else {
            *self.job.lock() = Some(job);
            return Ok(Next::NOW);
        };

        outcome?;
        Ok(Next::After(IDLE_POLL_INTERVAL))
    }
}

/// Runs the job on a blocking thread, because it computes and reads the disk for long periods.
async fn run_job(server: Arc<Server>, execute: Executor) -> Result<()> {
    // Dropping this future closes the channel, which cancels the job on its thread.
    let (_cancel_on_drop, cancelled) = oneshot::channel::<()>();
    run_blocking(move || run_until_cancelled(&server, execute, cancelled)).await
}

/// Runs the migration's jobs on the current thread, until they end or `cancelled` is closed.
///
/// This function is not `async`, so the jobs' futures are compiled here instead of in the daemon.
fn run_until_cancelled(
    server: &Arc<Server>,
    execute: Executor,
    cancelled: oneshot::Receiver<()>,
) -> Result<()> {
    let supervisor = BackgroundSupervisor::new(Arc::new(InlineComputePool), "admin")
        .with_memory(server.workspace().memory.clone());
    let jobs = ComputeFuture::new(
        Box::pin(job::run(server, execute)),
        Arc::new(supervisor),
        &InlineComputePool,
    );
    match Handle::current().block_on(race(cancelled, jobs)) {
        Either::First(_) => Ok(()),
        Either::Second(outcome) => outcome,
    }
}
