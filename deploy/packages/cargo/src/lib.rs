//! Starts a MongoDB-compatible server for tests, and controls its data and clock.
//!
//! ```no_run
//! let server = quired::Quired::shared();
//! let database = server.fork("shop")?;
//! println!("{}{database}", server.uri());
//! # Ok::<(), std::io::Error>(())
//! ```

mod command;

use command::{Field, FieldValue};
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

/// The id of the log message "Waiting for connections".
const WAITING_FOR_CONNECTIONS: &str = "\"id\":23016,";

/// The number of log lines that a startup error includes.
const LINES_SHOWN: usize = 20;

/// An in-memory server. It stops when this value is dropped, or when this process exits or is killed.
#[derive(Debug)]
pub struct Quired {
    process: Child,
    port: u16,
    uri: String,
    forks: AtomicUsize,
}

impl Quired {
    /// Starts a server, and waits until it accepts connections.
    pub fn start() -> io::Result<Quired> {
        Quired::start_with(&[])
    }

    /// Like [`start`](Quired::start), with additional command-line arguments.
    pub fn start_with(args: &[&str]) -> io::Result<Quired> {
        let mut process = Command::new(binary()?)
            .args(["--port", "0", "--bind_ip", "127.0.0.1", "--nounixsocket"])
            .args(["--storageEngine", "inMemory", "--setParameter", "enableTestCommands=1"])
            .arg("--endWithInput")
            .args(args)
            // The server exits when this pipe closes.
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let Some(log) = process.stdout.take() else {
            return Err(io::Error::new(io::ErrorKind::Other, "cannot read the output of quired"));
        };
        let mut log = BufReader::new(log);
        let port = match wait_for_port(&mut log) {
            Ok(port) => port,
            Err(error) => {
                // `wait` closes the server's standard input, which stops it.
                process.wait()?;
                return Err(error);
            }
        };
        // Drain the log, or the server blocks when the pipe is full.
        thread::spawn(move || io::copy(&mut log, &mut io::sink()));
        let uri = format!("mongodb://127.0.0.1:{port}/");
        Ok(Quired { process, port, uri, forks: AtomicUsize::new(0) })
    }

    /// The server that all tests in this process share. Give each test its own [`fork`](Quired::fork).
    ///
    /// # Panics
    /// If the server cannot be started.
    pub fn shared() -> &'static Quired {
        static SHARED: OnceLock<Quired> = OnceLock::new();
        SHARED.get_or_init(|| Quired::start().unwrap_or_else(|error| panic!("{error}")))
    }

    /// The connection string.
    pub fn uri(&self) -> &str {
        &self.uri
    }

    /// Saves the state of all databases as a named snapshot.
    pub fn snapshot(&self, name: &str) -> io::Result<()> {
        self.run(&[("quireSnapshot", FieldValue::Text(name))])
    }

    /// Restores all databases from a snapshot.
    pub fn restore(&self, name: &str) -> io::Result<()> {
        self.run(&[("quireRestore", FieldValue::Text(name))])
    }

    /// Creates a copy-on-write copy of a database, and returns its name.
    pub fn fork(&self, database: &str) -> io::Result<String> {
        let number = self.forks.fetch_add(1, Ordering::Relaxed);
        let name = format!("{database}_{number}");
        self.run(&[("quireFork", FieldValue::Text(database)), ("to", FieldValue::Text(&name))])?;
        Ok(name)
    }

    /// Advances the server's clock. Data that expires by then is deleted before this returns.
    pub fn advance(&self, by: Duration) -> io::Result<()> {
        let milliseconds = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        self.run(&[
            ("quireClock", FieldValue::Number(1)),
            ("advanceMS", FieldValue::Number(milliseconds)),
        ])
    }

    /// Resets the server's clock to the system time.
    pub fn reset_time(&self) -> io::Result<()> {
        self.run(&[("quireClock", FieldValue::Number(1)), ("reset", FieldValue::Bool(true))])
    }

    /// Deletes expired documents now.
    pub fn expire(&self) -> io::Result<()> {
        self.run(&[("quireExpire", FieldValue::Number(1))])
    }

    /// Seeds `$sample` and `$rand`, which makes them reproducible.
    pub fn seed(&self, number: i64) -> io::Result<()> {
        self.run(&[("quireSeed", FieldValue::Number(number))])
    }

    fn run(&self, fields: &[Field<'_>]) -> io::Result<()> {
        command::run(self.port, fields)
    }
}

impl Drop for Quired {
    fn drop(&mut self) {
        // `wait` closes the server's standard input, which shuts it down cleanly.
        let _ = self.process.wait();
    }
}

/// The path of the bundled server, or `QUIRED_BIN` if it is set.
pub fn binary() -> io::Result<PathBuf> {
    if let Some(path) = std::env::var_os("QUIRED_BIN") {
        return Ok(path.into());
    }
    let packed = [env!("CARGO_MANIFEST_DIR"), "bin", std::env::consts::ARCH, "quired"];
    let server: PathBuf = packed.iter().collect();
    if cfg!(target_os = "linux") && server.exists() {
        return Ok(server);
    }
    let message = format!("{} not found; set QUIRED_BIN to the path of quired", server.display());
    Err(io::Error::new(io::ErrorKind::NotFound, message))
}

fn wait_for_port(log: &mut impl BufRead) -> io::Result<u16> {
    let mut last = VecDeque::new();
    for line in log.lines() {
        let line = line?;
        if line.contains(WAITING_FOR_CONNECTIONS) {
            let (_, rest) = line.split_once("\"port\":").unwrap_or_default();
            let digits = rest.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
            return digits
                .parse()
                .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, line.clone()));
        }
        last.push_back(line);
        if last.len() > LINES_SHOWN {
            last.pop_front();
        }
    }
    let tail = last.into_iter().collect::<Vec<_>>().join("\n");
    Err(io::Error::new(io::ErrorKind::Other, format!("quired exited during startup:\n{tail}")))
}
