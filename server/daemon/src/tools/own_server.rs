//! A server of this very program, for as long as a tool needs it.
//!
//! Owns the process. It shows one version, keeps what it has in memory, and ends with the tool, however that ends. A
//! process takes a tenth of a second and answers exactly as clients are answered; connections, too, differ by version.

use crate::process::exit::FatalError;
use crate::process::random;
use quire_bson::doc;
use quire_config::TestServer;
use quire_config::exit::FAILURE;
use quire_recordings::{AnsweringServer, Player, SocketServer};
use std::io::{self, BufRead, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};

/// The line of the log that says that clients may come, and where.
const WAITING_FOR_CONNECTIONS: &str = "\"id\":23016,";

/// `$sample` and `$rand` choose alike on all servers that are compared.
const SEED: i32 = 42;

/// See the module.
pub(super) struct OwnServer {
    child: Child,
    port: u16,
}

impl OwnServer {
    /// One to which recordings are played.
    pub(super) fn of_version(version: &str) -> Result<OwnServer, FatalError> {
        OwnServer::start(&TestServer { version: version.to_owned(), port: 0, recordings: None })
    }

    pub(super) fn start(server: &TestServer) -> Result<OwnServer, FatalError> {
        let failed = |why: String| {
            FatalError::new(FAILURE, format!("no server of version {}: {why}", server.version))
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
        // Whatever it is, it ends when this is dropped.
        let server = OwnServer { child, port: port.unwrap_or_default() };
        match port {
            Some(_) => Ok(server),
            None => Err(failed("it has ended".to_owned())),
        }
    }

    /// `host:port`
    pub(super) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The server with nobody else on it.
    pub(super) fn player(&self) -> Player<SocketServer> {
        let mut server = SocketServer::at(self.address());
        // Should it not be there, the first question tells.
        let _ = server.ask(None, "admin", &doc! { "quireSeed": SEED });
        Player::new(server, random::bits())
    }
}

impl Drop for OwnServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads a server's log until it says where it listens, and has somebody read on: a server waits for whoever does not.
fn port_of(log: ChildStdout) -> Option<u16> {
    let mut log = BufReader::new(log);
    let mut line = String::new();
    while !line.contains(WAITING_FOR_CONNECTIONS) {
        line.clear();
        if log.read_line(&mut line).ok()? == 0 {
            return None;
        }
    }
    let told: serde_json::Value = serde_json::from_str(&line).ok()?;
    let port = told.pointer("/attr/port")?.as_u64()?;
    let read_on = move || io::copy(&mut log, &mut io::sink());
    std::thread::Builder::new().name("log".to_owned()).spawn(read_on).ok()?;
    u16::try_from(port).ok()
}
