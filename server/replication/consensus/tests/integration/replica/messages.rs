//! Tests for when, and on which thread, peer messages are processed.

use super::fixture::{EXPENSIVE, EntryLedger, open_log, wait_until};
use parking_lot::Mutex;
use quire_consensus::{
    Consensus, ConsensusKind, Membership, Message, NoObserver, Replica, ReplicaContext,
    ReplicaOptions, Transport,
};
use quire_log::{LogIndex, MemorySegments, Term, Timestamp};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

const OWN: u64 = 7;
const LEADER: u64 = 9;

#[derive(Default)]
struct Answers(Mutex<Vec<(ConsensusKind, String)>>);

impl Transport for Answers {
    fn send(&self, to: u64, message: Message) {
        let Message::Consensus(message) = message else { return };
        assert_eq!(to, LEADER);
        let thread = std::thread::current().name().unwrap_or_default().to_owned();
        self.0.lock().push((message.kind, thread));
    }
}

fn member(ledger: EntryLedger) -> (Replica, Arc<Answers>) {
    let answers = Arc::new(Answers::default());
    let context = ReplicaContext { transport: answers.clone(), observer: Arc::new(NoObserver) };
    let options = ReplicaOptions { node: OWN, ..ReplicaOptions::default() };
    let log = open_log(Arc::new(MemorySegments::default()));
    let replica = Replica::join(log, Arc::new(ledger), options, context).unwrap();
    (replica, answers)
}

fn heartbeat(context: Vec<u8>) -> Message {
    Message::Consensus(Consensus {
        kind: ConsensusKind::Heartbeat,
        from: LEADER,
        to: OWN,
        term: Term(3),
        index: LogIndex(0),
        log_term: Term(0),
        commit: LogIndex(0),
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex(0),
        context,
        entries: Vec::new(),
    })
}

fn deliver(replica: &Replica, message: Message) {
    replica.receive(LEADER, message);
    replica.process_messages();
}

fn responder_thread(answers: &Answers, count: usize) -> String {
    wait_until(|| answers.0.lock().len() == count);
    let (kind, thread) = answers.0.lock().last().cloned().unwrap();
    assert_eq!(kind, ConsensusKind::HeartbeatResponse);
    thread
}

/// Delivers heartbeats until the calling thread answers one. The replica thread answers those that
/// arrive before it has finished its startup work and gone to sleep.
fn deliver_until_inline(replica: &Replica, answers: &Answers) {
    wait_until(|| {
        deliver(replica, heartbeat(Vec::new()));
        let responder = responder_thread(answers, 1);
        answers.0.lock().clear();
        responder == std::thread::current().name().unwrap_or_default()
    });
}

#[test]
fn idle_member_responds_inline() {
    let (replica, answers) = member(EntryLedger::default());
    deliver_until_inline(&replica, &answers);
}

#[test]
fn large_message_runs_on_replica_thread() {
    let (replica, answers) = member(EntryLedger::default());
    deliver_until_inline(&replica, &answers);
    deliver(&replica, heartbeat(vec![0; 512 << 10]));
    assert_ne!(responder_thread(&answers, 1), std::thread::current().name().unwrap_or_default());
}

#[test]
fn queued_message_is_processed_on_next_tick() {
    let (replica, answers) = member(EntryLedger::default());
    replica.set_tick(Duration::from_millis(5));
    replica.receive(LEADER, heartbeat(Vec::new()));
    assert_ne!(responder_thread(&answers, 1), std::thread::current().name().unwrap_or_default());
}

#[derive(Default)]
struct Wire(Mutex<VecDeque<(u64, u64, Message)>>);

struct From(u64, Arc<Wire>);

impl Transport for From {
    fn send(&self, to: u64, message: Message) {
        self.1.0.lock().push_back((self.0, to, message));
    }
}

/// Delivers messages until the condition holds, without any ticks.
fn deliver_until(members: &[Replica; 2], wire: &Wire, holds: impl Fn() -> bool) {
    wait_until(|| {
        let pending = std::mem::take(&mut *wire.0.lock());
        for (from, to, message) in pending {
            let recipient = &members[usize::try_from(to).unwrap() - 1];
            recipient.receive(from, message);
            recipient.process_messages();
        }
        holds()
    });
}

fn pair(wire: &Arc<Wire>) -> [Replica; 2] {
    pair_over(wire, &Default::default())
}

fn pair_over(wire: &Arc<Wire>, [first, second]: &[Arc<EntryLedger>; 2]) -> [Replica; 2] {
    let members = [(1, first), (2, second)].map(|(node, ledger)| {
        let transport = Arc::new(From(node, wire.clone()));
        let context = ReplicaContext { transport, observer: Arc::new(NoObserver) };
        let log = open_log(Arc::new(MemorySegments::default()));
        let options = ReplicaOptions { node, ..ReplicaOptions::default() };
        Replica::join(log, ledger.clone(), options, context).unwrap()
    });
    let leader = &members[0];
    leader.bootstrap().unwrap();
    wait_until(|| leader.is_writable());
    for (stamp, outgoing) in [(10, &[1][..]), (20, &[])] {
        let next = Membership {
            voters: [1, 2].into(),
            outgoing: outgoing.iter().copied().collect(),
            ..Membership::default()
        };
        let before = leader.applied().index;
        leader.propose_membership(leader.epoch(), Timestamp(stamp), &next).unwrap();
        deliver_until(&members, wire, || leader.applied().index > before);
    }
    members
}

#[test]
fn commit_index_is_broadcast_without_ticks() {
    let wire = Arc::new(Wire::default());
    let members = pair(&wire);
    let [leader, follower] = &members;
    for stamp in 30..40 {
        let before = leader.applied().index;
        let _ticket =
            leader.propose(leader.epoch(), Timestamp(stamp), b"a".to_vec()).unwrap().commit();
        deliver_until(&members, &wire, || leader.applied().index > before);
        deliver_until(&members, &wire, || follower.applied() == leader.applied());
    }
}

#[test]
fn expensive_entry_is_never_applied_inline() {
    let (wire, ledgers) = (Arc::new(Wire::default()), Default::default());
    let members = pair_over(&wire, &ledgers);
    let [leader, follower] = &members;
    let own_thread = std::thread::current().name().unwrap_or_default().to_owned();

    for stamp in 30..60 {
        let before = leader.applied().index;
        let _ticket =
            leader.propose(leader.epoch(), Timestamp(stamp), EXPENSIVE.to_vec()).unwrap().commit();
        deliver_until(&members, &wire, || leader.applied().index > before);
        deliver_until(&members, &wire, || follower.applied() == leader.applied());

        for ledger in &ledgers {
            assert_ne!(ledger.threads.lock().last(), Some(&own_thread));
        }
    }
}

#[test]
fn batching_delay_is_bounded_without_acknowledgements() {
    let wire = Arc::new(Wire::default());
    let members = pair(&wire);
    let leader = &members[0];
    let before = leader.log_position().0;
    // No messages are delivered, so none of these proposals can commit.
    let tickets: Vec<_> = (30..33)
        .map(|stamp| leader.propose(leader.epoch(), Timestamp(stamp), b"a".to_vec()).unwrap())
        .map(quire_consensus::Submitted::commit)
        .collect();
    wait_until(|| leader.log_position().0.0 == before.0 + tickets.len() as u64);
}
