//! The simulation's global state, clock and event queue.

use crate::RunStats;
use crate::bucket::RunBucket;
use crate::checks::Checks;
use crate::clients::RunClient;
use crate::digest::TraceHash;
use crate::network::RunNetwork;
use crate::node::{NodeStartOptions, RunNode};
use crate::node_ids::slot_of;
use crate::options::{ELECTION_TIMEOUT, MILLI, Micros, RunOptions};
use crate::planted::{MessageRewriter, Planted};
use crate::random::RunRandom;
use crate::tiering::TieringModel;
use parking_lot::Mutex;
use quire_consensus::Membership;
use quire_log::LogIndex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub enum Event {
    Tick(usize),
    Heartbeat(usize),
    Deliver { to: usize, id: u64, from: u64, bytes: Vec<u8> },
    Client(usize),
    Operator,
    Fault,
    Start(usize),
    Settle(usize),
    Checkpoint(usize),
    Backup(usize),
    Restore,
}

/// The memberships whose majorities may be needed to elect a leader.
#[derive(Default)]
pub struct PossibleMemberships {
    pub memberships: Vec<Membership>,
    /// The highest log index at which one of them was proposed.
    pub last_index: LogIndex,
}

impl PossibleMemberships {
    pub fn add(&mut self, membership: Membership, index: LogIndex) {
        self.memberships.push(membership);
        self.last_index = self.last_index.max(index);
    }
}

pub struct World {
    pub random: RunRandom,
    pub options: RunOptions,
    pub now: Micros,
    queue: BTreeMap<(Micros, u64), Event>,
    queued: u64,
    pub nodes: Vec<RunNode>,
    pub network: RunNetwork,
    pub bucket: RunBucket,
    pub tiering: TieringModel,
    pub clients: Vec<RunClient>,
    pub sessions: u32,
    pub appends: u64,
    pub checks: Arc<Mutex<Checks>>,
    pub planted: Option<Planted>,
    pub rewriter: MessageRewriter,
    /// The node on which a forced reconfiguration is in progress.
    pub survivor: Option<u64>,
    pub possible_memberships: PossibleMemberships,
    /// The nodes that were voters under an earlier id, and are to be promoted again.
    pub rejoining: BTreeSet<usize>,
    pub hash: TraceHash,
    pub stats: RunStats,
    /// Whether fault injection is disabled.
    pub calm: bool,
    pub closing: bool,
    narrate: bool,
}

impl World {
    pub fn new(seed: u64, planted: Option<Planted>, narrate: bool) -> World {
        let mut random = RunRandom::new(seed);
        let mut options = RunOptions::draw(&mut random.fork());
        // A planted bug must be detected by its own invariant, not by a failed restore.
        options.backup.take_if(|_| planted.is_some());
        if let Some(planted) = planted {
            options.has_tiering = planted == Planted::CollectWithoutBarrier;
            if planted != Planted::RecoverFromPeers {
                options.compared_every = 16;
            }
        }
        let slots = usize::try_from(options.voters + options.spares).unwrap_or(3);
        let mut world = World {
            random,
            now: 0,
            queue: BTreeMap::new(),
            queued: 0,
            nodes: (0..slots).map(RunNode::new).collect(),
            network: RunNetwork::reliable(),
            bucket: RunBucket::default(),
            tiering: TieringModel::new(seed, planted),
            clients: Vec::new(),
            sessions: 0,
            appends: 0,
            checks: Arc::default(),
            planted,
            rewriter: MessageRewriter::default(),
            survivor: None,
            possible_memberships: PossibleMemberships::default(),
            rejoining: BTreeSet::new(),
            hash: TraceHash::default(),
            stats: RunStats::default(),
            calm: true,
            closing: false,
            narrate,
            options,
        };
        world.log_event(|world| format!("seed {seed}: {:?}", world.options));
        world.clients = (0..world.options.clients).map(|_| RunClient::default()).collect();
        world
    }

    pub fn log_event(&self, line: impl FnOnce(&World) -> String) {
        if self.narrate {
            use std::io::Write;
            let seconds = self.now as f64 / 1e6;
            let _ = writeln!(std::io::stdout().lock(), "{seconds:9.4} {}", line(self));
        }
    }

    pub fn at(&mut self, when: Micros, event: Event) {
        self.queued += 1;
        self.queue.insert((when.max(self.now), self.queued), event);
    }

    pub fn after(&mut self, pause: Micros, event: Event) {
        self.at(self.now.saturating_add(pause), event);
    }

    pub fn violation(&self) -> Option<String> {
        self.checks.lock().violation().map(str::to_owned).or_else(|| self.tiering.violation())
    }

    pub fn fail(&self, what: String) {
        self.checks.lock().note(Err(what));
    }

    pub fn trace(&self) -> u64 {
        self.hash.0
    }

