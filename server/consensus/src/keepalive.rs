//! Keeps heartbeats flowing while the replica thread is busy.
//!
//! Syncing and applying a large batch can take seconds, during which the member neither ticks nor
//! responds and would be presumed dead. So a busy leader still sends heartbeats and a busy follower
//! still answers them. These messages only repeat durable state and acknowledge no entry, vote or
//! read.
//!
//! Keepalives stop if the work makes no progress, as with a hung disk, so that the other members
//! can elect a new leader.

use crate::core::HEARTBEAT_TICKS;
use crate::member::MemberView;
use crate::message::{Consensus, ConsensusKind, Message};
use crate::queue::ProposalQueue;
use crate::turns::ReplicaShared;
use crate::{ELECTION_TICKS, Role};
use parking_lot::MutexGuard;
use std::time::Duration;

/// Wait interval until the tick duration is configured.
const LONG: Duration = Duration::from_secs(3_600);

impl MemberView {
    /// Returns the heartbeats, with their recipients, that a busy leader keeps sending.
    pub fn heartbeats(&self) -> Vec<(u64, Message)> {
        if self.role != Role::Leader || self.halted {
            return Vec::new();
        }
        let others = self.peers.iter().map(|peer| peer.node);
        others.map(|node| (node, self.sign_of_life(ConsensusKind::Heartbeat, node))).collect()
    }

    /// Returns a busy follower's immediate response to a heartbeat from its leader. The member
    /// still processes the heartbeat later.
    pub fn answer_at_work(&self, from: u64, message: &Message) -> Option<Message> {
        let Message::Consensus(heard) = message else { return None };
        let answers = heard.kind == ConsensusKind::Heartbeat
            && heard.term == self.term
            && self.leader == Some(from)
            && self.role == Role::Follower
            && !self.halted;
        answers.then(|| self.sign_of_life(ConsensusKind::HeartbeatResponse, from))
    }

    fn sign_of_life(&self, kind: ConsensusKind, to: u64) -> Message {
        Message::Consensus(Consensus::bare(kind, (self.node, to), self.term))
    }
}

impl ReplicaShared {
    /// Main loop of the keepalive thread, which sends a leader's heartbeats while the replica
    /// thread is busy.
    pub(crate) fn keep_alive(&self) {
        let mut queue = self.queue.lock();
        while queue.closed.is_none() {
            let pause = self.heartbeat_pause();
            self.pulse.wait_for(&mut queue, pause);
            if self.is_long_at_work(&queue) {
                let heartbeats = self.view().heartbeats();
                MutexGuard::unlocked(&mut queue, || {
                    for (to, message) in heartbeats {
                        self.transport.send(to, message);
                    }
                });
            }
        }
    }

    /// Returns whether the current batch has run longer than a heartbeat interval and is still
    /// making progress.
    pub(crate) fn is_long_at_work(&self, queue: &ProposalQueue) -> bool {
        let Some(since) = queue.busy_since else { return false };
        since.elapsed() >= self.heartbeat_pause()
            && self.seen_step.lock().gets_on(&self.meter, since)
    }

    fn heartbeat_pause(&self) -> Duration {
        let tick = self.tick();
        if tick.is_zero() { LONG } else { tick.saturating_mul(HEARTBEAT_TICKS as u32) }
    }
}

const _: () = assert!(HEARTBEAT_TICKS * 4 <= ELECTION_TICKS, "the election timeout must tolerate several late heartbeats");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::PeerProgress;
    use quire_log::{LogIndex, Term};
    use std::sync::Arc;

    fn view(role: Role) -> MemberView {
        let peer = |node| PeerProgress {
            node,
            durable: LogIndex(5),
            applied: LogIndex(5),
            active: true,
            needs_copy: false,
        };
        let (term, leader) = (Term(4), Some(if role == Role::Leader { 1 } else { 2 }));
        let peers = Arc::new(vec![peer(2), peer(3)]);
        MemberView { node: 1, role, term, leader, peers, ..MemberView::default() }
    }

    fn heartbeat(from: u64, term: u64) -> Message {
        Message::Consensus(Consensus::bare(ConsensusKind::Heartbeat, (from, 1), Term(term)))
    }

    #[test]
    fn only_leader_sends_keepalive_heartbeats() {
        let told: Vec<u64> = view(Role::Leader).heartbeats().iter().map(|(to, _)| *to).collect();
        assert_eq!(told, [2, 3]);
        assert_eq!(view(Role::Follower).heartbeats(), []);
        let halted = MemberView { halted: true, ..view(Role::Leader) };
        assert_eq!(halted.heartbeats(), []);
    }

    #[test]
    fn busy_follower_answers_only_current_leader_heartbeats() {
        let follower = view(Role::Follower);
        let answer = Consensus::bare(ConsensusKind::HeartbeatResponse, (1, 2), Term(4));
        let answered = follower.answer_at_work(2, &heartbeat(2, 4));
        assert_eq!(answered, Some(Message::Consensus(answer)));
        let vote = Consensus::bare(ConsensusKind::Vote, (2, 1), Term(4));
        let unanswered =
            [(3, heartbeat(3, 4)), (2, heartbeat(2, 5)), (2, Message::Consensus(vote))];
        for (from, message) in unanswered {
            assert_eq!(follower.answer_at_work(from, &message), None, "{message:?}");
        }
        assert_eq!(view(Role::Leader).answer_at_work(1, &heartbeat(1, 4)), None);
    }
}
