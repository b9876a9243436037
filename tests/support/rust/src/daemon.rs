//! Starts, signals and stops a `quired` process.
//!
//! Dropping a [`Daemon`] kills its process.

use crate::HANG_TIMEOUT;
use crate::connection::Connection;
use crate::log::Log;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

const WAITING_FOR_CONNECTIONS: i64 = 23016;

const PANIC: &str = "\"id\":7100050,";

/// The server to test: `QUIRE_BIN` if it is set, otherwise the binary that Cargo built for this test.
///
/// # Panics
/// If neither is available. Cargo provides the binary only to test targets of the `quired` package.
pub fn binary() -> PathBuf {
    let path = std::env::var_os("QUIRE_BIN").or_else(|| std::env::var_os("CARGO_BIN_EXE_quired"));
    path.expect("no server to test: run `cargo test -p quired`, or set QUIRE_BIN").into()
}

/// Builder for a server's command line and environment.
#[derive(Clone, Debug)]
pub struct DaemonLaunch {
    args: Vec<OsString>,
    variables: Vec<(OsString, OsString)>,
}

#[derive(Debug)]
pub struct FinishedProcess {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl DaemonLaunch {
    pub fn bare<W: AsRef<OsStr>>(args: &[W]) -> DaemonLaunch {
        DaemonLaunch { args: args.iter().map(Into::into).collect(), variables: Vec::new() }
    }

    pub fn on(data: &Path) -> DaemonLaunch {
        DaemonLaunch::bare(&["--port", "0", "--bind_ip", "127.0.0.1", "--nounixsocket", "--dbpath"])
            .with(&[data])
    }

    #[must_use]
    pub fn with<W: AsRef<OsStr>>(mut self, args: &[W]) -> DaemonLaunch {
        self.args.extend(args.iter().map(Into::into));
        self
    }

    #[must_use]
    pub fn variable(mut self, name: &str, value: &str) -> DaemonLaunch {
        self.variables.push((name.into(), value.into()));
        self
    }

    #[must_use]
    pub fn variables(self, variables: &[(&str, String)]) -> DaemonLaunch {
        variables.iter().fold(self, |launch, (name, value)| launch.variable(name, value))
    }

