//! The background tasks of every server, such as disk space monitoring, checkpoints and TTL deletion.
//!
//! [`start`] lists them, each with the function that runs one round. Optional features start their own.

use crate::database_tasks::DatabaseTasks;
use parking_lot::Mutex;
use quire_bson::doc;
use quire_compat::parameters::Parameters;
use quire_execution::{DiskSpaceLevel, WRITE_THROTTLE_INTERVAL};
use quire_request::compute_pool::{BackgroundSupervisor, ComputeFuture};
use quire_request::host::DiskSpace;
use quire_security::access_control::start_key_refresh;
use quire_server_state::Server;
use quire_server_state::maintenance::Maintenance;
use quire_tasks::{Next, RoundResult, Task, repeat_on, run_blocking};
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

/// A TTL pass waits this long for its databases. Slower ones continue beside the next pass.
const TTL_PASS_MAX: Duration = Duration::from_secs(10);

/// Throttled writers wait for the next round.
const WRITE_THROTTLE_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Minimum interval between checks for orphaned index builds and collections.
const ORPHAN_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Minimum interval between checks for oversized capped collections.
const CAPPED_CHECK_EVERY: Duration = Duration::from_millis(20);

/// Interval between checks for deferred time series changes.
const MERGE_CHECK_EVERY: Duration = Duration::from_millis(200);

const TRANSACTION_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Interval between checks of whether periodic no-ops have been re-enabled.
const NOOP_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Interval between checks of whether a primary with object storage has yet to allow eviction.
const EVICTION_CHECK_EVERY: Duration = Duration::from_millis(200);

/// Starts the tasks. Must be called on a Tokio runtime.
pub fn start(server: &Arc<Server>) {
    let tasks = server.tasks();
    tasks.spawn(Task::new("disk-space"), server.clone(), watch_disk);
    tasks.spawn(Task::new("transaction-expiry"), server.clone(), expire_transactions);
    let databases = DatabaseTasks::new(server, "capped-trim", Maintenance::CappedTrim);
    tasks.spawn(Task::new("capped-trim"), databases, trim_capped);
    tasks.spawn(Task::new("time-series-merge"), server.clone(), merge_time_series);
    let databases = DatabaseTasks::new(server, "index-builds", Maintenance::IndexBuilds);
    tasks.spawn(Task::new("index-builds"), databases, resume_index_builds);
    tasks.spawn(Task::new("orphan-cleanup"), server.clone(), drop_orphans);
    tasks.spawn(Task::new("change-feed"), server.clone(), follow_changes);
    crate::search_tasks::start(server);
    start_key_refresh(server.security(), tasks);

    // These tasks wait for one interval before their first round.
    let delayed = |name, interval: Interval| {
        Task::new(name).starting(Next::on(sleep_for(server.clone(), interval)))
    };
    let task = delayed("cursor-expiry", Parameters::cursor_monitor_interval);
    tasks.spawn(task, server.clone(), expire_idle);
    let task = delayed("session-expiry", Parameters::session_refresh_interval);
    tasks.spawn(task, server.clone(), reap_sessions);
    let databases = DatabaseTasks::new(server, "ttl", Maintenance::Expiry);
    tasks.spawn(delayed("ttl", Parameters::ttl_monitor_sleep), databases, delete_expired);
    let task = Task::new("checkpoint").starting(Next::on(checkpoint_due(server.clone())));
    tasks.spawn(task, Arc::new(Checkpoints::new(server)), Checkpoints::write);

    if !server.info().read_only {
        let task = Task::new("session-refresh").starting(Next::on(refresh_due(server.clone())));
        tasks.spawn(task, server.clone(), refresh_sessions);
    }

    if server.groups().replicated().documents.compaction_backlog().is_some() {
        let task = Task::new("write-throttle").backoff_max(WRITE_THROTTLE_BACKOFF_MAX);
        tasks.spawn(task, server.clone(), throttle_writes);
    }

    if server.groups().replicated().documents.uses_object_storage() {
        tasks.spawn(Task::new("bucket-enable"), server.clone(), allow_eviction);
    }

    // A standalone server needs no periodic no-ops, because it has no secondaries.
    if server.replica_set().is_some_and(|set| !set.is_standalone()) {
        let task = Task::new("periodic-noop").starting(Next::on(noop_due(server.clone())));
        tasks.spawn(task, server.clone(), write_noop);
    }
}

/// Reads a task's interval from the server parameters.
type Interval = fn(&Parameters) -> Duration;

