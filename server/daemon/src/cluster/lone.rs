//! This process without a replica set: a set of one to its clients.
//!
//! Owns which address they are told, and the world around a set in which nobody else is.

use crate::process::wall_clock::WallClock;
use crate::process::{machine, random};
use crate::storage::stores::Stores;
use quire_compat::facts::Facts;
use quire_config::LoneSetting;
use quire_context::Server;
use quire_execution::Clock;
use quire_execution::wait::BoxedFuture;
use quire_replset::set::{Advertised, Founding, PeerIdentity, ReplicaSetHost};
use quire_replset::{BoundConfig, HostPort, RaftId, ReplicaSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Its number where there is no other.
const NODE: RaftId = 1;

/// How long the log of new data may take to get a time, before clients are let in without one.
const PATIENCE: Duration = Duration::from_secs(1);

/// The set that this server is; `None` where it is to be a standalone, or can only be read. `loopback` is
/// where this machine finds it, if no other one can.
///
/// Other machines may know it by a name, by a port that was mapped, or by an address that is another one after the
/// next start. None of them is known here, so nobody is sent to one unless an operator names it. That holds for a
/// tunnel to a server of this machine too; it cannot be told from this machine's own clients.
pub(crate) fn set(
    setting: &LoneSetting,
    facts: &Facts,
    stores: &Stores,
    loopback: Option<SocketAddr>,
) -> Option<Arc<ReplicaSet>> {
    let own = match loopback {
        Some(address) => HostPort::new(address.ip().to_string(), address.port()),
        None => HostPort::new(facts.host.clone(), facts.port),
    };
    let (advertised, address, name) = match setting {
        _ if facts.read_only => return None,
        LoneSetting::Standalone => return None,
        LoneSetting::Advertised { set, address } => {
            let address = HostPort::new(address.host.clone(), address.port);
            (Advertised::AsFounded, address, set.clone())
        }
        LoneSetting::Unsaid if loopback.is_some() => (Advertised::AsReached, own, None),
        LoneSetting::Unsaid | LoneSetting::Unadvertised => (Advertised::Nowhere, own, None),
    };
    let replica = stores.group.replica().clone();
    let name = name.or_else(|| former_name(&replica.view().membership.detail));
    let name = name.unwrap_or_else(|| usual_name(advertised, &address, &facts.host));
    tell(advertised, &address, &name);
    let founding =
        Founding { name, seeds: Vec::new(), address, node: NODE, process: facts.process };
    let sequencer = stores.group.sequencer.clone();
    let set = ReplicaSet::of_one(founding, advertised, Arc::new(Nobody), replica, sequencer);
    Some(Arc::new(set))
}

/// The name of a set that nobody has named.
///
/// Clients leave a set for good whose name has changed, and a container that is made again has another host name. But
/// of all servers that answer at 127.0.0.1 somewhere, each has to have a name of its machine: else a client that a
/// tunnel led here would be sent to another one, and write there.
fn usual_name(advertised: Advertised, address: &HostPort, host: &str) -> String {
    match advertised {
        Advertised::AsFounded if address.is_localhost() => {
            machine::boot_id().map_or_else(|| host.to_owned(), |boot| format!("quire-{boot}"))
        }
        Advertised::AsFounded => address.host().to_owned(),
        Advertised::AsReached | Advertised::Nowhere => host.to_owned(),
    }
}

/// The name of the set to which the data belongs, if it is one: clients may ask for it.
fn former_name(configuration: &[u8]) -> Option<String> {
    BoundConfig::decode(configuration).ok().map(|bound| bound.config.name)
}

fn tell(advertised: Advertised, address: &HostPort, name: &str) {
    let shown = match advertised {
        Advertised::AsReached => {
            "a replica set of one, at the address that they came to; see --advertise for tunnels and proxies"
        }
        Advertised::AsFounded => "a replica set of one, at this address",
        Advertised::Nowhere => "a standalone, at the address that they know; see --advertise",
    };
    tracing::info!(
        target: "REPL",
        id = 7_200_090,
        ctx = "initandlisten",
        set = name,
        address = %address,
        shown,
        "Transactions, retryable writes and change streams are served without --replSet"
    );
}

/// Does what has to be done before clients come.
pub(crate) async fn begin(server: &Server) {
    let Some(set) = server.replica_set().filter(|set| set.is_lone()) else { return };
    let begun = tokio::time::timeout(PATIENCE, set.begin_time()).await;
    if !matches!(begun, Ok(Ok(()))) {
        tracing::warn!(
            target: "REPL",
            id = 7_200_091,
            ctx = "initandlisten",
            "The log is empty and takes nothing yet: the first write gives it a time"
        );
    }
}

/// The other members of a set that has none.
struct Nobody;

impl ReplicaSetHost for Nobody {
    fn probe(
        &self,
        host: &HostPort,
        _: Duration,
    ) -> BoxedFuture<'static, Result<PeerIdentity, String>> {
        let why = format!("{host} is not asked by a server without a replica set");
        Box::pin(async move { Err(why) })
    }

    fn set_members(&self, _: Option<&HostPort>, _: Vec<(RaftId, HostPort)>) {}

    fn tell(&self, _: RaftId, _: Vec<u8>) {}

    fn trouble_with(&self, _: RaftId) -> Option<String> {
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
