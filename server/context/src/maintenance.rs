//! What collections need that no client asked for.
//!
//! Owns the passes a process runs again and again: expired documents go and what is too much in capped
//! collections, records of sessions that
//! nobody uses any more go, collections that were left half filled go, and index builds that lost
//! their builder are finished or dropped. What a restart or a step-down interrupted is among those.
//! On a set all that is the primary's business; the others follow its log. What a member has for itself it looks after
//! in every state.

use crate::Server;
use quire_errors::{Code, CommandError, Result};
use quire_execution::trimming::trim_capped;
use quire_execution::wait::race;
use quire_execution::{Watch, drop_orphans, forget_sessions, index_build, settle_arrivals, ttl};
use quire_groups::RaftGroup;
use quire_request::computing::{Computing, Unattended};
use quire_transactions::sessions::{Job, SessionUpkeep};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// Work of the server itself, which goes on as long as it may write.
pub struct BackgroundWork<'a>(pub &'a Server);

/// The same on what a member has for itself, which goes on in every state.
struct OwnWork<'a>(&'a Server);

impl Watch for OwnWork<'_> {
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
        OwnWork(self.0).check()?;
        if !self.0.groups().takes_writes() {
            return Err(CommandError::new(Code::NotWritablePrimary, "not primary"));
        }
        Ok(())
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.0.counters().keys_examined.fetch_add(keys, Ordering::Relaxed);
        self.0.counters().docs_examined.fetch_add(docs, Ordering::Relaxed);
    }
}

/// Logs that this member writes to, and what work on each heeds.
type TendedGroups<'a> = Vec<(&'a RaftGroup, Box<dyn Watch + 'a>)>;

impl Server {
    /// Returns the job that stores and expires sessions.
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

