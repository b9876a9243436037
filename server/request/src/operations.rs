//! What is running right now, and stopping it.
//!
//! Owns the registry behind `currentOp` and `killOp`, and the [`Operation`] through which a running
//! command learns that it should stop: its time is up, somebody killed it, its client went away, or
//! the server is going down.

use crate::client::Client;
use crate::command::{Admission, CommandProperties};
use crate::computing::ComputePool;
use crate::query_settings::QuerySettings;
use crate::redaction;
use crate::transaction_facts::TransactionFacts;
use parking_lot::Mutex;
use quire_access::{AccessRights, Demands};
use quire_bson::{Bson, DocBuf, RawDoc};
use quire_documents::Index;
use quire_errors::{Code, CommandError, Result};
use quire_memory::MemoryBudget;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{
    AtomicBool, AtomicI32, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering,
};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use quire_execution::Watch;
use quire_execution::wait::Signal;
use quire_query::interruption::Supervisor;

/// Why an operation was told to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Stop {
    Killed = 1,
    ClientGone = 2,
    ShuttingDown = 3,
    CursorKilled = 4,
    /// This member is not primary any more.
    SteppedDown = 5,
}

/// One command while it runs.
#[derive(Debug)]
pub struct Operation {
    pub id: i32,
    pub client: Arc<Client>,
    pub command: &'static CommandProperties,
    pub is_write: bool,
    pub namespace: String,
    /// The command, as [`kept_body`] keeps it.
    pub body: DocBuf,
    pub comment: Option<Bson>,
    pub lsid: Option<DocBuf>,
    /// The rights with which it was admitted. Unset without access control, and for commands that need no login.
    pub rights: OnceLock<Arc<AccessRights>>,
    /// The privileges that it has used so far.
    pub demands: Mutex<Demands>,
    /// It has opened a writer on a user database.
    pub writes_user_data: AtomicBool,
    /// What is set for queries like the one that it runs or explains.
    pub query_settings: OnceLock<Arc<QuerySettings>>,
    pub started: Instant,
    pub started_millis: i64,
    deadline: OnceLock<Instant>,
    stopped: AtomicU8,
    stop_signal: Signal,
    hangs_up: AtomicBool,
    wrote: AtomicBool,
    /// Another member carries it out, or none but this one hears of it.
    outlasts_step_down: AtomicBool,
    /// What it does here is done.
    is_carried_out: AtomicBool,
    /// Where it computes when it takes long.
    pool: Arc<dyn ComputePool>,
    /// The budget to which its working memory is charged.
    pub memory: Option<Arc<MemoryBudget>>,
    /// Figures for the profiler, slow-operation lines and `currentOp`.
    pub figures: OperationStats,
}

/// What an operation has examined and done so far.
#[derive(Debug, Default)]
pub struct OperationStats {
    pub keys_examined: AtomicU64,
    pub docs_examined: AtomicU64,
    pub returned: AtomicU64,
    pub matched: AtomicU64,
    pub modified: AtomicU64,
    pub upserted: AtomicU64,
    pub inserted: AtomicU64,
    pub deleted: AtomicU64,
    pub cursor: AtomicI64,
    /// Something was too much for the memory and went into files.
    pub used_disk: AtomicBool,
    /// It sorts what no index gives in that order.
    pub sorts: AtomicBool,
    pub plan: Mutex<Option<Cow<'static, str>>>,
    /// Of a `getMore`: the command that opened the cursor.
    pub originating: OnceLock<Arc<DocBuf>>,
    /// Of a statement of a transaction, and of its commit: what is known of that.
    pub transaction: OnceLock<Arc<TransactionFacts>>,
    /// How long it waited for news that its client wants to wait for: no part of what it took.
    waited_micros: AtomicU64,
}

