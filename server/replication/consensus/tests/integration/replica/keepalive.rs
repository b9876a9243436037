//! Tests that members busy for longer than an election timeout do not trigger an election, unless
//! they are stalled.

use super::fixture::{EntryLedger, block_on, open_log, wait_until, with_timeout};
use parking_lot::{Condvar, Mutex};
use quire_consensus::{
    Candidacy, ELECTION_TICKS, Membership, Message, NoObserver, Replica, ReplicaContext,
    ReplicaOptions, Stall, Transport,
};
use quire_log::{Term, Timestamp};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The Raft tick interval, long enough to avoid spurious elections on a heavily loaded machine.
const TICK: Duration = Duration::from_millis(40);

const TIMEOUTS: u32 = 3;

type Envelope = (u64, u64, Message);

/// A test network that delivers messages from its own thread.
#[derive(Default)]
struct Network {
    members: Mutex<Vec<Weak<Replica>>>,
    waiting: Mutex<VecDeque<Envelope>>,
    closed: AtomicBool,
    sent: Condvar,
}

struct Sender(u64, Arc<Network>);

impl Transport for Sender {
    fn send(&self, to: u64, message: Message) {
        self.1.waiting.lock().push_back((self.0, to, message));
        self.1.sent.notify_one();
    }
}

impl Network {
    fn deliver_messages(&self) {
        loop {
            let (from, to, message) = {
                let mut waiting = self.waiting.lock();
                loop {
                    if self.closed.load(Ordering::SeqCst) {
                        return;
                    }
                    if let Some(next) = waiting.pop_front() {
                        break next;
                    }
                    self.sent.wait(&mut waiting);
                }
            };
            let member = self.members.lock().get(usize::try_from(to).unwrap() - 1).cloned();
            if let Some(member) = member.and_then(|member| member.upgrade()) {
                member.receive(from, message);
                member.process_messages_async();
            }
        }
    }
}

/// A guard that blocks test state machines from applying entries.
struct ApplyBlocker<'a>(Vec<&'a EntryLedger>);

impl ApplyBlocker<'_> {
    fn begin(ledgers: Vec<&EntryLedger>) -> ApplyBlocker<'_> {
        ledgers.iter().for_each(|ledger| ledger.hold());
        ApplyBlocker(ledgers)
    }
}

impl Drop for ApplyBlocker<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(|ledger| ledger.release());
    }
}

struct ThreadedCluster {
    members: Vec<Arc<Replica>>,
    ledgers: Vec<Arc<EntryLedger>>,
    network: Arc<Network>,
    carrier: Option<std::thread::JoinHandle<()>>,
}

impl ThreadedCluster {
    fn start() -> ThreadedCluster {
        ThreadedCluster::start_with(ReplicaOptions::default())
    }

    fn start_with(options: ReplicaOptions) -> ThreadedCluster {
        let network = Arc::new(Network::default());
        let (mut members, mut ledgers) = (Vec::new(), Vec::new());
        for node in 1..=3 {
            let transport = Arc::new(Sender(node, network.clone()));
            let context = ReplicaContext { transport, observer: Arc::new(NoObserver) };
            let (log, ledger) = (open_log(Arc::default()), Arc::new(EntryLedger::default()));
            let options = ReplicaOptions { node, seed: node, ..options };
            let member = Replica::join(log, ledger.clone(), options, context).unwrap();
            members.push(Arc::new(member));
            ledgers.push(ledger);
        }
        *network.members.lock() = members.iter().map(Arc::downgrade).collect();
        let carrier = network.clone();
        let carrier = Some(std::thread::spawn(move || carrier.deliver_messages()));
        let leader = &members[0];
        leader.bootstrap().unwrap();
        wait_until(|| leader.is_writable());
        for (stamp, outgoing) in [(10, &[1][..]), (20, &[])] {
            let next = Membership {
                voters: [1, 2, 3].into(),
                outgoing: outgoing.iter().copied().collect(),
                ..Membership::default()
            };
            let before = leader.applied().index;
            leader.propose_membership(leader.epoch(), Timestamp(stamp), &next).unwrap();
            wait_until(|| leader.applied().index > before);
        }
        wait_until(|| members.iter().all(|member| member.applied() == leader.applied()));
        members.iter().for_each(|member| member.set_tick(TICK));
        ThreadedCluster { members, ledgers, network, carrier }
    }

