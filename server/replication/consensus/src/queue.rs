//! The member's input queue of proposals and peer messages, with admission limits and group commit
//! batching.

use crate::message::Message;
use crate::options::ReplicaOptions;
use crate::proposal::{LostCause, QueuedProposal, Waiter};
use quire_thread_clock::ThreadClock;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Maximum number of queued peer messages. Further ones are dropped, which Raft tolerates.
const MESSAGES_MAX: usize = 4_096;

/// Maximum bytes of peer messages that a network thread processes inline, since it also serves
/// other connections. Larger batches go to the replica thread.
const INLINE_MESSAGE_BYTES_MAX: usize = 256 << 10;

/// Maximum time to collect new proposals while the previous batch is still replicating. Batching
/// helps because each replication round costs every member a sync and a message, whatever its size.
/// The limit avoids waiting a full round trip to distant members.
const MAX_REPLICATION_DELAY: Duration = Duration::from_millis(4);

/// Maximum time since the previous batch for which delayable proposals wait to share a sync, like
/// PostgreSQL's `commit_delay`. A sync takes as much CPU time as tens of small writes.
const MAX_COMMIT_DELAY: Duration = Duration::from_millis(1);

/// A batch of proposals that reaches this size is replicated without waiting for more.
const FULL_BATCH_BYTES: usize = 256 << 10;

/// Queued proposals and peer messages, and whether a thread is currently processing them.
#[derive(Default)]
pub(crate) struct ProposalQueue {
    pub(crate) waiting: VecDeque<QueuedProposal>,
    pub(crate) bytes: usize,
    /// The total size of the queued proposals that are exempt from the queue's size limit.
    exempt_bytes: usize,
    pub(crate) messages: VecDeque<(u64, Message)>,
    /// Callers that wait for the next read barrier.
    pub(crate) reads: Vec<Waiter>,
    /// Set for a read barrier, or when a call that bypassed this queue may have left work to process.
    pub(crate) has_pending_work: bool,
    /// When the current batch of work started, or `None` if no thread is running the Raft member.
    pub(crate) busy_since: Option<Instant>,
    /// The thread that started the latest batch.
    pub(crate) busy_thread: Option<ThreadClock>,
    pub(crate) closed: Option<LostCause>,
    /// Why proposals are currently rejected, if they are.
    pub(crate) rejecting: Option<LostCause>,
    /// Whether proposals were paused explicitly, as before a step-down.
    pub(crate) paused: bool,
    /// When the replica thread last took proposals from the queue.
    taken_at: Option<Instant>,
    /// The number of proposals in the previous batch.
    last_batch_len: usize,
    /// The number of queued proposals that are not delayable.
    urgent: usize,
    /// Whether the replica thread has a timer set for the end of the batching delay.
    pub(crate) has_batch_timer: bool,
}

impl ProposalQueue {
    pub(crate) fn new(rejecting: Option<LostCause>) -> ProposalQueue {
        ProposalQueue {
            rejecting,
            has_pending_work: rejecting.is_some(),
            ..ProposalQueue::default()
        }
    }

