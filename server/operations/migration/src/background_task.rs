//! The background task that starts the migration's job whenever this member is the primary.

use crate::{Executor, control, job};
use quire_errors::Result;
use quire_execution::wait::{Either, race};
use quire_server_state::Server;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::sleep;

const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Runs migrations until the returned future is dropped.
///
/// If the file `restore_marker` exists, the data was restored from a backup. The stored migration
/// is then stopped instead of resumed, because the original servers may still be running it.
pub async fn run_migrations(
    server: Arc<Server>,
    execute: Executor,
    restore_marker: Option<PathBuf>,
) {
    loop {
        job::wait_until_needed(&server).await;

        match &restore_marker {
            Some(marker) if marker.exists() => stop_restored_migration(&server, marker).await,
            _ => run_job(server.clone(), execute).await,
        }
    }
}

/// Stops a migration that was restored from a backup, then deletes the file that marks the restore.
/// After a failure the file remains, so the caller tries again.
async fn stop_restored_migration(server: &Arc<Server>, marker: &Path) {
    let succeeded = match control::stop_after_restore(server).await {
        Ok(()) => std::fs::remove_file(marker).is_ok(),
        Err(_) => false,
    };
    if !succeeded {
        sleep(RETRY_DELAY).await;
    }
}

/// Runs the job on a blocking thread, because it computes and reads the disk for long periods.
async fn run_job(server: Arc<Server>, execute: Executor) {
    // Dropping this future closes the channel, which cancels the job on its thread.
    let (_cancel_on_drop, cancelled) = oneshot::channel::<()>();
    let work = move || run_until_cancelled(&server, execute, cancelled);

    let outcome = tokio::task::spawn_blocking(work).await;
    if let Ok(Err(error)) = outcome {
        tracing::error!(
            target: "REPL",
            id = 7_400_003,
            error = %error,
            "Failed to read the migration's state"
        );
        sleep(RETRY_DELAY).await;
    }
}

/// Runs the migration's jobs on the current thread, until they end or `cancelled` is closed.
///
/// This function is not `async`, so the jobs' futures are compiled here instead of in the daemon.
fn run_until_cancelled(
    server: &Arc<Server>,
    execute: Executor,
    cancelled: oneshot::Receiver<()>,
) -> Result<()> {
    match Handle::current().block_on(race(cancelled, job::run(server, execute))) {
        Either::First(_) => Ok(()),
        Either::Second(outcome) => outcome,
    }
}
