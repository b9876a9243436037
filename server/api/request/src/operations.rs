//! The registry of running operations, used by `currentOp` and `killOp`.
//!
//! Through its [`Operation`], a command detects interruption: a timeout, a kill, a client
//! disconnect, a step-down, a shutdown or a shortage of memory.

mod deferral;
mod memory;
mod reporting;
mod retained_memory;
mod suspension;

pub use deferral::Deferral;
pub use retained_memory::RetainedMemory;
pub use suspension::{Suspensions, TenantSet};

use crate::client::Client;
use crate::command::{Admission, CommandProperties};
use crate::compute_pool::ComputePool;
use crate::query_settings::QuerySettings;
use crate::redaction;
use crate::transaction_info::TransactionInfo;
use parking_lot::Mutex;
use quire_bson::{DocBuf, RawDoc};
use quire_documents::{Catalog, Index, ReadView};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{MemoryAccount, MemoryBudget, Tenant};
use quire_privileges::{AccessRights, RequiredPrivileges};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{
    AtomicBool, AtomicI32, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering,
};
use std::sync::{Arc, Once, OnceLock, Weak};
use std::time::{Duration, Instant};

use quire_execution::Watch;
use quire_execution::wait::Signal;
use quire_query::interruption::{CpuLease, Supervisor};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Stop {
    Killed = 1,
    ClientGone = 2,
    ShuttingDown = 3,
    CursorKilled = 4,
    /// This member is no longer the primary.
    SteppedDown = 5,
    OutOfMemory = 6,
    /// The operation's tenant has stalled too many threads.
    TenantStalled = 7,
}

#[derive(Debug)]
pub struct Operation {
    pub id: i32,
    pub client: Arc<Client>,
    pub command: &'static CommandProperties,
    pub is_write: bool,
    /// Whether the operation continues after its client has disconnected.
    pub survives_disconnect: bool,
    pub namespace: String,
    /// The command, redacted and possibly truncated.
    pub body: DocBuf,
    pub lsid: Option<DocBuf>,
    /// The privileges that the operation was authorised with. Unset without access control, and for
    /// commands that need no authentication.
    pub rights: OnceLock<Arc<AccessRights>>,
    /// The privileges that the operation has used so far.
    pub used_privileges: Mutex<RequiredPrivileges>,
    /// Whether the operation has started to write to a user database.
    pub writes_user_data: AtomicBool,
    /// The query settings that apply to the query being run or explained.
    pub query_settings: OnceLock<Arc<QuerySettings>>,
    pub started: Instant,
    pub started_millis: i64,
    deadline: OnceLock<Instant>,
    stopped: AtomicU8,
    stop_signal: Signal,
    hangs_up: AtomicBool,
    wrote: AtomicBool,
    /// Set for writes that a step-down does not interrupt: those forwarded to the primary, and
    /// those to the unreplicated `local` database.
    survives_step_down: AtomicBool,
    /// Set once local execution has finished; the operation may still wait for replication.
    is_executed: AtomicBool,
    /// Set when the command has ended, and the operation only reports it.
    is_reporting: AtomicBool,
    /// See [`Operation::give_up_priority`].
    has_given_up_priority: AtomicBool,
    /// Set when the operation leaves the registry.
    is_finished: AtomicBool,
    /// How many more of the allocator's checks succeed. Only a fail point limits them.
    allocation_checks_left: AtomicU64,
    /// Set when the pool has no thread for the current computation, until that computation ends.
    is_refused_thread: AtomicBool,
    pub deferral: Deferral,
    pool: Arc<dyn ComputePool>,
    pub tenant: Tenant,
    /// The memory that the operation has allocated.
    pub account: MemoryAccount,
    /// The budget that limits `account`.
    pub memory: Option<Arc<MemoryBudget>>,
    /// Completed once `this` is registered with the budget.
    registration: Once,
    this: Weak<Operation>,
    /// Statistics for the profiler, the slow query log and `currentOp`.
    pub stats: OperationStats,
}

