//! Applies an operation's limits to the work that reports it, such as the profiler's filter.

use super::Operation;
use crate::compute_pool::ComputeFuture;
use quire_errors::{CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_memory::{MemoryBudget, Tenant};
use quire_query::abort::catch_abort;
use quire_query::interruption::Supervisor;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How long a report ignores interruptions, so that operations that timed out are reported too.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// How much memory a report may use before it consults the limit, which also ends an interrupted operation.
const GRACE_BYTES: usize = 2 << 20;

impl Operation {
    /// Runs `report` after the command's handler. Fails if the memory limit aborts it.
    pub async fn supervise_report(self: &Arc<Self>, report: BoxedFuture<'_, ()>) -> Result<()> {
        self.is_reporting.store(true, Ordering::Relaxed);
        let supervisor = ReportSupervisor {
            operation: self.clone(),
            started: Instant::now(),
            initial_bytes: self.account.bytes(),
        };
        let mut report = pin!(ComputeFuture::new(report, Arc::new(supervisor), self.pool.as_ref()));
        poll_fn(|cx| self.enter(|| catch_abort(|| report.as_mut().poll(cx)))?.map(Ok)).await
    }
}

struct ReportSupervisor {
    operation: Arc<Operation>,
    started: Instant,
    initial_bytes: usize,
}

impl Supervisor for ReportSupervisor {
    fn on_start(&self) -> Result<()> {
        self.operation.pool.on_start();
        Ok(())
    }

    fn on_tick(&self) -> Result<()> {
        if self.started.elapsed() < GRACE_PERIOD && self.operation.pool.on_tick(&|| Ok(()))? {
            return Ok(());
        }
        self.operation.on_tick()
    }

    fn on_end(&self) {
        self.operation.on_end();
    }

    fn on_growth(&self) -> Result<()> {
        if self.operation.account.bytes() <= self.initial_bytes + GRACE_BYTES {
            return Ok(());
        }
        self.operation.on_growth()
    }

    fn may_allocate(&self, bytes: usize) -> bool {
        self.operation.may_allocate(bytes)
    }

    fn on_refused_allocation(&self) -> CommandError {
        self.operation.on_refused_allocation()
    }

    fn tenant(&self) -> Tenant {
        self.operation.tenant
    }

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        self.operation.memory.as_ref()
    }

    fn blocked(&self) {
        self.operation.blocked();
    }
}
