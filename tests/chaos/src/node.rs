//! A `quired` process that can be started, killed, paused and restarted on the same data.
//!
//! The process is killed when its [`ChaosNode`] is dropped. All its runs append to one log file.

use crate::data_directory;
use quire_harness::{TestFailure, TestResult};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Timeout for startup and for a clean shutdown.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Identifies the "Waiting for connections" log message.
const READY_MARKER: &str = "\"id\":23016,";

/// Identifies log lines with severity error or fatal, which include panics.
const ERROR_MARKERS: [&str; 2] = ["\"s\":\"E\"", "\"s\":\"F\""];

/// Matches the error messages expected when the disk is full.
const DISK_FULL_ERRORS: [&str; 4] =
    ["\"id\":7100002,", "\"id\":7100004,", "\"id\":7200013,", "\"id\":7200015,"];

/// Matches the errors expected from the backup: an outage, and a gap after a member that was
/// resynced becomes primary.
const BACKUP_ERRORS: [&str; 2] = ["cannot access the backup destination", "\"id\":7300001,"];

/// Matches the errors expected after a data loss: missing log entries, and a corrupt log.
const DATA_LOSS_ERRORS: [&str; 2] = ["\"id\":7200087,", "\"id\":7100076,"];

#[derive(Clone, Debug)]
pub(crate) struct NodeLaunch {
    pub(crate) binary: PathBuf,
    /// The command line flags passed every time the node starts, apart from the port and data
    /// directory.
    pub(crate) flags: Vec<String>,
}

pub(crate) struct ChaosNode {
    launch: NodeLaunch,
    port: u16,
    data: PathBuf,
    log: PathBuf,
    child: Option<Child>,
    has_lost_data: bool,
    /// Whether the node had discarded history before its latest data loss.
    had_discarded_history: bool,
}

impl ChaosNode {
    /// Creates a node without starting it.
    pub(crate) fn new(
        launch: &NodeLaunch,
        port: u16,
        directory: &Path,
        name: &str,
    ) -> TestResult<ChaosNode> {
        let data = directory.join(name);
        fs::create_dir_all(&data)?;
        let log = directory.join(format!("{name}.log"));
        Ok(ChaosNode {
            launch: launch.clone(),
            port,
            data,
            log,
            child: None,
            has_lost_data: false,
            had_discarded_history: false,
        })
    }

    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    pub(crate) fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Starts the node unless it is running. Passes the process id to `on_spawn`, and then waits
    /// until the node accepts connections.
    pub(crate) async fn start(&mut self, on_spawn: impl FnOnce(u32)) -> TestResult<()> {
        if self.is_started() {
            return Ok(());
        }
        let mut log = OpenOptions::new().create(true).append(true).open(&self.log)?;
        let log_offset = log.seek(SeekFrom::End(0))?;
        let child = Command::new(&self.launch.binary)
            .args(&self.launch.flags)
            .args(["--port", &self.port.to_string(), "--dbpath"])
            .arg(&self.data)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .map_err(TestFailure::during(format!("starting {}", self.launch.binary.display())))?;
        on_spawn(child.id());
        self.child = Some(child);
        self.wait_until_listening(log_offset).await
    }

