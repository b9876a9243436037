//! The driver clients that workers use.
//!
//! Retries are off, because a successful retry would hide the outcome of the first attempt.

use crate::cluster::{Cluster, SET};
use crate::member;
use mongodb::Client;
use mongodb::options::{Acknowledgment, ClientOptions, WriteConcern};
use quire_harness::{TestFailure, TestResult};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientRouting {
    /// Workers connect to the replica set's current primary, as applications do.
    Set,
    /// Two out of every three workers connect directly to a single node, whether or not it is
    /// primary, so that they can reach a stale primary.
    SetOrOneNode,
}

/// The clients that all workers share.
pub(crate) struct Clients {
    replica_set: Vec<Client>,
    direct: Vec<Client>,
}

impl Clients {
    pub(crate) fn new(cluster: &Cluster) -> TestResult<Clients> {
        let replica_set = (0..2).map(|_| replica_set_client(cluster)).collect::<TestResult<_>>()?;
        let direct = cluster.public_ports().iter().map(|port| direct_client(cluster, *port));
        let direct = direct.collect::<TestResult<_>>()?;
        Ok(Clients { replica_set, direct })
    }

    pub(super) fn of(&self, routing: ClientRouting, worker: u32) -> Vec<Client> {
        match routing {
            ClientRouting::SetOrOneNode if !worker.is_multiple_of(3) => self.direct.clone(),
            ClientRouting::Set | ClientRouting::SetOrOneNode => self.replica_set.clone(),
        }
    }
}

pub(crate) fn replica_set_client(cluster: &Cluster) -> TestResult<Client> {
    let ports = cluster.public_ports();
    let options = ClientOptions::builder()
        .hosts(ports.iter().map(|port| member::address(*port)).collect::<Vec<_>>())
        .repl_set_name(SET.to_owned())
        .retry_writes(false)
        .retry_reads(false)
        .connect_timeout(Duration::from_secs(1))
        .heartbeat_freq(Duration::from_secs(1))
        .server_selection_timeout(Duration::from_secs(3))
        .write_concern(majority())
        .build();
    connect(cluster, options)
}

fn direct_client(cluster: &Cluster, port: u16) -> TestResult<Client> {
    let options = ClientOptions::builder()
        .hosts(vec![member::address(port)])
        .direct_connection(true)
        .retry_writes(false)
        .retry_reads(false)
        .connect_timeout(Duration::from_secs(1))
        .heartbeat_freq(Duration::from_secs(1))
        .server_selection_timeout(Duration::from_secs(1))
        .write_concern(majority())
        .build();
    connect(cluster, options)
}

fn connect(cluster: &Cluster, mut options: ClientOptions) -> TestResult<Client> {
    if let Some(security) = cluster.security() {
        security.configure_worker(&mut options);
    }
    Client::with_options(options).map_err(TestFailure::during("creating a client"))
}

fn majority() -> WriteConcern {
    WriteConcern::builder().w(Acknowledgment::Majority).build()
}
