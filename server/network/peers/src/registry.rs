//! The registry of peers: their addresses, outgoing link tasks and incoming connections.
//!
//! A *guest* is a peer that is not in the configuration. It can be sent replies for as long as it
//! has a connection open to this member.

use crate::dial::DialError;
use crate::outbox::Outbox;
use parking_lot::{Mutex, RwLock};
use quire_consensus::Message;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

/// Maximum number of peers outside the configuration that can be sent replies. A replica set has at
/// most 50 members.
const GUESTS_MAX: usize = 64;

pub(crate) struct Peer {
    pub(crate) node: u64,
    pub(crate) host: String,
    pub(crate) outbox: Outbox,
    pub(crate) heartbeats: Outbox,
    pub(crate) has_heartbeat_link: AtomicBool,
    /// Notified to skip the backoff and reconnect immediately.
    pub(crate) retry_now: Notify,
    pub(crate) connected: AtomicBool,
    /// The last connection error, while the peer is unreachable.
    pub(crate) failure: Mutex<Option<DialError>>,
    /// The address of the last successful connection, for probing without a DNS lookup.
    pub(crate) last_address: Mutex<Option<SocketAddr>>,
    /// Whether the peer is absent from the known configuration.
    guest: AtomicBool,
    /// Whether the peer was reported dead and no link has been established since.
    dead: AtomicBool,
}

impl Peer {
    fn new(node: u64, host: String, guest: bool) -> Peer {
        Peer {
            node,
            host,
            outbox: Outbox::new(),
            heartbeats: Outbox::new(),
            has_heartbeat_link: AtomicBool::new(false),
            retry_now: Notify::new(),
            connected: AtomicBool::new(false),
            failure: Mutex::new(None),
            last_address: Mutex::new(None),
            guest: AtomicBool::new(guest),
            dead: AtomicBool::new(false),
        }
    }

    /// Enqueues a message. Heartbeats and votes use the heartbeat link if it is up.
    pub(crate) fn send(&self, message: Message) {
        let has_own_link = self.has_heartbeat_link.load(Ordering::Relaxed);
        if has_own_link && message.is_time_critical() {
            self.heartbeats.put(message);
        } else {
            self.outbox.put(message);
        }
    }

    /// Marks the peer dead. Returns `false` if it was already marked.
    pub(crate) fn mark_dead(&self) -> bool {
        !self.dead.swap(true, Ordering::Relaxed)
    }

    /// Returns whether to keep the link to this peer. The link to a peer outside the configuration
    /// is dropped when idle; otherwise two such peers would keep each other's links open forever.
    pub(crate) fn is_needed(&self, unneeded_max: Duration) -> bool {
        let unused_for = self.outbox.unused_for().min(self.heartbeats.unused_for());
        !self.is_guest() || unused_for < unneeded_max
    }

    fn is_guest(&self) -> bool {
        self.guest.load(Ordering::Relaxed)
    }

    pub(crate) fn mark_alive(&self) {
        self.dead.store(false, Ordering::Relaxed);
    }
}

struct Entry {
    peer: Arc<Peer>,
    task: AbortHandle,
}