#[derive(Debug, Default)]
pub struct OperationStats {
    catalog: Mutex<Weak<Catalog>>,
    pub keys_examined: AtomicU64,
    pub docs_examined: AtomicU64,
    pub returned: AtomicU64,
    pub matched: AtomicU64,
    pub modified: AtomicU64,
    pub upserted: AtomicU64,
    pub inserted: AtomicU64,
    pub deleted: AtomicU64,
    pub cursor: AtomicI64,
    pub used_disk: AtomicBool,
    /// Whether the operation performs a blocking (in-memory) sort.
    pub sorts: AtomicBool,
    pub plan: Mutex<Option<Cow<'static, str>>>,
    /// For `getMore`, the command that opened the cursor.
    pub originating: OnceLock<Arc<DocBuf>>,
    pub transaction: OnceLock<Arc<TransactionInfo>>,
    /// Time spent waiting at the client's request, as with `awaitData`. Excluded from the
    /// operation's duration.
    waited_micros: AtomicU64,
}

impl Operation {
    pub fn new(
        pool: Arc<dyn ComputePool>,
        client: Arc<Client>,
        command: &'static CommandProperties,
        body: DocBuf,
    ) -> Operation {
        Operation {
            id: 0,
            client,
            command,
            is_write: false,
            survives_disconnect: false,
            namespace: String::new(),
            body,
            lsid: None,
            rights: OnceLock::new(),
            used_privileges: Mutex::default(),
            writes_user_data: AtomicBool::new(false),
            query_settings: OnceLock::new(),
            started: Instant::now(),
            started_millis: 0,
            deadline: OnceLock::new(),
            stopped: AtomicU8::new(0),
            stop_signal: Signal::default(),
            hangs_up: AtomicBool::new(false),
            wrote: AtomicBool::new(false),
            survives_step_down: AtomicBool::new(false),
            is_executed: AtomicBool::new(false),
            is_reporting: AtomicBool::new(false),
            has_given_up_priority: AtomicBool::new(false),
            is_finished: AtomicBool::new(false),
            allocation_checks_left: AtomicU64::new(u64::MAX),
            is_refused_thread: AtomicBool::new(false),
            deferral: Deferral::default(),
            pool,
            tenant: Tenant::ANONYMOUS,
            account: MemoryAccount::default(),
            memory: None,
            registration: Once::new(),
            this: Weak::new(),
            stats: OperationStats::default(),
        }
    }

    /// Fails if the operation was interrupted or has timed out. Cheap enough to call every few
    /// documents.
    pub fn check(&self) -> Result<()> {
        if let Some(error) = self.stop_error() {
            return Err(error);
        }
        match self.deadline.get() {
            Some(deadline) if Instant::now() >= *deadline => {
                Err(CommandError::new(Code::MaxTimeMSExpired, "operation exceeded time limit"))
            }
            _ => Ok(()),
        }
    }

    fn stop_error(&self) -> Option<CommandError> {
        let (code, message) = match self.stopped.load(Ordering::Relaxed) {
            0 => return None,
            x if x == Stop::OutOfMemory as u8 => return Some(self.out_of_memory_error()),
            x if x == Stop::TenantStalled as u8 => return Some(suspension::stalled_error()),
            x if x == Stop::ClientGone as u8 => {
                (Code::ClientDisconnect, "operation was interrupted because a client disconnected")
            }
            x if x == Stop::ShuttingDown as u8 => {
                (Code::InterruptedAtShutdown, "interrupted at shutdown")
            }
            x if x == Stop::SteppedDown as u8 => {
                (Code::InterruptedDueToReplStateChange, "operation was interrupted")
            }
            x if x == Stop::CursorKilled as u8 => (Code::CursorKilled, "cursor killed"),
            _ => (Code::Interrupted, "operation was interrupted"),
        };
        Some(CommandError::new(code, message))
    }

