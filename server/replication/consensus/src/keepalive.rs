//! Keeps heartbeats flowing while the replica thread is busy.
//!
//! Syncing and applying a large batch can take seconds, during which the member neither ticks nor
//! responds and would be presumed dead. So a busy leader still sends heartbeats and a busy follower
//! still answers them. These messages only repeat durable state and acknowledge no entry, vote or
//! read.
//!
//! The same thread runs the watchdog. Keepalives stop while the member is stalled, as with a hung
//! disk, so that the other members can elect a new leader.

use crate::driver::ReplicaShared;
use crate::member::MemberView;
use crate::message::{Consensus, ConsensusKind, Message};
use crate::queue::ProposalQueue;
use crate::raft_core::HEARTBEAT_TICKS;
use crate::watchdog::{SAMPLE_INTERVAL_MAX, STALL_TICKS, Sample, Stall, Watchdog};
use crate::{ELECTION_TICKS, Role};
use std::time::{Duration, Instant};

impl MemberView {
    /// Returns the heartbeats, with their recipients, that a busy leader keeps sending.
    ///
    /// A leader whose log disk is full sends none. It keeps its role until it can reopen the log,
    /// and heartbeats during slow attempts to do so would prevent the election of a successor.
    pub fn heartbeats(&self) -> Vec<(u64, Message)> {
        if self.role != Role::Leader || self.halted || self.is_disk_full {
            return Vec::new();
        }
        let others = self.peers.iter().map(|peer| peer.node);
        others.map(|node| (node, self.keepalive_message(ConsensusKind::Heartbeat, node))).collect()
    }

    /// Returns a busy follower's immediate response to a heartbeat from its leader. The member
    /// still processes the heartbeat later.
    pub fn keepalive_response(&self, from: u64, message: &Message) -> Option<Message> {
        let Message::Consensus(heard) = message else { return None };
        let answers = heard.kind == ConsensusKind::Heartbeat
            && heard.term == self.term
            && self.leader == Some(from)
            && self.role == Role::Follower
            && !self.halted;
        answers.then(|| self.keepalive_message(ConsensusKind::HeartbeatResponse, from))
    }

    fn keepalive_message(&self, kind: ConsensusKind, to: u64) -> Message {
        Message::Consensus(Consensus::bare(kind, (self.node, to), self.term))
    }
}

impl ReplicaShared {
    /// Main loop of the keepalive thread, which detects stalls and sends a leader's heartbeats
    /// while the replica thread is busy. It must not wait for the member's lock.
    pub(crate) fn keep_alive(&self) {
        let mut watchdog = Watchdog::default();
        let mut sampled_at = Instant::now();

        while self.wait_for_next_sample() {
            let timeout =
                self.tick().saturating_mul(STALL_TICKS).max(self.options.stall_timeout_min);
            let stall = watchdog.observe(self.sample(), sampled_at.elapsed(), timeout);
            sampled_at = Instant::now();
            self.publish_stall(stall);

            let needs_keepalive = self.is_busy_with_progress(&self.queue.lock());
            if needs_keepalive {
                for (to, message) in self.view().heartbeats() {
                    self.transport.send(to, message);
                }
            }
        }
    }

    /// Sleeps for at most one heartbeat interval. Returns false once the replica is closed.
    fn wait_for_next_sample(&self) -> bool {
        let mut queue = self.queue.lock();
        if queue.closed.is_none() {
            let pause = self.heartbeat_pause().min(SAMPLE_INTERVAL_MAX);
            self.keepalive_wakeup.wait_for(&mut queue, pause);
        }
        queue.closed.is_none()
    }

    fn sample(&self) -> Sample {
        let (batch, thread) = {
            let queue = self.queue.lock();
            (queue.busy_since, queue.busy_thread.clone())
        };
        let cpu_time = batch.and(thread).and_then(|thread| thread.user_time());
        let client_progress = self.client_probe.get().map(|probe| probe.progress());
        Sample { batch, cpu_time, client_progress, ..self.meter.sample() }
    }

    /// Stores the watchdog's result. If it has changed, logs it and notifies the observer.
    fn publish_stall(&self, stall: Option<Stall>) {
        let previous = std::mem::replace(&mut *self.stall.lock(), stall);
        if stall == previous {
            return;
        }

        match stall {
            Some(reason) => tracing::error!(
                target: "REPL",
                id = 7_200_400,
                reason = %reason,
                "This member is stalled; it cannot be primary unless it is the only voter"
            ),
            None => tracing::info!(
                target: "REPL",
                id = 7_200_401,
                "This member has recovered from a stall"
            ),
        }
        self.observer.changed();
    }

    /// Returns whether the Raft member has been busy with one batch of work for longer than a
    /// heartbeat interval, and is still making progress.
    pub(crate) fn is_busy_with_progress(&self, queue: &ProposalQueue) -> bool {
        let Some(since) = queue.busy_since else { return false };
        since.elapsed() >= self.heartbeat_pause() && self.stall().is_none()
    }

    fn heartbeat_pause(&self) -> Duration {
        let tick = self.tick();
        if tick.is_zero() { Duration::MAX } else { tick.saturating_mul(HEARTBEAT_TICKS as u32) }
    }
}

const _: () = assert!(
    HEARTBEAT_TICKS * 4 <= ELECTION_TICKS,
    "the election timeout must tolerate several late heartbeats"
);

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
            needs_snapshot: false,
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
        let recipients: Vec<u64> =
            view(Role::Leader).heartbeats().iter().map(|(to, _)| *to).collect();
        assert_eq!(recipients, [2, 3]);
        assert_eq!(view(Role::Follower).heartbeats(), []);
        let halted = MemberView { halted: true, ..view(Role::Leader) };
        assert_eq!(halted.heartbeats(), []);
    }

    #[test]
    fn leader_with_full_log_disk_sends_no_heartbeats() {
        let full = MemberView { is_disk_full: true, ..view(Role::Leader) };
        assert_eq!(full.heartbeats(), []);
    }

    #[test]
    fn busy_follower_answers_only_current_leader_heartbeats() {
        let follower = view(Role::Follower);
        let answer = Consensus::bare(ConsensusKind::HeartbeatResponse, (1, 2), Term(4));
        let answered = follower.keepalive_response(2, &heartbeat(2, 4));
        assert_eq!(answered, Some(Message::Consensus(answer)));
        let vote = Consensus::bare(ConsensusKind::Vote, (2, 1), Term(4));
        let unanswered =
            [(3, heartbeat(3, 4)), (2, heartbeat(2, 5)), (2, Message::Consensus(vote))];
        for (from, message) in unanswered {
            assert_eq!(follower.keepalive_response(from, &message), None, "{message:?}");
        }
        assert_eq!(view(Role::Leader).keepalive_response(1, &heartbeat(1, 4)), None);
    }
}