    fn command(&self) -> Command {
        let mut command = Command::new(binary());
        command
            .args(&self.args)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    fn spawn(&self) -> Daemon {
        let spawned_at = Instant::now();
        let mut child = self.command().spawn().expect("the binary runs");
        let log = Log::follow(child.stdout.take().expect("stdout is piped"));
        let errors = Log::follow(child.stderr.take().expect("stderr is piped"));
        Daemon { child, log, errors, port: 0, spawned_at, started_in: Duration::ZERO }
    }

    /// Starts a server and waits until it accepts connections.
    ///
    /// # Panics
    ///
    /// Panics if the server exits instead.
    pub fn start(&self) -> Daemon {
        self.try_start()
            .unwrap_or_else(|finished| panic!("the server failed to start: {finished:#?}"))
    }

    /// Starts a server. Returns `Err` if it exits before accepting connections.
    pub fn try_start(&self) -> Result<Daemon, FinishedProcess> {
        let mut daemon = self.spawn();
        match daemon.log.wait_for(WAITING_FOR_CONNECTIONS, 0) {
            Some(line) => {
                let port = line.pointer("/attr/port").and_then(Value::as_u64);
                daemon.port =
                    port.and_then(|port| port.try_into().ok()).expect("the log line has a port");
                daemon.started_in = daemon.spawned_at.elapsed();
                Ok(daemon)
            }
            None => Err(daemon.finish()),
        }
    }

    pub fn finish(&self) -> FinishedProcess {
        self.spawn().finish()
    }
}

pub struct Daemon {
    child: Child,
    log: Log,
    errors: Log,
    port: u16,
    spawned_at: Instant,
    pub started_in: Duration,
}

impl Daemon {
    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn process_id(&self) -> u32 {
        self.child.id()
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    pub fn connect(&self) -> Connection {
        Connection::open(self.port)
    }

    /// Waits for a server log message with this `id` field, searching from the given line. Panics
    /// if none appears.
    pub fn logged_since(&self, id: i64, from: usize) -> Value {
        let found = self.log.wait_for(id, from);
        found.unwrap_or_else(|| {
            panic!("the server exited without logging id {id}:\n{}", self.log.tail())
        })
    }

    pub fn logged(&self, id: i64) -> Value {
        self.logged_since(id, 0)
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the child process exists");
    }

    /// Sends `SIGSTOP` and waits until all threads have stopped. The kernel signals one thread, and
    /// the others keep running until that thread is scheduled.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
        let tasks = format!("/proc/{}/task", self.child.id());
        let is_stopped = |task: std::fs::DirEntry| {
            let stat = std::fs::read_to_string(task.path().join("stat")).unwrap_or_default();
            stat.rsplit(") ").next().is_some_and(|state| state.starts_with('T'))
        };
        let deadline = Instant::now() + HANG_TIMEOUT;
        while !std::fs::read_dir(&tasks).expect("the process exists").flatten().all(is_stopped) {
            assert!(Instant::now() < deadline, "the process did not stop");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Sends `SIGTERM` and returns the exit code.
    pub fn stop(self) -> Option<i32> {
        self.signal(Signal::TERM);
        self.finish().code
    }

    /// Sends `SIGKILL` and waits for the process to exit.
    pub fn kill(self) {
        self.signal(Signal::KILL);
        self.finish();
    }

    /// Waits for the process to exit.
    pub fn finish(mut self) -> FinishedProcess {
        let status = self.wait();
        self.log.wait_for_end();
        self.errors.wait_for_end();
        FinishedProcess {
            code: status.code(),
            stdout: self.log.lines().join("\n"),
            stderr: self.errors.lines().join("\n"),
        }
    }

    fn wait(&mut self) -> ExitStatus {
        // `Child::wait` has no timeout, so a watchdog thread enforces one.
        let (done, ended) = mpsc::channel::<()>();
        let process = Pid::from_child(&self.child);
        let watchdog = std::thread::spawn(move || {
            let late = ended.recv_timeout(HANG_TIMEOUT) == Err(mpsc::RecvTimeoutError::Timeout);
            if late {
                let _ = kill_process(process, Signal::KILL);
            }
            late
        });
        let status = self.child.wait().expect("the child process exists");
        drop(done);
        let late = watchdog.join().unwrap_or(true);
        assert!(!late, "the process did not exit:\n{}", self.log.tail());
        status
    }

    /// Returns the resident set size in bytes. Panics if the process has exited.
    pub fn resident_bytes(&self) -> u64 {
        self.memory("VmRSS:")
    }

    /// Returns the peak resident set size in bytes. Panics if the process has exited.
    pub fn resident_bytes_max(&self) -> u64 {
        self.memory("VmHWM:")
    }

    fn memory(&self, name: &str) -> u64 {
        let path = format!("/proc/{}/status", self.child.id());
        let status = std::fs::read_to_string(path).expect("the process exists");
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        let kibibytes =
            line.and_then(|rest| rest.trim().trim_end_matches(" kB").parse::<u64>().ok());
        kibibytes.expect("a memory size") * 1024
    }

    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().is_ok_and(|status| status.is_none())
    }

    /// Asserts that the server is running, responds to `ping` and has not logged a panic.
    pub fn assert_healthy(&mut self, after: &str) {
        assert!(self.is_running(), "the server exited after {after}:\n{}", self.log.tail());
        self.connect().ok("admin", quire_bson::doc! { "ping": 1 });
        let lines = self.log.lines();
        let panic = lines.iter().find(|line| line.contains(PANIC));
        assert!(panic.is_none(), "after {after}: {panic:#?}");
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            use std::io::Write as _;
            let (log, errors) = (self.log.tail(), self.errors.tail());
            let _ = writeln!(std::io::stderr(), "--- the server's log\n{log}\n{errors}\n---");
        }
    }
}
