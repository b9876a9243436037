//! The server's side of the script worker protocol: one operation's scripts and the worker process
//! that runs them.
//!
//! A query stores only the source and id of each function. An idle cursor has no worker; its next
//! batch starts one and compiles the sources again. Everything that a worker sends is untrusted
//! input.

use crate::failure::{MESSAGE_BYTES_MAX, RESULT_TOO_DEEP, RESULT_TOO_LARGE};
use crate::launcher::{WORKERS_MAX, WorkerHandle, WorkerLauncher};
use crate::protocol::{FrameKind, ScriptFrame, read_frame, write_frame};
use parking_lot::Mutex;
use quire_bson::validate::BYTES_MAX;
use quire_bson::{ArrayBuilder, Bson, DocumentLimits, RawDoc};
use quire_errors::{Code, CommandError, Result};
use quire_memory::{ChildMemory, FairPermit, FairSemaphore, MemoryBudget, PermitDuration, Tenant};
use quire_query::abort::AbortShield;
use quire_query::interruption::note_blocked;
use quire_query::scripts::{Check, Script, ScriptEngine, Scripts};
use quire_tasks::block_until;
use std::collections::HashSet;
use std::fmt;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

/// The limit of one operation's JavaScript heap.
pub(crate) const HEAP_BYTES_MAX: usize = 64 << 20;

/// How often a caller that waits for a worker checks whether its operation was interrupted.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The approximate memory of a worker with a trivial script.
const IDLE_WORKER_BYTES: usize = 4 << 20;

/// Enough workers for two tenants, however little memory there is.
const WORKERS_MIN: usize = 4;

pub struct JavaScript {
    memory: Arc<MemoryBudget>,
    launcher: Arc<WorkerLauncher>,
    /// Shares the workers between tenants, however a request reaches its scripts.
    permits: FairSemaphore,
}

impl fmt::Debug for JavaScript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JavaScript").field("launcher", &self.launcher).finish_non_exhaustive()
    }
}

impl JavaScript {
    fn new(memory: Arc<MemoryBudget>, launcher: WorkerLauncher) -> JavaScript {
        // Further workers would be cancelled for their memory, so their operations wait instead.
        let workers = (memory.bytes_max() / IDLE_WORKER_BYTES).clamp(WORKERS_MIN, WORKERS_MAX);
        let permits = FairSemaphore::new(workers, PermitDuration::Unbounded);
        JavaScript { memory, launcher: Arc::new(launcher), permits }
    }

    /// Runs scripts in sandboxed copies of the current executable; see [`crate::WORKER_FLAG`].
    pub fn sandboxed(memory: Arc<MemoryBudget>) -> JavaScript {
        JavaScript::new(memory, WorkerLauncher::Processes(Mutex::new(None)))
    }

    /// Runs scripts on threads of this process, with the same protocol and no isolation. For tests, whose executable
    /// cannot act as a worker.
    pub fn unsandboxed() -> JavaScript {
        JavaScript::new(Arc::default(), WorkerLauncher::Threads)
    }

    #[cfg(test)]
    pub(crate) fn connected_to(socket: UnixStream) -> JavaScript {
        JavaScript::new(Arc::default(), WorkerLauncher::connected_to(socket))
    }
}

impl ScriptEngine for JavaScript {
    fn begin(&self, check: Check, call_timeout: Duration) -> Arc<dyn Scripts> {
        Arc::new(Session {
            check: Mutex::new(Some(check)),
            call_timeout,
            memory: self.memory.clone(),
            launcher: self.launcher.clone(),
            permits: self.permits.clone(),
            worker: Mutex::new(None),
            compiled: AtomicU32::new(0),
        })
    }
}

struct Session {
    /// The operation's interruption check; `None` while the cursor is idle.
    check: Mutex<Option<Check>>,
    call_timeout: Duration,
    memory: Arc<MemoryBudget>,
    launcher: Arc<WorkerLauncher>,
    permits: FairSemaphore,
    worker: Mutex<Option<ActiveWorker>>,
    compiled: AtomicU32,
}

struct ActiveWorker {
    handle: Arc<WorkerHandle>,
    functions: HashSet<u32>,
    memory: Arc<ChildMemory>,
    _permit: FairPermit,
}

impl ActiveWorker {
    /// Charges the worker's resident memory to the current operation.
    fn new(handle: WorkerHandle, budget: &MemoryBudget, permit: FairPermit) -> ActiveWorker {
        let handle = Arc::new(handle);
        let measured = handle.clone();
        let resident_bytes = move || measured.private_bytes().unwrap_or(HEAP_BYTES_MAX);
        let memory = ChildMemory::new(&budget.process.children, resident_bytes);
        ActiveWorker { handle, functions: HashSet::new(), memory, _permit: permit }
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("compiled", &self.compiled).finish_non_exhaustive()
    }
}

