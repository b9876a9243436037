//! Tests for outbox ordering, batching and overflow.

use super::*;
use quire_consensus::Consensus;
use quire_log::{Entry, EntryKind, LogIndex, Term, Timestamp};

fn consensus(kind: ConsensusKind, index: u64, payload: usize) -> Message {
    let entry = Entry {
        index: LogIndex(index),
        term: Term(1),
        kind: EntryKind::Effects,
        timestamp: Timestamp::default(),
        payload: vec![0; payload].into(),
    };
    Message::Consensus(Consensus {
        kind,
        from: 1,
        to: 2,
        term: Term(1),
        index: LogIndex(index),
        log_term: Term(1),
        commit: LogIndex(0),
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex(0),
        context: Vec::new(),
        entries: if payload == 0 { Vec::new() } else { vec![entry] },
    })
}

fn append(index: u64, payload: usize) -> Message {
    consensus(ConsensusKind::Append, index, payload)
}

fn chunk(sequence: u64, bytes: usize) -> Message {
    Message::SnapshotChunk { token: 1, sequence, last: false, chunk: vec![0; bytes] }
}

fn take(outbox: &Outbox) -> Vec<Message> {
    let mut batch = Vec::new();
    outbox.take(&mut batch);
    batch
}

#[test]
fn snapshot_chunks_go_last_and_singly() {
    let outbox = Outbox::new();
    let gossip = |byte| Message::Gossip(vec![byte]);
    outbox.put(chunk(0, 10));
    outbox.put(gossip(1));
    outbox.put(append(1, 5));
    outbox.put(chunk(1, 10));
    outbox.put(Message::SnapshotFetch { token: 1, sequence: 9 });
    let fetch = Message::SnapshotFetch { token: 1, sequence: 9 };
    assert_eq!(take(&outbox), [gossip(1), append(1, 5), fetch]);
    assert_eq!(take(&outbox), [chunk(0, 10)]);
    outbox.put(gossip(2));
    assert_eq!(take(&outbox), [gossip(2)]);
    assert_eq!(take(&outbox), [chunk(1, 10)]);
    assert_eq!(take(&outbox), []);
}

#[test]
fn batches_are_bounded_but_never_empty() {
    let outbox = Outbox::new();
    for index in 0..5 {
        outbox.put(append(index, BATCH_BYTES / 2));
    }
    outbox.put(append(5, 4 * BATCH_BYTES));
    outbox.put(append(6, 1));
    let sizes: Vec<usize> =
        std::iter::from_fn(|| Some(take(&outbox).len()).filter(|n| *n > 0)).collect();
    assert_eq!(sizes, [1, 1, 1, 1, 1, 1, 1]);
    for index in 0..5 {
        outbox.put(append(index, 1));
    }
    assert_eq!(take(&outbox).len(), 5);
}

#[test]
fn overflow_drops_appends_before_votes() {
    let outbox = Outbox::new();
    let vote = consensus(ConsensusKind::Vote, 0, 0);
    outbox.put(vote.clone());
    for index in 0..MESSAGES_MAX as u64 + 10 {
        outbox.put(append(index, 0));
    }
    let mut left = Vec::new();
    while let [first, ..] = take(&outbox).as_slice() {
        left.push(first.clone());
        if left.len() > 1 {
            break;
        }
    }
    assert_eq!(left.first(), Some(&vote));
    let waiting = outbox.waiting.lock();
    assert!(waiting.urgent.messages.len() < MESSAGES_MAX);
}

#[test]
fn each_class_is_bounded_in_count_and_bytes() {
    let outbox = Outbox::new();
    for index in 0..2 * MESSAGES_MAX as u64 {
        outbox.put(Message::Progress { applied: LogIndex(index) });
    }
    assert_eq!(outbox.waiting.lock().urgent.messages.len(), MESSAGES_MAX);
    let newest = outbox.waiting.lock().urgent.messages.back().cloned();
    let last = LogIndex(2 * MESSAGES_MAX as u64 - 1);
    assert_eq!(newest, Some(Message::Progress { applied: last }));
    outbox.clear();
    assert!(!outbox.is_busy());
    for index in 0..80 {
        outbox.put(append(index, 1 << 20));
        outbox.put(chunk(index, 1 << 20));
    }
    let waiting = outbox.waiting.lock();
    assert!(
        waiting.urgent.bytes <= BYTES_MAX && waiting.snapshot_chunks.bytes <= SNAPSHOT_BYTES_MAX
    );
    let kept: Vec<&Message> = waiting.urgent.messages.iter().collect();
    assert!(kept.iter().zip(0..).all(|(kept, index)| **kept == append(index, 1 << 20)), "no gap");
    assert_eq!(waiting.snapshot_chunks.messages.back(), Some(&chunk(79, 1 << 20)));
}

#[test]
fn oversized_message_is_sent_alone() {
    let outbox = Outbox::new();
    outbox.put(append(1, 10));
    outbox.put(append(2, BYTES_MAX + 1));
    assert_eq!(
        take(&outbox),
        [append(1, 10)],
        "the oversized append is dropped while the queue is not empty"
    );
    outbox.put(append(2, BYTES_MAX + 1));
    assert_eq!(take(&outbox), [append(2, BYTES_MAX + 1)]);
    assert_eq!(outbox.waiting.lock().urgent.bytes, 0);
}

#[test]
fn in_flight_entries_are_not_resent() {
    let outbox = Outbox::new();
    let (large, small) = (append(1, 64 << 20), append(2, 1));
    for _ in 0..3 {
        outbox.put(large.clone());
    }
    assert_eq!(take(&outbox), std::slice::from_ref(&large));
    outbox.put(large.clone());
    outbox.sent();
    outbox.put(large.clone());
    assert_eq!(take(&outbox), [], "large entries stay in flight for a minute");
    outbox.clear();
    outbox.put(large.clone());
    assert_eq!(take(&outbox), [large]);
    outbox.sent();
    for _ in 0..2 {
        outbox.put(small.clone());
        assert_eq!(
            take(&outbox),
            std::slice::from_ref(&small),
            "small entries can be resent immediately"
        );
        outbox.sent();
    }
}
