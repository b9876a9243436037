//! Test fixture: a deterministic replica set whose network drops selected messages.

use parking_lot::Mutex;
use quire_consensus::{
    ELECTION_TICKS, Member, Membership, Message, ReplicaOptions, Role, StartMode, Ticket, Transport,
};
use quire_documents::{Documents, Effect, Effects};
use quire_engine::{Engine, Faulty, FaultyEngine, MemoryEngine};
use quire_keys::KeySpace;
use quire_log::{MemorySegments, SegmentLog, StateMachine, Timestamp};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

const SEGMENT_BYTES: u64 = 64 << 10;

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
        RaftTestNode::over(node, Arc::default(), MemoryEngine::new(KeySpace::ALL.len()))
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

    /// Restarts the node with empty data and the given log files, as after an undetected disk
    /// replacement.
    pub fn replace_disk(&mut self, files: MemorySegments) {
        let data = MemoryEngine::new(KeySpace::ALL.len());
        *self = RaftTestNode::over(self.member.node(), Arc::new(files), data);
    }

    pub fn restart(&mut self) {
        self.member = opened(self.member.node(), &self.log, &self.documents);
    }
}

fn opened(node: u64, log: &Arc<SegmentLog>, documents: &Arc<Documents>) -> Member {
    let options = ReplicaOptions {
        node,
        seed: node,
        retention: quire_consensus::Retention::Entries(1),
        ..ReplicaOptions::default()
    };
    Member::open(log.clone(), documents.clone(), options, StartMode::ReplicaSetMember).unwrap()
}

type DropFilter = Box<dyn Fn(u64, u64, &Message) -> bool>;

pub struct RaftTestCluster {
    pub nodes: BTreeMap<u64, RaftTestNode>,
    pub drops: DropFilter,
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

impl RaftTestCluster {
    pub fn new(count: u64) -> RaftTestCluster {
        let nodes = (1..=count).map(|id| (id, RaftTestNode::new(id))).collect();
        let mut set = RaftTestCluster {
            nodes,
            drops: Box::new(|_, _, _| false),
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
            for (id, node) in &mut self.nodes {
                node.member.process_ready(&From(*id, &wire)).answer();
                if self.broadcasts_commits {
                    node.member.broadcast_commit();
                    node.member.process_ready(&From(*id, &wire)).answer();
                }
            }
            let Some((from, to, message)) = wire.0.lock().pop_front() else { break };
            let lost = (self.drops)(from, to, &message);
            if let Some(node) = self.nodes.get_mut(&to).filter(|_| !lost) {
                node.member.receive(from, message);
            }
        }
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
        self.stamp += 10;
        let note = quire_bson::DocBuf::new();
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