impl Operation {
    /// A command that a client sends now, of which this is kept. What else is known of it stands in its
    /// fields; it gets its number when it is registered.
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
            namespace: String::new(),
            body,
            comment: None,
            lsid: None,
            rights: OnceLock::new(),
            demands: Mutex::default(),
            writes_user_data: AtomicBool::new(false),
            query_settings: OnceLock::new(),
            started: Instant::now(),
            started_millis: 0,
            deadline: OnceLock::new(),
            stopped: AtomicU8::new(0),
            stop_signal: Signal::default(),
            hangs_up: AtomicBool::new(false),
            wrote: AtomicBool::new(false),
            outlasts_step_down: AtomicBool::new(false),
            is_carried_out: AtomicBool::new(false),
            pool,
            memory: None,
            figures: OperationStats::default(),
        }
    }

    /// Fails when the operation has to stop. Cheap enough to be asked for every few documents.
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

    /// Tells the operation to stop, even if it waits; the first reason counts.
    pub fn stop(&self, reason: Stop) {
        self.stop_between_steps(reason);
        self.stop_signal.notify();
    }

    /// Stops the operation, as nobody waits for its answer. The end of a transaction is carried out all the same:
    /// others wait for what it has written.
    fn client_left(&self) {
        if self.command.admission != Admission::Ahead {
            self.stop(Stop::ClientGone);
        }
    }

    /// Tells the operation not to begin anything more. What it waits for now, such as a commit, may
    /// still come.
    fn stop_between_steps(&self, reason: Stop) {
        let _ =
            self.stopped.compare_exchange(0, reason as u8, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed) != 0
    }

    /// How long it has been at work.
    pub fn took(&self) -> Duration {
        let waited = Duration::from_micros(self.figures.waited_micros.load(Ordering::Relaxed));
        self.started.elapsed().saturating_sub(waited)
    }

    /// Completes when the operation was told to stop.
    pub async fn stopped(&self) {
        self.stop_signal.changed_since(0).await;
    }

    /// Closes the connection instead of answering, whatever the command comes to.
    pub fn hang_up(&self) {
        self.hangs_up.store(true, Ordering::Relaxed);
    }

    pub fn hangs_up(&self) -> bool {
        self.hangs_up.load(Ordering::Relaxed)
    }

    /// Whether anything of it went into the log.
    pub fn wrote(&self) -> bool {
        self.wrote.load(Ordering::Relaxed)
    }

    /// Another member carries it out, or none but this one hears of it: whether this one is primary is nothing to it.
    pub fn outlast_step_down(&self) {
        self.outlasts_step_down.store(true, Ordering::Relaxed);
    }

    /// Whether it writes what only a primary may.
    fn needs_primary(&self) -> bool {
        self.is_write && !self.outlasts_step_down.load(Ordering::Relaxed)
    }

    /// The error for whoever computes for long when too many do. Drivers wait, and send it again where
    /// that does no harm.
    fn crowded_out(&self) -> CommandError {
        let message = "too many requests compute for long";
        let error = CommandError::new(Code::IngressRequestRateLimitExceeded, message)
            .with_label("SystemOverloadedError");
        let has_begun = self.wrote() || self.command.name == "getMore";
        if has_begun { error } else { error.with_label("RetryableError") }
    }

    /// The time left, when there is a limit.
    pub fn time_left(&self) -> Option<Duration> {
        self.deadline.get().map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Sets a time limit from now on, unless there is one.
    pub fn limit_to(&self, limit: Duration) {
        if let Some(deadline) = Instant::now().checked_add(limit) {
            let _ = self.deadline.set(deadline);
        }
    }
}

impl OperationStats {
    /// Notes in what way documents are searched for.
    pub fn note_plan(&self, summary: impl Into<Cow<'static, str>>) {
        *self.plan.lock() = Some(summary.into());
    }

    /// Notes the transaction that the command has found or begun.
    pub fn belongs_to(&self, transaction: &Arc<TransactionFacts>) {
        let _ = self.transaction.set(transaction.clone());
    }

    /// Waits for something that the client asked to wait for.
    pub async fn wait<T>(&self, news: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let came = news.await;
        let micros = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.waited_micros.fetch_add(micros, Ordering::Relaxed);
        came
    }
}

impl Watch for Operation {
    fn check(&self) -> Result<()> {
        Operation::check(self)
    }

