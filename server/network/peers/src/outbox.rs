//! The bounded queue of outgoing messages for one peer.
//!
//! There are two FIFO priority classes: snapshot chunks are sent only when no other message is
//! waiting. Enqueuing never blocks; a full class drops messages, and Raft retransmits them. The
//! newest log entries are dropped first, because the receiver cannot accept entries after a gap.

use parking_lot::Mutex;
use quire_consensus::{Consensus, ConsensusKind, Message};
use quire_log::{LogIndex, Term};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

const MESSAGES_MAX: usize = 4096;
const BYTES_MAX: usize = 32 << 20;
const SNAPSHOT_MESSAGES_MAX: usize = 64;
const SNAPSHOT_BYTES_MAX: usize = 16 << 20;
/// Assumed minimum bandwidth, used to estimate how long sent entries remain in flight.
const ASSUMED_BYTES_PER_SECOND: u64 = 1 << 20;
/// Maximum size of a batch that is written with one system call.
const BATCH_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(crate) struct Outbox {
    waiting: Mutex<OutboxQueues>,
    filled: Notify,
    sending: AtomicBool,
}

#[derive(Debug)]
struct OutboxQueues {
    urgent: PriorityClass,
    snapshot_chunks: PriorityClass,
    /// The log entries most recently queued for the peer.
    newest: Option<InFlightEntries>,
    last_put: Instant,
}

/// Log entries being sent to a peer, tracked so that they are not queued twice. The leader resends
/// unacknowledged entries whenever it hears from a follower, so a transfer that takes longer than a
/// heartbeat interval would otherwise be repeated endlessly.
#[derive(Debug)]
struct InFlightEntries {
    term: Term,
    prev_index: LogIndex,
    last: LogIndex,
    bytes: u64,
    /// Whether the entries have been removed from the outgoing queue to be sent.
    taken: bool,
    sent: Option<Instant>,
}

impl InFlightEntries {
    fn of(message: &Message) -> Option<InFlightEntries> {
        let Message::Consensus(message) = message else { return None };
        let Consensus { term, index, entries, .. } = message;
        let last = entries.last()?.index;
        let bytes = entries.iter().map(|entry| entry.payload.len() as u64).sum();
        Some(InFlightEntries {
            term: *term,
            prev_index: *index,
            last,
            bytes,
            taken: false,
            sent: None,
        })
    }

    fn is_same(&self, other: &InFlightEntries) -> bool {
        (self.term, self.prev_index, self.last) == (other.term, other.prev_index, other.last)
    }

    fn are_in_flight(&self) -> bool {
        let transfer_time =
            Duration::from_millis(self.bytes.saturating_mul(1000) / ASSUMED_BYTES_PER_SECOND);
        self.sent.is_none_or(|sent| sent.elapsed() < transfer_time)
    }
}

#[derive(Debug)]
struct PriorityClass {
    messages: VecDeque<Message>,
    bytes: usize,
    appends: usize,
    messages_max: usize,
    bytes_max: usize,
}

impl Outbox {
    pub(crate) fn new() -> Outbox {
        let waiting = OutboxQueues {
            urgent: PriorityClass::new(MESSAGES_MAX, BYTES_MAX),
            snapshot_chunks: PriorityClass::new(SNAPSHOT_MESSAGES_MAX, SNAPSHOT_BYTES_MAX),
            newest: None,
            last_put: Instant::now(),
        };
        Outbox {
            waiting: Mutex::new(waiting),
            filled: Notify::new(),
            sending: AtomicBool::new(false),
        }
    }

    pub(crate) fn put(&self, message: Message) {
        let mut waiting = self.waiting.lock();
        waiting.last_put = Instant::now();
        match message {
            Message::SnapshotChunk { .. } => waiting.snapshot_chunks.put(message),
            _ => waiting.put_urgent(message),
        }
        drop(waiting);
        self.filled.notify_one();
    }

    /// Waits until the outbox is not empty. Only one task may wait.
    pub(crate) async fn filled(&self) {
        while self.is_empty() {
            self.filled.notified().await;
        }
    }

    pub(crate) fn unused_for(&self) -> Duration {
        self.waiting.lock().last_put.elapsed()
    }