impl Session {
    fn start_worker(&self, limits: &CallLimits) -> Result<ActiveWorker> {
        static WARNING: Once = Once::new();
        let start = || -> io::Result<(ActiveWorker, ScriptFrame)> {
            // The request may still be on a Tokio worker, as with a script in a joined view.
            limits.keep_waiting()?;
            let permit = limits.wait_for_permit(&self.permits)?;
            let handle = loop {
                match self.launcher.take(POLL_INTERVAL)? {
                    Some(handle) => break handle,
                    None => limits.keep_waiting()?,
                }
            };
            handle.socket.set_read_timeout(Some(POLL_INTERVAL))?;
            handle.socket.set_write_timeout(Some(POLL_INTERVAL))?;

            let worker = ActiveWorker::new(handle, &self.memory, permit);
            let reply = limits.exchange(&worker, FrameKind::Start, HEAP_BYTES_MAX as u32, &[])?;
            Ok((worker, reply))
        };
        // Retry once, because a pre-started worker process may have been killed while it was idle.
        let (worker, reply) = start().or_else(|_| start()).map_err(|error| {
            error.downcast().unwrap_or_else(|error| {
                CommandError::internal(format!("cannot start a script worker process: {error}"))
            })
        })?;
        if !reply.payload.is_empty() {
            // An abort would poison the `Once`.
            let _shield = AbortShield::raise();
            WARNING.call_once(|| {
                tracing::warn!(
                    target: "QUERY",
                    id = 7_100_061,
                    error = text(&reply.payload),
                    "seccomp is unavailable, so script workers are confined by resource limits only. \
                     Use --noscripting if clients are not trusted"
                );
            });
        }
        Ok(worker)
    }

    /// Compiles the function unless the worker has it, then sends `request`. After any failure other than an exception
    /// in the script, the worker is killed.
    fn execute(
        &self,
        (number, source): (u32, &str),
        request: Option<(FrameKind, &[u8])>,
    ) -> Result<Option<ScriptFrame>> {
        let check = self.check.lock().clone();
        let check = check.ok_or_else(|| {
            CommandError::internal("cannot run a JavaScript function while its cursor is idle")
        })?;
        check()?;
        let limits = CallLimits { check, started: Instant::now(), timeout: self.call_timeout };
        let mut slot = self.worker.lock();
        let mut worker = match slot.take() {
            Some(worker) => worker,
            None => self.start_worker(&limits)?,
        };
        let compile = (FrameKind::Compile, source.as_bytes());
        let compile = (!worker.functions.contains(&number)).then_some(compile);
        let mut outcome = Ok(None);
        for (kind, payload) in compile.into_iter().chain(request) {
            let reply = limits.exchange(&worker, kind, number, payload);
            let reply = reply.map_err(worker_failure)?;
            if reply.kind == FrameKind::Error {
                outcome = Err(script_error(&reply));
                break;
            }
            worker.functions.insert(number);
            outcome = Ok(Some(reply));
        }
        *slot = Some(worker);
        outcome
    }
}

impl Scripts for Session {
    fn compile(self: Arc<Self>, source: &str) -> Result<Arc<dyn Script>> {
        let number = self.compiled.fetch_add(1, Ordering::Relaxed);
        self.execute((number, source), None)?;
        Ok(Arc::new(Function { session: self, number, source: source.into() }))
    }

    fn are_used(&self) -> bool {
        self.compiled.load(Ordering::Relaxed) > 0
    }

    fn suspend(&self) {
        *self.worker.lock() = None;
        *self.check.lock() = None;
    }

    fn resume(&self, check: Check) {
        *self.check.lock() = Some(check);
    }
}

/// Checks a script call for interruption and timeout. Errors wrap a `CommandError`.
struct CallLimits {
    check: Check,
    started: Instant,
    timeout: Duration,
}

impl CallLimits {
    fn enforce(&self) -> io::Result<()> {
        (self.check)().map_err(io::Error::other)?;
        if self.started.elapsed() > self.timeout {
            let error = CommandError::new(Code::Interrupted, "JavaScript execution interrupted");
            return Err(io::Error::other(error));
        }
        Ok(())
    }

    /// Checks for interruption and timeout while waiting on the script worker's socket.
    fn keep_waiting(&self) -> io::Result<()> {
        note_blocked();
        self.enforce()
    }

