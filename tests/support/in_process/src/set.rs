//! In-process test servers that run as a single-node replica set, using the real member and Raft
//! replica with no peers.

use crate::{FakeHost, Rig, block_on};
use quire_bson::{ObjectId, doc};
use quire_compat::emulated_version::EmulatedVersion;
use quire_consensus::{Replica, ReplicaContext, ReplicaOptions};
use quire_execution::Clock;
use quire_execution::wait::BoxedFuture;
use quire_groups::LocalGroup;
use quire_log::{LogStore, StateMachine};
use quire_privileges::MemberKeys;
use quire_query::Workspace;
use quire_replset::set::{
    AdvertisedAddress, MemberStartup, PeerIdentity, PeerNotice, ReplicaSetHost, ReplicaSetListener,
};
use quire_replset::{HostPort, RaftId, ReplicaSet};
use quire_request::client::Client;
use quire_request::host::Host;
use quire_security::access_control::AccessControl;
use quire_security::audit::{AuditFormat, AuditLog};
use quire_server_state::{Server, ServerParts};
use std::sync::{Arc, Weak};
use std::time::Duration;

const NODE: RaftId = 7;

impl Rig {
    pub fn without_configuration() -> Rig {
        Rig::uninitiated(EmulatedVersion::default(), |parts| parts)
    }

    /// Creates an uninitiated replica set member with a separate, unreplicated store for the
    /// `local` database.
    pub fn with_local_group() -> Rig {
        Rig::uninitiated(EmulatedVersion::default(), |parts| ServerParts {
            own_group: local_group(),
            ..parts
        })
    }

    /// Creates a server as if started without `--replSet`, advertising itself as `advertised`. The
    /// client is connected over a Unix socket.
    pub fn single_node(advertised: AdvertisedAddress) -> Rig {
        let host = Arc::new(FakeHost::default());
        let parts = super::parts(&host, EmulatedVersion::default(), None);
        let (replica, sequencer) = (parts.group.replica().clone(), parts.group.sequencer.clone());
        let outside = Arc::new(IsolatedHost { host: host.clone() });
        let set = ReplicaSet::single_node(founding(), advertised, outside, replica, sequencer);
        block_on(set.init_operation_time()).expect("the log accepts entries");
        let server = Server::new(ServerParts { replica_set: Some(Arc::new(set)), ..parts });
        Rig { server: Arc::new(server), client: Arc::new(Client::new(1, None)), host }
    }

    fn uninitiated(
        emulated_version: EmulatedVersion,
        change: impl FnOnce(ServerParts) -> ServerParts,
    ) -> Rig {
        Rig::uninitiated_on(Arc::new(FakeHost::default()), emulated_version, change)
    }

    fn uninitiated_on(
        host: Arc<FakeHost>,
        emulated_version: EmulatedVersion,
        change: impl FnOnce(ServerParts) -> ServerParts,
    ) -> Rig {
        let set =
            Arc::new(ReplicaSet::new(founding(), Arc::new(IsolatedHost { host: host.clone() })));
        let server =
            Arc::new(Server::new(change(super::parts(&host, emulated_version, Some(set.clone())))));
        set.attach(
            server.groups().replicated().replica().clone(),
            server.groups().replicated().sequencer.clone(),
        );
        set.listen(Arc::new(ServerListener(Arc::downgrade(&server))));
        Rig { server, client: Arc::new(Client::new(1, None)), host }
    }

    pub fn primary() -> Rig {
        let rig = Rig::without_configuration();
        rig.ok("admin", doc! {"replSetInitiate": {}});
        rig
    }

    pub fn primary_with(workspace: Workspace) -> Rig {
        let rig = Rig::uninitiated(EmulatedVersion::default(), |parts| ServerParts {
            workspace,
            ..parts
        });
        rig.ok("admin", doc! {"replSetInitiate": {}});
        rig
    }

    pub fn audited_primary() -> Rig {
        let host = Arc::new(FakeHost::default());
        let log = AuditLog::new(host.clone(), AuditFormat::Bson, None).unwrap();
        let audited =
            |parts| ServerParts { audit_log: Some(log), own_group: local_group(), ..parts };
        let rig = Rig::uninitiated_on(host, EmulatedVersion::default(), audited);
        rig.ok("admin", doc! {"replSetInitiate": {}});
        rig.host.audited.lock().clear();
        rig
    }

