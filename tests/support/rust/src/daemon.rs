//! Starts, signals and stops a `quired` process.
//!
//! Dropping a [`Daemon`] kills its process, and fails the test if the server has reported a CPU stall.

use crate::connection::Connection;
use crate::log::Log;
use crate::{HANG_TIMEOUT, TestFailure, TestResult, wait_until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

const WAITING_FOR_CONNECTIONS: i64 = 23016;

const PANIC: &str = "\"id\":7100050,";
const CPU_STALL: &str = "\"id\":7148001,";

/// The server to test: `QUIRE_BIN` if it is set, otherwise the binary that Cargo built for this test.
///
/// # Panics
/// If neither is available. Cargo provides the binary only to test targets of the `quired` package.
pub fn binary() -> PathBuf {
    let path = std::env::var_os("QUIRE_BIN").or_else(|| std::env::var_os("CARGO_BIN_EXE_quired"));
    path.expect("no server to test: run `cargo test --workspace`, or set QUIRE_BIN").into()
}

/// Builder for a server's command line and environment.
#[derive(Clone, Debug)]
pub struct DaemonLaunch {
    program: PathBuf,
    args: Vec<OsString>,
    variables: Vec<(OsString, OsString)>,
    log_file: Option<PathBuf>,
}

#[derive(Debug)]
pub struct FinishedProcess {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl DaemonLaunch {
    /// Runs any build of `quired`, or `mongod`, without arguments.
    pub fn of(program: &Path) -> DaemonLaunch {
        DaemonLaunch {
            program: program.to_owned(),
            args: Vec::new(),
            variables: Vec::new(),
            log_file: None,
        }
    }

    /// Runs the server under test with only these arguments.
    pub fn bare<W: AsRef<OsStr>>(args: &[W]) -> DaemonLaunch {
        DaemonLaunch::of(&binary()).with(args)
    }

    /// Runs the server under test on a data directory, and on a port that it selects.
    pub fn on(data: &Path) -> DaemonLaunch {
        DaemonLaunch::of(&binary()).serving(0, data)
    }

    pub(crate) fn serving(self, port: u16, data: &Path) -> DaemonLaunch {
        self.with(&["--port", &port.to_string(), "--bind_ip", "127.0.0.1", "--nounixsocket"])
            .with(&[Path::new("--dbpath"), data])
    }

    /// Also appends the output of every process to a file.
    #[must_use]
    pub fn logging_to(mut self, file: &Path) -> DaemonLaunch {
        self.log_file = Some(file.to_owned());
        self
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
        let mut command = Command::new(&self.program);
        command
            .args(&self.args)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    pub(crate) fn spawn(&self) -> TestResult<Daemon> {
        let append = |path| File::options().create(true).append(true).open(path);
        let stdout_file = self.log_file.as_ref().map(append).transpose()?;
        let stderr_file = self.log_file.as_ref().map(append).transpose()?;

        let spawned_at = Instant::now();
        let mut child = self
            .command()
            .spawn()
            .map_err(TestFailure::during(format!("starting {}", self.program.display())))?;

        let log = Log::follow(child.stdout.take().expect("stdout is piped"), stdout_file);
        let errors = Log::follow(child.stderr.take().expect("stderr is piped"), stderr_file);
        Ok(Daemon { child, log, errors, port: 0, spawned_at, started_in: Duration::ZERO })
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
        self.spawn().expect("the binary runs").wait_until_listening()
    }

    /// Runs the process until it exits.
    pub fn finish(&self) -> FinishedProcess {
        self.spawn().expect("the binary runs").finish()
    }
}

/// A server process and its captured output.
pub struct Daemon {
    child: Child,
    log: Log,
    errors: Log,
    port: u16,
    spawned_at: Instant,
    pub started_in: Duration,
}

impl Daemon {
    /// Waits until the server accepts connections. Returns `Err` if it exits instead.
    pub(crate) fn wait_until_listening(mut self) -> Result<Daemon, FinishedProcess> {
        let Some(line) = self.log.wait_for(WAITING_FOR_CONNECTIONS, 0) else {
            return Err(self.finish());
        };

        let port = line.pointer("/attr/port").and_then(Value::as_u64);
        self.port = port.and_then(|port| port.try_into().ok()).expect("the log line has a port");
        self.started_in = self.spawned_at.elapsed();
        Ok(self)
    }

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
            // A process that has crashed is a zombie, and never stops.
            stat.rsplit(") ").next().is_some_and(|state| state.starts_with(['T', 'Z']))
        };
        wait_until("the process to stop", || {
            std::fs::read_dir(&tasks).expect("the process exists").flatten().all(is_stopped)
        });
    }

    /// Sends `SIGTERM` and returns the exit code.
    pub fn stop(self) -> Option<i32> {
        self.signal(Signal::TERM);
        self.finish().code
    }

    /// Sends `SIGKILL` and waits for the process to exit.
    pub fn kill(mut self) {
        self.child.kill().expect("the process can be killed");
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

    /// Returns the exit status if the process has exited. Does not wait.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the child process exists")
    }

    pub fn is_running(&mut self) -> bool {
        self.exit_status().is_none()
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
            return;
        }

        let stall = self.log.lines().into_iter().find(|line| line.contains(CPU_STALL));
        assert!(stall.is_none(), "the server stalled a CPU: {stall:#?}");
    }
}