    /// Returns whether no thread is processing Raft work and no proposals are queued.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_busy() && self.waiting.is_empty()
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.busy_since.is_some()
    }

    pub(crate) fn begin(&mut self) {
        self.busy_since = Some(Instant::now());
        self.busy_thread = Some(ThreadClock::current());
    }

    /// Queues a peer message, dropping it if the queue is full or closed.
    pub(crate) fn push_message(&mut self, from: u64, message: Message) {
        if self.messages.len() < MESSAGES_MAX && self.closed.is_none() {
            self.messages.push_back((from, message));
        }
    }

    /// Returns whether an identical heartbeat is already queued, as happens while the member is
    /// busy.
    pub(crate) fn has_duplicate_heartbeat(&self, from: u64, message: &Message) -> bool {
        let is_same = |(sender, heard): &(u64, Message)| *sender == from && heard == message;
        message.is_heartbeat() && self.messages.iter().any(is_same)
    }

    pub(crate) fn messages_are_cheap(&self) -> bool {
        let mut bytes = 0usize;
        self.messages.iter().all(|(_, message)| {
            bytes = bytes.saturating_add(message.weight());
            message.is_cheap_to_process() && bytes <= INLINE_MESSAGE_BYTES_MAX
        })
    }

    pub(crate) fn has_capacity(&self, bytes: usize, options: &ReplicaOptions) -> bool {
        let taken = self.bytes.saturating_sub(self.exempt_bytes);
        self.waiting.len() < options.queue_entries_max
            && taken.saturating_add(bytes) <= options.queue_bytes_max
    }

    pub(crate) fn has_exempt(&self) -> bool {
        self.exempt_bytes > 0
    }

    pub(crate) fn push(&mut self, queued: QueuedProposal) {
        let payload = &queued.proposal.payload;
        self.bytes = self.bytes.saturating_add(payload.weight);
        self.exempt_bytes = self.exempt_bytes.saturating_add(payload.exempt_bytes());
        self.urgent += usize::from(!payload.is_delayable);
        self.waiting.push_back(queued);
    }

    /// Accepts proposals only if the member is writable and proposals are not paused.
    pub(crate) fn reject_unless(&mut self, writable: bool, cause: LostCause) {
        let paused = self.paused.then_some(LostCause::NotLeader);
        self.rejecting = if writable { paused } else { Some(cause) };
    }

    /// Group commit: returns how much longer to collect proposals, or `None` to send them now.
    pub(crate) fn replication_delay(&self, now: Instant) -> Option<Duration> {
        self.remaining(MAX_REPLICATION_DELAY, now)
    }

    /// Returns how much longer to wait for more proposals if all queued ones are delayable. There is
    /// no delay after a batch of one, which shows that waiting does not help.
    pub(crate) fn commit_delay(&self, now: impl FnOnce() -> Instant) -> Option<Duration> {
        let applies = self.urgent == 0 && self.last_batch_len > 1 && !self.waiting.is_empty();
        applies.then(|| self.remaining(MAX_COMMIT_DELAY, now())).flatten()
    }

    fn remaining(&self, delay: Duration, now: Instant) -> Option<Duration> {
        let since = now.saturating_duration_since(self.taken_at?);
        let left = delay.checked_sub(since).filter(|left| !left.is_zero());
        left.filter(|_| self.bytes < FULL_BATCH_BYTES)
    }

    pub(crate) fn note_taken(&mut self) {
        (self.taken_at, self.last_batch_len) = (self.busy_since, 1);
    }

    pub(crate) fn take_group(&mut self, bytes_max: usize) -> Vec<QueuedProposal> {
        let mut group = Vec::new();
        let mut bytes = 0usize;
        while let Some(next) = self.waiting.front() {
            let payload = &next.proposal.payload;
            let grown = bytes.saturating_add(payload.weight);
            if !group.is_empty() && grown > bytes_max {
                break;
            }
            bytes = grown;
            self.exempt_bytes = self.exempt_bytes.saturating_sub(payload.exempt_bytes());
            self.urgent = self.urgent.saturating_sub(usize::from(!payload.is_delayable));
            group.extend(self.waiting.pop_front());
        }
        self.bytes = self.bytes.saturating_sub(bytes);
        self.last_batch_len = group.len();
        group
    }

    pub(crate) fn take_all(&mut self) -> VecDeque<QueuedProposal> {
        (self.bytes, self.exempt_bytes, self.urgent) = (0, 0, 0);
        std::mem::take(&mut self.waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::{FULL_BATCH_BYTES, MAX_COMMIT_DELAY, MAX_REPLICATION_DELAY, ProposalQueue};
    use crate::proposal::{Proposal, QueuedProposal, Waiter};
    use quire_log::Timestamp;
    use std::time::Instant;

    fn queued(bytes: usize) -> QueuedProposal {
        let payload = vec![0; bytes].into();
        QueuedProposal {
            proposal: Proposal { timestamp: Timestamp(1), payload },
            waiter: Waiter::pair().0,
        }
    }

    #[test]
    fn batching_delay_ends_at_timeout_or_size() {
        let mut queue = ProposalQueue::new(None);
        assert_eq!(
            queue.replication_delay(Instant::now()),
            None,
            "no delay before the first batch"
        );
        queue.begin();
        queue.note_taken();
        let taken = queue.taken_at.unwrap();
        queue.push(queued(1));
        assert_eq!(queue.replication_delay(taken), Some(MAX_REPLICATION_DELAY));
        assert_eq!(
            queue.replication_delay(taken + MAX_REPLICATION_DELAY / 4),
            Some(MAX_REPLICATION_DELAY / 4 * 3)
        );
        assert_eq!(queue.replication_delay(taken + MAX_REPLICATION_DELAY), None);
        queue.push(queued(FULL_BATCH_BYTES));
        assert_eq!(queue.replication_delay(taken), None);
    }

    #[test]
    fn commit_delay_needs_delayable_proposals_and_a_shared_previous_batch() {
        let delayable = || {
            let mut queued = queued(1);
            queued.proposal.payload.is_delayable = true;
            queued
        };
        let mut queue = ProposalQueue::new(None);
        queue.begin();
        queue.note_taken();
        let taken = queue.taken_at.unwrap();
        queue.push(delayable());
        assert_eq!(queue.commit_delay(|| taken), None, "the previous batch had one proposal");
        queue.push(delayable());
        assert_eq!(queue.take_group(usize::MAX).len(), 2);
        assert_eq!(queue.commit_delay(|| taken), None, "the queue is empty");
        queue.push(delayable());
        assert_eq!(queue.commit_delay(|| taken), Some(MAX_COMMIT_DELAY));
        assert_eq!(queue.commit_delay(|| taken + MAX_COMMIT_DELAY), None);
        queue.push(queued(1));
        assert_eq!(queue.commit_delay(|| taken), None, "one proposal is urgent");
        assert_eq!(queue.take_group(usize::MAX).len(), 2);
        queue.push(delayable());
        assert!(queue.commit_delay(|| taken).is_some());
    }
}
