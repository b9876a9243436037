//! `--fork`: runs the server in the background.
//!
//! Re-executes this program as a child process detached from the terminal, and waits until the
//! child is ready or has failed, so that the exit code reflects the outcome.

use crate::exit::{self, FatalError};
use quire_config::exit::ABRUPT;
use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

/// The environment variable that marks the child process.
const CHILD_MARK: &str = "_QUIRED_BACKGROUND";

/// The line that the child prints once it accepts connections.
const READY: &str = "ready";

pub fn is_child() -> bool {
    std::env::var_os(CHILD_MARK).is_some()
}

/// Starts a new session, so that closing the terminal does not stop the server.
pub fn detach() {
    // `setsid` fails only for a process group leader, and the child process is not one.
    let _ = rustix::process::setsid();
}

/// Starts the child process and waits until it is ready or exits.
pub fn launch() -> Result<(), FatalError> {
    exit::print("about to fork child process, waiting until server is ready for connections.\n");
    let failed = |error: std::io::Error| FatalError::new(ABRUPT, format!("cannot fork: {error}"));
    let program = std::env::current_exe().map_err(failed)?;
    let mut child = Command::new(program)
        .args(std::env::args_os().skip(1))
        .env(CHILD_MARK, "1")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        // Do not let the child inherit standard error: a caller that reads it to the end would
        // block until the server exits.
        .stderr(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    exit::print(&format!("forked process: {}\n", child.id()));
    let mut line = String::new();
    if let Some(stdout) = child.stdout.take() {
        let _ = BufReader::new(stdout).read_line(&mut line);
    }
    if line.trim_end() == READY {
        exit::print("child process started successfully, parent exiting\n");
        return Ok(());
    }
    let mut stderr_text = String::new();
    if let Some(mut stderr) = child.stderr.take() {
        let _ = stderr.read_to_string(&mut stderr_text);
    }
    let code = child.wait().ok().and_then(|status| status.code()).unwrap_or(ABRUPT);
    Err(FatalError::new(
        code,
        format!("{stderr_text}ERROR: child process failed, exited with {code}"),
    ))
}

/// Notifies the parent process that the server accepts connections.
pub fn announce_ready() {
    exit::print(&format!("{READY}\n"));
}
