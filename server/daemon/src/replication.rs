//! Replica set wiring: connects the replica set state, the Raft replica, the peer links and the
//! server.
//!
//! Contains only construction, adapters and the periodic replica set task, and no policy.

use quire_bson::ObjectId;
use quire_config::ReplicaSetSetting;
use quire_consensus::{
    ConsensusKind, Message, RecoveryError, Replica, ReplicaContext, ReplicaOptions, Retention,
    Role, Transport,
};
use quire_data_directory::discarded::DiscardedEntryFiles;
use quire_data_directory::stores::Stores;
use quire_documents::Documents;
use quire_execution::Clock;
use quire_execution::wait::BoxedFuture;
use quire_failpoints::{Election, FailPoints};
use quire_log::{LogStore, StateMachine};
use quire_peers::{ConfigurationVersion, Identity, Keys, LocalMember, PeerLinks, PeerStatus};
use quire_process::random;
use quire_process::wall_clock::WallClock;
use quire_replset::set::{
    MemberStartup, PERIODIC_TASK_INTERVAL, PeerIdentity, PeerNotice, ReplicaSetHost,
    ReplicaSetListener,
};
use quire_replset::{BoundConfig, HostPort, ReplicaSet};
use quire_server_state::Server;
use quire_tasks::{Next, RoundResult, Task, TaskSupervisor};
use quire_transport::tls::TlsContext;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;

pub(crate) type NodeFailPoints = Option<Arc<FailPoints>>;

/// The replica set state of this process and its links to the other members.
#[derive(Clone)]
pub(crate) struct Replication {
    pub(crate) set: Arc<ReplicaSet>,
    pub(crate) links: Arc<PeerLinks>,
    points: NodeFailPoints,
    /// The members for automatic initiation. The first member initiates the set.
    initiate: Arc<[HostPort]>,
}

impl Replication {
    /// Creates the replica set state and the connections to peers, before the Raft replica starts.
    /// `node` is the node id stored in the data directory.
    pub(crate) fn new(
        setting: &ReplicaSetSetting,
        keys: Keys,
        tls: Option<Arc<TlsContext>>,
        address: HostPort,
        process: ObjectId,
        node: u64,
        points: NodeFailPoints,
    ) -> Replication {
        let identity = Identity { node, set_name: setting.name.clone(), process, keys, tls };
        let links = Arc::new(PeerLinks::new(
            identity,
            address.to_string(),
            Handle::current(),
            points.clone(),
        ));
        let name = setting.name.clone();
        let founding = MemberStartup {
            name,
            seeds: addresses(&setting.seeds),
            address,
            node,
            process,
            restart_from_copy: setting.restart_from_copy,
        };
        let outside = Arc::new(PeerLinksHost { links: links.clone(), points: points.clone() });
        let set = Arc::new(ReplicaSet::new(founding, outside));
        Replication { set, links, points, initiate: addresses(&setting.initiate).into() }
    }

    /// Starts the Raft replica as a replica set member.
    pub(crate) fn join(
        &self,
        log: Arc<dyn LogStore>,
        machine: Arc<dyn StateMachine>,
        retention: Retention,
    ) -> Result<Replica, RecoveryError> {
        let node = self.set.node();
        let options = ReplicaOptions {
            node,
            seed: random::bits(),
            retention,
            configured_delay: Some(BoundConfig::apply_delay),
            ..ReplicaOptions::default()
        };
        let surroundings =
            ReplicaContext { transport: self.links.clone(), observer: self.set.clone() };
        Replica::join(log, machine, options, surroundings)
    }

    /// Attaches the opened stores and starts accepting messages from peers.
    pub(crate) fn attach_stores(&self, stores: &Stores) {
        let replica = stores.group.replica().clone();
        if let Some(directory) = &stores.directory {
            replica
                .set_discard_archive(Arc::new(DiscardedEntryFiles::in_directory(directory.path())));
        }
        self.set.attach(replica.clone(), stores.group.sequencer.clone());
        let documents = stores.group.documents.clone();
        let (set, points) = (self.set.clone(), self.points.clone());
        self.links.attach(Arc::new(LocalReplica { set, replica, documents, points }));
    }

    /// Forwards topology changes to the server, and starts the periodic replica set task.
    pub(crate) fn serve(&self, server: &Arc<Server>) {
        self.set.listen(Arc::new(ServerListener { server: Arc::downgrade(server) }));

        // The other members expect this member's gossip at every interval.
        let task = Task::new("replica-set").backoff_max(PERIODIC_TASK_INTERVAL);
        let state = (self.clone(), server.groups().replicated().replica().clone());
        server.tasks().spawn(task, state, |(replication, replica)| replication.maintain(replica));
    }

    async fn maintain(self, replica: Arc<Replica>) -> RoundResult {
        campaign_if_forced(&self.points, &replica);
        self.set.run_periodic_tasks().await;

        // Run again soon after replication makes progress, with a short delay to coalesce bursts of
        // changes.
        let seen = self.set.progressed.generation();
        Ok(Next::on(async move {
            let progressed = self.set.progressed.changed_since(seen);
            if tokio::time::timeout(PERIODIC_TASK_INTERVAL, progressed).await.is_ok() {
                tokio::time::sleep(PERIODIC_TASK_INTERVAL / 10).await;
            }
        }))
    }

    /// Initiates the replica set from the hosts given at startup, if any. Call only after this
    /// process can answer other members' connection probes.
    pub(crate) fn auto_initiate(&self, tasks: &TaskSupervisor) {
        tasks.spawn(Task::new("replica-set-initiate"), self.clone(), |replication| async move {
            replication.set.auto_initiate(&replication.initiate).await;
            Ok(Next::Finished)
        });
    }
}

