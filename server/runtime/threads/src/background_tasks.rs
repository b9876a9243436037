//! Periodic background tasks, such as disk space monitoring, checkpoints and TTL deletion.
//!
//! [`start`] lists the tasks of every server. Optional features add their own with [`spawn`].

use quire_bson::doc;
use quire_compat::parameters::Parameters;
use quire_execution::DiskSpaceLevel;
use quire_process::shutdown::Shutdown;
use quire_request::host::DiskSpace;
use quire_security::access_control::key_refresh_tasks;
use quire_server_state::Server;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Disk space polling interval when space is plentiful.
const DISK_EVERY: Duration = Duration::from_millis(200);

/// Polling interval when the disk is nearly full; a fast disk can fill gigabytes per second.
const NEARLY_FULL_EVERY: Duration = Duration::from_millis(20);

/// The disk is nearly full when its free space, excluding the space reserved for flushes and
/// compactions, is less than this many bytes.
const NEARLY_FULL_BYTES: u64 = 2 << 30;

/// Free space reserved for compactions, in addition to space for unflushed data. Below the reserve,
/// writes are rejected.
const RESERVE_BYTES: u64 = 256 << 20;

/// Disk space needed per unflushed byte: one copy for the flush and one for its compaction. The log
/// already holds its own copy.
const UNFLUSHED_COPIES: u64 = 2;

/// Deletes need only the compaction reserve divided by this number, so they still work when other
/// writes are rejected.
const RESERVE_FOR_DELETIONS: u64 = 2;

/// On small disks, the free space reserved for compactions is capped at the disk size divided by
/// this number.
const RESERVE_PARTS: u64 = 10;

/// Checkpoint interval, which bounds how much log a restart replays.
const CHECKPOINT_EVERY: Duration = Duration::from_secs(30);

/// Checkpoint interval on a full disk, since deleted data occupies space until the next checkpoint.
const CHECKPOINT_WHEN_FULL: Duration = Duration::from_secs(1);

/// Retry delay after a failure to persist sessions.
const SESSIONS_RETRY_DELAY: Duration = Duration::from_secs(5);

const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Minimum interval between checks for orphaned index builds and collections.
const ORPHAN_CHECK_EVERY: Duration = Duration::from_secs(1);

const TRANSACTION_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Interval between checks of whether periodic no-ops have been re-enabled.
const NOOP_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Starts all background tasks. They end at shutdown.
pub fn start(server: &Arc<Server>, shutdown: &Arc<Shutdown>) {
    spawn(shutdown, watch_disk(server.clone()));
    spawn(shutdown, write_checkpoints(server.clone()));
    spawn(shutdown, expire(server.clone()));
    spawn(shutdown, expire_transactions(server.clone()));
    spawn(shutdown, refresh_sessions(server.clone()));
    spawn(shutdown, delete_expired(server.clone()));
    spawn(shutdown, trim_capped(server.clone()));
    spawn(shutdown, reap_sessions(server.clone()));
    spawn(shutdown, resume_index_builds(server.clone()));
    spawn(shutdown, drop_orphans(server.clone()));
    spawn(shutdown, write_noops(server.clone()));
    spawn(shutdown, follow_changes(server.clone()));
    spawn(shutdown, start_search(server.clone()));
    for keeping in key_refresh_tasks(server.security()) {
        spawn(shutdown, keeping);
    }
}

/// Spawns a task that is cancelled when the shutdown starts.
pub fn spawn(shutdown: &Arc<Shutdown>, work: impl Future<Output = ()> + Send + 'static) {
    let shutdown = shutdown.clone();
    tokio::spawn(async move {
        tokio::select! {
            () = shutdown.started() => {}
            () = work => {}
        }
    });
}

/// Sleeps for a configurable interval. Changing the parameter also affects the current sleep.
async fn sleep_for(parameters: &Parameters, interval: fn(&Parameters) -> Duration) {
    let started = tokio::time::Instant::now();
    loop {
        let seen = parameters.changed().generation();
        tokio::select! {
            () = tokio::time::sleep(interval(parameters).saturating_sub(started.elapsed())) => return,
            () = parameters.changed().changed_since(seen) => {}
        }
    }
}

async fn follow_changes(server: Arc<Server>) {
    server.changes().follow(server.groups().replicated(), server.host().as_ref()).await;
}

