//! The runtime state of a replica set member.
//!
//! Holds the current configuration, the peers' last reported states, and freeze and maintenance
//! flags. It is driven by notifications from the replica, by commands and by a periodic task.
//! Safety is enforced by the Raft replica, not here.

mod auto_initiate;
mod cluster_time;
mod copies;
mod gossip;
mod info_message;
mod initiate;
mod local_status;
mod notices;
mod periodic;
mod quorum_check;
mod reconfigure;
mod rejoin;
mod reporting;
mod single_node;
mod stats;
mod step_down;
mod upgrade;
mod wait;

pub use copies::LogEnd;
pub use initiate::Initiated;
pub use local_status::LocalStatus;
pub use notices::{PeerNotice, SessionUse, SessionUses};
pub use periodic::PERIODIC_TASK_INTERVAL;
pub use single_node::AdvertisedAddress;
pub use stats::{MemberStats, ReplicaSetStats};
pub use step_down::StepDownOptions;

use crate::election_policy::CandidateOrder;
use crate::{BoundConfig, HostPort, MemberId, OpTime, RaftId};
use gossip::Gossip;
use parking_lot::Mutex;
use quire_bson::ObjectId;
use quire_consensus::{Candidacy, MemberView, Replica};
use quire_execution::Sequencer;
use quire_execution::wait::{BoxedFuture, Signal};
use quire_log::Term;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The identity of the server that responds at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    pub node: RaftId,
    pub set_name: String,
    /// The `replicaSetId` of the peer's configuration, if it has one.
    pub set_id: Option<ObjectId>,
    /// Uniquely identifies the server process, so that a node can recognise itself.
    pub process: ObjectId,
    /// The version and term of the peer's configuration, if it has one.
    pub configuration: Option<(i64, i64)>,
    /// Whether the peer has no user data.
    pub is_empty: bool,
    /// See [`ReplicaSet::waiting_copy`].
    pub waiting_copy: Option<LogEnd>,
    /// The peer's current Raft term.
    pub term: Term,
}

/// The network, clock and randomness that a replica set member depends on.
pub trait ReplicaSetHost: Send + Sync {
    /// Requests the identity of the server at `host`, waiting up to `timeout` for each response.
    /// The error is a message for the operator.
    fn probe(
        &self,
        host: &HostPort,
        timeout: Duration,
    ) -> BoxedFuture<'static, Result<PeerIdentity, String>>;

    /// Sets this member's own address and the node ids and addresses of its peers.
    fn set_members(&self, own: Option<&HostPort>, others: Vec<(RaftId, HostPort)>);

    /// Sends a best-effort status message to a peer, outside of Raft.
    fn send_gossip(&self, node: RaftId, bytes: Vec<u8>);

    fn connection_error(&self, node: RaftId) -> Option<String>;

    /// Returns whether the server process currently allows this member to stand for election.
    fn allows_standing(&self) -> bool {
        true
    }

    fn sleep(&self, duration: Duration) -> BoxedFuture<'static, ()>;

    fn now_millis(&self) -> i64;

    fn random(&self) -> u64;
}

/// Receives replica set events that affect clients.
pub trait ReplicaSetListener: Send + Sync {
    /// Called when the topology reported by `hello` changes.
    fn changed(&self);

    /// Called when this member stops accepting writes. Running writes must be interrupted.
    fn stepped_down(&self);

    /// Called when this member loses the primary role without a requested step-down.
    fn deposed(&self);

    /// Called when another member reports its clients' snapshot reads or active sessions.
    fn notice_received(&self, notice: PeerNotice);
}

/// The fixed identity and startup options of a member.
#[derive(Clone, Debug)]
pub struct MemberStartup {
    pub name: String,
    pub seeds: Vec<HostPort>,
    pub address: HostPort,
    pub node: RaftId,
    pub process: ObjectId,
    /// Whether the operator has declared that a copied data directory is current.
    pub restart_from_copy: bool,
}

/// A running replica set member.
pub struct ReplicaSet {
    startup: MemberStartup,
    host_env: Arc<dyn ReplicaSetHost>,
    started: Instant,
    parts: OnceLock<Parts>,
    listener: OnceLock<Arc<dyn ReplicaSetListener>>,
    inner: Mutex<Inner>,
    /// Signalled on any state or progress change that a task may be waiting for.
    pub progressed: Signal,
    /// The highest cluster time seen.
    seen_time: AtomicU64,
    /// The highest cluster time reported by a client that is not authorised to advance it.
    unverified_time: AtomicU64,
    has_default_concern: AtomicBool,
    /// The address that a standalone server advertises when posing as a single-node replica set.
    /// `None` for a real member.
    advertised: Option<AdvertisedAddress>,
    /// Whether this is a standalone server whose data never belonged to a replica set. Its Raft
    /// terms are then not reported to clients.
    has_ephemeral_terms: bool,
}

