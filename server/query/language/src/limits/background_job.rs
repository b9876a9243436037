//! Contains the work that a background task does for one collection.
//!
//! Such work evaluates definitions and documents that clients have stored, so it needs the limits of a
//! request. A job is cancelled like an operation if it uses too much memory. That, an abort or a panic
//! fails only the job, and the task continues with the next collection.

use super::abort::catch_abort;
use super::interruption::{Supervisor, checkpoint, current_supervisor, supervised};
use quire_allocator::{MemoryAccount, unattributed};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{MemoryBudget, MemoryConsumer, Tenant};
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Runs `work` as a job. The task's [`Supervisor`] schedules it, and provides the memory budget. A cancelled job
/// fails with [`Code::TemporarilyUnavailable`], and should be retried: other operations may have caused the shortage.
pub async fn run_job<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let job = current_supervisor().map(Job::register);
    let mut supervisor = job.clone().map(|job| job as Arc<dyn Supervisor>);
    let mut work = pin!(work);

    poll_fn(|context| {
        // The job's steps belong to the task's computation, which this starts.
        checkpoint()?;
        job.as_deref().map_or(Ok(()), Job::check)?;

        let step = || supervised(&mut supervisor, || catch_abort(|| work.as_mut().poll(context)));
        catch_unwind(AssertUnwindSafe(step))
            .map_err(|_| CommandError::internal("a background job panicked; see the log"))??
    })
    .await
}

struct Job {
    task: Arc<dyn Supervisor>,
    /// The task's account, and its memory before the job.
    account: MemoryAccount,
    bytes_before: usize,
    is_cancelled: AtomicBool,
}

impl Job {
    /// Returns a job that is a candidate for cancellation until it is dropped.
    fn register(task: Arc<dyn Supervisor>) -> Arc<Job> {
        let account = MemoryAccount::current().unwrap_or_default();
        let bytes_before = account.bytes();
        let job = Arc::new(Job { task, account, bytes_before, is_cancelled: false.into() });

        if let Some(budget) = job.task.memory() {
            unattributed(|| budget.consumers.register(Arc::<Job>::downgrade(&job)));
        }
        job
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
        Some(self.account.bytes().saturating_sub(self.bytes_before))
    }

    fn is_ending(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}
