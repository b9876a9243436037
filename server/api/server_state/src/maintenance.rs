//! Background maintenance: TTL deletion, trimming of capped collections, session expiry, and
//! cleanup of orphaned temporary collections and index builds.
//!
//! On a replica set only the primary maintains replicated data; secondaries follow its log. Each
//! member maintains its own `local` database in any state.

use crate::{Server, write_block};
use quire_documents::Collection;
use quire_errors::{Code, CommandError, Result};
use quire_execution::capped_trim::trim_capped;
use quire_execution::wait::race;
use quire_execution::{Watch, drop_orphans, expire_sessions, index_build, ttl};
use quire_groups::RaftGroup;
use quire_transactions::sessions::{SessionJobStats, SessionUpkeep};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The work that runs separately for each database, because it evaluates what clients have stored.
#[derive(Clone, Copy, Debug)]
pub enum Maintenance {
    Expiry,
    CappedTrim,
    IndexBuilds,
}

impl Maintenance {
    fn applies_to(self, collection: &Collection) -> bool {
        match self {
            Maintenance::Expiry => ttl::can_expire(collection),
            Maintenance::CappedTrim => collection.capped().is_some(),
            Maintenance::IndexBuilds => index_build::unfinished(collection).next().is_some(),
        }
    }
}

/// Interruption checks for background work on replicated data, which stops on step-down or
/// shutdown.
pub struct BackgroundWork<'a>(pub &'a Server);

/// Interruption checks for background work on the unreplicated `local` database, which stops only
/// on shutdown.
struct LocalGroupWork<'a>(&'a Server);

impl Watch for LocalGroupWork<'_> {
    fn check(&self) -> Result<()> {
        if self.0.topology().is_shutting_down() {
            return Err(CommandError::new(Code::InterruptedAtShutdown, "interrupted at shutdown"));
        }
        Ok(())
    }

    fn examined(&self, keys: u64, docs: u64) {
        BackgroundWork(self.0).examined(keys, docs);
    }
}

impl Watch for BackgroundWork<'_> {
    fn check(&self) -> Result<()> {
        LocalGroupWork(self.0).check()?;
        if !self.0.groups().accepts_writes() {
            return Err(CommandError::new(Code::NotWritablePrimary, "not primary"));
        }
        Ok(())
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.0.counters().keys_examined.fetch_add(keys, Ordering::Relaxed);
        self.0.counters().docs_examined.fetch_add(docs, Ordering::Relaxed);
    }
}

/// The Raft groups that this member can write to, each with a check that interrupts its
/// maintenance.
type MaintainedGroups<'a> = Vec<(&'a RaftGroup, Box<dyn Watch + 'a>)>;

/// Returns the error of `outcome`, unless a step-down or a shutdown has interrupted the work. That is
/// not a failure, because the next primary continues it.
fn unless_interrupted<T>(outcome: Result<T>, watch: &dyn Watch) -> Result<()> {
    match outcome {
        Err(error) if watch.check().is_ok() => Err(error),
        _ => Ok(()),
    }
}