    /// What this member looks after as things are.
    fn tended(&self) -> TendedGroups<'_> {
        let watch = |needs_primary| -> Box<dyn Watch + '_> {
            match needs_primary {
                true => Box::new(BackgroundWork(self)),
                false => Box::new(OwnWork(self)),
            }
        };
        self.groups()
            .writable()
            .map(|(group, needs_primary)| (group, watch(needs_primary)))
            .collect()
    }

    /// Deletes what has expired. To be called every `ttlMonitorSleepSecs`.
    pub async fn ttl_pass(&self) {
        if let Err(error) = self.delete_expired().await {
            tracing::warn!(
                target: "INDEX",
                id = 22537,
                error = %error,
                "Expired documents could not be deleted; the next pass tries again"
            );
        }
    }

    /// Deletes what has expired by now, and tells how many documents that were.
    pub async fn delete_expired(&self) -> Result<u64> {
        let (now, tended) = (self.now_millis(), self.tended());
        self.counters().ttl_passes.fetch_add(u64::from(!tended.is_empty()), Ordering::Relaxed);
        let mut all = Ok(0_u64);
        for (group, watch) in tended {
            let deleted = ttl::delete_expired(&group.sequencer, now, watch.as_ref()).await;
            let counted = *deleted.as_ref().unwrap_or(&0);
            self.counters().ttl_deleted.fetch_add(counted, Ordering::Relaxed);
            self.counters().docs_deleted.fetch_add(counted, Ordering::Relaxed);
            // Where one log takes nothing, another one may.
            all = all.and_then(|all| deleted.map(|deleted| all.saturating_add(deleted)));
        }
        all
    }

    /// Does what the time brings by which a test has set the clock forward: whatever is over by then is gone when
    /// this ends, and nobody has to wait until the next pass.
    pub async fn time_has_passed(&self, time: Duration) {
        self.session_upkeep().keep_sessions_in_use(self.now_millis());
        self.cursors().grow_older(time);
        self.transactions().expire_transactions();
        self.expire_idle();
        if self.parameters().ttl_monitor_enabled() {
            self.ttl_pass().await;
        }
        self.forget_sessions().await;
        if self.groups().takes_writes() {
            // A pass of the server itself may be on its way with some of them.
            self.groups().replicated().sequencer.caught_up().await;
        }
    }

    /// Deletes what is too much in capped collections. False when it has to be tried again.
    pub async fn trim_capped(&self) -> bool {
        let mut is_done = true;
        for (group, watch) in self.tended() {
            let trimmed = trim_capped(&group.sequencer, watch.as_ref()).await;
            // Who is no longer primary leaves it to its successor.
            if let Err(error) = trimmed
                && watch.check().is_ok()
            {
                tracing::warn!(
                    target: "STORAGE",
                    id = 7_100_092,
                    error = %error,
                    "Capped collections could not be brought within their bounds; it is tried again"
                );
                is_done = false;
            }
        }
        is_done
    }

    /// Forgets what sessions have written that nobody uses any more. To be called every
    /// `logicalSessionRefreshMillis`.
    pub async fn forget_sessions(&self) {
        if self.replica_set().is_none() || !self.groups().takes_writes() {
            return;
        }
        let timeout = i64::try_from(self.parameters().session_timeout().as_millis());
        let before = self.now_millis().saturating_sub(timeout.unwrap_or(i64::MAX));
        let began = Instant::now();
        let forgotten =
            forget_sessions(&self.groups().metadata().sequencer, before, &BackgroundWork(self))
                .await;
        let ended = forgotten.as_ref().map_or(0, |n| usize::try_from(*n).unwrap_or(usize::MAX));
        let (took, at_millis) = (began.elapsed(), self.now_millis());
        self.sessions().figures.reaped(Job { took, at_millis, ended, ..Job::default() });
        // Who is no longer primary leaves the rest to its successor.
        if let Err(error) = forgotten
            && self.groups().takes_writes()
        {
            tracing::warn!(
                target: "CONTROL",
                id = 7_100_030,
                error = %error,
                "Records of sessions could not be forgotten; the next pass tries again"
            );
        }
    }

    /// Finishes or drops index builds without a builder. To be called when the process starts and
    /// whenever [`Server::builder_wanted`] says so.
    pub async fn tend_index_builds(&self) {
        for (group, watch) in self.tended() {
            self.tend_index_builds_of(group, watch.as_ref()).await;
        }
    }

    async fn tend_index_builds_of(&self, group: &RaftGroup, watch: &dyn Watch) {
        let tending = index_build::tend(&group.sequencer, self.index_builds(), watch);
        let (pool, supervisor) = (self.compute_pool(), Unattended(self.compute_pool().clone()));
        let tending = Computing::new(Box::pin(tending), Arc::new(supervisor), pool.as_ref());
        let failures = tending.await;
        // Who is no longer primary has not failed: its successor goes on.
        for (collection, error) in failures.into_iter().filter(|_| watch.check().is_ok()) {
            tracing::warn!(
                target: "INDEX",
                id = 7_100_020,
                namespace = %collection.namespace,
                error = %error,
                "An index build that had lost its builder failed"
            );
        }
    }

    /// Drops the collections that were left half filled. To be called when the process starts and
    /// whenever [`Server::orphans_left`] says so. False when it failed and should be tried again.
    pub async fn drop_orphans(&self) -> bool {
        let mut is_done = true;
        for (group, watch) in self.tended() {
            match drop_orphans(&group.sequencer, self.temporaries()).await {
                Ok(dropped) => {
                    for namespace in dropped {
                        tracing::info!(
                            target: "STORAGE",
                            id = 7_100_072,
                            namespace = %namespace,
                            "A temporary collection that nobody fills any more was dropped"
                        );
                    }
                }
                // Who is no longer primary leaves them to its successor.
                Err(error) if watch.check().is_ok() => {
                    tracing::warn!(
                        target: "STORAGE",
                        id = 7_100_073,
                        error = %error,
                        "Temporary collections could not be dropped; it is tried again"
                    );
                    is_done = false;
                }
                Err(_) => {}
            }
        }
        is_done
    }

    /// Notes when rows arrived that came before that was noted, where most of a collection is. To be
    /// called now and then.
    pub async fn settle_arrivals(&self) {
        for (group, watch) in self.tended() {
            let settled = settle_arrivals(&group.sequencer, watch.as_ref()).await;
            if let Err(error) = settled
                && watch.check().is_ok()
            {
                tracing::warn!(
                    target: "STORAGE",
                    id = 7_100_074,
                    error = %error,
                    "The order of older documents could not be noted; the next pass tries again"
                );
            }
        }
    }

    /// How often collections were left or this member's role changed; to be read before orphans are
    /// dropped.
    pub fn orphans_left_seen(&self) -> (u64, u64) {
        (self.temporaries().changed().generation(), self.topology().changed.generation())
    }

    /// Waits until a collection was left or this member's role has changed since.
    pub async fn orphans_left(&self, (collections, role): (u64, u64)) {
        let left = self.temporaries().changed().changed_since(collections);
        race(left, self.topology().changed.changed_since(role)).await;
    }

    /// How often builds were left or this member's role changed; to be read before builds are tended.
    pub fn builder_wanted_seen(&self) -> (u64, u64) {
        (self.index_builds().changed().generation(), self.topology().changed.generation())
    }

    /// Waits until a build was left or this member's role has changed since.
    pub async fn builder_wanted(&self, (builds, role): (u64, u64)) {
        let builds = self.index_builds().changed().changed_since(builds);
        race(builds, self.topology().changed.changed_since(role)).await;
    }
}
