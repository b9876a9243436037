//! A server under fault injection, and the errors that its faults explain.
//!
//! All runs of a server append to one log file, which is checked at the end.

use quire_harness::{DaemonLaunch, ReservedPort, RestartableServer, TestResult};
use std::fs;
use std::path::{Path, PathBuf};

/// Identifies log lines with severity error or fatal, which include panics.
const ERROR_MARKERS: [&str; 2] = ["\"s\":\"E\"", "\"s\":\"F\""];

/// Matches the error messages expected when the disk is full.
const DISK_FULL_ERRORS: [&str; 4] =
    ["\"id\":7100002,", "\"id\":7100004,", "\"id\":7200013,", "\"id\":7200015,"];

/// Matches a failed periodic or final checkpoint, which is expected only with [`INJECTED_REASON`].
const CHECKPOINT_ERRORS: [&str; 2] = ["\"id\":7100012,", "\"id\":7100020,"];
const INJECTED_REASON: &str = "injected by the quireDisk fail point";

/// Matches the errors expected from the backup: an outage, and a gap after a member that was
/// resynced becomes primary.
const BACKUP_ERRORS: [&str; 2] = ["cannot access the backup destination", "\"id\":7300001,"];

/// Matches the errors expected after a data loss: missing log entries, and a corrupt log.
const DATA_LOSS_ERRORS: [&str; 2] = ["\"id\":7200087,", "\"id\":7100076,"];

pub(crate) struct ChaosNode {
    pub(crate) server: RestartableServer,
    log: PathBuf,
    has_lost_data: bool,
    /// Whether the node had discarded history before its latest data loss.
    had_discarded_history: bool,
}

impl ChaosNode {
    /// Creates a node without starting it.
    pub(crate) fn new(launch: &DaemonLaunch, data: &Path) -> ChaosNode {
        let log = data.with_extension("log");
        let launch = launch.clone().logging_to(&log);
        let server = RestartableServer::new(&launch, ReservedPort::any(), data.to_owned());

        ChaosNode { server, log, has_lost_data: false, had_discarded_history: false }
    }

    /// Returns the directory that [`ChaosNode::save_copy`] writes.
    pub(crate) fn saved_copy(&self) -> PathBuf {
        self.server.data().with_extension("copy")
    }

    /// Saves a crash-consistent copy of the data directory, replacing the previous copy.
    pub(crate) fn save_copy(&mut self) {
        self.server.save_copy(&self.saved_copy());
    }

    /// Records that the caller is about to damage or replace the data directory.
    pub(crate) fn expect_data_loss(&mut self) {
        self.has_lost_data = true;
        self.had_discarded_history = self.has_discarded_history();
    }

    pub(crate) fn has_discarded_history(&self) -> bool {
        self.had_discarded_history || self.server.data().join("discarded").exists()
    }

    /// Returns the errors in the node's log, from all its runs, that no injected fault explains.
    pub(crate) fn unexpected_errors(&self) -> TestResult<Vec<String>> {
        let output = fs::read(&self.log)?;
        let reports_data_loss = |line: &str| DATA_LOSS_ERRORS.iter().any(|id| line.contains(id));
        Ok(String::from_utf8_lossy(&output)
            .lines()
            .filter(|line| is_unexpected_error(line))
            .filter(|line| !(self.has_lost_data && reports_data_loss(line)))
            .map(|line| format!("{}: {line}", self.name()))
            .collect())
    }

    pub(crate) fn name(&self) -> String {
        let name = self.server.data().file_name().unwrap_or_default().to_string_lossy();
        format!("{name} (port {})", self.server.address().port())
    }
}

fn is_unexpected_error(line: &str) -> bool {
    let has = |parts: &[&str]| parts.iter().any(|part| line.contains(part));
    let is_disk_full =
        has(&DISK_FULL_ERRORS) || has(&CHECKPOINT_ERRORS) && line.contains(INJECTED_REASON);
    has(&ERROR_MARKERS) && !is_disk_full && !has(&BACKUP_ERRORS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn injected_disk_fault_explains_a_failed_checkpoint_but_no_panic() {
        let line = |id: u32, reason: &str| format!(r#"{{"s":"E","id":{id},"reason":"{reason}"}}"#);
        assert!(!is_unexpected_error(&line(7_100_012, INJECTED_REASON)));
        assert!(is_unexpected_error(&line(7_100_012, "corruption")));
        assert!(is_unexpected_error(&line(7_100_050, INJECTED_REASON)));
    }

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
