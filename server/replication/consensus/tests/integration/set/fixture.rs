//! Test fixture: a deterministic replica set whose network drops selected messages.

use parking_lot::Mutex;
use quire_consensus::{
    ConsensusKind, ELECTION_TICKS, Member, Membership, Message, ReplicaOptions, Role, StartMode,
    Ticket, Transport, establish_identity,
};
use quire_documents::{Documents, Effect, Effects};
use quire_engine::{Engine, Faulty, FaultyEngine, MemoryEngine};
use quire_keys::KeySpace;
use quire_log::{LogStore, MemorySegments, SegmentFiles, SegmentLog, StateMachine, Timestamp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

const SEGMENT_BYTES: u64 = 64 << 10;

/// The difference between the new and the old id of a node that has lost state.
pub const NEW_ID_OFFSET: u64 = 100;

#[derive(Default)]
struct Wire(Mutex<VecDeque<(u64, u64, Message)>>);

struct From<'a>(u64, &'a Wire);

impl Transport for From<'_> {
    fn send(&self, to: u64, message: Message) {
        self.1.0.lock().push_back((self.0, to, message));
    }
}

pub struct RaftTestNode {
    pub member: Member,
    pub documents: Arc<Documents>,
    pub log: Arc<SegmentLog>,
    pub log_files: Arc<MemorySegments>,
    pub data_faults: Arc<FaultyEngine>,
    memory: Arc<MemoryEngine>,
}

impl RaftTestNode {
    fn new(node: u64) -> RaftTestNode {
        let files = Arc::new(MemorySegments::default());
        SegmentLog::open(files.clone(), SEGMENT_BYTES).unwrap().set_identity(node).unwrap();
        RaftTestNode::over(node, files, MemoryEngine::new(KeySpace::ALL.len()))
    }

    fn over(node: u64, log_files: Arc<MemorySegments>, data: MemoryEngine) -> RaftTestNode {
        let memory = Arc::new(data);
        let data_faults = Arc::new(Faulty::new(memory.clone() as Arc<dyn Engine>));
        let log = Arc::new(SegmentLog::open(log_files.clone(), SEGMENT_BYTES).unwrap());
        let documents = Arc::new(Documents::open(data_faults.clone()).unwrap());
        let member = opened(node, &log, &documents);
        RaftTestNode { member, documents, log, log_files, data_faults, memory }
    }

    pub fn crash_and_corrupt(&mut self, corrupt: impl FnOnce(&MemorySegments)) {
        let (id, files) = (self.member.node(), self.log_files.clone());
        let data = self.memory.after_crash_seeded(1);
        *self = RaftTestNode::new(id);
        corrupt(&files);
        *self = RaftTestNode::over(id, files, data);
    }

    /// Restarts the node on an older copy of its log that looks like the original.
    pub fn roll_back(&mut self, files: MemorySegments) {
        files.mark_original().unwrap();
        self.replace_disk(files);
    }

    /// Restarts the node with empty data and the given log files.
    pub fn replace_disk(&mut self, files: MemorySegments) {
        let data = MemoryEngine::new(KeySpace::ALL.len());
        *self = RaftTestNode::over(self.member.node(), Arc::new(files), data);
    }

    pub fn restart(&mut self) {
        self.member = opened(self.member.node(), &self.log, &self.documents);
    }
}

fn opened(node: u64, log: &Arc<SegmentLog>, documents: &Arc<Documents>) -> Member {
    let start = StartMode::ReplicaSetMember;
    let node = establish_identity(&**log, &**documents, start, node + NEW_ID_OFFSET).unwrap();
    let options = ReplicaOptions {
        node,
        seed: node,
        retention: quire_consensus::Retention::Entries(1),
        ..ReplicaOptions::default()
    };
    Member::open(log.clone(), documents.clone(), options, start).unwrap()
}

type DropFilter = Box<dyn Fn(u64, u64, &Message) -> bool>;

pub struct RaftTestCluster {
    /// The nodes by their first id, which also names them in `drops`.
    pub nodes: BTreeMap<u64, RaftTestNode>,
    pub drops: DropFilter,
    /// The dropped messages, with their senders and recipients.
    dropped: Vec<(u64, u64, Message)>,
    /// If true, leaders broadcast the commit index immediately instead of with the next append.
    pub broadcasts_commits: bool,
    stamp: u64,
}

pub fn members(voters: &[u64], outgoing: &[u64], learners: &[u64]) -> Membership {
    let ids = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
    Membership {
        voters: ids(voters),
        outgoing: ids(outgoing),
        learners: ids(learners),
        ..Membership::default()
    }
}

pub fn is_kind(message: &Message, kind: ConsensusKind) -> bool {
    matches!(message, Message::Consensus(message) if message.kind == kind)
}

pub fn has_succeeded(ticket: &mut Ticket) -> bool {
    ticket.outcome().is_some_and(|outcome| outcome.is_ok())
}

impl RaftTestCluster {
    /// Returns a replica set of voters, led by node 1.
    pub fn of_voters(count: u64) -> RaftTestCluster {
        let voters: Vec<u64> = (1..=count).collect();
        let mut set = RaftTestCluster::new(count);
        set.change(1, &members(&voters, &[1], &[]));
        set.change(1, &members(&voters, &[], &[]));
        set.write(1);
        set.tick(2);
        set
    }