    fn examined(&self, keys: u64, docs: u64) {
        self.figures.keys_examined.fetch_add(keys, Ordering::Relaxed);
        self.figures.docs_examined.fetch_add(docs, Ordering::Relaxed);
    }

    fn uses(&self, index: &Index) {
        // An explanation is no use of what it explains.
        if self.command.name != "explain" {
            index.uses.add();
        }
    }

    fn planned(&self, summary: Cow<'static, str>) {
        self.figures.note_plan(summary);
    }

    fn wrote(&self) {
        self.wrote.store(true, Ordering::Relaxed);
    }
}

impl Supervisor for Operation {
    fn begins(&self) -> Result<()> {
        self.pool.begins();
        self.check()
    }

    fn goes_on(&self) -> Result<()> {
        // While it computes, its connection cannot look at the socket.
        if self.client.has_hung_up() {
            self.client_left();
        }
        self.check()?;
        match self.pool.goes_on(&|| self.check())? {
            true => Ok(()),
            false => Err(self.crowded_out()),
        }
    }

    fn ends(&self) {
        self.pool.ends();
    }

    fn blocked(&self) {
        self.pool.blocked();
    }

    fn uses_disk(&self) {
        self.figures.used_disk.store(true, Ordering::Relaxed);
    }

    fn memory(&self) -> Option<&Arc<MemoryBudget>> {
        self.memory.as_ref()
    }
}

/// The bytes of a command that are kept for `currentOp` while it runs, and longer by its cursor.
pub const BODY_BYTES_KEPT: usize = 16 << 10;

/// A command's body for whoever wants to see what runs: a long one without its end, and none with its secrets.
pub fn kept_body(body: RawDoc<'_>) -> DocBuf {
    match body.as_bytes().len() <= BODY_BYTES_KEPT && !redaction::has_secrets(body) {
        true => body.into(),
        false => DocBuf::from(&redaction::command(body, BODY_BYTES_KEPT)),
    }
}

/// All running operations.
#[derive(Debug, Default)]
pub struct Operations {
    next: AtomicI32,
    running: Mutex<BTreeMap<i32, Arc<Operation>>>,
    /// Those who wait for operations to end; only for them the signal rings.
    waiting: AtomicUsize,
    ended: Signal,
}

