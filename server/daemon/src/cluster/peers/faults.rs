//! Applies the `quirePeerTraffic` fail point to peer messages and connections.
//!
//! Links consult it for each message and connection. It is inactive unless test commands are
//! enabled.

use quire_consensus::{ConsensusKind, Message};
use quire_failpoints::{FailPoints, PeerFault, PeerMessage, TrafficDirection};
use std::sync::Arc;
use std::time::Duration;

/// The fault injector for peer links.
pub(super) struct Faults(Option<Arc<FailPoints>>);

/// What to do with an outgoing batch of messages.
pub(super) enum Passage {
    Now,
    After(Duration),
    Cut,
}

impl Faults {
    pub(super) fn new(points: Option<Arc<FailPoints>>) -> Faults {
        Faults(points)
    }

    /// Returns the fault to inject for one message, if any.
    pub(super) fn fault(
        &self,
        direction: TrafficDirection,
        host: &str,
        message: &Message,
    ) -> Option<PeerFault> {
        let point = &self.0.as_ref()?.quire_peer_traffic;
        let entered =
            point.enter_if(|traffic| traffic.concerns(direction, host, kind_of(message)))?;
        Some(entered.fault)
    }

    /// Removes dropped messages from an outgoing batch, and returns what to do with the rest.
    pub(super) fn leave(&self, host: &str, batch: &mut Vec<Message>) -> Passage {
        let is_off = |points: &Arc<FailPoints>| !points.quire_peer_traffic.is_on();
        if self.0.as_ref().is_none_or(is_off) {
            return Passage::Now;
        }
        let mut passage = Passage::Now;
        batch.retain(|message| match self.fault(TrafficDirection::Out, host, message) {
            None => true,
            Some(PeerFault::Drop) => false,
            Some(PeerFault::Delay(delay)) => {
                if matches!(passage, Passage::Now) {
                    passage = Passage::After(delay);
                }
                true
            }
            Some(PeerFault::Cut) => {
                passage = Passage::Cut;
                false
            }
        });
        passage
    }

    /// Returns whether the fail point blocks connections with this member.
    pub(super) fn cut(&self, direction: TrafficDirection, host: &str) -> bool {
        self.0.as_ref().is_some_and(|points| {
            points.quire_peer_traffic.enter_if(|traffic| traffic.cuts(direction, host)).is_some()
        })
    }
}

fn kind_of(message: &Message) -> PeerMessage {
    let consensus = match message {
        Message::Consensus(consensus) => consensus.kind,
        Message::Progress { .. } => return PeerMessage::Progress,
        Message::CopyFetch { .. }
        | Message::CopyChunk { .. }
        | Message::CopyRefused { .. }
        | Message::ResyncRequest { .. }
        | Message::ResyncGrant { .. }
        | Message::CopyDone { .. } => return PeerMessage::Copy,
        Message::WhereAreYou { .. } | Message::HereIAm { .. } => return PeerMessage::Vote,
        Message::Gossip(_) => return PeerMessage::Gossip,
    };
    match consensus {
        ConsensusKind::Append | ConsensusKind::AppendResponse => PeerMessage::Entries,
        ConsensusKind::Heartbeat | ConsensusKind::HeartbeatResponse => PeerMessage::Heartbeat,
        ConsensusKind::Vote
        | ConsensusKind::VoteResponse
        | ConsensusKind::PreVote
        | ConsensusKind::PreVoteResponse => PeerMessage::Vote,
        ConsensusKind::CopyOffer => PeerMessage::Copy,
        ConsensusKind::TimeoutNow => PeerMessage::Handover,
    }
}