    /// Interrupts the operation, even while it waits. The first reason is kept.
    pub fn stop(&self, reason: Stop) {
        self.stop_between_steps(reason);
        self.stop_signal.notify();
    }

    /// Interrupts the operation, unless it is a commit or abort: other operations may be waiting
    /// for the transaction's locks.
    fn on_disconnect(&self) {
        if self.command.admission != Admission::Ahead {
            self.stop(Stop::ClientGone);
        }
    }

    /// Makes the operation fail at its next interrupt check. Does not wake it from a wait in
    /// progress, such as for a commit.
    fn stop_between_steps(&self, reason: Stop) {
        let _ =
            self.stopped.compare_exchange(0, reason as u8, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed) != 0
    }

    /// Returns the elapsed time, excluding waits that the client requested.
    pub fn duration(&self) -> Duration {
        let waited = Duration::from_micros(self.stats.waited_micros.load(Ordering::Relaxed));
        self.started.elapsed().saturating_sub(waited)
    }

    /// Completes when the operation is interrupted.
    pub async fn stopped(&self) {
        self.stop_signal.changed_since(0).await;
    }

    /// Requests that the connection be closed instead of sending a reply.
    pub fn hang_up(&self) {
        self.hangs_up.store(true, Ordering::Relaxed);
    }

    pub fn hangs_up(&self) -> bool {
        self.hangs_up.load(Ordering::Relaxed)
    }

    /// Returns whether the operation has proposed any write.
    pub fn wrote(&self) -> bool {
        self.wrote.load(Ordering::Relaxed)
    }

    /// Exempts the operation from interruption on step-down, because it is forwarded to the primary
    /// or writes only to the unreplicated `local` database.
    pub fn survive_step_down(&self) {
        self.survives_step_down.store(true, Ordering::Relaxed);
    }

    /// Returns whether the operation is a write that requires this member to be primary.
    fn needs_primary(&self) -> bool {
        self.is_write && !self.survives_step_down.load(Ordering::Relaxed)
    }

    /// Returns whether the operation may have changed data or advanced a cursor. A cancelled catalog
    /// change can still commit, and the primary does not report how far a forwarded write got.
    pub fn may_have_had_effect(&self) -> bool {
        let has_used_cursor =
            self.command.name == "getMore" && self.stats.originating.get().is_some();
        let is_uncertain = self.is_stopped() || self.survives_step_down.load(Ordering::Relaxed);
        self.wrote() || has_used_cursor || (self.is_write && is_uncertain)
    }

    pub fn time_left(&self) -> Option<Duration> {
        self.deadline.get().map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Sets the deadline to `limit` from now, unless one is already set.
    pub fn limit_to(&self, limit: Duration) {
        if let Some(deadline) = Instant::now().checked_add(limit) {
            let _ = self.deadline.set(deadline);
        }
    }
}

impl OperationStats {
    pub fn note_plan(&self, summary: impl Into<Cow<'static, str>>) {
        *self.plan.lock() = Some(summary.into());
    }

    pub fn belongs_to(&self, transaction: &Arc<TransactionInfo>) {
        let _ = self.transaction.set(transaction.clone());
    }

    /// Awaits a client-requested event. The wait does not count towards the operation's duration.
    pub async fn wait<T>(&self, event: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let output = event.await;
        let micros = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.waited_micros.fetch_add(micros, Ordering::Relaxed);
        output
    }
}

impl Watch for Operation {
    fn check(&self) -> Result<()> {
        Operation::check(self)
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.stats.keys_examined.fetch_add(keys, Ordering::Relaxed);
        self.stats.docs_examined.fetch_add(docs, Ordering::Relaxed);
    }

    fn reads(&self, view: &ReadView) {
        *self.stats.catalog.lock() = Arc::downgrade(view.catalog());
    }