/// Attached after construction, because creating the `Replica` requires the `ReplicaSet`.
struct Parts {
    replica: Arc<Replica>,
    sequencer: Arc<Sequencer>,
}

#[derive(Default)]
struct Inner {
    view: MemberView,
    bound_config: Option<Arc<BoundConfig>>,
    peer_gossip: BTreeMap<RaftId, PeerGossip>,
    frozen_until: Option<Instant>,
    maintenance: u32,
    /// Whether this follower holds the fsync lock, and so could accept no write as primary.
    is_fsync_locked: bool,
    /// Whether a requested step-down is in progress.
    stepping_down: bool,
    /// Whether an initiation or reconfiguration is in progress.
    configuring: bool,
    /// Whether that change has made this member the only voter, and is promoting the others.
    promoting_first_voters: bool,
    /// The configuration of a forced reconfiguration, until it is installed.
    forced_config: Option<BoundConfig>,
    /// An update counter, and the election eligibility and delay last passed to Raft.
    candidacy: (u64, Option<Candidacy>),
    /// Lets tests override the order in which members of equal priority stand for election.
    candidate_order: Option<CandidateOrder>,
    elected: Option<Elected>,
    /// The last optime applied while this member was not the leader.
    newest_before: OpTime,
    last_gossip: Option<Instant>,
    gossip_is_due: bool,
    /// Whether this member last reported itself to its peers as frozen or in maintenance mode.
    gossiped_ineligible: bool,
    /// When the peers were last notified of snapshot reads.
    last_snapshot_notice: Option<Instant>,
    last_probe: Option<Instant>,
    /// The last process that the leader refused to add for each member, to log that only once.
    refused: BTreeMap<MemberId, ObjectId>,
    /// The configured address at which this server found itself, while its node id was not in the
    /// configuration.
    own_host: Option<HostPort>,
    /// When a higher-priority member became ready to take over as primary.
    takeover_since: Option<Instant>,
    /// When that member was last seen to be ready.
    takeover_last_ready: Option<Instant>,
    /// The start of the current period in which this member knows of no leader.
    leaderless_since: Option<Instant>,
    failed_elections: u32,
    initial_sync_start: Option<(Instant, i64)>,
}

struct PeerGossip {
    gossip: Gossip,
    at: Instant,
    at_millis: i64,
    since: Instant,
}

/// Details of the election that made this member primary.
#[derive(Clone, Copy)]
struct Elected {
    term: i64,
    at_millis: i64,
    /// The last applied optime before the election.
    newest: OpTime,
}

impl ReplicaSet {
    pub fn new(startup: MemberStartup, host_env: Arc<dyn ReplicaSetHost>) -> ReplicaSet {
        ReplicaSet {
            startup,
            host_env,
            started: Instant::now(),
            parts: OnceLock::new(),
            listener: OnceLock::new(),
            inner: Mutex::new(Inner::default()),
            progressed: Signal::default(),
            seen_time: AtomicU64::new(0),
            unverified_time: AtomicU64::new(0),
            has_default_concern: AtomicBool::new(false),
            advertised: None,
            has_ephemeral_terms: false,
        }
    }

    /// Attaches the Raft replica and the write path once they have started.
    pub fn attach(&self, replica: Arc<Replica>, sequencer: Arc<Sequencer>) {
        // Start the Raft timer now: a member without a configuration may be installing a snapshot
        // and must retry lost requests.
        replica.set_tick(local_status::tick(crate::config::ELECTION_TIMEOUT_MILLIS));
        let _ = self.parts.set(Parts { replica, sequencer });
        self.refresh_view();
        // The Raft replica may have reported its configuration before it was attached to this
        // replica set, so apply the configuration now.
        self.apply_member_config(&self.local_status());
    }

    pub fn listen(&self, listener: Arc<dyn ReplicaSetListener>) {
        let _ = self.listener.set(listener);
    }

    pub fn name(&self) -> &str {
        &self.startup.name
    }

    pub fn node(&self) -> RaftId {
        self.startup.node
    }

    /// Returns the current replica set configuration, together with each member's Raft node id.
    pub fn bound_config(&self) -> Option<Arc<BoundConfig>> {
        self.inner.lock().bound_config.clone()
    }

    fn parts(&self) -> quire_errors::Result<&Parts> {
        self.parts.get().ok_or_else(crate::status::not_initialized)
    }

    /// Waits for a state change or the timeout.
    async fn wait_for_change(&self, seen: u64, timeout: Duration) {
        let changed = self.progressed.changed_since(seen);
        let _ = quire_execution::wait::race(changed, self.host_env.sleep(timeout)).await;
    }

    fn seen(&self) -> u64 {
        self.seen_time.load(Ordering::Acquire)
    }
}