impl Entry {
    fn start(peer: Peer, start: impl Fn(Arc<Peer>) -> AbortHandle) -> Entry {
        let peer = Arc::new(peer);
        Entry { task: start(peer.clone()), peer }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A connection that a peer has opened to this member.
struct IncomingLink {
    host: String,
    superseded: Arc<Notify>,
}

#[derive(Default)]
pub(crate) struct Registry {
    entries: RwLock<HashMap<u64, Entry>>,
    /// The newest incoming connection of each peer. Lock order: after `entries`.
    incoming: Mutex<HashMap<u64, IncomingLink>>,
    /// Set on shutdown. Read and written under the `entries` lock.
    closed: AtomicBool,
}

impl Registry {
    pub(crate) fn get(&self, node: u64) -> Option<Arc<Peer>> {
        self.entries.read().get(&node).map(|entry| entry.peer.clone())
    }

    pub(crate) fn is_configured(&self, node: u64) -> bool {
        self.entries.read().get(&node).is_some_and(|entry| !entry.peer.is_guest())
    }

    /// Returns whether a configured peer was last reached at this IP address.
    pub(crate) fn is_member_address(&self, address: IpAddr) -> bool {
        let is_at_address = |peer: &Peer| {
            let last = *peer.last_address.lock();
            last.is_some_and(|last| last.ip().to_canonical() == address.to_canonical())
        };
        let entries = self.entries.read();
        entries.values().any(|entry| !entry.peer.is_guest() && is_at_address(&entry.peer))
    }

    /// Returns the configured peer with this node id, or else the one at this address, which may
    /// have a new id that this member has not learned yet.
    pub(crate) fn find_configured(&self, node: u64, host: &str) -> Option<Arc<Peer>> {
        let mut peers = self.all();
        peers.retain(|peer| !peer.is_guest());

        let by_node = peers.iter().find(|peer| peer.node == node);
        by_node.or_else(|| peers.iter().find(|peer| peer.host == host)).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Peer>> {
        self.entries.read().values().map(|entry| entry.peer.clone()).collect()
    }

    /// Replaces the configured peers. `start` spawns the link task for a new peer.
    pub(crate) fn set(
        &self,
        wanted: HashMap<u64, String>,
        start: impl Fn(Arc<Peer>) -> AbortHandle,
    ) {
        let mut entries = self.entries.write();
        if self.closed.load(Ordering::Relaxed) {
            return;
        }
        let incoming = self.incoming.lock();
        entries.retain(|node, entry| {
            entry.peer.guest.store(!wanted.contains_key(node), Ordering::Relaxed);
            !entry.peer.is_guest() || incoming.contains_key(node)
        });
        for (node, host) in wanted {
            if entries.get(&node).is_none_or(|entry| entry.peer.host != host) {
                entries.insert(node, Entry::start(Peer::new(node, host, false), &start));
            }
        }
    }

    /// Adds a node that is not in the configuration but has an open incoming connection, so that
    /// replies can be sent to its announced address.
    pub(crate) fn guest(
        &self,
        node: u64,
        start: impl Fn(Arc<Peer>) -> AbortHandle,
    ) -> Option<Arc<Peer>> {
        let host = self.incoming.lock().get(&node)?.host.clone();
        let mut entries = self.entries.write();
        let guests = entries.values().filter(|entry| entry.peer.is_guest()).count();
        let full = guests >= GUESTS_MAX && !entries.contains_key(&node);
        if full || self.closed.load(Ordering::Relaxed) {
            return None;
        }
        let begin = || Entry::start(Peer::new(node, host, true), &start);
        Some(entries.entry(node).or_insert_with(begin).peer.clone())
    }

    /// Returns the address that a connected peer announced, if it differs from the configured one.
    pub(crate) fn other_address(&self, peer: &Peer) -> Option<String> {
        let incoming = self.incoming.lock();
        incoming
            .get(&peer.node)
            .map(|incoming_link| &incoming_link.host)
            .filter(|host| **host != peer.host)
            .cloned()
    }

    pub(crate) fn remove_guest(&self, guest: &Arc<Peer>) {
        let mut entries = self.entries.write();
        if entries.get(&guest.node).is_some_and(|entry| Arc::ptr_eq(&entry.peer, guest)) {
            entries.remove(&guest.node);
        }
    }

    /// Registers an incoming connection and signals the peer's previous one to close. The returned
    /// `Notify` fires when this connection is superseded in turn.
    pub(crate) fn register_incoming(&self, node: u64, host: &str) -> Arc<Notify> {
        let superseded = Arc::new(Notify::new());
        let incoming_link = IncomingLink { host: host.to_owned(), superseded: superseded.clone() };
        if let Some(before) = self.incoming.lock().insert(node, incoming_link) {
            before.superseded.notify_one();
        }
        superseded
    }

    /// Unregisters an incoming connection, and also removes the peer if it is not in the
    /// configuration.
    pub(crate) fn unregister_incoming(&self, node: u64, superseded: &Arc<Notify>) {
        let mut entries = self.entries.write();
        let mut incoming = self.incoming.lock();
        if incoming.get(&node).is_some_and(|last| Arc::ptr_eq(&last.superseded, superseded)) {
            incoming.remove(&node);
            if entries.get(&node).is_some_and(|entry| entry.peer.is_guest()) {
                entries.remove(&node);
            }
        }
    }

    #[cfg(test)]
    pub(crate) fn incoming_link(&self, node: u64) -> Option<Arc<Notify>> {
        self.incoming.lock().get(&node).map(|incoming_link| incoming_link.superseded.clone())
    }

    /// Removes all peers permanently: later additions are ignored.
    pub(crate) fn close(&self) {
        let mut entries = self.entries.write();
        self.closed.store(true, Ordering::Relaxed);
        entries.clear();
    }
}