    fn uses(&self, index: &Index) {
        // `explain` does not count as index usage.
        if self.command.name != "explain" {
            index.uses.add();
        }
    }

    fn planned(&self, summary: Cow<'static, str>) {
        self.stats.note_plan(summary);
    }

    fn wrote(&self) {
        self.wrote.store(true, Ordering::Relaxed);
    }
}

impl Supervisor for Operation {
    fn on_start(&self) -> Result<()> {
        self.pool.on_start();
        self.check()
    }

    fn on_tick(&self) -> Result<()> {
        // Check for a disconnect here, because the connection's task cannot poll the socket while
        // the operation is computing.
        if !self.survives_disconnect && self.client.has_hung_up() {
            self.on_disconnect();
        }
        self.check()?;

        // A refusal must persist, even if a thread becomes free.
        if self.is_refused_thread.load(Ordering::Relaxed)
            || self.deferral.defer_if(|| self.pool.should_defer())
            || !self.pool.on_tick(&|| self.check())?
        {
            self.is_refused_thread.store(true, Ordering::Relaxed);
            return Err(CommandError::overloaded(
                "too many CPU-intensive operations are running; retry later",
            ));
        }
        Ok(())
    }

    fn on_end(&self) {
        self.is_refused_thread.store(false, Ordering::Relaxed);
        self.pool.on_end();
    }

    fn on_wait(&self) -> Result<()> {
        self.check()
    }

    fn on_growth(&self) -> Result<()> {
        self.check_growth()
    }

    fn may_allocate(&self, bytes: usize) -> bool {
        self.is_memory_exempt() || self.has_room(bytes)
    }

    fn on_refused_allocation(&self) -> CommandError {
        if let Some(budget) = self.memory.as_ref().filter(|_| !self.is_stopped()) {
            budget.consumers.cancel(self);
        }
        self.out_of_memory_error()
    }

    fn tenant(&self) -> Tenant {
        self.tenant
    }

    fn blocked(&self) {
        // A script's state would survive into the repeated command.
        self.deferral.forbid();
        self.pool.blocked();
    }

    fn idle_cpu(&self) -> Option<Box<dyn CpuLease>> {
        self.pool.idle_cpu()
    }

    fn on_spill(&self) {
        self.stats.used_disk.store(true, Ordering::Relaxed);
    }

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        self.memory.as_ref()
    }
}

/// Maximum size of a command retained for `currentOp` and for its cursor.
pub const RETAINED_BODY_BYTES: usize = 16 << 10;

/// Returns a redacted and truncated copy of a command for `currentOp`.
pub fn retained_body(body: RawDoc<'_>) -> DocBuf {
    match body.as_bytes().len() <= RETAINED_BODY_BYTES && !redaction::has_secrets(body) {
        true => body.into(),
        false => DocBuf::from(&redaction::command(body, RETAINED_BODY_BYTES)),
    }
}

#[derive(Debug, Default)]
pub struct Operations {
    next: AtomicI32,
    running: Mutex<BTreeMap<i32, Arc<Operation>>>,
    /// The number of tasks waiting for operations to end. The `ended` signal is sent only if this
    /// number is not zero.
    waiting: AtomicUsize,
    ended: Signal,
    pub retained: RetainedMemory,
    pub suspensions: Suspensions,
}

impl Operations {
    /// Registers an operation until the returned guard is dropped.
    pub fn begin(self: &Arc<Self>, mut operation: Operation) -> Running {
        operation.id = self.next.fetch_add(1, Ordering::Relaxed) & i32::MAX;
        let operation = Arc::new_cyclic(|this| Operation { this: this.clone(), ..operation });
        self.running.lock().insert(operation.id, operation.clone());
        operation.client.note_operation_started();
        if operation.client.is_closed() {
            operation.on_disconnect();
        }
        Running { operations: self.clone(), operation }
    }

    pub fn list(&self) -> Vec<Arc<Operation>> {
        self.running.lock().values().cloned().collect()
    }