    pub fn primary_as(version: &str) -> Rig {
        let emulated_version = EmulatedVersion::named(version).expect("a version");
        let rig = Rig::uninitiated(emulated_version, |parts| parts);
        rig.ok("admin", doc! {"replSetInitiate": {}});
        rig
    }

    /// Creates a primary with authentication enabled and no users. `key` authenticates other
    /// members.
    pub fn secured_primary(key: &str) -> Rig {
        let access = AccessControl::new(true, MemberKeys::new(&[key.to_owned().into()]));
        let rig =
            Rig::uninitiated(EmulatedVersion::default(), |parts| ServerParts { access, ..parts });
        rig.ok("admin", doc! {"replSetInitiate": {}});
        rig
    }

    /// Creates a secondary: a primary that has stepped down and is not electable for ten minutes.
    pub fn secondary() -> Rig {
        let rig = Rig::primary();
        rig.step_down();
        rig
    }

    pub fn step_down(&self) {
        self.ok("admin", doc! {"replSetStepDown": 600, "force": true});
        // Poll until the member reports itself as a secondary, since it notices only at its next
        // Raft tick that it has no leader.
        for _ in 0..200 {
            let hello = self.ok("admin", doc! {"isMaster": 1});
            if hello.get_bool("secondary").unwrap() {
                return;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        panic!("the member did not become a secondary");
    }
}

fn local_group() -> Option<LocalGroup> {
    let group = super::parts(&Arc::default(), EmulatedVersion::default(), None).group;
    Some(LocalGroup::new(move || Ok(group.clone()), |open| open()))
}

fn founding() -> MemberStartup {
    MemberStartup {
        name: "rs".to_owned(),
        seeds: Vec::new(),
        address: HostPort::new("localhost", 27017),
        node: NODE,
        process: ObjectId::from_bytes([1; 12]),
        restart_from_copy: false,
    }
}

pub(super) fn join(
    log: Arc<dyn LogStore>,
    machine: Arc<dyn StateMachine>,
    set: Arc<ReplicaSet>,
) -> Replica {
    let options = ReplicaOptions { node: NODE, ..ReplicaOptions::default() };
    let surroundings = ReplicaContext { observer: set, ..ReplicaContext::default() };
    Replica::join(log, machine, options, surroundings).expect("a new replica")
}

/// A `ReplicaSetHost` for which every peer is unreachable.
struct IsolatedHost {
    host: Arc<FakeHost>,
}

impl ReplicaSetHost for IsolatedHost {
    fn probe(
        &self,
        host: &HostPort,
        _: Duration,
    ) -> BoxedFuture<'static, Result<PeerIdentity, String>> {
        let why = format!("no server is listening at {host}");
        Box::pin(async move { Err(why) })
    }

    fn set_members(&self, _own: Option<&HostPort>, _others: Vec<(RaftId, HostPort)>) {}

    fn connection_error(&self, _node: RaftId) -> Option<String> {
        None
    }

    fn send_gossip(&self, _node: RaftId, _bytes: Vec<u8>) {}

    fn sleep(&self, duration: Duration) -> BoxedFuture<'static, ()> {
        Host::sleep(self.host.as_ref(), duration)
    }

    fn now_millis(&self) -> i64 {
        Clock::now_millis(self.host.as_ref())
    }

    fn random(&self) -> u64 {
        Host::random(self.host.as_ref())
    }
}

/// Forwards replica set events to the server, as the daemon does.
struct ServerListener(Weak<Server>);

impl ReplicaSetListener for ServerListener {
    fn changed(&self) {
        if let Some(server) = self.0.upgrade() {
            server.on_topology_change();
        }
    }

    fn stepped_down(&self) {
        if let Some(server) = self.0.upgrade() {
            server.stepped_down();
        }
    }

    fn deposed(&self) {
        if let Some(server) = self.0.upgrade() {
            server.deposed();
        }
    }

    fn notice_received(&self, notice: PeerNotice) {
        if let Some(server) = self.0.upgrade() {
            server.on_peer_notice(notice);
        }
    }
}
