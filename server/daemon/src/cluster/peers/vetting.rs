//! Who opens a link to a member of a set without a key file, or while not all of them have it yet.
//!
//! Owns finding it out where nothing proves it. Whoever can reach the port can speak as any member; but
//! only a member can be called back at the address that the configuration has for it. Others are called back
//! where they have called from, so that nobody has this process call hosts of his choice. They are heard where they
//! ask, and in nothing else.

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

/// What is heard over a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    Member,
    /// Its configuration may be an old one that it is to find out about.
    Stranger,
}

impl Trust {
    /// Whether such a message can be heard of anybody: it changes nothing here but that it is answered.
    pub(super) fn allows(self, message: &Message) -> bool {
        match message {
            _ if self == Trust::Member => true,
            Message::Consensus(message) => message.kind == ConsensusKind::PreVote,
            Message::WhereAreYou { .. } | Message::Gossip(_) => true,
            _ => false,
        }
    }
}

/// The links that this process has opened or is opening, by their nonces.
#[derive(Clone, Default)]
pub(super) struct Openings(Arc<Mutex<Vec<Nonce>>>);

/// A link that this process vouches for while this lives.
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
    /// What this process can say of a link or a node that it is asked about.
    pub(super) fn testify(&self, opening: &Opening) -> Testimony {
        Testimony {
            opens: self.openings.contains(&opening.nonce),
            names: opening.about.is_some_and(|node| self.registry.names(node)),
        }
    }

    /// Whether a link may be what its opener says. Whoever knows the key has proven it, and so has who
    /// came with a certificate where all have one; who belongs to no set yet listens to anybody. `caller` is
    /// where the link came from.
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
                "A link is refused: the member in whose name it was opened knows nothing of it, or \
                 does not answer at the address that the configuration has for it"
            );
        }
    }

    /// Connects to where an opener says that it is, if it has called from there. Members may call through a gateway,
    /// so others are asked about one that names another address.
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

    /// Members may have come while this one was away: those that it knows tell.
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
