//! Contains the work that a background task does for one collection.
//!
//! Such work evaluates definitions and documents that clients have stored, so it needs the limits of a
//! request. A job is cancelled like an operation if it uses too much memory. That, an abort or a panic
//! fails only the job, and the task continues with the next collection.
//!
//! A job reads the catalog again between its steps. One step can take any time, so a long one is cancelled if the
//! job's definitions are outdated.

use super::abort::catch_abort;
use super::interruption::{Supervisor, checkpoint, current_supervisor, supervised};
use quire_allocator::{MemoryAccount, unattributed};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{MemoryBudget, MemoryConsumer, Tenant};
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// A step that has computed for this many timer ticks, about two seconds, is long.
const LONG_STEP_TICKS: u32 = 1000;

/// Runs `work` as a job. The task's [`Supervisor`] schedules it, and provides the memory budget. A cancelled job
/// fails with [`Code::TemporarilyUnavailable`], and should be retried: other operations may have caused the shortage.
pub async fn run_job<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    run_job_until_outdated(|| false, work).await
}

/// Like [`run_job`], but calls `is_outdated` regularly during a long step, and cancels the job once it returns true.
/// It must then remain true.
pub async fn run_job_until_outdated<T>(
    is_outdated: impl Fn() -> bool + Send + Sync + 'static,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    // Other jobs of the same task can run at the same time.
    let account = MemoryAccount::current().unwrap_or_default().child();
    let job = current_supervisor()
        .map(|task| Job::register(task, account.clone(), Box::new(is_outdated)));
    let mut supervisor = job.clone().map(|job| job as Arc<dyn Supervisor>);
    let mut work = pin!(work);

    poll_fn(|context| {
        // The job's steps belong to the task's computation, which this starts.
        checkpoint()?;
        job.as_deref().map_or(Ok(()), Job::begin_step)?;

        let step = || supervised(&mut supervisor, || catch_abort(|| work.as_mut().poll(context)));
        catch_unwind(AssertUnwindSafe(|| account.enter(step)))
            .map_err(|_| CommandError::internal("a background job panicked; see the log"))??
    })
    .await
}

type OutdatedCheck = Box<dyn Fn() -> bool + Send + Sync>;

struct Job {
    task: Arc<dyn Supervisor>,
    account: MemoryAccount,
    is_cancelled: AtomicBool,
    is_outdated: OutdatedCheck,
    ticks_in_step: AtomicU32,
}

impl Job {
    /// Returns a job that is a candidate for cancellation until it is dropped.
    fn register(
        task: Arc<dyn Supervisor>,
        account: MemoryAccount,
        is_outdated: OutdatedCheck,
    ) -> Arc<Job> {
        let job = Arc::new(Job {
            task,
            account,
            is_cancelled: false.into(),
            is_outdated,
            ticks_in_step: 0.into(),
        });

        if let Some(budget) = job.task.memory() {
            unattributed(|| budget.consumers.register(Arc::<Job>::downgrade(&job)));
        }
        job
    }

    fn begin_step(&self) -> Result<()> {
        self.ticks_in_step.store(0, Ordering::Relaxed);
        self.check()
    }

    fn check(&self) -> Result<()> {
        if self.is_ending() {
            return Err(out_of_memory_error());
        }
        Ok(())
    }
}

fn out_of_memory_error() -> CommandError {
    CommandError::new(
        Code::TemporarilyUnavailable,
        "background work was cancelled to stay within the server's memory limit; raise \
         memory.limitGB and memory.requestsGB",
    )
}

impl Supervisor for Job {
    fn on_start(&self) -> Result<()> {
        self.check()
    }

    fn on_tick(&self) -> Result<()> {
        self.check()?;

        let ticks = self.ticks_in_step.fetch_add(1, Ordering::Relaxed);
        if ticks >= LONG_STEP_TICKS && (self.is_outdated)() {
            return Err(CommandError::new(
                Code::TemporarilyUnavailable,
                "background work was cancelled, because the catalog changed during a long computation",
            ));
        }
        self.task.on_tick()
    }

    fn on_end(&self) {}

    fn on_growth(&self) -> Result<()> {
        if let Some(budget) = self.task.memory() {
            // The allocator must not make this thread wait while it holds the budget's lock.
            unattributed(|| budget.enforce(Some(self)));
        }
        self.check()
    }

    fn may_allocate(&self, bytes: usize) -> bool {
        self.task.memory().is_none_or(|budget| budget.has_room(self, bytes))
    }

    fn on_refused_allocation(&self) -> CommandError {
        if let Some(budget) = self.task.memory() {
            budget.consumers.cancel(self);
        }
        out_of_memory_error()
    }

    fn tenant(&self) -> Tenant {
        self.task.tenant()
    }

    fn blocked(&self) {
        self.task.blocked();
    }

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        self.task.memory()
    }
}

impl MemoryConsumer for Job {
    fn tenant(&self) -> Tenant {
        self.task.tenant()
    }

    fn memory_bytes(&self) -> Option<usize> {
        Some(self.account.bytes())
    }

    fn is_ending(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}
