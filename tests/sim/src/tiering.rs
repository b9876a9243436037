//! Runs the protocol that decides which table objects are live, over modelled stores.
//!
//! The model takes crashes, pauses, clocks and membership from the Raft cluster, but does not affect
//! it. It checks that no needed object is deleted, and that all others eventually are.

mod cluster;
mod requests;
mod tasks;

pub use cluster::run_tiering_alone;

use crate::node::RunNode;
use crate::options::{MILLI, Micros};
use crate::planted::Planted;
use crate::random::RunRandom;
use cluster::{NodeStatus, running};
use quire_object_store::Bytes;
use quire_tiering::TableObject;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Waker};

const STEP: Micros = 5 * MILLI;
const GRACE_MILLIS: i64 = 300;

/// Exceeds the grace period plus the largest difference between two clocks.
const BEYOND_SKEW: Micros = 3 * 3_600_000 * MILLI;

/// The nodes on whose holders a store has depended, and since when.
type Lineage = BTreeSet<(u64, Micros)>;

#[derive(Default)]
struct Store {
    /// By file number. `None` awaits its upload.
    tables: BTreeMap<u64, Option<TableObject>>,
    lineage: Lineage,
    clock_millis: i64,
    status: NodeStatus,
}

#[derive(Default)]
struct State {
    random: RunRandom,
    now: Micros,
    /// Faults per thousand opportunities. Zero also stops the workload.
    fault_rate: u64,
    stores: BTreeMap<u64, Store>,
    /// The latest leader's term and id. Only its read barriers succeed.
    leader: (u64, u64),
    members: BTreeSet<u64>,
    objects: BTreeMap<String, Bytes>,
    /// Writes that timed out, and when they take effect.
    delayed: Vec<(Micros, requests::BucketWrite)>,
    /// The objects that a collector has decided to delete. The deletion can arrive at any time.
    condemned: BTreeSet<String>,
    /// When a holder of each node last expired while the node was not a member.
    expired: BTreeMap<u64, Micros>,
    /// The lineage of each report, by its manifest.
    checkpoints: BTreeMap<Vec<u8>, Lineage>,
    adoptions: u64,
    violation: Option<String>,
}

#[derive(Clone)]
struct Process {
    node: u64,
    planted: Option<Planted>,
    state: Rc<RefCell<State>>,
}

type Task = Pin<Box<dyn Future<Output = ()>>>;

pub struct TieringModel {
    planted: Option<Planted>,
    state: Rc<RefCell<State>>,
    tasks: BTreeMap<(u64, u64), [Task; 2]>,
}

impl TieringModel {
    pub fn new(seed: u64, planted: Option<Planted>) -> TieringModel {
        let mut random = RunRandom::new(!seed).fork();
        let state = State { fault_rate: random.between(5, 60), random, ..State::default() };
        TieringModel { planted, state: Rc::new(state.into()), tasks: BTreeMap::new() }
    }

    /// Returns the numbers of adopted checkpoints and of collected objects.
    pub fn counts(&self) -> (u64, u64) {
        let state = self.state.borrow();
        (state.adoptions, state.condemned.len() as u64)
    }

    pub fn advance(&mut self, now: Micros, nodes: &[RunNode]) {
        while self.state.borrow().now + STEP <= now {
            self.step(STEP, &running(nodes));
        }
    }

    pub fn violation(&self) -> Option<String> {
        self.state.borrow().violation.clone()
    }

    /// Stops the faults, the workload and the removed members, and checks that no garbage remains.
    pub fn check_no_leaks(&mut self, nodes: &[RunNode]) -> Result<(), String> {
        self.settle(&running(nodes))
    }

    fn settle(&mut self, nodes: &[NodeStatus]) -> Result<(), String> {
        self.state.borrow_mut().fault_rate = 0;
        for _ in 0..8 {
            self.step(BEYOND_SKEW, nodes);
            (0..60).for_each(|_| self.step(0, nodes));
            self.violation().map_or(Ok(()), Err)?;
            if self.state.borrow().has_exactly_needed_objects() {
                return Ok(());
            }
        }
        let State { members, objects, .. } = &*self.state.borrow();
        Err(format!("objects leaked: members {members:x?} have {:?}", objects.keys()))
    }

    fn step(&mut self, elapsed: Micros, nodes: &[NodeStatus]) {
        let mut state = self.state.borrow_mut();
        state.now += elapsed;
        state.deliver_delayed_writes();
        nodes.iter().for_each(|node| state.observe(node));
        let (now, is_calm) = (state.now, state.fault_rate == 0);
        let running =
            Vec::from_iter(nodes.iter().filter(|it| !is_calm || state.members.contains(&it.id)));
        // The tasks also crash on their own, because node crashes rarely hit the short windows.
        self.tasks.retain(|process, _| {
            running.iter().any(|it| (it.id, it.starts) == *process)
                && (is_calm || !state.random.chance(1))
        });
        drop(state);
        for node in running.into_iter().filter(|it| it.busy_until <= now) {
            let tasks = self.tasks.entry((node.id, node.starts)).or_insert_with(|| {
                let process =
                    Process { node: node.id, planted: self.planted, state: self.state.clone() };
                [Box::pin(process.clone().run_store()), Box::pin(process.run_collector())]
            });
            for task in tasks {
                let _ = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            }
        }
    }
}

impl State {
    /// Copies a node's clock and Raft state, and sometimes flushes or compacts its store.
    fn observe(&mut self, node: &NodeStatus) {
        if let Some(term) = node.writable_term.filter(|it| *it >= self.leader.0) {
            self.leader = (term, node.id);
            self.members = node.membership.members().collect();
        }
        let empty = || Store { lineage: [(node.id, 0)].into(), ..Store::default() };
        let store = self.stores.entry(node.id).or_insert_with(empty);
        store.clock_millis = (self.now / MILLI).cast_signed() + node.skew_millis;
        store.status = node.clone();
        if self.fault_rate > 0 && self.random.chance(40) {
            store.tables.retain(|_, _| self.random.chance(700));
            store.tables.insert(self.now, None);
        }
    }

    fn lost_object(&self, store: &Store) -> Option<String> {
        store.tables.values().flatten().map(|it| it.part(0)).find(|it| self.condemned.contains(it))
    }

    /// A store may lose objects only if it depends on a holder that expired outside the membership.
    fn check_stores(&mut self) {
        for (node, store) in &self.stores {
            if store.lineage.iter().all(|(node, since)| self.expired.get(node) < Some(since))
                && let Some(name) = self.lost_object(store)
            {
                self.violation.get_or_insert(format!("{name} is deleted, but {node} needs it"));
            }
        }
    }

    fn has_exactly_needed_objects(&self) -> bool {
        let tables = self.members.iter().flat_map(|it| self.stores[it].tables.values());
        let tables: BTreeSet<_> = tables.map(|it| it.map(|object| object.part(0))).collect();
        let has = |prefix: &str| self.objects.keys().any(|it| it.starts_with(prefix));
        let has_records =
            |node| has(&format!("holders/{node:016x}")) && has(&format!("reports/{node:016x}"));
        self.objects.len() == tables.len() + 2 * self.members.len()
            && tables.iter().all(|it| it.as_deref().is_some_and(has))
            && self.members.iter().all(has_records)
    }
}
