//! A `quired` or `mongod` process on an empty directory and a free port.
//!
//! Its log goes to a file, which is printed if startup fails.

use super::kill_child;
use crate::client::BenchClient;
use crate::options::BenchOptions;
use crate::scratch::ScratchDirectory;
use crate::stream::Store;
use crate::target::{BenchTarget, TargetProtocol};
use crate::zipf::Zipf;
use quire_bson::doc;
use quire_harness::{TestCertificates, TestFailure, TestResult, free_port};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The interval between connection attempts during startup.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Clone, Debug)]
pub(crate) struct ServerLaunch {
    pub(crate) binary: PathBuf,
    pub(crate) arguments: Vec<String>,
}

impl ServerLaunch {
    pub(crate) fn new(binary: &Path) -> ServerLaunch {
        ServerLaunch { binary: binary.to_owned(), arguments: Vec::new() }
    }

    /// Returns the servers to measure, by name. The first is `quired`; the others are its baselines.
    pub(crate) fn all(options: &BenchOptions) -> Vec<(&'static str, ServerLaunch)> {
        let cache = options.cache_gib.to_string();
        let binaries = [
            ("quired", Some(&options.quired)),
            ("mongod", options.mongod.as_ref()),
            ("other", options.other.as_ref()),
        ];
        let launch = |binary| ServerLaunch::new(binary).with(&["--wiredTigerCacheSizeGB", &cache]);
        binaries.into_iter().filter_map(|(name, binary)| Some((name, launch(binary?)))).collect()
    }

    pub(crate) fn with(&self, arguments: &[&str]) -> ServerLaunch {
        let mut launch = self.clone();
        launch.arguments.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        launch
    }

    /// Accepts TLS connections, with or without a client certificate, as well as plain ones.
    pub(crate) fn with_tls(&self, certificates: &TestCertificates) -> ServerLaunch {
        let mut launch = self.with(&["--tlsAllowConnectionsWithoutCertificates"]);
        launch.arguments.extend(certificates.server_args("allowTLS"));
        launch
    }
}

pub(crate) struct ServerInstance {
    launch: ServerLaunch,
    child: Child,
    pub(crate) address: SocketAddr,
    directory: ScratchDirectory,
}

impl ServerInstance {
    /// Starts a server. `name` must be unique among the running servers.
    pub(crate) fn start(
        launch: &ServerLaunch,
        parent: &Path,
        name: &str,
    ) -> TestResult<ServerInstance> {
        let directory = ScratchDirectory::new(parent, name)?;
        fs::create_dir(data_of(&directory))?;
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let child = spawn(launch, &directory, address)?;
        let mut server = ServerInstance { launch: launch.clone(), child, address, directory };
        server.wait_for_ping()?;
        Ok(server)
    }

    pub(crate) fn process_id(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn target(&self, records: u64) -> BenchTarget {
        BenchTarget {
            address: self.address,
            processes: vec![self.process_id()],
            protocol: TargetProtocol::OpMsg,
            store: Store::new(records, Arc::new(Zipf::new(records))),
        }
    }

    pub(crate) fn data(&self) -> PathBuf {
        data_of(&self.directory)
    }

    pub(crate) fn stop(&mut self) -> TestResult<()> {
        let process = Pid::from_child(&self.child);
        kill_process(process, Signal::TERM).map_err(std::io::Error::from)?;
        self.child.wait()?;
        Ok(())
    }

    pub(crate) fn kill(&mut self) {
        kill_child(&mut self.child);
    }

    /// Restarts a stopped server on its data, and returns the time until its first ping reply.
    pub(crate) fn restart(&mut self) -> TestResult<Duration> {
        let begun = Instant::now();
        self.child = spawn(&self.launch, &self.directory, self.address)?;
        self.wait_for_ping()?;
        Ok(begun.elapsed())
    }

    fn wait_for_ping(&mut self) -> TestResult<()> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        loop {
            let ping = BenchClient::connect(self.address)
                .and_then(|mut client| client.command("admin", doc! { "ping": 1 }));
            if ping.is_ok() {
                return Ok(());
            }
            let what = match self.child.try_wait()? {
                Some(status) => format!("the server exited with {status}"),
                None if Instant::now() > deadline => "the server did not start in time".to_owned(),
                None => {
                    std::thread::sleep(POLL_INTERVAL);
                    continue;
                }
            };
            let log = fs::read_to_string(log_of(&self.directory)).unwrap_or_default();
            return Err(TestFailure::new(format!("{what}; its log:\n{log}")));
        }
    }
}

impl Drop for ServerInstance {
    fn drop(&mut self) {
        kill_child(&mut self.child);
    }
}

fn data_of(directory: &ScratchDirectory) -> PathBuf {
    directory.path().join("data")
}

fn log_of(directory: &ScratchDirectory) -> PathBuf {
    directory.path().join("server.log")
}

fn spawn(
    launch: &ServerLaunch,
    directory: &ScratchDirectory,
    address: SocketAddr,
) -> TestResult<Child> {
    let log = File::options().create(true).append(true).open(log_of(directory))?;
    Command::new(&launch.binary)
        .arg("--dbpath")
        .arg(data_of(directory))
        .args(["--port", &address.port().to_string(), "--bind_ip", "127.0.0.1"])
        .args(["--nounixsocket", "--quiet"])
        .args(&launch.arguments)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .map_err(TestFailure::during(format!("starting {}", launch.binary.display())))
}