    fn wait_for_permit(&self, permits: &FairSemaphore) -> io::Result<FairPermit> {
        let mut queued = permits.acquire(Tenant::current());
        loop {
            if let Some(permit) = block_until(&mut queued, Some(POLL_INTERVAL)) {
                return Ok(permit);
            }
            self.keep_waiting()?;
        }
    }

    /// Sends a request and returns its `Done` or `Error` reply.
    fn exchange(
        &self,
        worker: &ActiveWorker,
        kind: FrameKind,
        number: u32,
        payload: &[u8],
    ) -> io::Result<ScriptFrame> {
        let mut socket = LimitedSocket { socket: &worker.handle.socket, limits: self };
        write_frame(&mut socket, kind, number, payload)?;
        let mut input = BufReader::with_capacity(1024, socket);
        loop {
            let reply = read_frame(&mut input, BYTES_MAX)?;
            match reply.kind {
                FrameKind::Done | FrameKind::Error => {
                    // A short call can end between two periodic measurements.
                    worker.memory.measure();
                    return Ok(reply);
                }
                FrameKind::Print => {
                    let text = text(&reply.payload);
                    tracing::debug!(target: "QUERY", id = 7_100_060, text, "Script output");
                }
                _ => return Err(io::ErrorKind::InvalidData.into()),
            }
        }
    }
}

/// A socket to a script worker. Every read and write checks for interruption and timeout.
struct LimitedSocket<'a> {
    socket: &'a UnixStream,
    limits: &'a CallLimits,
}

impl LimitedSocket<'_> {
    fn retry(
        &self,
        mut transfer: impl FnMut(&UnixStream) -> io::Result<usize>,
    ) -> io::Result<usize> {
        self.limits.enforce()?;
        loop {
            match transfer(self.socket) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.limits.keep_waiting()?;
                }
                result => return result,
            }
        }
    }
}

impl Read for LimitedSocket<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.retry(|mut socket| socket.read(buffer))
    }
}

impl Write for LimitedSocket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry(|mut socket| socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn text(payload: &[u8]) -> String {
    String::from_utf8_lossy(payload.get(..MESSAGE_BYTES_MAX).unwrap_or(payload)).into_owned()
}

/// Converts a worker's error reply, allowing only known codes so that a worker cannot make drivers
/// retry or fail over.
fn script_error(reply: &ScriptFrame) -> CommandError {
    match reply.number.cast_signed() {
        code if code == Code::BadValue.number() => CommandError::bad_value(text(&reply.payload)),
        code @ (RESULT_TOO_DEEP | RESULT_TOO_LARGE) => {
            CommandError::location(code, text(&reply.payload))
        }
        _ => CommandError::new(Code::JSInterpreterFailure, text(&reply.payload)),
    }
}

fn worker_failure(error: io::Error) -> CommandError {
    error.downcast().unwrap_or_else(|error| {
        tracing::info!(target: "QUERY", id = 7_100_062, error = %error, "A JavaScript worker process failed");
        CommandError::new(
            Code::JSInterpreterFailure,
            "the script crashed the JavaScript engine or exceeded its memory limit",
        )
    })
}

/// Validates and decodes the result that a worker returned.
pub fn decode_value(payload: &[u8]) -> Result<Bson> {
    let document = quire_bson::validate(payload, DocumentLimits::default()).ok();
    let value = document.and_then(|document| document.nth(0)).ok_or_else(invalid_reply)?.value();
    Ok(value.to_bson())
}

fn invalid_reply() -> CommandError {
    worker_failure(io::ErrorKind::InvalidData.into())
}

struct Function {
    session: Arc<Session>,
    number: u32,
    source: Box<str>,
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Function").field(&self.source).finish()
    }
}

impl Function {
    fn invoke(&self, kind: FrameKind, input: RawDoc<'_>) -> Result<ScriptFrame> {
        let request = Some((kind, input.as_bytes()));
        self.session.execute((self.number, &self.source), request)?.ok_or_else(invalid_reply)
    }
}

impl Script for Function {
    fn is_truthy_for(&self, document: RawDoc<'_>) -> Result<bool> {
        Ok(self.invoke(FrameKind::Test, document)?.number != 0)
    }

    fn call(&self, arguments: &[Bson]) -> Result<Bson> {
        let mut list = ArrayBuilder::detached();
        for argument in arguments {
            list.push_bson(argument);
        }
        let reply = self.invoke(FrameKind::Call, list.finish().as_raw())?;
        decode_value(&reply.payload)
    }
}
