//! Presents a server started without `--replSet` as a single-node replica set.
//!
//! Its configuration is synthesised and never logged, so the same data can start as a replica set
//! member later. No members can join, and it never steps down.
//!
//! Drivers abandon their seed address for the advertised one, so an address is advertised only if
//! it is known to reach this server. Otherwise clients see a standalone, which behaves the same
//! except that some drivers do not start transactions on it.

use super::{Elected, Founding, Parts, ReplicaSet, ReplicaSetHost, time};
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
pub enum Advertised {
    /// The address on which each client connected.
    AsReached,
    /// The server's configured address.
    AsFounded,
    /// No address: clients see a standalone server.
    Nowhere,
}

impl ReplicaSet {
    /// Creates the single-node replica set of a standalone server, whose replica is always the
    /// leader.
    pub fn of_one(
        founding: Founding,
        advertised: Advertised,
        outside: Arc<dyn ReplicaSetHost>,
        replica: Arc<Replica>,
        sequencer: Arc<Sequencer>,
    ) -> ReplicaSet {
        let (node, term) = (founding.node, replica.term());
        let elected_in = i64::try_from(term.0).unwrap_or(i64::MAX);
        // If the data came from a replica set, continue its configuration version so that drivers
        // accept this primary.
        let before = BoundConfig::decode(&replica.view().membership.detail).ok();
        let config = ReplicaSetConfig {
            name: founding.name.clone(),
            version: before.as_ref().map_or(1, |before| before.config.version),
            term: elected_in,
            members: vec![MemberConfig::new(0, founding.address.clone())],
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
        let at_millis = outside.now_millis();
        let elected =
            Elected { term: elected_in, at_millis, newest: time::op_time(replica.applied()) };
        let mut set = ReplicaSet {
            advertised: Some(advertised),
            begins_anew: before.is_none(),
            ..ReplicaSet::new(founding, outside)
        };
        let inner = set.inner.get_mut();
        inner.view = view;
        inner.detail = Some(Arc::new(detail));
        inner.elected = Some(elected);
        let _ = set.parts.set(Parts { replica, sequencer });
        set
    }

    /// Writes a no-op entry to a new log, so that clients get a non-zero operation time to resume
    /// from.
    pub async fn begin_time(&self) -> Result<()> {
        match self.operation_time().time {
            0 => self.write_note(doc! { "msg": "initiating set" }).await,
            _ => Ok(()),
        }
    }

    /// Returns whether this server was started without `--replSet`.
    pub fn is_lone(&self) -> bool {
        self.advertised.is_some()
    }

    /// Returns whether terms restart with each new data directory and so must not be reported to
    /// drivers.
    pub fn begins_anew(&self) -> bool {
        self.begins_anew
    }

    /// Rejects operations that need a real replica set.
    pub(super) fn check_not_lone(&self) -> Result<()> {
        if self.is_lone() { Err(status::not_replicated()) } else { Ok(()) }
    }

    /// Returns whether a client that connected to `reached` sees a replica set. Unix socket clients
    /// of a standalone server do not, since their socket path may differ.
    pub fn is_shown_at(&self, reached: Option<SocketAddr>) -> bool {
        match self.advertised {
            None => true,
            Some(Advertised::AsReached | Advertised::AsFounded) => reached.is_some(),
            Some(Advertised::Nowhere) => false,
        }
    }

    /// Returns the configuration as advertised to a client that connected to `reached`.
    pub fn config_shown_at<'a>(
        &self,
        config: &'a ReplicaSetConfig,
        reached: Option<SocketAddr>,
    ) -> Cow<'a, ReplicaSetConfig> {
        let (Some(Advertised::AsReached), Some(reached)) = (self.advertised, reached) else {
            return Cow::Borrowed(config);
        };
        let host = HostPort::new(reached.ip().to_canonical().to_string(), reached.port());
        Cow::Owned(ReplicaSetConfig { members: vec![MemberConfig::new(0, host)], ..config.clone() })
    }
}
