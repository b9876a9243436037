//! Presents a server started without `--replSet` as a single-node replica set.
//!
//! The configuration is synthesised and never logged, so the same data can start as a replica set
//! member later. No members can join, and the server never steps down.
//!
//! Drivers switch from their seed address to the address that the server advertises, so the server
//! advertises one only if it is known to be reachable. Otherwise the server appears as a
//! standalone. It then behaves the same, but some drivers refuse to start transactions on it.

use super::{Elected, MemberStartup, Parts, ReplicaSet, ReplicaSetHost, cluster_time};
use crate::{BoundConfig, HostPort, MemberConfig, ReplicaSetConfig, ReplicaSetSettings, status};
use quire_bson::doc;
use quire_consensus::{MemberView, Membership, Replica, Role};
use quire_errors::Result;
use quire_execution::Sequencer;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

/// Which address a single-node replica set advertises to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdvertisedAddress {
    /// Advertise to each client the address on which it connected.
    AsReached,
    /// Advertise the server's configured address.
    AsConfigured,
    /// Advertise no address, so that clients see a standalone server.
    Nowhere,
}

impl ReplicaSet {
    /// Creates the single-node replica set of a standalone server, whose replica is always the
    /// leader.
    pub fn single_node(
        startup: MemberStartup,
        advertised: AdvertisedAddress,
        host_env: Arc<dyn ReplicaSetHost>,
        replica: Arc<Replica>,
        sequencer: Arc<Sequencer>,
    ) -> ReplicaSet {
        let (node, term) = (startup.node, replica.term());
        let elected_in = i64::try_from(term.0).unwrap_or(i64::MAX);
        // Keep any stored configuration version, so that drivers accept this primary.
        let before = BoundConfig::decode(&replica.view().membership.detail).ok();
        let config = ReplicaSetConfig {
            name: startup.name.clone(),
            version: before.as_ref().map_or(1, |before| before.config.version),
            term: elected_in,
            members: vec![MemberConfig::new(0, startup.address.clone())],
            protocol_version: 1,
            journal_majority: true,
            settings: ReplicaSetSettings::default(),
        };
        let detail = BoundConfig::new(config, BTreeMap::from([(0, node)]));
        let membership = Membership { detail: detail.encode(), ..Membership::alone(node) };
        let view = MemberView {
            node,
            role: Role::Leader,
            term,
            leader: Some(node),
            writable: true,
            membership: Arc::new(membership),
            ..MemberView::default()
        };
        let at_millis = host_env.now_millis();
        let elected = Elected {
            term: elected_in,
            at_millis,
            newest: cluster_time::op_time(replica.applied()),
        };
        let mut set = ReplicaSet {
            advertised: Some(advertised),
            has_ephemeral_terms: before.is_none(),
            ..ReplicaSet::new(startup, host_env)
        };
        let inner = set.inner.get_mut();
        inner.view = view;
        inner.bound_config = Some(Arc::new(detail));
        inner.elected = Some(elected);
        let _ = set.parts.set(Parts { replica, sequencer });
        set
    }

    /// Writes a no-op entry to a new log, so that clients get a non-zero operation time to resume
    /// from.
    pub async fn init_operation_time(&self) -> Result<()> {
        match self.operation_time().time {
            0 => self.write_noop(doc! { "msg": "initiating set" }).await,
            _ => Ok(()),
        }
    }

    /// Returns whether this server was started without `--replSet`.
    pub fn is_standalone(&self) -> bool {
        self.advertised.is_some()
    }

    /// Returns whether Raft terms reset when the data directory is replaced, as on a standalone.
    /// Such terms must not be reported to drivers.
    pub fn has_ephemeral_terms(&self) -> bool {
        self.has_ephemeral_terms
    }

    /// Rejects operations that need a real replica set.
    pub(super) fn check_not_standalone(&self) -> Result<()> {
        if self.is_standalone() { Err(status::not_replicated()) } else { Ok(()) }
    }

    /// Returns whether a client that connected to this local address sees a replica set. Without
    /// `--replSet`, Unix socket clients do not, since their socket path may differ.
    pub fn is_advertised_at(&self, reached: Option<SocketAddr>) -> bool {
        match self.advertised {
            None => true,
            Some(AdvertisedAddress::AsReached | AdvertisedAddress::AsConfigured) => {
                reached.is_some()
            }
            Some(AdvertisedAddress::Nowhere) => false,
        }
    }

    /// Returns the configuration to advertise to a client that connected to this local address.
    pub fn advertised_config<'a>(
        &self,
        config: &'a ReplicaSetConfig,
        reached: Option<SocketAddr>,
    ) -> Cow<'a, ReplicaSetConfig> {
        let (Some(AdvertisedAddress::AsReached), Some(reached)) = (self.advertised, reached) else {
            return Cow::Borrowed(config);
        };
        let host = HostPort::new(reached.ip().to_canonical().to_string(), reached.port());
        Cow::Owned(ReplicaSetConfig { members: vec![MemberConfig::new(0, host)], ..config.clone() })
    }
}