/// Starts indexing when the first search index appears, also on a member that receives no queries.
async fn start_search(server: Arc<Server>) {
    while !server.search().start_if_needed() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn watch_disk(server: Arc<Server>) {
    loop {
        let pause = match server.host().disk() {
            Some(space) => {
                let reserve = reserve(&server, space);
                update_disk_state(&server, space, reserve);
                let is_nearly_full = space.free < reserve.saturating_add(NEARLY_FULL_BYTES);
                if is_nearly_full { NEARLY_FULL_EVERY } else { DISK_EVERY }
            }
            None => DISK_EVERY,
        };
        tokio::time::sleep(pause).await;
    }
}

/// Returns the free space to reserve, including enough to flush all acknowledged writes that are
/// still in memory.
fn reserve(server: &Server, space: DiskSpace) -> u64 {
    let unflushed = server.groups().replicated().documents.engine_stats().memtable_bytes;
    RESERVE_BYTES
        .min(space.total / RESERVE_PARTS)
        .saturating_add(unflushed.saturating_mul(UNFLUSHED_COPIES))
}

fn update_disk_state(server: &Server, space: DiskSpace, reserve: u64) {
    let room = if space.free >= reserve {
        DiskSpaceLevel::Plenty
    } else if space.free >= reserve / RESERVE_FOR_DELETIONS {
        DiskSpaceLevel::ForDeletions
    } else {
        DiskSpaceLevel::None
    };
    let full = room != DiskSpaceLevel::Plenty;
    let was_full = server.groups().all().fold(false, |was_full, group| {
        was_full | (group.sequencer.set_disk_space(room) != DiskSpaceLevel::Plenty)
    });
    if full && !was_full {
        tracing::error!(
            target: "STORAGE",
            id = 7_100_010,
            freeBytes = space.free,
            reserveBytes = reserve,
            "The disk is full; all writes except deletes are rejected until space is freed"
        );
    } else if was_full && !full {
        tracing::info!(
            target: "STORAGE",
            id = 7_100_011,
            freeBytes = space.free,
            "Disk space is available again; writes are accepted"
        );
    }
}

async fn write_checkpoints(server: Arc<Server>) {
    // The last checkpointed index of each Raft group, keyed by the group's position.
    let mut durable = BTreeMap::from([(0, server.groups().replicated().replica().applied().index)]);
    loop {
        let mut waited = Duration::ZERO;
        while waited < CHECKPOINT_EVERY {
            tokio::time::sleep(CHECKPOINT_WHEN_FULL).await;
            let is_full =
                server.groups().replicated().sequencer.disk_space() < DiskSpaceLevel::Plenty;
            waited = if is_full { CHECKPOINT_EVERY } else { waited + CHECKPOINT_WHEN_FULL };
        }
        let replicas: Vec<_> = server.groups().all().map(|group| group.replica().clone()).collect();
        for (position, replica) in replicas.into_iter().enumerate() {
            let applied = replica.applied().index;
            if durable.get(&position) == Some(&applied) {
                continue;
            }
            match tokio::task::spawn_blocking(move || replica.checkpoint()).await {
                Ok(Ok(())) => {
                    durable.insert(position, applied);
                }
                Ok(Err(fatal)) => tracing::error!(
                    target: "STORAGE",
                    id = 7_100_012,
                    reason = fatal.reason,
                    "Checkpoint failed; the data remains recoverable from the log"
                ),
                Err(_) => return,
            }
        }
    }
}

async fn expire(server: Arc<Server>) {
    loop {
        sleep_for(server.parameters(), Parameters::cursor_monitor_interval).await;
        server.expire_idle();
    }
}

async fn expire_transactions(server: Arc<Server>) {
    loop {
        tokio::time::sleep(TRANSACTION_CHECK_EVERY).await;
        server.transactions().expire_transactions();
    }
}

/// Persists sessions periodically, and immediately when another member reports its sessions.
async fn refresh_sessions(server: Arc<Server>) {
    let mut pause = server.parameters().session_refresh_interval();
    let mut seen = server.sessions().remote_reported.generation();
    loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = server.sessions().remote_reported.changed_since(seen) => {}
        }
        pause = server.parameters().session_refresh_interval();
        // Read the counter first, so that sessions reported during this refresh trigger another
        // one.
        seen = server.sessions().remote_reported.generation();
        if let Err(error) = server.session_upkeep().refresh_sessions().await {
            pause = pause.min(SESSIONS_RETRY_DELAY);
            tracing::debug!(
                target: "CONTROL",
                id = 7_100_071,
                error = %error,
                "Failed to persist sessions; will retry"
            );
        }
    }
}

async fn delete_expired(server: Arc<Server>) {
    loop {
        sleep_for(server.parameters(), Parameters::ttl_monitor_sleep).await;
        if server.parameters().ttl_monitor_enabled() {
            server.ttl_pass().await;
        }
    }
}

/// Trims oversized capped collections, including those left by a previous primary.
async fn trim_capped(server: Arc<Server>) {
    loop {
        let seen = server.groups().capped_overflow_generation();
        if server.trim_capped().await {
            server.groups().wait_for_capped_overflow(seen).await;
        } else {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

async fn reap_sessions(server: Arc<Server>) {
    loop {
        sleep_for(server.parameters(), Parameters::session_refresh_interval).await;
        server.expire_session_records().await;
    }
}

/// Resumes index builds that no operation is running, including those that a restart interrupted.
async fn resume_index_builds(server: Arc<Server>) {
    loop {
        let seen = server.abandoned_builds_generation();
        server.resume_index_builds().await;
        // Avoid a tight retry loop on a build that keeps failing.
        tokio::time::sleep(ORPHAN_CHECK_EVERY).await;
        server.wait_for_abandoned_builds(seen).await;
    }
}

/// Drops temporary collections orphaned by an interrupted command or a restart.
async fn drop_orphans(server: Arc<Server>) {
    loop {
        let seen = server.orphans_generation();
        if server.drop_orphans().await {
            tokio::time::sleep(ORPHAN_CHECK_EVERY).await;
            server.wait_for_orphans(seen).await;
        } else {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// Writes periodic no-op entries on an idle primary, because drivers estimate a member's staleness
/// from its last write.
async fn write_noops(server: Arc<Server>) {
    // A standalone server needs no periodic no-ops, because it has no secondaries.
    let Some(set) = server.replica_set().cloned().filter(|set| !set.is_standalone()) else {
        return;
    };
    loop {
        let seen = set.operation_time();
        let interval = server.parameters().noop_interval();
        tokio::time::sleep(interval.unwrap_or(NOOP_CHECK_EVERY)).await;
        let is_idle = set.operation_time() == seen
            && server.groups().replicated().sequencer.fsync_lock_count() == 0;
        if interval.is_some() && is_idle && server.groups().accepts_writes() {
            let note = doc! { "msg": "periodic noop" };
            // Ignore a failed no-op write, since the member may have just stepped down.
            let _ = set.write_noop(note).await;
        }
    }
}
