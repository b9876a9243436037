//! The replication transport: links to the other replica set members, over the client port.
//!
//! Handles discovery, authentication and delivery. Each direction uses two connections, one
//! reserved for heartbeats and votes. They start like client connections and are handed over after
//! a handshake. This crate carries [`quire_consensus::Message`] values without interpreting them.
//! Input from an unauthenticated peer has no effect other than a log line.

mod callback_verification;
mod dial;
mod faults;
mod frames;
mod handshake;
mod heartbeats;
mod hello;
mod incoming;
pub mod key_file;
mod link_nonces;
mod links;
mod log_limiter;
pub mod member_client;
mod outbox;
mod outgoing;
mod proof;
mod registry;
#[cfg(test)]
mod tests;

pub use hello::{ConfigurationVersion, PeerStatus, opens_link};
pub use incoming::AcceptedLink;
pub use links::{LocalMember, PeerLinks};
pub use proof::Keys;

use quire_bson::ObjectId;
use quire_transport::tls::TlsContext;
use std::sync::Arc;
use std::time::Duration;

/// How this process identifies itself to other replica set members. Fixed for the life of the
/// process.
#[derive(Clone)]
pub struct Identity {
    /// The Raft node id, which is stored in the data directory.
    pub node: u64,
    pub set_name: String,
    /// Distinguishes this process from earlier ones that used the same data.
    pub process: ObjectId,
    /// The keys from the key file; empty if there is none.
    pub keys: Keys,
    pub tls: Option<Arc<TlsContext>>,
}

impl Identity {
    /// Returns whether members must present a member certificate.
    fn requires_certificates(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.requires_member_certificates())
    }
}

/// Timeouts of peer links.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    /// Timeout for DNS resolution and TCP connect. It is short so that, once the network recovers,
    /// a new attempt succeeds without waiting for TCP's retransmission backoff.
    pub(crate) connect_max: Duration,
    /// Timeout for one handshake reply.
    pub(crate) answer_max: Duration,
    /// Timeout for a whole incoming handshake. It is generous, since the initiator applies its own
    /// timeouts.
    pub(crate) incoming_handshake_max: Duration,
    pub(crate) backoff_min: Duration,
    pub(crate) backoff_max: Duration,
    /// Idle time after which a link sends a keepalive.
    pub(crate) idle_max: Duration,
    /// A link with no traffic for this long is closed.
    pub(crate) silence_max: Duration,
    /// The idle time after which a connection to a node outside the replica set configuration is
    /// closed.
    pub(crate) unneeded_max: Duration,
    /// Time allowed for sending queued messages when links close.
    pub(crate) drain_max: Duration,
}

impl Default for Timing {
    fn default() -> Timing {
        Timing {
            connect_max: Duration::from_secs(1),
            answer_max: Duration::from_secs(2),
            incoming_handshake_max: Duration::from_secs(20),
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_secs(1),
            idle_max: Duration::from_millis(500),
            silence_max: Duration::from_secs(3),
            unneeded_max: Duration::from_secs(30),
            drain_max: Duration::from_millis(200),
        }
    }
}
