//! A temporary `quired` child process for the tools that replay traffic recordings.
//!
//! The child emulates one MongoDB version, stores data in memory, and exits with the tool. It
//! starts in about 100 ms and, unlike an in-process server, also reproduces that version's
//! connection-level behaviour.

use crate::process::exit::FatalError;
use crate::process::random;
use quire_bson::doc;
use quire_config::TestServer;
use quire_config::exit::FAILURE;
use quire_recordings::{Player, ReplayTarget, SocketServer};
use std::io::{self, BufRead, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};

/// Identifies the "Waiting for connections" log message, which contains the port.
const WAITING_FOR_CONNECTIONS: &str = "\"id\":23016,";

/// A fixed seed, so that `$sample` and `$rand` give the same results on all compared servers.
const SEED: i32 = 42;

/// A child server process, which is killed on drop.
pub(super) struct ChildServer {
    child: Child,
    port: u16,
}

impl ChildServer {
    /// Starts a server to replay recordings against.
    pub(super) fn of_version(version: &str) -> Result<ChildServer, FatalError> {
        ChildServer::start(&TestServer { version: version.to_owned(), port: 0, recordings: None })
    }

    pub(super) fn start(server: &TestServer) -> Result<ChildServer, FatalError> {
        let failed = |why: String| {
            FatalError::new(
                FAILURE,
                format!("cannot start a server for version {}: {why}", server.version),
            )
        };
        let program = std::env::current_exe().map_err(|error| failed(error.to_string()))?;
        let mut command = Command::new(program);
        command.args(server.flags()).stdin(Stdio::piped()).stdout(Stdio::piped());
        for (name, _) in std::env::vars_os() {
            if quire_config::reads_variable(&name.to_string_lossy()) {
                command.env_remove(name);
            }
        }
        let mut child = command.spawn().map_err(|error| failed(error.to_string()))?;
        let port = child.stdout.take().and_then(port_of);
        // Wrap the child process in a `ChildServer` before checking the port, so that it is killed
        // if startup failed.
        let server = ChildServer { child, port: port.unwrap_or_default() };
        match port {
            Some(_) => Ok(server),
            None => Err(failed("the server process exited during startup".to_owned())),
        }
    }

    pub(super) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Seeds the child server's random generator and returns a client that replays recorded
    /// requests.
    pub(super) fn player(&self) -> Player<SocketServer> {
        let mut server = SocketServer::at(self.address());
        // Ignore an error here: if the server is down, the first replayed request reports it.
        let _ = server.send_command(None, "admin", &doc! { "quireSeed": SEED });
        Player::new(server, random::bits())
    }
}

impl Drop for ChildServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads the server's log until it reports its port. A thread then discards the rest, because a
/// full pipe would block the server.
fn port_of(log: ChildStdout) -> Option<u16> {
    let mut log = BufReader::new(log);
    let mut line = String::new();
    while !line.contains(WAITING_FOR_CONNECTIONS) {
        line.clear();
        if log.read_line(&mut line).ok()? == 0 {
            return None;
        }
    }
    let entry: serde_json::Value = serde_json::from_str(&line).ok()?;
    let port = entry.pointer("/attr/port")?.as_u64()?;
    let drain = move || io::copy(&mut log, &mut io::sink());
    std::thread::Builder::new().name("log".to_owned()).spawn(drain).ok()?;
    u16::try_from(port).ok()
}