impl Server {
    /// Returns the background job that persists and expires logical sessions.
    pub fn session_upkeep(&self) -> SessionUpkeep<'_> {
        SessionUpkeep {
            sessions: self.sessions(),
            cursors: self.cursors(),
            operations: self.operations(),
            groups: self.groups(),
            parameters: self.parameters(),
            host: self.host().as_ref(),
            identities: self,
            index_builds: self.index_builds(),
            watch: Box::new(BackgroundWork(self)),
        }
    }

    /// Returns the Raft groups that this member can currently write to, and must therefore
    /// maintain.
    fn maintained_groups(&self) -> MaintainedGroups<'_> {
        let watch = |needs_primary| -> Box<dyn Watch + '_> {
            match needs_primary {
                true => Box::new(BackgroundWork(self)),
                false => Box::new(LocalGroupWork(self)),
            }
        };
        self.groups()
            .writable()
            .map(|(group, needs_primary)| (group, watch(needs_primary)))
            .collect()
    }

    /// Returns the Raft groups in which this member deletes expired and surplus documents. During a
    /// migration, those deletes come from the source.
    fn expiring_groups(&self) -> MaintainedGroups<'_> {
        let mut groups = self.maintained_groups();
        if write_block::check_migration(self.groups()).is_err() {
            groups.retain(|(group, _)| !std::ptr::eq(*group, self.groups().replicated()));
        }
        groups
    }

    /// Returns the databases that have a collection to which `maintenance` applies.
    pub async fn databases_to_maintain(&self, maintenance: Maintenance) -> BTreeSet<String> {
        let mut databases = BTreeSet::new();
        for (group, _) in self.maintained_groups() {
            if matches!(maintenance, Maintenance::IndexBuilds) {
                // A build may have stopped before the log entry that creates its indexes was applied.
                group.sequencer.caught_up().await;
            }

            let catalog = group.documents.catalog();
            let applies = |database: &&str| {
                catalog
                    .collections_of(database)
                    .any(|collection| maintenance.applies_to(collection))
            };
            databases.extend(catalog.databases().filter(applies).map(str::to_owned));
        }
        databases
    }

    /// Runs one round of a database's background task.
    pub async fn maintain(&self, maintenance: Maintenance, database: &str) -> Result<()> {
        match maintenance {
            Maintenance::Expiry if !self.parameters().ttl_monitor_enabled() => Ok(()),
            Maintenance::Expiry => {
                let deleted = self.delete_expired_in(database).await;
                match database {
                    "local" => unless_interrupted(deleted, &LocalGroupWork(self)),
                    _ => unless_interrupted(deleted, &BackgroundWork(self)),
                }
            }
            Maintenance::CappedTrim => self.trim_capped(database).await,
            Maintenance::IndexBuilds => self.resume_index_builds(database).await,
        }
    }

    /// Counts the start of a TTL pass, unless this member has nothing to maintain.
    pub fn count_ttl_pass(&self) {
        let is_maintaining = !self.expiring_groups().is_empty();
        self.counters().ttl_passes.fetch_add(u64::from(is_maintaining), Ordering::Relaxed);
    }

    /// Runs a TTL pass over all databases at once, and returns how many documents it has deleted.
    pub async fn delete_expired(&self) -> Result<u64> {
        self.count_ttl_pass();

        let mut all = Ok(0_u64);
        for database in self.databases_to_maintain(Maintenance::Expiry).await {
            // A failure in one database does not stop the pass.
            let deleted = self.delete_expired_in(&database).await;
            all = all.and_then(|all| deleted.map(|deleted| all.saturating_add(deleted)));
        }
        all
    }

    async fn delete_expired_in(&self, database: &str) -> Result<u64> {
        let mut all = 0_u64;
        for (group, watch) in self.expiring_groups() {
            let deleted =
                ttl::delete_expired(&group.sequencer, database, self.now_millis(), watch.as_ref())
                    .await?;
            self.counters().ttl_deleted.fetch_add(deleted, Ordering::Relaxed);
            self.counters().docs_deleted.fetch_add(deleted, Ordering::Relaxed);
            all = all.saturating_add(deleted);
        }
        Ok(all)
    }

    /// Runs all expiry work after a test has advanced the clock.
    pub async fn on_clock_advanced(&self, time: Duration) {
        self.session_upkeep().keep_sessions_in_use(self.now_millis());
        self.cursors().age_by(time);
        self.transactions().expire_transactions();
        self.expire_idle();

        // If a pass fails, its background task repeats it and reports a lasting error.
        if self.parameters().ttl_monitor_enabled() {
            let _ = self.delete_expired().await;
        }
        let _ = self.expire_session_records().await;

        if self.groups().accepts_writes() {
            // Wait for pending writes, because a concurrent background expiry pass may still have
            // deletions in flight.
            self.groups().replicated().sequencer.caught_up().await;
        }
    }

    /// Trims a database's capped collections to their limits.
    pub async fn trim_capped(&self, database: &str) -> Result<()> {
        let mut outcome = Ok(());
        for (group, watch) in self.expiring_groups() {
            let trimmed = trim_capped(&group.sequencer, database, watch.as_ref()).await;
            outcome = outcome.and(unless_interrupted(trimmed, watch.as_ref()));
        }
        outcome
    }

    /// Deletes the records of expired sessions. Called every `logicalSessionRefreshMillis`.
    pub async fn expire_session_records(&self) -> Result<()> {
        if self.replica_set().is_none() || !self.groups().accepts_writes() {
            return Ok(());
        }
        let timeout = i64::try_from(self.parameters().session_timeout().as_millis());
        let before = self.now_millis().saturating_sub(timeout.unwrap_or(i64::MAX));
        let began = Instant::now();
        let reaped =
            expire_sessions(&self.groups().metadata().sequencer, before, &BackgroundWork(self))
                .await;
        let ended = reaped.as_ref().map_or(0, |n| usize::try_from(*n).unwrap_or(usize::MAX));
        let (took, at_millis) = (began.elapsed(), self.now_millis());
        self.sessions().stats.reaped(SessionJobStats {
            took,
            at_millis,
            ended,
            ..SessionJobStats::default()
        });
        unless_interrupted(reaped, &BackgroundWork(self))
    }

    /// Finishes or drops a database's abandoned index builds. Called at startup and whenever a build is
    /// abandoned or the role changes.
    pub async fn resume_index_builds(&self, database: &str) -> Result<()> {
        let mut outcome = Ok(());
        for (group, watch) in self.maintained_groups() {
            outcome =
                outcome.and(self.resume_index_builds_in(group, database, watch.as_ref()).await);
        }
        outcome
    }

    async fn resume_index_builds_in(
        &self,
        group: &RaftGroup,
        database: &str,
        watch: &dyn Watch,
    ) -> Result<()> {
        let failures =
            index_build::resume_builds(&group.sequencer, database, self.index_builds(), watch)
                .await;

        // A step-down is not a failure: the next primary continues the build.
        let mut outcome = Ok(());
        for (collection, error) in failures.into_iter().filter(|_| watch.check().is_ok()) {
            tracing::warn!(
                target: "INDEX",
                id = 7_100_020,
                namespace = %collection.namespace,
                error = %error,
                "Failed to resume an abandoned index build"
            );
            outcome = Err(error);
        }
        outcome
    }

    /// Drops orphaned temporary collections.
    pub async fn drop_orphans(&self) -> Result<()> {
        let mut outcome = Ok(());
        for (group, watch) in self.maintained_groups() {
            let dropped = drop_orphans(&group.sequencer, self.temporaries()).await;
            for namespace in dropped.iter().flatten() {
                tracing::info!(
                    target: "STORAGE",
                    id = 7_100_072,
                    namespace = %namespace,
                    "Dropped an orphaned temporary collection"
                );
            }
            outcome = outcome.and(unless_interrupted(dropped, watch.as_ref()));
        }
        outcome
    }

    /// Returns the change counters to pass to `wait_for_orphans`. Call before dropping orphaned
    /// temporary collections, so that no wake-up is missed.
    pub fn orphans_generation(&self) -> (u64, u64) {
        (self.temporaries().changed().generation(), self.topology().changed.generation())
    }

    /// Waits until a temporary collection is orphaned or this member's role changes.
    pub async fn wait_for_orphans(&self, (collections, role): (u64, u64)) {
        let left = self.temporaries().changed().changed_since(collections);
        race(left, self.topology().changed.changed_since(role)).await;
    }

    /// Returns the change counters that `wait_for_abandoned_builds` waits on. Read them before
    /// resuming index builds, so that no wake-up is missed.
    pub fn abandoned_builds_generation(&self) -> (u64, u64) {
        (self.index_builds().changed().generation(), self.topology().changed.generation())
    }

    /// Waits until an index build is abandoned or this member's role changes.
    pub async fn wait_for_abandoned_builds(&self, (builds, role): (u64, u64)) {
        let builds = self.index_builds().changed().changed_since(builds);
        race(builds, self.topology().changed.changed_since(role)).await;
    }
}
