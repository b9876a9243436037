//! Tests of `--fork`, log files and pid files, as used by init scripts.

use crate::directory;
use quire_bson::doc;
use quire_harness::{Connection, DaemonLaunch, HANG_TIMEOUT, wait_until};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

struct ForkedServer {
    process: Pid,
    port: u16,
    log: PathBuf,
}

struct ServerFiles {
    directory: TempDir,
}

impl ServerFiles {
    fn new() -> ServerFiles {
        let directory = directory();
        fs::create_dir(directory.path().join("db")).expect("made");
        ServerFiles { directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn launch(&self, args: &[&str]) -> DaemonLaunch {
        DaemonLaunch::on(&self.path("db"))
            .with(&["--fork", "--logpath"])
            .with(&[self.path("log")])
            .with(&["--pidfilepath"])
            .with(&[self.path("pid")])
            .with(args)
    }

    fn start(&self, args: &[&str]) -> ForkedServer {
        let finished = self.launch(args).finish();
        assert_eq!(finished.code, Some(0), "{finished:#?}");
        let noted = fs::read_to_string(self.path("pid")).expect("the pid file");
        let process = noted.trim().parse().ok().and_then(Pid::from_raw).expect("a process id");
        let forked = format!("forked process: {}", noted.trim());
        assert!(finished.stdout.contains(&forked), "{finished:#?}");
        assert!(finished.stdout.contains("child process started successfully"), "{finished:#?}");
        let log = self.path("log");
        let waiting = lines(&log).into_iter().rfind(|line| line["id"] == 23016);
        let port = waiting.and_then(|line| line["attr"]["port"].as_u64()).expect("a port");
        let port = port.try_into().expect("a port");
        ForkedServer { process, port, log }
    }

    fn logs(&self) -> Vec<String> {
        let names = crate::listing(self.directory.path());
        names.into_iter().filter(|name| name.starts_with("log")).collect()
    }
}

impl ForkedServer {
    fn connect(&self) -> Connection {
        Connection::open(self.port)
    }

    fn end(&self) {
        let Ok(handle) = pidfd_open(self.process, PidfdFlags::empty()) else { return };
        let _ = kill_process(self.process, Signal::TERM);
        let timeout = Timespec::try_from(HANG_TIMEOUT).expect("short enough");
        let ready = poll(&mut [PollFd::new(&handle, PollFlags::IN)], Some(&timeout));
        assert_eq!(ready, Ok(1), "the server did not exit");
    }
}

impl Drop for ForkedServer {
    fn drop(&mut self) {
        let _ = kill_process(self.process, Signal::KILL);
    }
}

fn lines(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).expect("a log file");
    let parse = |line: &str| serde_json::from_str(line).unwrap_or_else(|e| panic!("{e}: {line}"));
    // A running server may be in the middle of writing the last line.
    text.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(parse).collect()
}

#[test]
fn forked_server_outlives_parent() {
    let files = ServerFiles::new();
    let server = files.start(&[]);
    server.connect().ok("admin", doc! { "ping": 1 });
    server.end();
    let last = lines(&server.log).pop().expect("lines");
    assert_eq!(last["attr"]["exitCode"], 0, "{last}");
}

#[test]
fn fork_parent_reports_child_exit_code() {
    let files = ServerFiles::new();
    fs::remove_dir(files.path("db")).expect("empty");
    let finished = files.launch(&[]).finish();
    assert_eq!(finished.code, Some(100), "{finished:#?}");
    assert!(finished.stderr.contains("child process failed, exited with 100"), "{finished:#?}");
    assert!(!files.path("pid").exists());
}

#[test]
fn restart_rotates_log_unless_logappend() {
    let files = ServerFiles::new();
    files.start(&[]).end();
    let count = lines(&files.path("log")).len();
    files.start(&["--logappend"]).end();
    assert_eq!(files.logs(), ["log"]);
    assert!(lines(&files.path("log")).len() > count);
    files.start(&[]).end();
    assert_eq!(files.logs().len(), 2, "{:?}", files.logs());
}

#[test]
fn sigusr1_rotates_log_without_losing_lines() {
    let files = ServerFiles::new();
    let server = files.start(&[]);
    let before = lines(&server.log).len();
    server.connect().ok("admin", doc! { "ping": 1 });
    kill_process(server.process, Signal::USR1).expect("it runs");
    // Rotation is complete once both the renamed file and the new file exist.
    wait_until("the rotation", || files.logs().len() >= 2 && server.log.exists());
    server.connect().ok("admin", doc! { "ping": 1 });
    server.end();
    let logs = files.logs();
    assert_eq!(logs.len(), 2, "{logs:?}");
    let old = lines(&files.path(&logs[1]));
    assert!(old.len() >= before, "{old:#?}");
    let all: Vec<Value> = old.into_iter().chain(lines(&server.log)).collect();
    let accepted: Vec<&Value> = all.iter().filter(|line| line["id"] == 22943).collect();
    assert_eq!(accepted.len(), 2, "{all:#?}");
}

#[test]
fn log_rotate_command_rotates_log() {
    let files = ServerFiles::new();
    let server = files.start(&[]);
    server.connect().ok("admin", doc! { "logRotate": 1 });
    assert_eq!(files.logs().len(), 2, "{:?}", files.logs());
    server.end();
}

#[test]
fn unopenable_log_file_fails_startup() {
    let data = directory();
    let log = data.path().join("missing").join("log");
    let finished = DaemonLaunch::on(data.path()).with(&["--logpath"]).with(&[&log]).finish();
    assert_eq!(finished.code, Some(2), "{finished:#?}");
    assert_eq!(finished.stderr.lines().count(), 1, "{finished:#?}");
    assert_eq!(crate::listing(data.path()), [""; 0]);
}
