//! The background jobs of search: indexing steps and merges.
//!
//! A job runs under a memory grant, and stops at its next checkpoint when that is revoked. A database
//! occupies at most one worker of each lane.

use super::SearchService;
use crate::fair_queue::FairQueue;
use crate::index::LocalIndex;
use crate::memory::MemoryGrant;
use quire_allocator::unattributed;
use quire_errors::{CommandError, Result};
use quire_memory::Tenant;
use quire_query::interruption::{Supervisor, supervised};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const OVERDRAFT_POLL_EVERY: Duration = Duration::from_millis(2);

/// Jobs of different lengths have separate queues, so that a short one never waits for a long one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SearchLane {
    /// The first step after writes to a built index, which is usually also the last.
    Update,
    /// The steps of a build, or of an update that did not fit into one step.
    Build,
    Merge,
}

impl SearchLane {
    pub const ALL: [SearchLane; 3] = [SearchLane::Update, SearchLane::Build, SearchLane::Merge];

    fn job_flag(self, index: &LocalIndex) -> &AtomicBool {
        if self == SearchLane::Merge { &index.has_merge_job } else { &index.has_step_job }
    }
}

impl SearchService {
    /// Waits until the lane may have a job.
    pub async fn job_available(&self, lane: SearchLane) {
        self.queue(lane).ready().await;
    }

    pub fn take_job(self: &Arc<Self>, lane: SearchLane) -> Option<SearchJob> {
        let index = self.queue(lane).start()?;
        Some(SearchJob { service: self.clone(), lane, index })
    }

    pub(super) fn schedule_step(&self, index: &Arc<LocalIndex>) {
        if index.needs_step() {
            let is_update = index.is_built() && !is_in_pass(index);
            self.enqueue(if is_update { SearchLane::Update } else { SearchLane::Build }, index);
        }
    }

    pub(super) fn schedule_merge(&self, index: &Arc<LocalIndex>) {
        if index.opened().is_some_and(|open| open.next_merge().is_some()) {
            self.enqueue(SearchLane::Merge, index);
        }
    }

    fn enqueue(&self, lane: SearchLane, index: &Arc<LocalIndex>) {
        let had_job = lane.job_flag(index).swap(true, Ordering::SeqCst);
        if !had_job {
            self.queue(lane).push(&index.database, index.clone());
        }
    }

    fn queue(&self, lane: SearchLane) -> &FairQueue<Arc<LocalIndex>> {
        &self.queues[lane as usize]
    }
}

fn is_in_pass(index: &LocalIndex) -> bool {
    index.opened().is_some_and(|open| open.is_in_pass())
}

/// One indexing step or merge. Dropping it ends its database's turn.
pub struct SearchJob {
    service: Arc<SearchService>,
    lane: SearchLane,
    index: Arc<LocalIndex>,
}

impl SearchJob {
    pub fn database(&self) -> &str {
        &self.index.database
    }

    /// Runs the job on a thread that may block. `scheduler` shares the CPU at each checkpoint. An
    /// error belongs to the index, and is reported in its status.
    pub fn run(&self, scheduler: Arc<dyn Supervisor>) {
        match self.lane {
            SearchLane::Update | SearchLane::Build => self.step(scheduler),
            SearchLane::Merge => self.merge(scheduler),
        }
        self.index.fail_if_revoked();

        // A new index may be too small to have reached a check of the limits.
        if self.lane == SearchLane::Build {
            self.service.enforce_limits();
        }
    }

    fn step(&self, scheduler: Arc<dyn Supervisor>) {
        let SearchService { documents, directory, ledger, .. } = &*self.service;
        let Some(grant) = self.index.attempt(ledger) else { return };

        let step = || self.index.step(&grant, documents, directory.as_ref(), ledger.limits);
        if let Err(error) = self.supervise(scheduler, &grant, &grant, step) {
            grant.revoke(error);
        }
    }

    /// A merge has its own grant, so that a lack of memory postpones it and does not fail the index.
    fn merge(&self, scheduler: Arc<dyn Supervisor>) {
        let Some(open) = self.index.opened() else { return };
        let grant = self.service.ledger.grant(&self.index.database);
        grant.set_expendable(true);

        if let Err(error) = self.supervise(scheduler, &open.grant, &grant, || open.merge())
            && open.grant.check().is_ok()
        {
            tracing::warn!(
                target: "INDEX",
                id = 7_500_003,
                index = self.index.label,
                error = %error,
                "Failed to merge search index segments; will retry"
            );
            open.note_failed_merge(&error);
        }
    }

    /// Runs `work` under the account of `job_grant`, until either grant is revoked.
    fn supervise(
        &self,
        scheduler: Arc<dyn Supervisor>,
        index_grant: &Arc<MemoryGrant>,
        job_grant: &Arc<MemoryGrant>,
        work: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let supervisor = Arc::new(JobSupervisor {
            scheduler,
            service: self.service.clone(),
            grants: [index_grant.clone(), job_grant.clone()],
        });
        supervisor.check()?;

        // tantivy can panic on a file that is damaged after it was verified.
        let measured = || job_grant.account.enter(|| supervised(&mut Some(supervisor), work));
        catch_unwind(AssertUnwindSafe(measured))
            .unwrap_or_else(|_| Err(CommandError::internal("indexing panicked")))
    }
}

impl Drop for SearchJob {
    fn drop(&mut self) {
        let SearchJob { service, lane, index } = self;
        lane.job_flag(index).store(false, Ordering::SeqCst);

        // Further writes are indexed in batches, unless a query requests them.
        if *lane == SearchLane::Merge || is_in_pass(index) {
            service.schedule_step(index);
        }
        service.schedule_merge(index);
        service.queue(*lane).finish(&index.database);

        // This follows the reset of the flag, so that a woken query can request the next step.
        index.changed.notify();
    }
}

/// Adds the memory limits and cancellation to the scheduling of a job.
struct JobSupervisor {
    scheduler: Arc<dyn Supervisor>,
    service: Arc<SearchService>,
    grants: [Arc<MemoryGrant>; 2],
}

impl JobSupervisor {
    fn check(&self) -> Result<()> {
        self.grants.iter().try_for_each(|grant| grant.check())
    }
}

impl Supervisor for JobSupervisor {
    fn on_start(&self) -> Result<()> {
        self.scheduler.on_start()?;
        self.check()
    }

    fn on_tick(&self) -> Result<()> {
        self.check()?;

        // Release the CPU, which a cancelled job may need in order to free its memory.
        while self.service.ledger.is_overdrawn() {
            self.scheduler.blocked();
            std::thread::sleep(OVERDRAFT_POLL_EVERY);
            self.on_growth()?;
        }

        self.scheduler.on_tick()?;
        self.check()
    }

    fn on_growth(&self) -> Result<()> {
        unattributed(|| self.service.enforce_limits());
        self.check()
    }

    fn on_end(&self) {
        self.scheduler.on_end();
    }

    fn tenant(&self) -> Tenant {
        self.scheduler.tenant()
    }
}
