//! How workers reach the set.
//!
//! Owns the clients' options. Retries are off, for a retry that succeeds hides what happened to the
//! first attempt.

use crate::cluster::{Cluster, SET};
use crate::member;
use mongodb::Client;
use mongodb::options::{Acknowledgment, ClientOptions, WriteConcern};
use quire_tests::{TestFailure, TestResult};
use std::time::Duration;

/// Whom a worker asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientReach {
    /// Whoever is the primary, as applications do.
    Set,
    /// Two of three workers believe in one node, primary or not: they are the first to hear from a
    /// primary that is none.
    SetOrOneNode,
}

/// The clients that all workers share.
pub(crate) struct Clients {
    of_the_set: Vec<Client>,
    of_one_node: Vec<Client>,
}

impl Clients {
    pub(crate) fn new(cluster: &Cluster) -> TestResult<Clients> {
        let of_the_set = (0..2).map(|_| client_of_the_set(cluster)).collect::<TestResult<_>>()?;
        let of_one_node =
            cluster.public_ports().iter().map(|port| client_of_one_node(cluster, *port));
        let of_one_node = of_one_node.collect::<TestResult<_>>()?;
        Ok(Clients { of_the_set, of_one_node })
    }

    /// The clients between which one worker changes at random.
    pub(super) fn of(&self, reach: ClientReach, worker: u32) -> Vec<Client> {
        match reach {
            ClientReach::SetOrOneNode if !worker.is_multiple_of(3) => self.of_one_node.clone(),
            ClientReach::Set | ClientReach::SetOrOneNode => self.of_the_set.clone(),
        }
    }
}

/// A client of the whole set, as applications configure it: majority writes.
pub(crate) fn client_of_the_set(cluster: &Cluster) -> TestResult<Client> {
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

/// A client that believes in one node, primary or not.
fn client_of_one_node(cluster: &Cluster, port: u16) -> TestResult<Client> {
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
