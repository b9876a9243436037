//! The network transport between replica set members: all incoming and outgoing links of this
//! process.
//!
//! Holds the state that links share, and the interface for sending messages, setting the peer list,
//! probing a host and shutting down.

use crate::dial::{self, DialError, HostResolver, MemberStream};
use crate::faults::Faults;
use crate::handshake::{self, HandshakeParams};
use crate::heartbeats::HeartbeatThread;
use crate::hello::{PeerHello, PeerStatus, Purpose};
use crate::link_nonces::LinkNonces;
use crate::log_limiter::PeerLogLimiter;
use crate::registry::{Peer, Registry};
use crate::{Identity, Timing, outgoing};
use parking_lot::RwLock;
use quire_consensus::{Message, Transport};
use quire_errors::{Code, CommandError};
use quire_failpoints::{FailPoints, TrafficDirection};
use quire_privileges::PresentedCertificate;
use quire_tasks::run_essential;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

const DRAIN_POLL: Duration = Duration::from_millis(2);

/// The replica set member in this process, which receives the messages from peers.
pub trait LocalMember: Send + Sync {
    /// Delivers a message. Must not block.
    fn receive(&self, from: u64, message: Message);

    /// Processes the messages delivered so far. Blocks for at most one fast disk sync.
    fn process_received(&self);

    /// Schedules the delivered messages for processing on another thread, for callers that must not
    /// wait for a disk sync.
    fn schedule_processing(&self);

    /// Reports that a peer's process is known to be dead. May block.
    fn peer_is_dead(&self, node: u64);

    /// Returns this member's status, which it reports to peers in handshakes.
    fn status(&self) -> PeerStatus;

    /// Returns whether this member has a replica set configuration that includes itself.
    fn is_in_configuration(&self) -> bool {
        self.status().configuration.is_some()
    }
}

pub struct PeerLinks {
    pub(crate) shared: Arc<LinksShared>,
}

pub(crate) struct LinksShared {
    pub(crate) identity: Identity,
    pub(crate) timing: Timing,
    runtime: Handle,
    pub(crate) heartbeat_thread: HeartbeatThread,
    /// The `host:port` at which peers reach this member.
    host: RwLock<String>,
    /// The member that receives incoming messages; `None` before `attach` and after `close`.
    pub(crate) member: RwLock<Option<Arc<dyn LocalMember>>>,
    pub(crate) registry: Registry,
    pub(crate) openings: LinkNonces,
    pub(crate) notices: PeerLogLimiter,
    pub(crate) faults: Faults,
    pub(crate) closing: watch::Sender<bool>,
}

impl PeerLinks {
    /// Creates the transport, which is inactive until [`PeerLinks::attach`]. `host` is the
    /// `host:port` at which peers reach this process.
    pub fn new(
        identity: Identity,
        host: String,
        runtime: Handle,
        points: Option<Arc<FailPoints>>,
    ) -> PeerLinks {
        PeerLinks::with_timing(identity, host, runtime, points, Timing::default())
    }

    pub(crate) fn with_timing(
        identity: Identity,
        host: String,
        runtime: Handle,
        points: Option<Arc<FailPoints>>,
        timing: Timing,
    ) -> PeerLinks {
        let shared = LinksShared {
            identity,
            timing,
            heartbeat_thread: HeartbeatThread::start(runtime.clone()),
            runtime,
            host: RwLock::new(host),
            member: RwLock::new(None),
            registry: Registry::default(),
            openings: LinkNonces::default(),
            notices: PeerLogLimiter::default(),
            faults: Faults::new(points),
            closing: watch::Sender::new(false),
        };
        PeerLinks { shared: Arc::new(shared) }
    }

    /// Returns whether a client with this certificate, or without one, may connect as a member.
    pub fn admits(&self, certificate: Option<&PresentedCertificate>) -> bool {
        !self.shared.identity.requires_certificates()
            || certificate.is_some_and(|certificate| certificate.is_member)
    }

    /// Returns whether another member has this IP address. Clients on the same host have it too.
    pub fn is_member_address(&self, address: IpAddr) -> bool {
        self.shared.registry.is_member_address(address)
    }

    pub fn attach(&self, member: Arc<dyn LocalMember>) {
        *self.shared.member.write() = Some(member);
    }