/// Starts an election on a follower if the `quireElection` fail point forces one.
fn campaign_if_forced(points: &NodeFailPoints, replica: &Replica) {
    let Some(point) = points.as_ref().map(|points| &points.quire_election) else { return };
    if !point.is_on() || replica.view().role != Role::Follower {
        return;
    }
    if point.enter_if(|election| *election == Election::Force).is_some() {
        replica.campaign();
    }
}

/// Returns `false` if the `quireElection` fail point forbids this member to start an election.
fn may_campaign(points: &NodeFailPoints) -> bool {
    points.as_ref().is_none_or(|points| {
        points.quire_election.enter_if(|election| *election == Election::Forbid).is_none()
    })
}

fn addresses(seeds: &[quire_config::SeedAddress]) -> Vec<HostPort> {
    seeds.iter().map(|seeds| HostPort::new(seeds.host.clone(), seeds.port)).collect()
}

struct PeerLinksHost {
    links: Arc<PeerLinks>,
    points: NodeFailPoints,
}

impl ReplicaSetHost for PeerLinksHost {
    fn probe(
        &self,
        host: &HostPort,
        timeout: Duration,
    ) -> BoxedFuture<'static, Result<PeerIdentity, String>> {
        let (links, host) = (self.links.clone(), host.to_string());
        // Probe each host in its own task, so that the probes run concurrently. Probing an
        // unresponsive host takes seconds.
        let probe_task = tokio::spawn(async move {
            let hello = links.probe(&host, timeout).await.map_err(|failure| failure.to_string())?;
            let age = hello.status.configuration;
            Ok(PeerIdentity {
                node: hello.node,
                set_name: hello.set_name,
                process: hello.process,
                configuration: age.map(|age| (age.version, age.term)),
                set_id: hello.status.set_id,
                is_empty: hello.status.empty,
                waiting_copy: hello.status.waiting_copy,
                term: hello.status.term,
            })
        });
        Box::pin(async move { probe_task.await.unwrap_or_else(|error| Err(error.to_string())) })
    }

    fn set_members(&self, own: Option<&HostPort>, others: Vec<(u64, HostPort)>) {
        if let Some(own) = own {
            self.links.set_host(own.to_string());
        }
        let others = others.into_iter().map(|(node, host)| (node, host.to_string()));
        self.links.set_peers(others.collect());
    }

    fn send_gossip(&self, node: u64, bytes: Vec<u8>) {
        self.links.send(node, Message::Gossip(bytes));
    }

    fn connection_error(&self, node: u64) -> Option<String> {
        Some(self.links.failure(node)?.to_string())
    }

    fn allows_standing(&self) -> bool {
        may_campaign(&self.points)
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

struct LocalReplica {
    set: Arc<ReplicaSet>,
    replica: Arc<Replica>,
    documents: Arc<Documents>,
    points: NodeFailPoints,
}

impl LocalReplica {
    /// Returns whether a fail point drops this incoming message.
    fn ignores(&self, message: &Message) -> bool {
        let (Some(points), Message::Consensus(message)) = (&self.points, message) else {
            return false;
        };
        match message.kind {
            ConsensusKind::Append if !message.entries.is_empty() => {
                points.stop_repl_producer.enter().is_some()
            }
            ConsensusKind::TimeoutNow => !may_campaign(&self.points),
            _ => false,
        }
    }
}

/// System databases, which do not count as user data.
const SYSTEM_DATABASES: [&str; 3] = ["admin", "config", "local"];

impl LocalMember for LocalReplica {
    fn receive(&self, from: u64, message: Message) {
        if !self.ignores(&message) {
            self.replica.receive(from, message);
        }
    }

    fn process_received(&self) {
        self.replica.process_messages();
    }

    fn schedule_processing(&self) {
        self.replica.process_messages_async();
    }

    fn peer_is_dead(&self, node: u64) {
        self.set.peer_is_dead(node);
    }

    fn is_in_configuration(&self) -> bool {
        self.set.bound_config().is_some_and(|detail| detail.member_of(self.set.node()).is_some())
    }

    fn status(&self) -> PeerStatus {
        let detail = self.set.bound_config();
        let set_id = detail.as_ref().and_then(|detail| detail.config.settings.replica_set_id);
        let configuration = detail.map(|detail| ConfigurationVersion {
            version: detail.config.version,
            term: detail.config.term,
        });
        let catalog = self.documents.catalog();
        let empty = catalog
            .collections()
            .all(|collection| SYSTEM_DATABASES.contains(&collection.namespace.database()));
        PeerStatus {
            configuration,
            set_id,
            empty,
            waiting_copy: self.set.waiting_copy(),
            term: self.replica.view().term,
        }
    }
}

/// Forwards replica set events to the server and its clients.
struct ServerListener {
    server: Weak<Server>,
}

impl ReplicaSetListener for ServerListener {
    fn changed(&self) {
        if let Some(server) = self.server.upgrade() {
            server.on_topology_change();
        }
    }

    fn stepped_down(&self) {
        if let Some(server) = self.server.upgrade() {
            server.stepped_down();
        }
    }

    fn deposed(&self) {
        if let Some(server) = self.server.upgrade() {
            server.deposed();
        }
    }

    fn notice_received(&self, notice: PeerNotice) {
        if let Some(server) = self.server.upgrade() {
            server.on_peer_notice(notice);
        }
    }
}