    async fn wait_until_listening(&mut self, log_offset: u64) -> TestResult<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let output = self.log_since(log_offset)?;
            if output.contains(READY_MARKER) {
                return Ok(());
            }
            if let Some(status) = self.try_exit_status()? {
                let what = format!("{} exited during startup with {status}", self.name());
                return Err(TestFailure::new(format!("{what}:\n{output}")));
            }
            if Instant::now() > deadline {
                return Err(TestFailure::new(format!(
                    "timed out waiting for {} to start:\n{output}",
                    self.name()
                )));
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Returns the exit status if the process has exited without being killed by the harness.
    pub(crate) fn try_exit_status(&mut self) -> TestResult<Option<ExitStatus>> {
        match &mut self.child {
            Some(child) => Ok(child.try_wait()?),
            None => Ok(None),
        }
    }

    /// Kills the process, simulating a crash.
    pub(crate) fn kill(&mut self) -> TestResult<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Returns the directory that [`ChaosNode::save_copy`] writes.
    pub(crate) fn saved_copy(&self) -> PathBuf {
        self.data.with_extension("copy")
    }

    /// Saves a crash-consistent copy of the data directory, pausing the process meanwhile.
    pub(crate) fn save_copy(&self) -> TestResult<()> {
        self.pause()?;
        if let Some(child) = &self.child {
            // Signals are asynchronous, so wait until every thread has stopped.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(Pid::from_child(child)), options)
                .map_err(TestFailure::during(format!("pausing {}", self.name())))?;
        }

        data_directory::copy(&self.data, &self.saved_copy())?;
        self.resume()
    }

    /// Records that the caller is about to damage or replace the data directory.
    pub(crate) fn expect_data_loss(&mut self) {
        self.has_lost_data = true;
        self.had_discarded_history = self.has_discarded_history();
    }

    pub(crate) fn has_discarded_history(&self) -> bool {
        self.had_discarded_history || self.data.join("discarded").exists()
    }

    pub(crate) fn terminate(&self) -> TestResult<()> {
        self.signal(Signal::TERM)
    }

    /// Waits for the process to exit after SIGTERM.
    pub(crate) async fn wait_for_exit(&mut self) -> TestResult<ExitStatus> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(status) = self.try_exit_status()? {
                self.child = None;
                return Ok(status);
            }
            if self.child.is_none() || Instant::now() > deadline {
                return Err(TestFailure::new(format!(
                    "{} did not exit after SIGTERM",
                    self.name()
                )));
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    pub(crate) fn pause(&self) -> TestResult<()> {
        self.signal(Signal::STOP)
    }

    pub(crate) fn resume(&self) -> TestResult<()> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> TestResult<()> {
        match &self.child {
            Some(child) => kill_process(Pid::from_child(child), signal)
                .map_err(TestFailure::during(format!("signalling {}", self.name()))),
            None => Ok(()),
        }
    }

    /// Returns the errors in the node's log, from all its runs, that no injected fault explains.
    pub(crate) fn unexpected_errors(&self) -> TestResult<Vec<String>> {
        let output = self.log_since(0)?;
        let reports_data_loss = |line: &str| DATA_LOSS_ERRORS.iter().any(|id| line.contains(id));
        Ok(output
            .lines()
            .filter(|line| is_unexpected_error(line))
            .filter(|line| !(self.has_lost_data && reports_data_loss(line)))
            .map(|line| format!("{}: {line}", self.name()))
            .collect())
    }

    fn log_since(&self, position: u64) -> TestResult<String> {
        let mut log = File::open(&self.log)?;
        log.seek(SeekFrom::Start(position))?;
        let mut output = Vec::new();
        log.read_to_end(&mut output)?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    pub(crate) fn name(&self) -> String {
        let name = self.data.file_name().unwrap_or_default().to_string_lossy();
        format!("{name} (port {})", self.port)
    }
}

fn is_unexpected_error(line: &str) -> bool {
    let has = |parts: &[&str]| parts.iter().any(|part| line.contains(part));
    has(&ERROR_MARKERS) && !has(&DISK_FULL_ERRORS) && !has(&BACKUP_ERRORS)
}

impl Drop for ChaosNode {
    fn drop(&mut self) {
        // The data is either discarded or inspected by hand, so no clean shutdown is needed.
        let _ = self.kill();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unexplained_errors_are_reported() {
        let line = |severity: &str, id: u32| {
            format!("{{\"t\":{{}},\"s\":\"{severity}\",\"c\":\"REPL\",\"id\":{id},\"msg\":\"m\"}}")
        };
        assert!(is_unexpected_error(&line("E", 7_100_050)) && is_unexpected_error(&line("F", 1)));
        assert!(
            !is_unexpected_error(&line("E", 7_100_002))
                && !is_unexpected_error(&line("W", 7_100_050))
        );
    }
}
