//! The shutdown sequence: step down, drain the clients, and flush the data.

use crate::replication::Replication;
use quire_compat::emulated_version::Behaviour;
use quire_config::exit::ABRUPT;
use quire_process::exit::FatalError;
use quire_process::shutdown::Shutdown;
use quire_request::operations::Stop;
use quire_security::audit::AuditLog;
use quire_server_state::Server;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a primary waits for another member to take over during shutdown.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a former primary keeps serving during shutdown. Drivers retry a write that a secondary
/// rejects, but not always one whose connection or handshake fails.
const HANDOVER_DRAIN: Duration = Duration::from_secs(1);

/// If no interrupted operation ends or writes an audit event for this long, they are abandoned.
const OPERATION_END_TIMEOUT: Duration = Duration::from_secs(2);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Shuts down: stops accepting clients, waits for running operations or interrupts them, and
/// flushes all data. In quiesce mode a replica set member keeps accepting connections while it
/// waits, and reports that it is shutting down.
pub(crate) async fn shut_down(
    server: &Arc<Server>,
    shutdown: &Shutdown,
    acceptors: Vec<tokio::task::JoinHandle<()>>,
    replication: Option<&Replication>,
) -> Result<(), FatalError> {
    if let Some(replication) = replication {
        let replica = server.groups().replicated().replica();
        let hands_over = replica.is_writable() && !replica.is_alone();
        // Step down while clients are still connected, so that they learn of the new primary
        // immediately.
        replication
            .set
            .step_down_for_shutdown(shutdown.grace_period().min(STEP_DOWN_TIMEOUT))
            .await;
        if hands_over {
            tokio::time::sleep(shutdown.grace_period().min(HANDOVER_DRAIN)).await;
        }
    }

    // Give running operations the grace period to finish.
    let since = Instant::now();
    server.topology().shut_down(shutdown.grace_period());
    if !(replication.is_some() && server.info().emulated_version.has(Behaviour::Quiesce)) {
        shutdown.stop_accepting();
    }
    while server.operations().count_active() > 0 && since.elapsed() < shutdown.grace_period() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    shutdown.stop_accepting();
    for acceptor in acceptors {
        let _ = acceptor.await;
    }
    server.operations().stop_all(Stop::ShuttingDown);

    let stopped = server.clone();
    let flush = move || {
        // Shut down all Raft groups. This waits for the group of the `local` database if it is
        // being opened, and prevents it from being opened later.
        stopped.groups().all_settled().try_for_each(|group| group.replica().shut_down())
    };
    match tokio::task::spawn_blocking(flush).await {
        Ok(Ok(())) => {}
        // A failed final flush loses no data: every acknowledged write is in the Raft log, which
        // the next startup replays.
        Ok(Err(fatal)) => tracing::error!(
            target: "STORAGE",
            id = 7_100_020,
            reason = fatal.reason,
            "The final flush of data to disk failed during shutdown; the next startup replays the \
             log"
        ),
        Err(error) => return Err(FatalError::new(ABRUPT, error.to_string())),
    }

    if let Some(replication) = replication {
        replication.links.close().await;
    }
    if let Some(audit_log) = server.security().audit_log() {
        close_connections(server, audit_log).await;
    }
    tracing::info!(
        target: "CONTROL",
        id = 23138,
        ctx = "SignalHandler",
        exitCode = 0,
        "Shutting down"
    );
    Ok(())
}

/// Closes all connections, and waits until their commands have written their audit events.
async fn close_connections(server: &Server, audit_log: &AuditLog) {
    let mut fewest_running = usize::MAX;
    let mut seen_records = audit_log.records_built();
    let mut last_progress = Instant::now();

    while last_progress.elapsed() < OPERATION_END_TIMEOUT {
        // The HTTP port can still open connections.
        server.host().close_connections(&|_| true);
        tokio::time::sleep(POLL_INTERVAL).await;

        let running = server.operations().count();
        if running == 0 {
            return;
        }

        let records = audit_log.records_built();
        if running < fewest_running || records > seen_records {
            fewest_running = fewest_running.min(running);
            seen_records = records;
            last_progress = Instant::now();
        }
    }

    tracing::warn!(
        target: "CONTROL",
        id = 7_148_407,
        operations = fewest_running,
        "Exiting although interrupted operations have not ended; their audit events may be lost"
    );
}
