//! Callback verification of peers when the replica set has no key file, or is transitioning to one.
//!
//! Without authentication, any client can claim to be a member, but only the real member answers a
//! callback to its configured address. A node outside the configuration is called back only at the
//! address it connected from, so it cannot make this process connect to arbitrary hosts. Such a
//! node may only send messages that change no state, unless another member confirms it, or it has a
//! later configuration of this replica set.

use crate::dial::{self, DialError, HostResolver, MemberStream};
use crate::handshake::{self, HandshakeParams};
use crate::hello::{Opening, PeerAttestation, PeerHello, PeerStatus, Purpose};
use crate::links::LinksShared;
use crate::proof::Nonce;
use quire_consensus::{ConsensusKind, Message, incarnation_of};
use std::net::IpAddr;
use tokio::time::timeout;

/// The trust level of an incoming link, which decides the messages accepted on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerTrust {
    Member,
    /// A node outside the configuration, such as a removed member that has yet to learn of its
    /// removal.
    NonMember,
}

impl PeerTrust {
    /// Returns whether the message is accepted on this link. A non-member may only send pre-votes
    /// and gossip, which at most trigger a reply.
    pub(crate) fn allows(self, message: &Message) -> bool {
        match message {
            _ if self == PeerTrust::Member => true,
            Message::Consensus(message) => message.kind == ConsensusKind::PreVote,
            Message::Gossip(_) => true,
            _ => false,
        }
    }
}

impl LinksShared {
    /// Answers a peer's verification request: whether this process opened the connection with that
    /// nonce, and whether the named node is in its configuration.
    pub(crate) fn attest(&self, opening: &Opening) -> PeerAttestation {
        PeerAttestation {
            opened_link: self.openings.contains(&opening.nonce),
            in_configuration: opening.about.is_some_and(|node| self.registry.is_configured(node)),
        }
    }

    /// Verifies a peer's claimed identity by connecting back to that member. Returns `None` for an
    /// impostor. `caller` is the source address of the incoming connection.
    ///
    /// The check is skipped if key file or X.509 authentication is enforced, or if this member has
    /// no configuration yet.
    pub(crate) async fn verify_opener(
        &self,
        opening: &Opening,
        caller: Option<IpAddr>,
    ) -> Option<PeerTrust> {
        let is_set_up = self.member().is_some_and(|member| member.is_in_configuration());
        let has_proven = self.identity.keys.are_required() || self.identity.requires_certificates();
        if has_proven || !is_set_up {
            return Some(PeerTrust::Member);
        }
        let named = self.registry.find_configured(opening.node, &opening.host);
        let stream = match &named {
            Some(peer) => self.connect_peer(&mut HostResolver::of(&peer.host), &self.timing).await,
            None => self.call_back(opening, caller).await,
        };
        let call = (opening.node, opening.nonce, None);
        let called = self.probe_over(stream.ok()?, call).await.ok()?;
        if !called.attestation.opened_link {
            return None;
        }
        if named.is_some()
            || has_later_configuration(&called.status, &self.status().ok()?)
            || self.is_confirmed_by_peer(opening).await
        {
            return Some(PeerTrust::Member);
        }
        Some(PeerTrust::NonMember)
    }

    pub(crate) fn log_impostor(&self, opening: &Opening, remote: &str) {
        if self.notices.is_due("impostor", opening.node) {
            tracing::warn!(
                target: "ACCESS",
                id = 7_100_068,
                remote,
                host = opening.host,
                "Rejected a replication connection: the member named in the handshake did not \
                 confirm the connection, or is unreachable at its configured address"
            );
        }
    }

    /// Connects back to the address that a connecting peer announced. That address must match the
    /// connection's source address, unless another member confirms that the peer is in the replica
    /// set. This exception allows for NAT.
    async fn call_back(
        &self,
        opening: &Opening,
        caller: Option<IpAddr>,
    ) -> Result<MemberStream, DialError> {
        let mut name = HostResolver::of(&opening.host);
        let mut reached = dial::connect_back(&mut name, caller, &self.timing).await;
        if matches!(reached, Err(DialError::Unverified(_)))
            && self.is_confirmed_by_peer(opening).await
        {
            reached = dial::connect(&mut name, &self.timing).await;
        }
        let tls = self.identity.tls.as_deref();
        dial::encrypt(tls, name.host(), reached?, &self.timing).await
    }

    /// Returns whether another member confirms that the connecting node is in the replica set
    /// configuration. The node may have joined while this member was down.
    async fn is_confirmed_by_peer(&self, opening: &Opening) -> bool {
        let confirmation = async {
            for peer in self.registry.all() {
                let about = Some(opening.node);
                let answer = self.probe_host(&peer.host, (peer.node, opening.nonce, about)).await;
                let is_named = answer.is_ok_and(|answer| answer.attestation.in_configuration);
                if self.registry.is_configured(peer.node) && is_named {
                    return true;
                }
            }
            false
        };
        timeout(self.timing.answer_max, confirmation).await.unwrap_or(false)
    }

    async fn probe_host(
        &self,
        host: &str,
        call: (u64, Nonce, Option<u64>),
    ) -> Result<PeerHello, DialError> {
        let stream = self.connect_peer(&mut HostResolver::of(host), &self.timing).await?;
        self.probe_over(stream, call).await
    }

    async fn probe_over(
        &self,
        mut stream: MemberStream,
        (node, nonce, about): (u64, Nonce, Option<u64>),
    ) -> Result<PeerHello, DialError> {
        let us = (&self.identity, self.host());
        let call = HandshakeParams { purpose: Purpose::Probe, expected: Some(node), nonce, about };
        handshake::initiate(&mut stream, us, call, &self.timing).await
    }
}

/// Returns whether a peer may have joined by a change that this member has missed. This member's vote
/// can be needed while no member that it knows is running. A copy that was forced is not such a peer.
fn has_later_configuration(peer: &PeerStatus, own: &PeerStatus) -> bool {
    let version = |status: &PeerStatus| status.configuration.map(|config| config.version);
    peer.set_id == own.set_id
        && incarnation_of(peer.term) == incarnation_of(own.term)
        && version(peer) > version(own)
}