    /// Sets the `host:port` that this member announces to peers, as found in the configuration.
    pub fn set_host(&self, host: String) {
        *self.shared.host.write() = host;
    }

    /// Replaces the peer list, given as node ids with their `host:port`.
    pub fn set_peers(&self, peers: Vec<(u64, String)>) {
        let own = self.shared.identity.node;
        let wanted = peers.into_iter().filter(|(node, _)| *node != own).collect();
        self.shared.registry.set(wanted, |peer| self.shared.start(peer));
    }

    /// Returns the last connection error for a peer that is currently unreachable.
    pub fn failure(&self, node: u64) -> Option<DialError> {
        self.shared.registry.get(node)?.failure.lock().clone()
    }

    /// Asks a host, which may be this process, for its identity and status. The timeout applies to
    /// each reply.
    pub async fn probe(&self, host: &str, reply_timeout: Duration) -> Result<PeerHello, DialError> {
        let shared = &self.shared;
        let timing = Timing { answer_max: reply_timeout, ..shared.timing };
        if shared.faults.cut(TrafficDirection::Out, host) {
            return Err(DialError::cut());
        }
        let mut stream = shared.connect_peer(&mut HostResolver::of(host), &timing).await?;
        let us = (&shared.identity, shared.host());
        let call = HandshakeParams::new(Purpose::Probe, None)?;
        handshake::initiate(&mut stream, us, call, &timing).await
    }

    /// Drains the outboxes for a bounded time, then closes all links. Later messages in either
    /// direction are dropped.
    pub async fn close(&self) {
        let since = Instant::now();
        while since.elapsed() < self.shared.timing.drain_max && self.shared.is_sending() {
            tokio::time::sleep(DRAIN_POLL).await;
        }
        self.shared.closing.send_replace(true);
        self.shared.registry.close();
        *self.shared.member.write() = None;
    }
}

impl Transport for PeerLinks {
    fn send(&self, to: u64, message: Message) {
        let registry = &self.shared.registry;
        let known = registry.get(to);
        if let Some(peer) = known.or_else(|| registry.guest(to, |peer| self.shared.start(peer))) {
            peer.send(message);
        }
    }
}

impl LinksShared {
    pub(crate) fn host(&self) -> String {
        self.host.read().clone()
    }

    pub(crate) async fn connect_peer(
        &self,
        name: &mut HostResolver,
        timing: &Timing,
    ) -> Result<MemberStream, DialError> {
        let stream = dial::connect(name, timing).await?;
        dial::encrypt(self.identity.tls.as_deref(), name.host(), stream, timing).await
    }

    pub(crate) fn member(&self) -> Option<Arc<dyn LocalMember>> {
        self.member.read().clone()
    }

    /// Returns the status to report in a handshake, or an error during startup and shutdown.
    pub(crate) fn status(&self) -> Result<PeerStatus, CommandError> {
        if *self.closing.borrow() {
            let text = "The server is in quiesce mode and will shut down";
            return Err(CommandError::new(Code::ShutdownInProgress, text));
        }
        let member = self.member().ok_or_else(|| {
            CommandError::new(Code::NotYetInitialized, "this member is still starting")
        })?;
        Ok(member.status())
    }

    pub(crate) fn start(self: &Arc<Self>, peer: Arc<Peer>) -> AbortHandle {
        self.runtime.spawn(run_essential(outgoing::run(self.clone(), peer))).abort_handle()
    }

    /// Notifies the local member, once, that a peer is dead: its link broke and its host refuses
    /// connections.
    pub(crate) fn report_death(&self, peer: &Peer) {
        if !peer.mark_dead() {
            return;
        }
        tracing::info!(
            target: "REPL",
            id = 7_100_063,
            host = peer.host,
            "Member is down: its host refuses connections"
        );
        if let Some(member) = self.member() {
            let node = peer.node;
            // Use a blocking thread, because `peer_is_dead` may wait for a disk sync and the
            // current thread serves other connections.
            drop(self.runtime.spawn_blocking(move || member.peer_is_dead(node)));
        }
    }

    fn is_sending(&self) -> bool {
        let peers = self.registry.all();
        peers.iter().any(|peer| peer.connected.load(Ordering::Relaxed) && peer.outbox.is_busy())
    }
}

impl Drop for PeerLinks {
    fn drop(&mut self) {
        self.shared.closing.send_replace(true);
        self.shared.registry.close();
    }
}
