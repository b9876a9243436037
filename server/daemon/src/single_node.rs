//! Sets up the single-node replica set of a server started without `--replSet`.
//!
//! Chooses the set name and the address to advertise, and provides a replica set host with no
//! peers.

use quire_compat::server_info::ServerInfo;
use quire_config::SingleNodeMode;
use quire_data_directory::stores::Stores;
use quire_execution::Clock;
use quire_execution::wait::BoxedFuture;
use quire_process::wall_clock::WallClock;
use quire_process::{machine, random};
use quire_replset::set::{AdvertisedAddress, MemberStartup, PeerIdentity, ReplicaSetHost};
use quire_replset::{BoundConfig, HostPort, RaftId, ReplicaSet};
use quire_server_state::Server;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const NODE: RaftId = 1;

/// Maximum wait at startup for the first Raft log entry, which sets the cluster time. The server
/// then accepts clients anyway.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Creates the single-node replica set, or returns `None` for a standalone or read-only server.
/// `loopback` is set if the server listens only on loopback.
///
/// The server cannot know its address behind a port mapping or tunnel, so it advertises an
/// address to remote clients only if the operator configures one.
pub(crate) fn set(
    setting: &SingleNodeMode,
    server_info: &ServerInfo,
    stores: &Stores,
    loopback: Option<SocketAddr>,
) -> Option<Arc<ReplicaSet>> {
    let own = match loopback {
        Some(address) => HostPort::new(address.ip().to_string(), address.port()),
        None => HostPort::new(server_info.host.clone(), server_info.port),
    };
    let (advertised, address, name) = match setting {
        _ if server_info.read_only => return None,
        SingleNodeMode::Standalone => return None,
        SingleNodeMode::Advertised { set, address } => {
            let address = HostPort::new(address.host.clone(), address.port);
            (AdvertisedAddress::AsConfigured, address, set.clone())
        }
        SingleNodeMode::Auto if loopback.is_some() => (AdvertisedAddress::AsReached, own, None),
        SingleNodeMode::Auto | SingleNodeMode::Unadvertised => {
            (AdvertisedAddress::Nowhere, own, None)
        }
    };
    let replica = stores.group.replica().clone();
    let name = name.or_else(|| former_name(&replica.view().membership.detail));
    let name = name.unwrap_or_else(|| default_name(advertised, &address, &server_info.host));
    log_topology(advertised, &address, &name);
    let founding = MemberStartup {
        name,
        seeds: Vec::new(),
        address,
        node: NODE,
        process: server_info.process,
        restart_from_copy: false,
    };
    let sequencer = stores.group.sequencer.clone();
    let set = ReplicaSet::single_node(founding, advertised, Arc::new(NoPeers), replica, sequencer);
    Some(Arc::new(set))
}

/// Returns the default replica set name.
///
/// The name must be stable, because drivers permanently drop a set whose name changes, and a
/// recreated container has a new host name. But servers that advertise 127.0.0.1 need a name unique
/// to their machine, or a client connected through a tunnel could be redirected to a different
/// server and write there.
fn default_name(advertised: AdvertisedAddress, address: &HostPort, host: &str) -> String {
    match advertised {
        AdvertisedAddress::AsConfigured if address.is_localhost() => {
            machine::boot_id().map_or_else(|| host.to_owned(), |boot| format!("quire-{boot}"))
        }
        AdvertisedAddress::AsConfigured => address.host().to_owned(),
        AdvertisedAddress::AsReached | AdvertisedAddress::Nowhere => host.to_owned(),
    }
}

/// Returns the name of the replica set that this data previously belonged to, if any. Clients may
/// still connect with that name.
fn former_name(configuration: &[u8]) -> Option<String> {
    BoundConfig::decode(configuration).ok().map(|bound| bound.config.name)
}

fn log_topology(advertised: AdvertisedAddress, address: &HostPort, name: &str) {
    let shown = match advertised {
        AdvertisedAddress::AsReached => {
            "clients see a single-node replica set at the address they connected to; see \
             --advertise for tunnels and proxies"
        }
        AdvertisedAddress::AsConfigured => {
            "clients see a single-node replica set at the configured address"
        }
        AdvertisedAddress::Nowhere => {
            "clients see a standalone server; use --advertise to appear as a replica set"
        }
    };
    tracing::info!(
        target: "REPL",
        id = 7_200_090,
        ctx = "initandlisten",
        set = name,
        address = %address,
        shown,
        "Transactions, retryable writes and change streams are available without --replSet"
    );
}

/// Initialises the cluster time of a single-node replica set before clients are accepted.
pub(crate) async fn initialise_cluster_time(server: &Server) {
    let Some(set) = server.replica_set().filter(|set| set.is_standalone()) else { return };
    let begun = tokio::time::timeout(STARTUP_TIMEOUT, set.init_operation_time()).await;
    if !matches!(begun, Ok(Ok(()))) {
        tracing::warn!(
            target: "REPL",
            id = 7_200_091,
            ctx = "initandlisten",
            "The Raft log is empty and not yet writable; the first write will initialise the \
             cluster time"
        );
    }
}

struct NoPeers;

impl ReplicaSetHost for NoPeers {
    fn probe(
        &self,
        host: &HostPort,
        _: Duration,
    ) -> BoxedFuture<'static, Result<PeerIdentity, String>> {
        let why = format!("cannot contact {host}: this server was started without --replSet");
        Box::pin(async move { Err(why) })
    }

    fn set_members(&self, _: Option<&HostPort>, _: Vec<(RaftId, HostPort)>) {}

    fn send_gossip(&self, _: RaftId, _: Vec<u8>) {}

    fn connection_error(&self, _: RaftId) -> Option<String> {
        None
    }

    fn sleep(&self, duration: Duration) -> BoxedFuture<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn now_millis(&self) -> i64 {
        WallClock.now_millis()
    }

    fn random(&self) -> u64 {
        random::bits()
    }
}