    pub fn stats(&self) -> RunStats {
        let checks = self.checks.lock();
        let (adoptions, collected_objects) = self.tiering.counts();
        RunStats {
            adoptions,
            collected_objects,
            snapshots: checks.snapshots,
            restores: checks.restores,
            backup_gaps: self.bucket.gaps.len() as u64,
            elections: checks.elections(),
            acknowledged: checks.history.acknowledged_count() as u64,
            reads: checks.history.reads_count() as u64,
            lost_by_force: checks.history.lost_by_force_count() as u64,
            ..self.stats
        }
    }

    pub fn run(&mut self) -> Option<String> {
        self.bootstrap();
        if self.violation().is_none() {
            (0..self.nodes.len()).for_each(|slot| self.sometimes_copy_disk(slot));
            self.calm = false;
            self.network.reliable = false;
            self.log_event(|_| "fault injection started".to_owned());
            self.after(self.options.fault_interval, Event::Fault);
            let end = self.now + self.options.fault_duration;
            self.until(end, |_| false);
        }
        if self.violation().is_none() {
            self.recover();
        }
        self.violation()
    }

    fn bootstrap(&mut self) {
        for slot in 0..self.nodes.len() {
            self.start(slot);
            let first = self.random.below(50 * MILLI);
            self.after(first, Event::Tick(slot));
            self.after(self.options.checkpoint_pause, Event::Checkpoint(slot));
        }
        for client in 0..self.clients.len() {
            let first = self.random.below(self.options.think);
            self.after(first, Event::Client(client));
        }
        self.after(10 * MILLI, Event::Operator);
        if self.options.backup.is_some() {
            (0..self.nodes.len()).for_each(|slot| self.after(0, Event::Backup(slot)));
            self.after(0, Event::Restore);
        }
        let node = self.nodes.first_mut().and_then(|node| node.running.as_mut());
        if let Some(Err(error)) = node.map(|running| running.member.bootstrap()) {
            self.fail(format!("failed to bootstrap the replica set: {error}"));
        }
        self.step_node(0);
        let voters = usize::try_from(self.options.voters).unwrap_or_default();
        let deadline = self.now + 20 * ELECTION_TIMEOUT;
        let complete = self.until(deadline, |world| {
            world
                .leader()
                .and_then(|slot| world.membership(slot))
                .is_some_and(|members| members.voters.len() == voters && !members.is_joint())
        });
        if !complete {
            self.fail("the replica set did not form in time".to_owned());
        }
    }

    /// Processes simulation events until `done` returns true. Returns false if an invariant is
    /// violated or the time `end` is reached first.
    pub fn until(&mut self, end: Micros, done: impl Fn(&World) -> bool) -> bool {
        while self.violation().is_none() {
            let Some(next) = self.queue.first_entry() else { return false };
            if next.key().0 > end {
                self.now = end;
                return done(self);
            }
            let ((when, _), event) = next.remove_entry();
            self.now = when;
            self.stats.events += 1;
            if self.options.has_tiering {
                self.tiering.advance(when, &self.nodes);
            }
            self.handle_event(event);
            self.checks.lock().after_event();
            if done(self) {
                return true;
            }
        }
        false
    }

    fn handle_event(&mut self, event: Event) {
        self.hash.number(self.now);
        match event {
            Event::Tick(slot) => self.tick(slot),
            Event::Heartbeat(slot) => self.keep_alive(slot),
            Event::Deliver { to, id, from, bytes } => self.deliver(to, id, from, bytes),
            Event::Client(client) => self.step_client(client),
            Event::Operator => self.step_operator(),
            Event::Fault => self.inject_fault(),
            Event::Start(slot) => self.start(slot),
            Event::Settle(slot) => self.step_node(slot),
            Event::Checkpoint(slot) => self.checkpoint(slot),
            Event::Backup(slot) => self.step_backup(slot),
            Event::Restore => self.check_random_restore(),
        }
    }

    /// Returns whether the node that had this id now has another one.
    pub fn is_retired(&self, id: u64) -> bool {
        self.nodes[slot_of(id)].id != id
    }

    pub fn start(&mut self, slot: usize) {
        if self.nodes[slot].running.is_some() {
            return;
        }
        if self.planted == Some(Planted::RecoverFromPeers) && !self.recover_from_peers(slot) {
            return self.after(ELECTION_TIMEOUT / 4, Event::Start(slot));
        }

        let seed = self.random.next();
        let with = NodeStartOptions {
            checks: &self.checks,
            planted: self.planted,
            seed,
            retained: self.options.retained,
            compared_every: self.options.compared_every,
            chunk_bytes: self.options.chunk_bytes,
            split_transactions: self.options.split_transactions,
        };
        if let Err(what) = self.nodes[slot].start(&with) {
            return self.fail(what);
        }

        self.log_event(|world| format!("{} starts", world.nodes[slot].id));
        self.start_backup(slot);
        self.step_node(slot);
    }
}
