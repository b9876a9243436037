//! Applies the `quirePeerTraffic` fail point to peer messages and connections.
//!
//! Links consult it for each message and connection. It is inactive unless test commands are
//! enabled.

use quire_consensus::{ConsensusKind, Message};
use quire_failpoints::{FailPoints, PeerFault, PeerMessage, TrafficDirection};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct Faults(Option<Arc<FailPoints>>);

pub(crate) enum SendAction {
    Now,
    After(Duration),
    Cut,
}

impl Faults {
    pub(crate) fn new(points: Option<Arc<FailPoints>>) -> Faults {
        Faults(points)
    }

    pub(crate) fn is_on(&self) -> bool {
        self.0.as_ref().is_some_and(|points| points.quire_peer_traffic.is_on())
    }

    /// Returns the fault to inject for one message, if any.
    pub(crate) fn fault(
        &self,
        direction: TrafficDirection,
        host: &str,
        message: &Message,
    ) -> Option<PeerFault> {
        let point = &self.0.as_ref()?.quire_peer_traffic;
        let entered =
            point.enter_if(|traffic| traffic.applies_to(direction, host, kind_of(message)))?;
        Some(entered.fault)
    }

    /// Removes dropped messages from an outgoing batch, and returns what to do with the rest.
    pub(crate) fn filter_outgoing(&self, host: &str, batch: &mut Vec<Message>) -> SendAction {
        if !self.is_on() {
            return SendAction::Now;
        }
        let mut action = SendAction::Now;
        batch.retain(|message| match self.fault(TrafficDirection::Out, host, message) {
            None => true,
            Some(PeerFault::Drop) => false,
            Some(PeerFault::Delay(delay)) => {
                if matches!(action, SendAction::Now) {
                    action = SendAction::After(delay);
                }
                true
            }
            Some(PeerFault::Cut) => {
                action = SendAction::Cut;
                false
            }
        });
        action
    }

    /// Returns whether the fail point blocks connections with this member.
    pub(crate) fn cut(&self, direction: TrafficDirection, host: &str) -> bool {
        self.0.as_ref().is_some_and(|points| {
            points.quire_peer_traffic.enter_if(|traffic| traffic.cuts(direction, host)).is_some()
        })
    }
}

fn kind_of(message: &Message) -> PeerMessage {
    let consensus = match message {
        Message::Consensus(consensus) => consensus.kind,
        Message::Progress { .. } => return PeerMessage::Progress,
        Message::SnapshotFetch { .. }
        | Message::SnapshotChunk { .. }
        | Message::SnapshotRejected { .. }
        | Message::ResyncRequest { .. }
        | Message::ResyncGrant { .. }
        | Message::SnapshotDone { .. } => return PeerMessage::Copy,
        Message::Challenge { .. } | Message::Confirmation { .. } => {
            return PeerMessage::Vote;
        }
        Message::Gossip(_) => return PeerMessage::Gossip,
    };
    match consensus {
        ConsensusKind::Append | ConsensusKind::AppendResponse => PeerMessage::Entries,
        ConsensusKind::Heartbeat | ConsensusKind::HeartbeatResponse => PeerMessage::Heartbeat,
        ConsensusKind::Vote
        | ConsensusKind::VoteResponse
        | ConsensusKind::PreVote
        | ConsensusKind::PreVoteResponse => PeerMessage::Vote,
        ConsensusKind::SnapshotOffer => PeerMessage::Copy,
        ConsensusKind::TimeoutNow => PeerMessage::Handover,
    }
}