/// Sleeps for a configurable interval. Changing the parameter also affects the current sleep.
async fn sleep_for(server: Arc<Server>, interval: Interval) {
    let parameters = server.parameters();
    let started = tokio::time::Instant::now();
    loop {
        let seen = parameters.changed().generation();
        tokio::select! {
            () = tokio::time::sleep(interval(parameters).saturating_sub(started.elapsed())) => return,
            () = parameters.changed().changed_since(seen) => {}
        }
    }
}

/// Runs work whose size depends on the data of `database`. Like a request, it moves to the compute pool if it runs long.
pub(crate) async fn compute<T>(
    server: &Arc<Server>,
    database: &str,
    work: impl Future<Output = T> + Send,
) -> T {
    let pool = server.compute_pool();
    let owner = server.clone();
    // No database has a dot in its name, so no client shares this tenant.
    let supervisor = BackgroundSupervisor::new(pool.clone(), &format!("{database}.tasks"))
        .with_memory(server.workspace().memory.clone())
        .until_shutdown(move || owner.topology().is_shutting_down());
    ComputeFuture::new(Box::pin(work), Arc::new(supervisor), pool.as_ref()).await
}

async fn follow_changes(server: Arc<Server>) -> RoundResult {
    Ok(server.changes().follow(server.groups().replicated()))
}

/// Merges a few deferred time series changes into their column blocks.
async fn merge_time_series(server: Arc<Server>) -> RoundResult {
    let started = tokio::time::Instant::now();
    let groups: Vec<_> = server.groups().all().collect();
    let mut has_merged = false;
    for group in groups {
        // The files must not change under the fsync lock.
        if group.documents.has_deferred_changes() && group.sequencer.fsync_lock_count() == 0 {
            let documents = group.documents.clone();
            has_merged |= run_blocking(move || documents.merge_deferred_changes()).await?;
        }
    }

    // No entry is applied during a merge, so leave as much time for the log.
    Ok(Next::After(if has_merged { started.elapsed() } else { MERGE_CHECK_EVERY }))
}

async fn throttle_writes(server: Arc<Server>) -> RoundResult {
    server.groups().replicated().sequencer.update_write_throttle();
    Ok(Next::After(WRITE_THROTTLE_INTERVAL))
}

/// Logs the entry after which members may evict data to object storage, if this is the first primary that uses it.
async fn allow_eviction(server: Arc<Server>) -> RoundResult {
    let group = server.groups().replicated();
    if server.groups().accepts_writes() && !group.documents.requires_self_contained_entries() {
        group.sequencer.require_self_contained_entries().await?;
    }
    Ok(Next::After(EVICTION_CHECK_EVERY))
}

