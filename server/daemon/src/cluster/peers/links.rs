//! All links of this process.
//!
//! Owns what the links share, and the face that the rest of the daemon sees: sending, telling who
//! the members are, asking a host who it is, closing.

use super::dial::{self, DialError, MemberStream, Name};
use super::faults::Faults;
use super::handshake::{self, HandshakeCall};
use super::heartbeats::HeartbeatThread;
use super::hello::{PeerHello, PeerStatus, Purpose};
use super::notices::Notices;
use super::outgoing;
use super::registry::{Peer, Registry};
use super::vetting::Openings;
use super::{Identity, Timing};
use parking_lot::RwLock;
use quire_access::PresentedCertificate;
use quire_consensus::{Message, Transport};
use quire_errors::{Code, CommandError};
use quire_failpoints::{FailPoints, TrafficDirection};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// How often closing looks whether everything has left.
const DRAIN_POLL: Duration = Duration::from_millis(2);

/// The member of the set that this process is.
pub(crate) trait LocalMember: Send + Sync {
    /// Must not block.
    fn receive(&self, from: u64, message: Message);

    /// All is handed over that arrived together. Takes as long as a quick sync at most.
    fn attend(&self);

    /// The same for a thread that must not wait for a sync: it is dealt with elsewhere.
    fn attend_soon(&self);

    /// The process of a member is certainly gone. May block.
    fn peer_is_dead(&self, node: u64);

    /// What others may be told when they ask.
    fn status(&self) -> PeerStatus;

    /// Whether this process has a configuration that includes it.
    fn is_in_configuration(&self) -> bool {
        self.status().configuration.is_some()
    }
}

/// Every link from and to this process.
pub(crate) struct PeerLinks {
    pub(super) shared: Arc<LinksShared>,
}

pub(super) struct LinksShared {
    pub(super) identity: Identity,
    pub(super) timing: Timing,
    runtime: Handle,
    pub(super) heartbeat_thread: HeartbeatThread,
    /// Where others reach us.
    host: RwLock<String>,
    /// `None` until there is one, and again when links are closed.
    pub(super) member: RwLock<Option<Arc<dyn LocalMember>>>,
    pub(super) registry: Registry,
    pub(super) openings: Openings,
    pub(super) notices: Notices,
    pub(super) faults: Faults,
    pub(super) closing: watch::Sender<bool>,
}

impl PeerLinks {
    /// `host` is this process's `host:port` as others know it. Nothing is sent or accepted before
    /// [`PeerLinks::attach`]. There are fail points only where test commands are.
    pub(crate) fn new(
        identity: Identity,
        host: String,
        runtime: Handle,
        points: Option<Arc<FailPoints>>,
    ) -> PeerLinks {
        PeerLinks::with_timing(identity, host, runtime, points, Timing::default())
    }

    pub(super) fn with_timing(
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
            openings: Openings::default(),
            notices: Notices::default(),
            faults: Faults::new(points),
            closing: watch::Sender::new(false),
        };
        PeerLinks { shared: Arc::new(shared) }
    }

    /// Whether somebody may be a member who has this certificate, or none.
    pub(crate) fn admits(&self, certificate: Option<&PresentedCertificate>) -> bool {
        !self.shared.identity.asks_for_certificates()
            || certificate.is_some_and(|certificate| certificate.is_member)
    }

    /// From now on what arrives is handed to `member`.
    pub(crate) fn attach(&self, member: Arc<dyn LocalMember>) {
        *self.shared.member.write() = Some(member);
    }

    /// Where others reach this process, when a configuration says it.
    pub(crate) fn set_host(&self, host: String) {
        *self.shared.host.write() = host;
    }

    /// The other members by id and `host:port`, in place of those told before.
    pub(crate) fn set_peers(&self, peers: Vec<(u64, String)>) {
        let own = self.shared.identity.node;
        let wanted = peers.into_iter().filter(|(node, _)| *node != own).collect();
        self.shared.registry.set(wanted, |peer| self.shared.start(peer));
    }

    /// Why a member cannot be reached at the moment, as far as links can tell.
    pub(crate) fn failure(&self, node: u64) -> Option<DialError> {
        self.shared.registry.get(node)?.failure.lock().clone()
    }

    /// Asks a host who it is, and waits so long for each of its answers. It may be this process itself.
    pub(crate) async fn probe(
        &self,
        host: &str,
        patience: Duration,
    ) -> Result<PeerHello, DialError> {
        let shared = &self.shared;
        let timing = Timing { answer_max: patience, ..shared.timing };
        if shared.faults.cut(TrafficDirection::Out, host) {
            return Err(DialError::cut());
        }
        let mut stream = shared.reach(&mut Name::of(host), &timing).await?;
        let us = (&shared.identity, shared.host());
        let call = HandshakeCall::new(Purpose::Probe, None)?;
        handshake::introduce(&mut stream, us, call, &timing).await
    }

    /// Sends what is queued, for a moment, and ends every link. What arrives or is sent afterwards
    /// is lost.
    pub(crate) async fn close(&self) {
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
    pub(super) fn host(&self) -> String {
        self.host.read().clone()
    }

    /// Connects to a host as members do.
    pub(super) async fn reach(
        &self,
        name: &mut Name,
        timing: &Timing,
    ) -> Result<MemberStream, DialError> {
        let stream = dial::reach(name, timing).await?;
        dial::encrypt(self.identity.tls.as_deref(), name.host(), stream, timing).await
    }

    pub(super) fn member(&self) -> Option<Arc<dyn LocalMember>> {
        self.member.read().clone()
    }

    /// What openers are told, or why they are not let in.
    pub(super) fn status(&self) -> Result<PeerStatus, CommandError> {
        if *self.closing.borrow() {
            let text = "The server is in quiesce mode and will shut down";
            return Err(CommandError::new(Code::ShutdownInProgress, text));
        }
        let member = self.member().ok_or_else(|| {
            CommandError::new(Code::NotYetInitialized, "this member is still starting")
        })?;
        Ok(member.status())
    }

    pub(super) fn start(self: &Arc<Self>, peer: Arc<Peer>) -> AbortHandle {
        self.runtime.spawn(outgoing::run(self.clone(), peer)).abort_handle()
    }

    /// A link with this member broke, and its host refuses connections.
    pub(super) fn report_death(&self, peer: &Peer) {
        if !peer.found_dead() {
            return;
        }
        tracing::info!(
            target: "REPL",
            id = 7_100_063,
            host = peer.host,
            "A member's process is gone: its host refuses connections"
        );
        if let Some(member) = self.member() {
            let node = peer.node;
            // It may wait for a sync to end, and this thread has other connections to serve.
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