    pub fn find(&self, id: i32) -> Option<Arc<Operation>> {
        self.running.lock().get(&id).cloned()
    }

    pub fn count(&self) -> usize {
        self.running.lock().len()
    }

    /// Returns the number of running operations, excluding monitoring commands such as a streaming
    /// `hello`.
    pub fn count_active(&self) -> usize {
        let running = self.running.lock();
        let is_work =
            |operation: &&Arc<Operation>| operation.command.admission != Admission::Always;
        running.values().filter(is_work).count()
    }

    pub async fn wait_until_ended(&self, id: i32) {
        self.wait_until(id, |_| false).await;
    }

    /// Waits until an operation has finished executing; it may still be waiting for replication.
    pub async fn wait_until_executed(&self, id: i32) {
        self.wait_until(id, |operation| operation.is_executed.load(Ordering::SeqCst)).await;
    }

    async fn wait_until(&self, id: i32, is_enough: fn(&Operation) -> bool) {
        let _waiting = WaiterGuard::among(&self.waiting);
        loop {
            let seen = self.ended.generation();
            if self.find(id).is_none_or(|operation| is_enough(&operation)) {
                return;
            }
            self.ended.changed_since(seen).await;
        }
    }

    /// Marks an operation as executed and now only waiting for replication.
    pub fn mark_executed(&self, operation: &Operation) {
        operation.is_executed.store(true, Ordering::SeqCst);
        self.notify_waiters();
    }

    fn notify_waiters(&self) {
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.ended.notify();
        }
    }

    /// Interrupts running writes on step-down. While this member still leads, proposed writes may
    /// finish committing, which avoids retries.
    pub fn stop_writes(&self, still_leads: bool) {
        for operation in self.list().iter().filter(|operation| operation.needs_primary()) {
            match still_leads {
                true => operation.stop_between_steps(Stop::SteppedDown),
                false => operation.stop(Stop::SteppedDown),
            }
        }
    }

    /// Interrupts a disconnected client's operations, including any that are just starting.
    pub fn on_disconnect(&self, client: &Client) {
        client.mark_closed();
        for operation in self.list().iter().filter(|operation| operation.client.id == client.id) {
            operation.on_disconnect();
        }
    }

    pub fn stop_all(&self, reason: Stop) {
        for operation in self.list() {
            operation.stop(reason);
        }
    }
}

/// Guard that keeps an operation registered.
pub struct Running {
    operations: Arc<Operations>,
    pub operation: Arc<Operation>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.operations.running.lock().remove(&self.operation.id);
        self.operation.client.note_operation_ended();
        self.operation.release_memory();
        self.operations.retained.record(&self.operation);
        self.operations.notify_waiters();
    }
}

struct WaiterGuard<'a>(&'a AtomicUsize);

impl<'a> WaiterGuard<'a> {
    fn among(count: &'a AtomicUsize) -> WaiterGuard<'a> {
        count.fetch_add(1, Ordering::SeqCst);
        WaiterGuard(count)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::{Operation, Operations, Running};
    use crate::client::Client;
    use crate::command::{Audit, Authorization, CommandProperties, DataUse};
    use crate::compute_pool::{ComputePermit, ComputePool, InlineComputePool};
    use quire_bson::DocBuf;
    use quire_errors::Result;
    use quire_execution::wait::BoxedFuture;
    use quire_memory::Tenant;
    use quire_query::interruption::Supervisor;
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Context, Waker};
    use std::time::Duration;

    static ANY: CommandProperties =
        CommandProperties::new("any", "", Authorization::Anyone, Audit::None, DataUse::None);

    fn begin(operations: &Arc<Operations>, is_write: bool) -> Running {
        let client = Arc::new(Client::new(1, None));
        let (pool, body) = (Arc::new(InlineComputePool), DocBuf::new());
        let mut operation = Operation::new(pool, client, &ANY, body);
        operation.is_write = is_write;
        operations.begin(operation)
    }

    fn stopped(operation: &Operation) -> (bool, Option<i32>) {
        let mut cx = Context::from_waker(Waker::noop());
        let is_cut_off = pin!(operation.stopped()).as_mut().poll(&mut cx).is_ready();
        (is_cut_off, operation.check().err().map(|error| error.code().number()))
    }

    /// A pool that has no thread at the first request for one.
    #[derive(Default)]
    struct BrieflyFullPool {
        has_refused: AtomicBool,
    }

    impl ComputePool for BrieflyFullPool {
        fn on_start(&self) {}

        fn on_tick(&self, _: &dyn Fn() -> Result<()>) -> Result<bool> {
            Ok(self.has_refused.swap(true, Ordering::Relaxed))
        }

        fn on_end(&self) {}

        fn permit(&self, queue: Tenant) -> BoxedFuture<'static, ComputePermit> {
            InlineComputePool.permit(queue)
        }

        fn run(&self, _: ComputePermit, compute: &mut dyn FnMut()) {
            compute();
        }
    }

