//! A single `quired` or `mongod` under measurement. It counts as started once it answers a ping.

use crate::client::BenchClient;
use crate::stream::Store;
use crate::target::{BenchTarget, TargetProtocol};
use crate::zipf::Zipf;
use quire_bson::doc;
use quire_harness::{DaemonLaunch, ReservedPort, RestartableServer, TestResult, scratch_directory};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;

pub(crate) struct ServerInstance {
    pub(crate) process: RestartableServer,
    pub(crate) address: SocketAddr,
    /// Declared last, so that it is removed after the server is killed.
    _directory: TempDir,
}

impl ServerInstance {
    /// Starts a server on an empty directory in `parent`.
    pub(crate) fn start(
        launch: &DaemonLaunch,
        parent: &Path,
        name: &str,
    ) -> TestResult<ServerInstance> {
        let directory = scratch_directory(parent, name)?;
        let process =
            RestartableServer::new(launch, ReservedPort::any(), directory.path().to_owned());

        let mut instance =
            ServerInstance { address: process.address(), process, _directory: directory };
        instance.restart()?;
        Ok(instance)
    }

    /// Restarts a stopped server on its data, and returns the time until its first ping reply.
    pub(crate) fn restart(&mut self) -> TestResult<Duration> {
        let begun = Instant::now();
        self.process.start()?;
        BenchClient::connect(self.address)?.command("admin", doc! { "ping": 1 })?;
        Ok(begun.elapsed())
    }

    pub(crate) fn process_id(&self) -> u32 {
        self.process.daemon().process_id()
    }

    pub(crate) fn target(&self, records: u64) -> BenchTarget {
        BenchTarget {
            address: self.address,
            processes: vec![self.process_id()],
            protocol: TargetProtocol::OpMsg,
            store: Store::new(records, Arc::new(Zipf::new(records))),
        }
    }
}
