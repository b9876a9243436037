//! The periodic background tasks of tiered storage. Each task has its own thread, so that a request
//! that hangs during an outage does not delay the other tasks.

use super::{POLL_INTERVAL, SetControl, SetView, Tiering};
use crate::engine::{PublishedReport, TieredStore};
use crate::identity::BINDING_FILE;
use crate::liveness::{HolderReport, collect_garbage, reporting_nodes};
use crate::objects::is_outage;
use crate::records::sync_parent;
use quire_documents::EvictionSafety;
use quire_engine::{CompactionBacklog, Engine};
use quire_tasks::{Next, Task, TaskSupervisor};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use std::{fs, io};

/// The interval between runs of the upload, eviction and health check tasks.
const TICK: Duration = Duration::from_millis(200);
const STRESS_FLUSH_INTERVAL: Duration = Duration::from_secs(1);
const LISTING_INTERVAL_MAX: Duration = Duration::from_secs(600);

/// The time that each table adds to the minimum interval between a store's reports. Every report
/// lists all tables, so this keeps the report traffic constant as the store grows.
const REPORT_DELAY_PER_TABLE: Duration = Duration::from_millis(2);

/// Runs a task once, and returns the delay until its next run.
type Round = fn(&Tiering, &dyn SetControl) -> io::Result<Duration>;

impl Tiering {
    /// Starts the background tasks. They run until the store is closed or stops using the bucket.
    pub fn start(
        self: &Arc<Self>,
        tasks: &TaskSupervisor,
        set: &Arc<dyn SetControl>,
    ) -> io::Result<()> {
        if let Some(view) = set.view() {
            self.bind(&view)?;
        }

        let start = |task: Task, round: Round| {
            let tiering = self.clone();
            let set = set.clone();
            tasks.spawn_thread(task, move || match tiering.is_running() {
                true => Ok(Next::After(round(&tiering, &*set)?)),
                false => Ok(Next::Finished),
            })
        };

        // Cold reads and uploads should resume soon after an outage.
        start(Task::new("bucket-probe").backoff_max(POLL_INTERVAL), Tiering::monitor_health)?;
        start(Task::new("bucket-transfer").backoff_max(POLL_INTERVAL), Tiering::transfer)?;

        start(Task::new("bucket-evict"), Tiering::evict)?;
        start(Task::new("bucket-audit"), Tiering::audit)?;
        start(Task::new("bucket-repair"), Tiering::repair)?;
        start(Task::new("bucket-collect"), Tiering::collect)?;
        Ok(())
    }

    fn is_running(&self) -> bool {
        let is_store_open = self.engine.strong_count() > 0;
        is_store_open && !self.has_left_bucket.load(SeqCst)
    }

    /// Returns the interval between runs of the tasks that list the whole bucket: the check for
    /// missing objects, and garbage collection.
    pub(super) fn listing_interval(&self) -> Duration {
        LISTING_INTERVAL_MAX.min(self.options.grace / 2)
    }

    /// Uploads new table files or, if tiered storage is being turned off, downloads all of them.
    fn transfer(&self, set: &dyn SetControl) -> io::Result<Duration> {
        let Some(view) = set.view() else {
            // Until this server joins a replica set, only track which members it could be seeded
            // from.
            let seed_sources = reporting_nodes(self.bucket())?;
            *self.seed_sources.lock() = seed_sources;
            return Ok(POLL_INTERVAL);
        };

        if self.options.is_leaving_bucket() {
            self.leave_bucket(&view)?;
        } else if let Err(error) = self.upload(&view) {
            // Check the bucket's health, which opens the circuit breaker if there is an outage.
            let _ = self.objects.probe();
            return Err(error);
        }
        Ok(TICK)
    }

    /// Uploads the new table files, and publishes a report of the store's objects if one is due.
    fn upload(&self, view: &SetView) -> io::Result<()> {
        let registration_guard = self.registration_lock.lock();
        let files = self.files()?;
        let mut slot = files.registration.lock();
        let registration = match &mut *slot {
            Some(registration) => registration,
            unregistered => unregistered.insert(self.register(view)?),
        };
        drop(registration_guard);

        // Voting members must not share objects, or one damaged object could affect all of them.
        let independent_node = view.is_voter.then_some(view.node);
        let mut report = files.cache.upload(&mut registration.holder, independent_node)?;
        report.members.clone_from(&view.members);
        report.incarnation = view.incarnation;

        if self.is_report_due(registration.last_report.as_ref(), &report) {
            let timestamped = HolderReport { millis: self.now_millis(), ..report.clone() };
            registration.holder.publish(self.bucket(), timestamped)?;
            registration.last_report =
                Some(PublishedReport { content: report, published_at: Instant::now() });
        }
        Ok(())
    }