    #[test]
    fn refusal_of_a_thread_lasts_until_the_computation_ends() {
        let pool = Arc::new(BrieflyFullPool::default());
        let operation = Operation::new(pool, Arc::new(Client::new(1, None)), &ANY, DocBuf::new());
        let tick = || operation.on_tick().err().map(|error| error.code().number());

        assert_eq!([tick(), tick()], [Some(462), Some(462)]);
        operation.on_end();
        assert_eq!(tick(), None);
    }

    #[test]
    fn commit_wait_survives_until_leadership_is_lost() {
        let operations = Arc::new(Operations::default());
        let (write, read) = (begin(&operations, true), begin(&operations, false));
        assert_eq!(stopped(&write.operation), (false, None));
        operations.stop_writes(true);
        assert_eq!(stopped(&write.operation), (false, Some(11602)));
        operations.stop_writes(false);
        assert_eq!(stopped(&write.operation), (true, Some(11602)));
        assert_eq!(stopped(&read.operation), (false, None));
    }

    #[test]
    fn requested_wait_is_excluded_from_duration() {
        const WAIT: Duration = Duration::from_millis(20);
        let operations = Arc::new(Operations::default());
        let running = begin(&operations, false);
        let operation = &running.operation;
        let event = pin!(operation.stats.wait(async { std::thread::sleep(WAIT) }));
        assert!(event.poll(&mut Context::from_waker(Waker::noop())).is_ready());
        let duration = operation.duration();
        assert!(duration + WAIT <= operation.started.elapsed());
    }

    #[test]
    fn execution_finishes_before_operation_ends() {
        let operations = Arc::new(Operations::default());
        let write = begin(&operations, true);
        let id = write.operation.id;
        let mut cx = Context::from_waker(Waker::noop());
        let mut work = pin!(operations.wait_until_executed(id));
        let mut end = pin!(operations.wait_until_ended(id));
        assert!(
            work.as_mut().poll(&mut cx).is_pending() && end.as_mut().poll(&mut cx).is_pending()
        );
        operations.mark_executed(&write.operation);
        assert!(work.as_mut().poll(&mut cx).is_ready() && end.as_mut().poll(&mut cx).is_pending());
        drop(write);
        assert!(end.as_mut().poll(&mut cx).is_ready());
    }

    #[test]
    fn forwarded_write_may_have_had_effect() {
        let write = begin(&Arc::default(), true);
        assert!(!write.operation.may_have_had_effect());
        write.operation.survive_step_down();
        assert!(write.operation.may_have_had_effect());
    }

    #[test]
    fn forwarded_write_survives_step_down() {
        let operations = Arc::new(Operations::default());
        let write = begin(&operations, true);
        write.operation.survive_step_down();
        operations.stop_writes(false);
        assert_eq!(stopped(&write.operation), (false, None));
    }
}