    fn terms(&self) -> Vec<Term> {
        self.members.iter().map(|member| member.term()).collect()
    }

    /// Blocks the given members in one apply for several election timeouts, and checks that no
    /// election occurs.
    fn block_applies(&self, busy: &[usize]) {
        let (leader, terms) = (&self.members[0], self.terms());
        let held = ApplyBlocker::begin(busy.iter().map(|index| &*self.ledgers[*index]).collect());
        // Enqueue the proposal instead of committing it inline, so that the leader's Raft thread
        // blocks rather than the test thread.
        let enqueued = leader.enqueue(leader.epoch(), Timestamp(100), b"long".to_vec()).unwrap();
        let ticket = enqueued.commit();
        held.0.iter().for_each(|ledger| ledger.wait_until_blocked());
        std::thread::sleep(TICK * ELECTION_TICKS as u32 * TIMEOUTS);
        assert_eq!(self.terms(), terms, "an election started while members were busy");
        drop(held);
        block_on(ticket).unwrap();
        wait_until(|| self.ledgers.iter().all(|ledger| ledger.payloads() == [b"long"]));
        std::thread::sleep(TICK * ELECTION_TICKS as u32);
        assert_eq!(self.terms(), terms, "an election started after the busy period");
        assert!(leader.is_writable());
    }
}

impl Drop for ThreadedCluster {
    fn drop(&mut self) {
        self.network.closed.store(true, Ordering::SeqCst);
        drop(self.network.waiting.lock());
        self.network.sent.notify_all();
        if let Some(carrier) = self.carrier.take() {
            let _ = carrier.join();
        }
    }
}

#[test]
fn busy_leader_keeps_term() {
    ThreadedCluster::start().block_applies(&[0]);
}

#[test]
fn hung_leader_reports_its_stall_and_is_replaced() {
    let options = ReplicaOptions { stall_timeout_min: Duration::ZERO, ..ReplicaOptions::default() };
    let cluster = ThreadedCluster::start_with(options);
    let leader = &cluster.members[0];

    let held = ApplyBlocker::begin(vec![&*cluster.ledgers[0]]);
    drop(leader.enqueue(leader.epoch(), Timestamp(100), b"hung".to_vec()).unwrap());
    wait_until(|| leader.stall() == Some(Stall::Storage));
    assert!(leader.view().stalled && !leader.view().writable);
    wait_until(|| cluster.members[1..].iter().any(|member| member.is_writable()));

    // An observer reacts to the stall with this call, which must not need the member's lock.
    let stalled = leader.clone();
    assert!(with_timeout(move || stalled.set_candidacy(1, Candidacy::default())));

    drop(held);
    wait_until(|| !leader.view().stalled);
}

#[test]
fn computing_leader_is_not_stalled() {
    assert_eq!(stall_during_long_apply(|_| {}), None);
}

#[test]
fn computing_leader_is_not_stalled_after_a_prefetch() {
    let make_cold = |ledger: &EntryLedger| ledger.is_cold.store(true, Ordering::SeqCst);
    assert_eq!(stall_during_long_apply(make_cold), None);
}

fn stall_during_long_apply(prepare: impl FnOnce(&EntryLedger)) -> Option<Stall> {
    const TIMEOUT: Duration = Duration::from_secs(3);
    let options = ReplicaOptions { stall_timeout_min: TIMEOUT, ..ReplicaOptions::default() };
    let cluster = ThreadedCluster::start_with(options);
    let (leader, ledger) = (&cluster.members[0], &*cluster.ledgers[0]);

    prepare(ledger);
    ledger.computes.store(true, Ordering::SeqCst);
    drop(leader.enqueue(leader.epoch(), Timestamp(100), b"small".to_vec()).unwrap());
    ledger.wait_until_blocked();
    std::thread::sleep(2 * TIMEOUT);
    let stall = leader.stall();
    ledger.computes.store(false, Ordering::SeqCst);
    stall
}

#[test]
fn leader_keeps_term_with_busy_followers() {
    ThreadedCluster::start().block_applies(&[1, 2]);
}