async fn watch_disk(server: Arc<Server>) -> RoundResult {
    let Some(space) = server.host().disk() else { return Ok(Next::After(DISK_EVERY)) };
    let reserve = reserve(&server, space);
    update_disk_state(&server, space, reserve);

    let is_nearly_full = space.free < reserve.saturating_add(NEARLY_FULL_BYTES);
    Ok(Next::After(if is_nearly_full { NEARLY_FULL_EVERY } else { DISK_EVERY }))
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

struct Checkpoints {
    server: Arc<Server>,
    /// The last checkpointed index of each Raft group, keyed by the group's position.
    durable: Mutex<BTreeMap<usize, u64>>,
}

impl Checkpoints {
    fn new(server: &Arc<Server>) -> Checkpoints {
        let applied = server.groups().replicated().replica().applied().index.0;
        Checkpoints { server: server.clone(), durable: Mutex::new([(0, applied)].into()) }
    }

    async fn write(self: Arc<Self>) -> RoundResult {
        let due = checkpoint_due(self.server.clone());
        let outcome = run_blocking(move || self.write_changed_groups()).await;
        repeat_on(due, outcome)
    }

    /// Checkpoints each group that has applied entries, even if another one fails.
    fn write_changed_groups(&self) -> Result<(), String> {
        let mut outcome = Ok(());
        for (position, group) in self.server.groups().all().enumerate() {
            let applied = group.replica().applied().index.0;
            if self.durable.lock().get(&position) == Some(&applied) {
                continue;
            }

            match group.replica().checkpoint() {
                Ok(()) => _ = self.durable.lock().insert(position, applied),
                Err(fatal) => {
                    tracing::error!(
                        target: "STORAGE",
                        id = 7_100_012,
                        reason = fatal.reason,
                        "Checkpoint failed; the data remains recoverable from the log"
                    );
                    outcome = Err(fatal.reason);
                }
            }
        }
        outcome
    }
}

async fn checkpoint_due(server: Arc<Server>) {
    let started = tokio::time::Instant::now();
    loop {
        tokio::time::sleep(CHECKPOINT_WHEN_FULL).await;
        let is_full = server.groups().replicated().sequencer.disk_space() < DiskSpaceLevel::Plenty;
        if is_full || started.elapsed() >= CHECKPOINT_EVERY {
            return;
        }
    }
}

async fn expire_idle(server: Arc<Server>) -> RoundResult {
    server.expire_idle();
    Ok(Next::on(sleep_for(server, Parameters::cursor_monitor_interval)))
}

async fn expire_transactions(server: Arc<Server>) -> RoundResult {
    server.transactions().expire_transactions();
    Ok(Next::After(TRANSACTION_CHECK_EVERY))
}

/// Persists the sessions that have been used or ended.
async fn refresh_sessions(server: Arc<Server>) -> RoundResult {
    // Subscribe first, so that sessions reported during this refresh trigger another one.
    let due = refresh_due(server.clone());
    let outcome = compute(&server, "admin", server.session_upkeep().refresh_sessions()).await;
    repeat_on(due, outcome)
}

/// Returns a future that waits for the refresh interval, or until another member has reported its
/// sessions since this call.
fn refresh_due(server: Arc<Server>) -> impl Future<Output = ()> {
    let seen = server.sessions().remote_reported.generation();
    async move {
        let reported = server.sessions().remote_reported.changed_since(seen);
        let _ =
            tokio::time::timeout(server.parameters().session_refresh_interval(), reported).await;
    }
}

async fn delete_expired(databases: Arc<DatabaseTasks>) -> RoundResult {
    let server = databases.server.clone();
    if server.parameters().ttl_monitor_enabled() {
        server.count_ttl_pass();
        let started = databases.request_rounds().await;

        // Clients conclude from the start of a pass that the previous one has ended.
        let deadline = tokio::time::Instant::now() + TTL_PASS_MAX;
        for task in started {
            let _ = tokio::time::timeout_at(deadline, task.first_round()).await;
        }
    }
    Ok(Next::on(sleep_for(server, Parameters::ttl_monitor_sleep)))
}

/// Trims oversized capped collections, including those left by a previous primary.
async fn trim_capped(databases: Arc<DatabaseTasks>) -> RoundResult {
    let server = databases.server.clone();
    let seen = server.groups().capped_overflow_generation();
    databases.request_rounds().await;
    Ok(Next::on(async move {
        tokio::time::sleep(CAPPED_CHECK_EVERY).await;
        server.groups().wait_for_capped_overflow(seen).await;
    }))
}

async fn reap_sessions(server: Arc<Server>) -> RoundResult {
    compute(&server, "admin", server.expire_session_records()).await?;
    Ok(Next::on(sleep_for(server, Parameters::session_refresh_interval)))
}

/// Resumes index builds that no operation is running, including those that a restart interrupted.
async fn resume_index_builds(databases: Arc<DatabaseTasks>) -> RoundResult {
    let server = databases.server.clone();
    let seen = server.abandoned_builds_generation();
    databases.request_rounds().await;
    Ok(Next::on(async move {
        tokio::time::sleep(ORPHAN_CHECK_EVERY).await;
        server.wait_for_abandoned_builds(seen).await;
    }))
}

/// Drops temporary collections orphaned by an interrupted command or a restart.
async fn drop_orphans(server: Arc<Server>) -> RoundResult {
    let seen = server.orphans_generation();
    server.drop_orphans().await?;
    Ok(Next::on(async move {
        tokio::time::sleep(ORPHAN_CHECK_EVERY).await;
        server.wait_for_orphans(seen).await;
    }))
}

/// Writes a no-op entry on the primary, because drivers estimate a member's staleness from its last
/// write.
async fn write_noop(server: Arc<Server>) -> RoundResult {
    let is_locked = server.groups().replicated().sequencer.fsync_lock_count() > 0;
    if let Some(set) = server.replica_set()
        && server.groups().accepts_writes()
        && !is_locked
    {
        set.write_noop(doc! { "msg": "periodic noop" }).await?;
    }
    Ok(Next::on(noop_due(server)))
}

/// Waits until periodic no-ops are enabled, and a whole interval has passed without a write.
async fn noop_due(server: Arc<Server>) {
    let last_write = || server.replica_set().map(|set| set.operation_time());
    loop {
        let seen = last_write();
        let interval = server.parameters().noop_interval();
        tokio::time::sleep(interval.unwrap_or(NOOP_CHECK_EVERY)).await;
        if interval.is_some() && last_write() == seen {
            return;
        }
    }
}
