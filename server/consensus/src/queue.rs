//! What waits for the member's attention.
//!
//! Owns the queue itself: what it takes, and how much of it is dealt with at once. Whose turn that is
//! is the business of `turns`.

use crate::message::Message;
use crate::options::ReplicaOptions;
use crate::proposal::{LostCause, Queued};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Messages that may wait; more are lost, as a network may lose them.
const MESSAGES_MAX: usize = 4_096;

/// What a receiving thread deals with itself weighs no more than this together: it has other
/// connections too.
const BRIEF_BYTES_MAX: usize = 256 << 10;

/// How long proposals are gathered while others are on their way to the members: until those are
/// committed, and no longer than this. Each round costs every member a sync and a message whatever it
/// carries; where the members are far away, a round is not waited for.
const GATHERED_MAX: Duration = Duration::from_millis(4);

/// So much is worth a round of its own.
const GATHERED_BYTES_MAX: usize = 256 << 10;

/// The queue and who is at work on it.
#[derive(Default)]
pub(crate) struct ProposalQueue {
    pub(crate) waiting: VecDeque<Queued>,
    pub(crate) bytes: usize,
    /// So many of them do not count when there is room to be found.
    exempt_bytes: usize,
    pub(crate) messages: VecDeque<(u64, Message)>,
    /// Somebody spoke to the member directly, and what follows has to be carried out.
    pub(crate) poked: bool,
    /// It is somebody's turn, since then.
    pub(crate) busy_since: Option<Instant>,
    pub(crate) closed: Option<LostCause>,
    /// Proposals are not taken at the moment.
    pub(crate) refusing: Option<LostCause>,
    /// They are not taken because of an order.
    pub(crate) held: bool,
    /// When proposals were last taken.
    taken_at: Option<Instant>,
    /// The thread wakes up by itself when what is gathered is to go.
    pub(crate) will_be_taken: bool,
}

impl ProposalQueue {
    /// Empty. A member that does not lead yet may have something to say at once.
    pub(crate) fn new(refusing: Option<LostCause>) -> ProposalQueue {
        ProposalQueue { refusing, poked: refusing.is_some(), ..ProposalQueue::default() }
    }

    /// Nobody is at work and nothing waits to be proposed.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_busy() && self.waiting.is_empty()
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.busy_since.is_some()
    }

    /// Somebody's turn begins.
    pub(crate) fn begin(&mut self) {
        self.busy_since = Some(Instant::now());
    }

    /// Takes a message, or loses it.
    pub(crate) fn hear(&mut self, from: u64, message: Message) {
        if self.messages.len() < MESSAGES_MAX && self.closed.is_none() {
            self.messages.push_back((from, message));
        }
    }

    /// Whether it would hear the same once more: a member that is long at work is told again and again
    /// that another one lives.
    pub(crate) fn has_heard(&self, from: u64, message: &Message) -> bool {
        let is_same = |(sender, heard): &(u64, Message)| *sender == from && heard == message;
        message.is_sign_of_life() && self.messages.iter().any(is_same)
    }

    pub(crate) fn messages_are_brief(&self) -> bool {
        let mut bytes = 0usize;
        self.messages.iter().all(|(_, message)| {
            bytes = bytes.saturating_add(message.weight());
            message.is_soon_done() && bytes <= BRIEF_BYTES_MAX
        })
    }

    pub(crate) fn has_room(&self, bytes: usize, options: &ReplicaOptions) -> bool {
        let taken = self.bytes.saturating_sub(self.exempt_bytes);
        self.waiting.len() < options.queue_entries_max
            && taken.saturating_add(bytes) <= options.queue_bytes_max
    }

    /// Something waits that does not count there.
    pub(crate) fn has_exempt(&self) -> bool {
        self.exempt_bytes > 0
    }

    pub(crate) fn push(&mut self, queued: Queued) {
        let payload = &queued.proposal.payload;
        self.bytes = self.bytes.saturating_add(payload.weight);
        self.exempt_bytes = self.exempt_bytes.saturating_add(payload.exempt_bytes());
        self.waiting.push_back(queued);
    }

    /// Takes proposals while the member is writable and no order holds them back.
    pub(crate) fn refuse_unless(&mut self, writable: bool, refusal: LostCause) {
        let held = self.held.then_some(LostCause::NotLeader);
        self.refusing = if writable { held } else { Some(refusal) };
    }

    /// How much longer proposals are to be gathered, when others are on their way.
    pub(crate) fn gathers_for(&self, now: Instant) -> Option<Duration> {
        let since = now.saturating_duration_since(self.taken_at?);
        let left = GATHERED_MAX.checked_sub(since).filter(|left| !left.is_zero());
        left.filter(|_| self.bytes < GATHERED_BYTES_MAX)
    }

    /// A proposal, or a group of them, is taken in the turn that has just begun.
    pub(crate) fn note_taken(&mut self) {
        self.taken_at = self.busy_since;
    }

    pub(crate) fn take_group(&mut self, bytes_max: usize) -> Vec<Queued> {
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
            group.extend(self.waiting.pop_front());
        }
        self.bytes = self.bytes.saturating_sub(bytes);
        group
    }

    /// Takes what is left, which will never be proposed.
    pub(crate) fn take_all(&mut self) -> VecDeque<Queued> {
        (self.bytes, self.exempt_bytes) = (0, 0);
        std::mem::take(&mut self.waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::{GATHERED_BYTES_MAX, GATHERED_MAX, ProposalQueue};
    use crate::proposal::{Proposal, Queued, Waiter};
    use quire_log::Timestamp;
    use std::time::Instant;

    fn queued(bytes: usize) -> Queued {
        let payload = vec![0; bytes].into();
        Queued { proposal: Proposal { timestamp: Timestamp(1), payload }, waiter: Waiter::pair().0 }
    }

    #[test]
    fn proposals_are_gathered_for_a_while_unless_there_is_much_of_them() {
        let mut queue = ProposalQueue::new(None);
        assert_eq!(queue.gathers_for(Instant::now()), None, "nothing was taken before");
        queue.begin();
        queue.note_taken();
        let taken = queue.taken_at.unwrap();
        queue.push(queued(1));
        assert_eq!(queue.gathers_for(taken), Some(GATHERED_MAX));
        assert_eq!(queue.gathers_for(taken + GATHERED_MAX / 4), Some(GATHERED_MAX / 4 * 3));
        assert_eq!(queue.gathers_for(taken + GATHERED_MAX), None);
        queue.push(queued(GATHERED_BYTES_MAX));
        assert_eq!(queue.gathers_for(taken), None);
    }
}