    /// Returns whether to publish `report` now. Changed reports are rate-limited, and an unchanged
    /// report is repeated as a heartbeat, so that the store's registration does not expire.
    fn is_report_due(&self, last: Option<&PublishedReport>, report: &HolderReport) -> bool {
        let Some(last) = last else { return true };
        let age = last.published_at.elapsed();

        let heartbeat_interval = self.options.grace / 4;
        let change_interval = REPORT_DELAY_PER_TABLE * last.content.tables.len() as u32;
        age > heartbeat_interval || (age > change_interval && last.content != *report)
    }

    /// Turns tiered storage off: downloads all evicted data, releases this member's objects, and
    /// removes the data directory's reference to the bucket. Can be repeated after a failure.
    fn leave_bucket(&self, view: &SetView) -> io::Result<()> {
        let files = self.files()?;
        for table in files.cache.tables().iter().filter(|table| table.is_uploaded()) {
            table.detach()?;
        }
        drop(files);

        // If releasing this member's objects fails, retry only if the bucket is unreachable. A
        // bucket that was emptied or replaced has no objects to release.
        let released = self.release_all_objects(view);
        if released.as_ref().is_err_and(is_outage) {
            return released;
        }

        let binding = self.options.data_directory.join(BINDING_FILE);
        fs::remove_file(&binding)?;
        self.has_left_bucket.store(true, SeqCst);
        sync_parent(&binding)?;

        tracing::info!(
            target: "STORAGE",
            id = 7_600_002,
            "All data is on the local disk; this server no longer uses the bucket"
        );
        Ok(())
    }

    /// Publishes an empty report, so that garbage collection can delete all objects of this member.
    fn release_all_objects(&self, view: &SetView) -> io::Result<()> {
        let mut registration = self.register(view)?;
        registration.holder.publish(self.bucket(), HolderReport::default())
    }

    /// Shrinks the local cache to its configured size. Evicts nothing during an outage, when the
    /// data could not be downloaded again.
    fn evict(&self, set: &dyn SetControl) -> io::Result<Duration> {
        if let Some(capacity) = self.options.cache_bytes
            && self.objects.is_available()
        {
            self.shrink_cache(capacity as usize, set)?;
        }

        if self.options.is_stress_test {
            let engine = self.engine()?;
            if !engine.compaction_backlog().is_some_and(CompactionBacklog::is_high) {
                engine.flush().map_err(io::Error::other)?;
            }
            return Ok(STRESS_FLUSH_INTERVAL);
        }
        Ok(TICK)
    }

    /// Evicts data beyond `capacity`, unless applying the log might need it.
    fn shrink_cache(&self, capacity: usize, set: &dyn SetControl) -> io::Result<()> {
        let TieredStore { rocks, files, .. } = self.engine()?.store();
        if set.is_restoring() {
            return files.cache.evict(capacity);
        }

        match EvictionSafety::of(&*rocks).map_err(io::Error::other)? {
            EvictionSafety::Safe => files.cache.evict(capacity)?,
            EvictionSafety::SafeAfterFlush => rocks.flush().map_err(io::Error::other)?,
            EvictionSafety::Unsafe if files.cache.local_bytes() <= capacity => {}
            EvictionSafety::Unsafe => self.eviction_warning.call_once(|| {
                tracing::warn!(
                    target: "STORAGE",
                    id = 7_600_013,
                    "The cache exceeds its size until this member has caught up with a primary \
                     that uses --bucketUrl"
                );
            }),
        }
        Ok(())
    }

    /// Polls the bucket during an outage, until it is back.
    fn monitor_health(&self, _: &dyn SetControl) -> io::Result<Duration> {
        if !self.objects.is_available() {
            self.objects.probe()?;
        }
        Ok(TICK)
    }

    /// Runs garbage collection of the bucket, if this member is the leader.
    fn collect(&self, set: &dyn SetControl) -> io::Result<Duration> {
        if !self.is_bound() || set.confirm_members().is_none() {
            return Ok(POLL_INTERVAL);
        }

        // Wait until this store has registered. If the member's Raft id has changed, its objects
        // would otherwise appear to belong to a removed member, and could be deleted.
        if self.files()?.registration.lock().is_none() {
            return Ok(POLL_INTERVAL);
        }

        // Check the bucket's id, so as never to delete another replica set's objects.
        self.objects.probe()?;

        let expiry_millis = self.now_millis().saturating_sub(self.options.grace.as_millis() as i64);
        let is_done = collect_garbage(self.bucket(), expiry_millis, || set.confirm_members())?;

        let interval = self.listing_interval();
        Ok(if is_done { interval } else { interval / 4 })
    }
}