impl Operations {
    /// Registers an operation for as long as the guard lives.
    pub fn begin(self: &Arc<Self>, mut operation: Operation) -> Running {
        operation.id = self.next.fetch_add(1, Ordering::Relaxed) & i32::MAX;
        let operation = Arc::new(operation);
        self.running.lock().insert(operation.id, operation.clone());
        if operation.client.has_left() {
            operation.client_left();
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

    /// How many there are beside those of monitors, which wait for as long as there is a server.
    pub fn count_at_work(&self) -> usize {
        let running = self.running.lock();
        let is_work =
            |operation: &&Arc<Operation>| operation.command.admission != Admission::Always;
        running.values().filter(is_work).count()
    }

    /// Waits until an operation is over.
    pub async fn end_of(&self, id: i32) {
        self.ended_so_far(id, |_| false).await;
    }

    /// Waits until an operation has done its work. It may go on waiting for other members to have that.
    pub async fn work_of(&self, id: i32) {
        self.ended_so_far(id, |operation| operation.is_carried_out.load(Ordering::SeqCst)).await;
    }

    async fn ended_so_far(&self, id: i32, is_enough: fn(&Operation) -> bool) {
        let _waiting = Waiting::among(&self.waiting);
        loop {
            let seen = self.ended.generation();
            if self.find(id).is_none_or(|operation| is_enough(&operation)) {
                return;
            }
            self.ended.changed_since(seen).await;
        }
    }

    /// An operation has done its work, and waits for other members from here on.
    pub fn note_carried_out(&self, operation: &Operation) {
        operation.is_carried_out.store(true, Ordering::SeqCst);
        self.tell_who_waits();
    }

    fn tell_who_waits(&self) {
        if self.waiting.load(Ordering::SeqCst) > 0 {
            self.ended.notify();
        }
    }

    /// Ends writes, since this member takes none any more; reads and cursors go on. While it still
    /// leads, what is in the log may be committed and is worth waiting for: a client that is told
    /// otherwise would only send it again.
    pub fn stop_writes(&self, still_leads: bool) {
        for operation in self.list().iter().filter(|operation| operation.needs_primary()) {
            match still_leads {
                true => operation.stop_between_steps(Stop::SteppedDown),
                false => operation.stop(Stop::SteppedDown),
            }
        }
    }

    /// Tells the operations of a client that went away to stop, those it is just beginning included.
    pub fn client_left(&self, client: &Client) {
        client.leave();
        for operation in self.list().iter().filter(|operation| operation.client.id == client.id) {
            operation.client_left();
        }
    }

    /// Tells every operation to stop.
    pub fn stop_all(&self, reason: Stop) {
        for operation in self.list() {
            operation.stop(reason);
        }
    }
}

/// Keeps an operation registered.
pub struct Running {
    operations: Arc<Operations>,
    pub operation: Arc<Operation>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.operations.running.lock().remove(&self.operation.id);
        self.operations.tell_who_waits();
    }
}

/// Counts somebody who waits for as long as he does.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn among(count: &'a AtomicUsize) -> Waiting<'a> {
        count.fetch_add(1, Ordering::SeqCst);
        Waiting(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::{Operation, Operations, Running};
    use crate::client::Client;
    use crate::command::{Authorization, CommandProperties, DataUse};
    use crate::computing::CallersThread;
    use quire_bson::DocBuf;
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{Context, Waker};
    use std::time::Duration;

    static ANY: CommandProperties =
        CommandProperties::new("any", "", Authorization::Anyone, DataUse::None);

    fn begin(operations: &Arc<Operations>, is_write: bool) -> Running {
        let client = Arc::new(Client::new(1, None));
        let (pool, body) = (Arc::new(CallersThread), DocBuf::new());
        let mut operation = Operation::new(pool, client, &ANY, body);
        operation.is_write = is_write;
        operations.begin(operation)
    }

    /// Whether what it waits for is cut off, and the code with which it stops by itself.
    fn stopped(operation: &Operation) -> (bool, Option<i32>) {
        let mut cx = Context::from_waker(Waker::noop());
        let is_cut_off = pin!(operation.stopped()).as_mut().poll(&mut cx).is_ready();
        (is_cut_off, operation.check().err().map(|error| error.code().number()))
    }

    #[test]
    fn a_write_that_waits_for_its_commit_is_cut_off_only_once_another_leads() {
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
    fn waiting_for_news_is_no_part_of_what_an_operation_took() {
        const NEWS_AFTER: Duration = Duration::from_millis(20);
        let operations = Arc::new(Operations::default());
        let running = begin(&operations, false);
        let operation = &running.operation;
        let news = pin!(operation.figures.wait(async { std::thread::sleep(NEWS_AFTER) }));
        assert!(news.poll(&mut Context::from_waker(Waker::noop())).is_ready());
        let took = operation.took();
        assert!(took + NEWS_AFTER <= operation.started.elapsed());
    }

    #[test]
    fn who_waits_for_the_work_of_an_operation_need_not_wait_for_its_end() {
        let operations = Arc::new(Operations::default());
        let write = begin(&operations, true);
        let id = write.operation.id;
        let mut cx = Context::from_waker(Waker::noop());
        let mut work = pin!(operations.work_of(id));
        let mut end = pin!(operations.end_of(id));
        assert!(
            work.as_mut().poll(&mut cx).is_pending() && end.as_mut().poll(&mut cx).is_pending()
        );
        operations.note_carried_out(&write.operation);
        assert!(work.as_mut().poll(&mut cx).is_ready() && end.as_mut().poll(&mut cx).is_pending());
        drop(write);
        assert!(end.as_mut().poll(&mut cx).is_ready());
    }

    #[test]
    fn a_write_that_another_member_carries_out_goes_on_whatever_this_one_is() {
        let operations = Arc::new(Operations::default());
        let write = begin(&operations, true);
        write.operation.outlast_step_down();
        operations.stop_writes(false);
        assert_eq!(stopped(&write.operation), (false, None));
    }
}
