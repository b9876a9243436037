//! Callback verification of peers when the replica set has no key file, or is transitioning to one.
//!
//! Without authentication, any client can claim to be a member, but only the real member answers a
//! callback to its configured address. A node outside the configuration is called back only at the
//! address it connected from, so it cannot make this process connect to arbitrary hosts. Such a
//! node may only send messages that change no state.

use super::dial::{self, DialError, MemberStream, Name};
use super::handshake::{self, HandshakeCall};
use super::hello::{Opening, PeerHello, Purpose, Testimony};
use super::links::LinksShared;
use super::proof::Nonce;
use parking_lot::Mutex;
use quire_consensus::{ConsensusKind, Message};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::time::timeout;

/// The trust level of an incoming link, which decides the messages accepted on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    Member,
    /// A node outside the configuration, such as a removed member that has yet to learn of its
    /// removal.
    Stranger,
}

impl Trust {
    /// Returns whether the message is accepted. A non-member may only send messages whose sole
    /// effect is a reply.
    pub(super) fn allows(self, message: &Message) -> bool {
        match message {
            _ if self == Trust::Member => true,
            Message::Consensus(message) => message.kind == ConsensusKind::PreVote,
            Message::WhereAreYou { .. } | Message::Gossip(_) => true,
            _ => false,
        }
    }
}

/// The nonces of the links that this process has opened or is opening.
#[derive(Clone, Default)]
pub(super) struct Openings(Arc<Mutex<Vec<Nonce>>>);

/// A guard that keeps a link's nonce registered, so that callbacks can confirm the link.
pub(super) struct Opened {
    openings: Openings,
    pub(super) nonce: Nonce,
}

impl Openings {
    pub(super) fn begin(&self, nonce: Nonce) -> Opened {
        self.0.lock().push(nonce);
        Opened { openings: self.clone(), nonce }
    }

    fn contains(&self, nonce: &Nonce) -> bool {
        self.0.lock().contains(nonce)
    }
}

impl Drop for Opened {
    fn drop(&mut self) {
        self.openings.0.lock().retain(|nonce| *nonce != self.nonce);
    }
}

impl LinksShared {
    /// Answers a verification probe: whether this process opened the link, and whether the node is
    /// in its configuration.
    pub(super) fn testify(&self, opening: &Opening) -> Testimony {
        Testimony {
            opens: self.openings.contains(&opening.nonce),
            names: opening.about.is_some_and(|node| self.registry.names(node)),
        }
    }

    /// Verifies the identity of a link's opener, and returns `None` for an impostor. No callback is
    /// needed if key file or X.509 authentication is enforced, or if this member has no
    /// configuration yet. `caller` is the link's source address.
    pub(super) async fn vet(&self, opening: &Opening, caller: Option<IpAddr>) -> Option<Trust> {
        let is_set_up = self.member().is_some_and(|member| member.is_in_configuration());
        let has_proven =
            self.identity.keys.are_asked_for() || self.identity.asks_for_certificates();
        if has_proven || !is_set_up {
            return Some(Trust::Member);
        }
        let named = self.registry.get(opening.node).filter(|_| self.registry.names(opening.node));
        let stream = match &named {
            Some(peer) => self.reach(&mut Name::of(&peer.host), &self.timing).await,
            None => self.call_back(opening, caller).await,
        };
        let call = (opening.node, opening.nonce, None);
        let called = self.ask_over(stream.ok()?, call).await.ok()?;
        if !called.testimony.opens {
            return None;
        }
        if named.is_some() || self.is_named_elsewhere(opening).await {
            return Some(Trust::Member);
        }
        Some(Trust::Stranger)
    }

    pub(super) fn note_impostor(&self, opening: &Opening, remote: &str) {
        if self.notices.is_due("impostor", opening.node) {
            tracing::warn!(
                target: "ACCESS",
                id = 7_100_068,
                remote,
                host = opening.host,
                "Rejected a link: the member it claims to be from did not confirm it, or does not \
                 answer at its configured address"
            );
        }
    }

    /// Connects to the opener's announced address if it matches the source address. Members may
    /// connect through NAT, so a different address is allowed if another member confirms the node.
    async fn call_back(
        &self,
        opening: &Opening,
        caller: Option<IpAddr>,
    ) -> Result<MemberStream, DialError> {
        let mut name = Name::of(&opening.host);
        let mut reached = dial::reach_back(&mut name, caller, &self.timing).await;
        if matches!(reached, Err(DialError::Stranger(_))) && self.is_named_elsewhere(opening).await
        {
            reached = dial::reach(&mut name, &self.timing).await;
        }
        let tls = self.identity.tls.as_deref();
        dial::encrypt(tls, name.host(), reached?, &self.timing).await
    }

    /// Returns whether a known peer has the node in its configuration. The node may have joined
    /// while this member was down.
    async fn is_named_elsewhere(&self, opening: &Opening) -> bool {
        let asked = async {
            for peer in self.registry.all() {
                let about = Some(opening.node);
                let answer = self.ask(&peer.host, (peer.node, opening.nonce, about)).await;
                let is_named = answer.is_ok_and(|answer| answer.testimony.names);
                if self.registry.names(peer.node) && is_named {
                    return true;
                }
            }
            false
        };
        timeout(self.timing.answer_max, asked).await.unwrap_or(false)
    }

    async fn ask(
        &self,
        host: &str,
        call: (u64, Nonce, Option<u64>),
    ) -> Result<PeerHello, DialError> {
        let stream = self.reach(&mut Name::of(host), &self.timing).await?;
        self.ask_over(stream, call).await
    }

    async fn ask_over(
        &self,
        mut stream: MemberStream,
        (node, nonce, about): (u64, Nonce, Option<u64>),
    ) -> Result<PeerHello, DialError> {
        let us = (&self.identity, self.host());
        let call = HandshakeCall { purpose: Purpose::Probe, expected: Some(node), nonce, about };
        handshake::introduce(&mut stream, us, call, &self.timing).await
    }
}