    /// Takes the next batch: many small messages or one large message.
    pub(crate) fn take(&self, batch: &mut Vec<Message>) {
        let mut waiting = self.waiting.lock();
        self.sending.store(true, Ordering::Relaxed);
        let mut remaining = BATCH_BYTES;
        while let Some(message) = waiting.urgent.take_within(remaining) {
            remaining = remaining.saturating_sub(message.weight());
            waiting.note_taken(&message);
            batch.push(message);
        }
        if batch.is_empty() {
            batch.extend(waiting.snapshot_chunks.take_within(BATCH_BYTES));
        }
    }

    pub(crate) fn sent(&self) {
        if let Some(newest) = self.waiting.lock().newest.as_mut().filter(|newest| newest.taken) {
            newest.sent.get_or_insert_with(Instant::now);
        }
        self.sending.store(false, Ordering::Relaxed);
    }

    pub(crate) fn is_busy(&self) -> bool {
        // Check the queue before the `sending` flag, so that a batch taken between the two checks
        // is still seen.
        !self.is_empty() || self.sending.load(Ordering::Relaxed)
    }

    fn is_empty(&self) -> bool {
        let waiting = self.waiting.lock();
        waiting.urgent.messages.is_empty() && waiting.snapshot_chunks.messages.is_empty()
    }

    /// Discards all queued messages. They would be stale by the time the peer is reachable again.
    pub(crate) fn clear(&self) {
        let mut waiting = self.waiting.lock();
        waiting.urgent.clear();
        waiting.snapshot_chunks.clear();
        waiting.newest = None;
        self.sending.store(false, Ordering::Relaxed);
    }
}

impl OutboxQueues {
    fn put_urgent(&mut self, message: Message) {
        let Some(entries) = InFlightEntries::of(&message) else { return self.urgent.put(message) };
        let is_duplicate =
            |newest: &InFlightEntries| newest.is_same(&entries) && newest.are_in_flight();
        if self.newest.as_ref().is_some_and(is_duplicate)
            || !self.urgent.has_capacity(message.weight())
        {
            return;
        }
        self.newest = Some(entries);
        self.urgent.put(message);
    }

    fn note_taken(&mut self, message: &Message) {
        if let Some(newest) = self.newest.as_mut().filter(|newest| !newest.taken) {
            newest.taken =
                InFlightEntries::of(message).is_some_and(|entries| newest.is_same(&entries));
        }
    }
}

impl PriorityClass {
    fn new(messages_max: usize, bytes_max: usize) -> PriorityClass {
        PriorityClass { messages: VecDeque::new(), bytes: 0, appends: 0, messages_max, bytes_max }
    }

    /// Returns whether a message of this size fits in the queue. An empty queue accepts a message
    /// of any size.
    fn has_capacity(&self, weight: usize) -> bool {
        self.messages.is_empty()
            || (self.messages.len() < self.messages_max
                && self.bytes.saturating_add(weight) <= self.bytes_max)
    }

    fn put(&mut self, message: Message) {
        let weight = message.weight();
        while !self.has_capacity(weight) {
            self.drop_one();
        }
        self.bytes = self.bytes.saturating_add(weight);
        self.appends = self.appends.saturating_add(usize::from(is_append(&message)));
        self.messages.push_back(message);
    }

    /// Drops the newest Raft append, or else the oldest message. A lost append is resent promptly,
    /// whereas a lost vote costs an election timeout.
    fn drop_one(&mut self) {
        let append = match self.appends {
            0 => None,
            _ => self.messages.iter().rposition(is_append),
        };
        self.remove(append.unwrap_or(0));
    }

    /// Takes the first message if it fits in the remaining capacity. An empty batch accepts a
    /// message of any size.
    fn take_within(&mut self, remaining: usize) -> Option<Message> {
        let weight = self.messages.front()?.weight();
        if weight > remaining && remaining < BATCH_BYTES {
            return None;
        }
        self.remove(0)
    }

    fn remove(&mut self, index: usize) -> Option<Message> {
        let removed = self.messages.remove(index)?;
        self.bytes = self.bytes.saturating_sub(removed.weight());
        self.appends = self.appends.saturating_sub(usize::from(is_append(&removed)));
        Some(removed)
    }

    fn clear(&mut self) {
        self.messages.clear();
        self.bytes = 0;
        self.appends = 0;
    }
}

fn is_append(message: &Message) -> bool {
    matches!(message, Message::Consensus(consensus) if consensus.kind == ConsensusKind::Append)
}

#[cfg(test)]
mod tests;
