//! Starts and ends script workers.
//!
//! A worker serves one operation and is then killed, so a compromised worker never sees another operation's data.
//! After the first script, one unused worker is kept ready to hide the startup time.

use crate::worker;
use parking_lot::Mutex;
use quire_errors::{Code, CommandError};
use quire_query::scripts::Check;
use std::ffi::OsStr;
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel, sync_channel};
use std::time::Duration;
use std::{io, thread};

/// The first argument of a worker process. The program must then call [`crate::worker_main`].
pub const WORKER_FLAG: &str = "--internalScriptWorker";

/// Maximum number of worker processes, including the spare and those that are exiting.
pub(crate) const WORKERS_MAX: usize = 80;

/// jemalloc settings for a single-threaded process whose mappings count against its memory limit.
const ALLOCATOR_SETTINGS: &str =
    "background_thread:false,percpu_arena:disabled,narenas:1,retain:false";

/// A running worker. Dropping the handle stops it.
pub(crate) struct WorkerHandle {
    pub(crate) socket: UnixStream,
    process: Option<(Child, Sender<Child>)>,
    /// The process's `statm` file, which stays open because it is read after every call.
    statm: Option<File>,
    /// Keeps an in-process worker thread running until it is dropped.
    _thread: Option<Arc<()>>,
}

impl WorkerHandle {
    /// Returns the resident memory that the worker does not share with the server, or `None` if
    /// `/proc` does not show it.
    pub(crate) fn private_bytes(&self) -> Option<usize> {
        if self.process.is_none() {
            return Some(0);
        }

        let mut buffer = [0; 128];
        let length = self.statm.as_ref()?.read_at(&mut buffer, 0).ok()?;
        let statm = str::from_utf8(buffer.get(..length)?).ok()?;

        let mut pages = statm.split(' ').skip(1).map(str::parse::<usize>);
        let resident = pages.next()?.ok()?;
        let shared = pages.next()?.ok()?;
        Some(resident.saturating_sub(shared) * rustix::param::page_size())
    }
}

impl Drop for WorkerHandle {
    fn drop(&mut self) {
        if let Some((mut child, reaper)) = self.process.take() {
            // Waiting for the exit could block indefinitely, so the reaper thread does it.
            let _ = child.kill();
            let _ = reaper.send(child);
        }
    }
}

type Workers = Receiver<io::Result<WorkerHandle>>;

#[derive(Debug)]
pub(crate) enum WorkerLauncher {
    /// Runs scripts in worker processes. The channel for new workers is created on first use.
    Processes(Mutex<Option<Workers>>),
    Threads,
}

impl WorkerLauncher {
    /// Returns an unused worker, or `None` if none became available within `timeout`.
    pub(crate) fn take(&self, timeout: Duration) -> io::Result<Option<WorkerHandle>> {
        let WorkerLauncher::Processes(workers) = self else { return spawn_thread().map(Some) };
        let Some(mut workers) = workers.try_lock_for(timeout) else { return Ok(None) };
        let workers = match &mut *workers {
            Some(workers) => workers,
            none => none.insert(start_supervision()?),
        };
        match workers.recv_timeout(timeout) {
            Ok(worker) => worker.map(Some),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}

/// Starts the threads that spawn and reap workers. Spawning needs a permanent thread, because Linux sends the
/// parent-death signal when the spawning *thread* exits.
fn start_supervision() -> io::Result<Workers> {
    // The server may itself have inherited descriptors without the close-on-exec flag.
    close_fds::set_fds_cloexec_threadsafe(3, &[]);
    // This channel acts as a semaphore, with one token per worker process.
    let (acquire, release) = sync_channel(WORKERS_MAX);
    let (reaper, killed) = channel::<Child>();
    let (offer, workers) = sync_channel(0);
    thread::Builder::new().name("script-reaper".to_owned()).spawn(move || {
        for mut child in killed {
            let _ = child.wait();
            let _ = release.recv();
        }
    })?;
    thread::Builder::new().name("script-spawner".to_owned()).spawn(move || {
        while acquire.send(()).is_ok() {
            let worker = loop {
                match spawn_process(&reaper) {
                    Ok(worker) => break worker,
                    Err(error) => {
                        if offer.send(Err(error)).is_err() {
                            return;
                        }
                    }
                }
            };
            if offer.send(Ok(worker)).is_err() {
                return;
            }
        }
    })?;
    Ok(workers)
}

fn spawn_process(reaper: &Sender<Child>) -> io::Result<WorkerHandle> {
    let (socket, theirs) = UnixStream::pair()?;
    // `/proc/self/exe` refers to the running executable even after an upgrade has replaced the
    // file.
    let program = match Path::new("/proc/self/exe") {
        link if link.exists() => link.as_os_str(),
        _ => OsStr::from_bytes(rustix::param::linux_execfn().to_bytes()),
    };
    let mut child = Command::new(program)
        .arg0("quired-script")
        .arg(WORKER_FLAG)
        .env_clear()
        .env("MALLOC_CONF", ALLOCATOR_SETTINGS)
        .envs(std::env::var_os("TZ").map(|zone| ("TZ", zone)))
        .stdin(OwnedFd::from(theirs))
        // Discard the worker's output by giving it pipes and closing them, because a chroot may
        // lack `/dev/null`.
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    (child.stdout, child.stderr) = (None, None);
    let statm = File::open(format!("/proc/{}/statm", child.id())).ok();
    Ok(WorkerHandle { socket, process: Some((child, reaper.clone())), statm, _thread: None })
}

fn spawn_thread() -> io::Result<WorkerHandle> {
    let (socket, theirs) = UnixStream::pair()?;
    let alive = Arc::new(());
    let handle = Arc::downgrade(&alive);
    let check: Check = Arc::new(move || match handle.strong_count() {
        0 => Err(CommandError::new(Code::Interrupted, "the script worker was stopped")),
        _ => Ok(()),
    });
    thread::Builder::new().spawn(move || worker::serve(theirs, check, |_, _| Ok(None)))?;
    Ok(WorkerHandle { socket, process: None, statm: None, _thread: Some(alive) })
}

#[cfg(test)]
impl WorkerLauncher {
    pub(crate) fn connected_to(socket: UnixStream) -> WorkerLauncher {
        let (offer, workers) = channel();
        offer.send(Ok(WorkerHandle { socket, process: None, statm: None, _thread: None })).unwrap();
        WorkerLauncher::Processes(Mutex::new(Some(workers)))
    }
}