    pub fn new(count: u64) -> RaftTestCluster {
        let nodes = (1..=count).map(|id| (id, RaftTestNode::new(id))).collect();
        let mut set = RaftTestCluster {
            nodes,
            drops: Box::new(|_, _, _| false),
            dropped: Vec::new(),
            broadcasts_commits: true,
            stamp: 0,
        };
        set.node(1).member.bootstrap().unwrap();
        set.run();
        set
    }

    pub fn node(&mut self, id: u64) -> &mut RaftTestNode {
        self.nodes.get_mut(&id).unwrap()
    }

    /// Runs all members and delivers messages until the network is quiet.
    pub fn run(&mut self) {
        let wire = Wire::default();
        loop {
            for node in self.nodes.values_mut() {
                let id = node.member.node();
                node.member.process_ready(&From(id, &wire)).answer();
                if self.broadcasts_commits {
                    node.member.broadcast_commit();
                    node.member.process_ready(&From(id, &wire)).answer();
                }
            }
            let Some((from, to, message)) = wire.0.lock().pop_front() else { break };
            if (self.drops)(from % NEW_ID_OFFSET, to % NEW_ID_OFFSET, &message) {
                self.dropped.push((from, to, message));
            } else {
                self.deliver(from, to, message);
            }
        }
    }

    pub fn deliver(&mut self, from: u64, to: u64, message: Message) {
        if let Some(node) = self.nodes.values_mut().find(|node| node.member.node() == to) {
            node.member.receive(from, message);
        }
    }

    /// Delivers the messages that one link has dropped so far, as if they had been delayed.
    pub fn deliver_dropped(&mut self, sender: u64, recipient: u64) {
        for (from, to, message) in self.dropped.clone() {
            if from == sender && to == recipient {
                self.deliver(from, to, message);
            }
        }
        self.run();
    }

    /// Drops all messages, except those between these nodes.
    pub fn connect_only(&mut self, group: &'static [u64]) {
        self.drops = Box::new(|from, to, _| !group.contains(&from) || !group.contains(&to));
    }

    /// Drops the matching messages, in addition to those that are dropped already.
    pub fn also_drop(&mut self, filter: impl Fn(&Message) -> bool + 'static) {
        let earlier = std::mem::replace(&mut self.drops, Box::new(|_, _, _| false));
        self.drops =
            Box::new(move |from, to, message| filter(message) || earlier(from, to, message));
    }

    /// Starts an election on a node, and returns whether the node has won it.
    pub fn campaign(&mut self, id: u64) -> bool {
        self.node(id).member.campaign();
        self.run();
        self.node(id).member.view().role == Role::Leader
    }

    pub fn make_arbiter(&mut self, arbiter: u64) {
        for (id, node) in &mut self.nodes {
            node.member.set_witnesses(BTreeSet::from([arbiter]), Some(*id == arbiter));
        }
    }

    /// Makes later entries one second newer than the members' clocks, so that an apply delay holds
    /// them back.
    pub fn advance_cluster_time(&mut self) {
        self.stamp += Timestamp::new(1, 0).0;
    }

    pub fn is_partial(&self, id: u64) -> bool {
        self.nodes[&id].member.view().partial
    }

    /// Writes an entry, and asserts that it is acknowledged.
    #[track_caller]
    pub fn commit(&mut self, id: u64) {
        assert!(has_succeeded(&mut self.write(id)), "node {id} did not acknowledge the write");
    }

    pub fn tick(&mut self, ticks: usize) {
        for _ in 0..ticks {
            for node in self.nodes.values_mut() {
                node.member.tick(0);
            }
            self.run();
        }
    }

    /// Ticks until the condition holds, for at most `timeouts` election timeouts. Returns whether
    /// it held.
    pub fn within(&mut self, timeouts: usize, holds: impl Fn(&RaftTestCluster) -> bool) -> bool {
        (0..timeouts * ELECTION_TICKS).any(|_| {
            self.tick(1);
            holds(self)
        })
    }

    pub fn leader(&self) -> Option<u64> {
        let leads = |node: &&RaftTestNode| node.member.view().role == Role::Leader;
        self.nodes.values().find(leads).map(|node| node.member.node())
    }

    pub fn write(&mut self, id: u64) -> Ticket {
        self.write_note(id, quire_bson::DocBuf::new())
    }

    pub fn write_note(&mut self, id: u64, note: quire_bson::DocBuf) -> Ticket {
        self.stamp += 10;
        let effects = Effects { effects: vec![Effect::Noop { note }], ..Effects::default() };
        let stamp = Timestamp(1_000 + self.stamp);
        let ticket = self.node(id).member.submit(stamp, effects.encode());
        self.run();
        ticket
    }

    pub fn change(&mut self, id: u64, next: &Membership) {
        self.stamp += 10;
        let stamp = Timestamp(1_000 + self.stamp);
        self.node(id).member.propose_membership(stamp, next).unwrap();
        self.run();
    }

    /// Flushes a node's data and compacts its log as far as possible.
    pub fn compact(&mut self, id: u64) {
        self.node(id).documents.flush().unwrap();
        self.node(id).member.compact();
    }

    pub fn applied(&self, id: u64) -> u64 {
        self.nodes[&id].documents.applied().index.0
    }

    pub fn is_in_sync(&self, id: u64, reference: u64) -> bool {
        self.applied(id) == self.applied(reference)
            && !self.nodes[&id].member.view().partial
            && self.nodes[&id].documents.state_hash().ok()
                == self.nodes[&reference].documents.state_hash().ok()
    }
}
