//! A server that keeps its port and data directory across crashes and restarts.

use crate::daemon::{Daemon, DaemonLaunch, FinishedProcess};
use crate::{ReservedPort, TestFailure, TestResult, copy_directory};
use rustix::process::Signal;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

/// A port, a data directory and at most one process. Dropping it kills the process.
pub struct RestartableServer {
    daemon: Option<Daemon>,
    is_paused: bool,
    port: ReservedPort,
    data: PathBuf,
    launch: DaemonLaunch,
    extra_args: Vec<String>,
}

impl RestartableServer {
    /// Creates the data directory, but does not start the server. `launch` must set neither an
    /// address nor a data directory.
    pub fn new(launch: &DaemonLaunch, port: ReservedPort, data: PathBuf) -> RestartableServer {
        fs::create_dir_all(&data).expect("the data directory is created");
        let launch = launch.clone().serving(port.number(), &data);

        RestartableServer {
            daemon: None,
            is_paused: false,
            port,
            data,
            launch,
            extra_args: Vec::new(),
        }
    }

    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Returns the command line, without the extra arguments.
    pub fn launch(&self) -> DaemonLaunch {
        self.launch.clone()
    }

    /// Replaces the extra arguments, effective from the next start.
    pub fn set_extra_args(&mut self, args: &[String]) {
        self.extra_args = args.to_vec();
    }

    /// Returns the current process. Panics if the server is not started.
    pub fn daemon(&self) -> &Daemon {
        self.daemon.as_ref().expect("the server is started")
    }

    pub fn is_started(&self) -> bool {
        self.daemon.is_some()
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Starts a process and waits until it accepts connections.
    pub fn start(&mut self) -> TestResult<()> {
        self.start_with(|_| ())
    }

    /// Like [`Self::start`], but passes the process id to `on_spawn` before waiting.
    pub fn start_with(&mut self, on_spawn: impl FnOnce(u32)) -> TestResult<()> {
        assert!(!self.is_started(), "the server is already started");
        let starting = self.launch().with(&self.extra_args).spawn()?;
        on_spawn(starting.process_id());

        let daemon = starting.wait_until_listening().map_err(|finished| {
            let data = self.data.display();
            TestFailure::new(format!("the server on {data} exited during startup: {finished:#?}"))
        })?;
        self.daemon = Some(daemon);
        Ok(())
    }

    /// Kills the process, if there is one, simulating a crash.
    pub fn kill(&mut self) {
        if let Some(daemon) = self.daemon.take() {
            daemon.kill();
        }
        self.is_paused = false;
    }

    /// Shuts the server down cleanly.
    pub fn stop(&mut self) -> FinishedProcess {
        self.begin_shutdown();
        self.wait_for_exit()
    }

    /// Sends `SIGTERM`. The caller must then call [`Self::wait_for_exit`].
    pub fn begin_shutdown(&self) {
        self.daemon().signal(Signal::TERM);
    }

    pub fn wait_for_exit(&mut self) -> FinishedProcess {
        self.daemon.take().expect("the server is started").finish()
    }

    /// Returns the exit status if the process has exited, although it was neither stopped nor killed.
    pub fn unexpected_exit(&mut self) -> Option<ExitStatus> {
        self.daemon.as_mut()?.exit_status()
    }

    /// Suspends the process, if there is one, and waits until all its threads have stopped.
    pub fn pause(&mut self) {
        if let Some(daemon) = &self.daemon {
            daemon.pause();
            self.is_paused = true;
        }
    }

    /// Resumes the process if it is paused.
    pub fn resume(&mut self) {
        if self.is_paused {
            self.daemon().signal(Signal::CONT);
            self.is_paused = false;
        }
    }

    /// Empties the data directory of a stopped server.
    pub fn wipe(&self) {
        assert!(!self.is_started(), "the server is still running");
        fs::remove_dir_all(&self.data).expect("the data directory is removed");
        fs::create_dir(&self.data).expect("an empty directory");
    }

    /// Replaces `target` with a crash-consistent copy of the data, pausing the process meanwhile.
    pub fn save_copy(&mut self, target: &Path) {
        if target.exists() {
            fs::remove_dir_all(target).expect("the previous copy is removed");
        }

        self.pause();
        copy_directory(&self.data, target);
        self.resume();
    }

    /// Replaces the data of a stopped server with a saved copy, in a way that the server detects.
    pub fn restore_copy(&self, saved: &Path) {
        self.wipe();
        copy_directory(saved, &self.data);

        // Without creation times, the server detects a copy only if this file is missing.
        let acknowledgement = self.data.join("log.acknowledged");
        if fs::metadata(&acknowledgement).expect("the file was copied").created().is_err() {
            fs::remove_file(acknowledgement).expect("the file is removed");
        }
    }
}
