//! Node event handling: ticks, message delivery, checkpoints and crashes.

use crate::checks::MemberObservation;
use crate::instrumented::InstrumentedLog;
use crate::network::LinkTraffic;
use crate::node::RunningNode;
use crate::options::{ELECTION_TIMEOUT, MILLI, Micros, TICK};
use crate::planted::Planted;
use crate::world::{Event, World};
use parking_lot::Mutex;
use quire_consensus::{Consensus, ConsensusKind, MemberView, Membership, Message, Role, Transport};
use quire_log::{LogStore, StateMachine};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Heartbeat interval of a member that is stalled in a sync.
const HEARTBEAT: Micros = 2 * TICK;

/// Collects the messages that a member sends while processing its input. Each message is flagged if
/// the log was synced before it was sent.
struct Outbox {
    log: Arc<InstrumentedLog>,
    syncs: u64,
    messages: Mutex<Vec<(u64, Message, bool)>>,
}

impl Transport for Outbox {
    fn send(&self, to: u64, message: Message) {
        let synced = self.log.syncs.load(Ordering::Relaxed) != self.syncs;
        self.messages.lock().push((to, message, synced));
    }
}

impl World {
    pub fn leader(&self) -> Option<usize> {
        let members = self.nodes.iter().filter_map(|node| Some((node, node.running.as_ref()?)));
        let leaders = members.filter(|(_, running)| running.member.view().writable);
        leaders.max_by_key(|(_, running)| running.member.term()).map(|(node, _)| node.slot)
    }

    pub fn membership(&self, slot: usize) -> Option<Arc<Membership>> {
        let running = self.nodes.get(slot)?.running.as_ref()?;
        Some(running.member.view().membership.clone())
    }

    pub fn busy(&mut self, slot: usize) -> Option<Micros> {
        let until = self.nodes.get(slot)?.busy_until;
        (until > self.now).then_some(until)
    }

    pub fn tick(&mut self, slot: usize) {
        if let Some(until) = self.busy(slot) {
            return self.at(until, Event::Tick(slot));
        }
        let now = self.now;
        let Some(node) = self.nodes.get(slot) else { return };
        let (pause, seconds) = (node.tick, node.seconds(now));
        self.after(pause, Event::Tick(slot));
        if self.run_or_crash(slot, |running| running.member.tick(seconds)).is_some() {
            self.step_node(slot);
        }
    }

    pub fn deliver(&mut self, to: usize, id: u64, from: u64, bytes: Vec<u8>) {
        if let Some(until) = self.busy(to) {
            self.respond_while_stalled(to, from, &bytes);
            return self.at(until, Event::Deliver { to, id, from, bytes });
        }
        self.hash.number(from);
        self.hash.number(id);
        self.hash.bytes(&bytes);
        let Some(node) = self.nodes.get_mut(to).filter(|node| node.id == id) else { return };
        let Some(running) = &mut node.running else { return };
        let Some(message) = Message::decode(&bytes) else {
            return self.fail("a message failed to decode".to_owned());
        };
        if let Some(rule) = self.planted {
            let term = running.member.term();
            self.rewriter.on_receive(rule, &message, term, running.log.as_ref());
        }
        let received = self.run_or_crash(to, |running| running.member.receive(from, message));
        if received.is_none() {
            return;
        }
        // Sometimes delay the member's processing, so that it handles several messages at once.
        if self.random.chance(200) {
            let pause = self.random.below(2 * MILLI);
            self.after(pause, Event::Settle(to));
        } else {
            self.step_node(to);
        }
    }

    /// Emulates the heartbeat thread of a member that is stalled in a sync.
    pub fn keep_alive(&mut self, slot: usize) {
        let is_busy = self.busy(slot).is_some();
        let Some(node) = self.nodes.get_mut(slot) else { return };
        let Some(view) = node.stalled_view.take().filter(|_| is_busy) else { return };
        let heartbeats = view.heartbeats();
        node.stalled_view = Some(view);
        for (to, message) in heartbeats {
            self.send(slot, to, &message, 0);
        }
        self.after(HEARTBEAT, Event::Heartbeat(slot));
    }

    fn respond_while_stalled(&mut self, slot: usize, from: u64, bytes: &[u8]) {
        let Some(view) = self.nodes.get(slot).and_then(|node| node.stalled_view.as_ref()) else {
            return;
        };
        let answer =
            Message::decode(bytes).and_then(|incoming| view.keepalive_response(from, &incoming));
        if let Some(answer) = answer {
            self.send(slot, from, &answer, 0);
        }
    }

    fn latency(&mut self, synced: u64) -> (Micros, bool) {
        if synced == 0 {
            return (0, false);
        }
        let latency = self.random.below(self.options.sync + 1);
        let may_stall = !self.calm && self.options.stalls > 0;
        if !may_stall || !self.random.chance(self.options.stalls) {
            return (latency, false);
        }
        (latency + self.random.below(3 * ELECTION_TIMEOUT), true)
    }

    /// Flushes the applied state and compacts the log.
    pub fn checkpoint(&mut self, slot: usize) {
        let pause = self.options.checkpoint_pause;
        let pause = pause / 2 + self.random.below(pause);
        self.after(pause, Event::Checkpoint(slot));
        let Some(node) = self.nodes.get_mut(slot) else { return };
        let Some(running) = &mut node.running else { return };
        if running.documents.flush().is_ok() {
            running.member.compact();
        }
        self.sometimes_copy_disk(slot);
        self.step_node(slot);
    }

    pub fn run_or_crash<T>(
        &mut self,
        slot: usize,
        act: impl FnOnce(&mut RunningNode) -> T,
    ) -> Option<T> {
        let running = self.nodes.get_mut(slot)?.running.as_mut()?;
        let log = running.log.clone();
        log.has_failed.store(false, Ordering::Relaxed);
        match catch_unwind(AssertUnwindSafe(|| act(running))) {
            Ok(done) => Some(done),
            Err(panic) if !log.has_failed.load(Ordering::Relaxed) => resume_unwind(panic),
            Err(_) => {
                self.crash(slot, None);
                None
            }
        }
    }

    /// Runs one step of a member: processes its input, checks invariants and sends its messages.
    pub fn step_node(&mut self, slot: usize) {
        let planted = self.planted;
        let Some(node) = self.nodes.get_mut(slot) else { return };
        let id = node.id;
        let Some(running) = &mut node.running else { return };
        let log = running.log.clone();
        let syncs = log.syncs.load(Ordering::Relaxed);
        let outbox = Outbox { log: log.clone(), syncs, messages: Mutex::default() };
        let before = running.member.view().clone();
        let settled = self.run_or_crash(slot, |running| running.member.process_ready(&outbox));
        let Some(settled) = settled else { return };
        let Some(running) = self.nodes.get_mut(slot).and_then(|node| node.running.as_mut()) else {
            return;
        };
        if settled.lost.is_some() {
            running.primary.note_loss();
        }
        let (more, changed) = (settled.more, settled.changed);
        settled.answer();

        let mut messages = outbox.messages.into_inner();
        let has_voted = messages.iter().any(|(_, message, _)| {
            matches!(
                message,
                Message::Consensus(Consensus {
                    kind: ConsensusKind::VoteResponse,
                    reject: false,
                    ..
                })
            )
        });
        let view = running.member.view();
        let is_installing = view.partial;
        if let Some(rule) = planted {
            let (voters, last) = (view.membership.voters.len(), log.last_index());
            for (_, message, _) in &mut messages {
                self.rewriter.on_send(rule, message, voters, last);
            }
        }
        let led = |view: &MemberView| (view.role == Role::Leader).then_some(view.term);
        let (now, then) = (led(view), led(&before));
        let observation = MemberObservation {
            node: id,
            role: view.role,
            term: running.member.term(),
            commit: running.member.committed(),
            led: now.or(then),
            memberships: [&before.membership, &view.membership],
        };
        let mut checks = self.checks.lock();
        checks.observe(&observation);
        for (_, message, _) in &messages {
            checks.sent(id, message);
        }
        drop(checks);
        self.hash.number(observation.term.0);
        self.hash.number(observation.commit.0);
        self.hash.number(running.documents.applied().index.0);
        let (halted, line) = (running.member.is_halted(), changed.then(|| describe(&observation)));

        let synced = log.syncs.load(Ordering::Relaxed) - syncs;
        // A crash below must close the log, or its thread could overwrite the restarted log's files.
        drop((log, outbox.log));
        let (latency, stalls) = self.latency(synced);
        if let Some(node) = self.nodes.get_mut(slot) {
            node.is_installing = is_installing;
            let was_busy = node.busy_until > self.now;
            node.busy_until = node.busy_until.max(self.now + latency);
            if stalls || !was_busy {
                node.stalled_view = stalls.then_some(before);
            }
        }
        if stalls {
            self.after(HEARTBEAT, Event::Heartbeat(slot));
        }
        for (to, message, after_sync) in messages {
            self.send(slot, to, &message, if after_sync { latency } else { 0 });
        }
        if let Some(line) = line {
            self.log_event(|_| line);
        }
        self.answer_clients(slot);
        if halted {
            self.log_event(|_| format!("{id} has halted"));
            return self.crash(slot, None);
        }
        if has_voted && planted == Some(Planted::ForgetVote) {
            // Expose the planted lost-vote bug by crashing right after a vote. Random crashes
            // rarely do.
            self.crash(slot, None);
            return self.start(slot);
        }
        if more {
            self.after(0, Event::Settle(slot));
        }
    }

    fn send(&mut self, from: usize, to: u64, message: &Message, latency: Micros) {
        let Some(target) = self.nodes.iter().find(|node| node.id == to) else { return };
        let (slot, sender) = (target.slot, self.nodes[from].id);
        let Some(held) = self.network.hold_time(from, slot, LinkTraffic::of(message), self.now)
        else {
            return;
        };
        let bytes = message.encode();
        for delay in self.network.delays(&self.options, &mut self.random) {
            let (id, bytes) = (to, bytes.clone());
            self.after(
                latency + held + delay,
                Event::Deliver { to: slot, id, from: sender, bytes },
            );
        }
    }

    pub fn crash(&mut self, slot: usize, power: Option<u64>) {
        let Some(node) = self.nodes.get_mut(slot) else { return };
        if node.running.is_none() {
            return;
        }
        let id = node.id;
        node.crash(power);
        self.stats.crashes += 1;
        self.log_event(|_| {
            format!("{id} {}", if power.is_some() { "loses power" } else { "ends" })
        });
        self.answer_clients(slot);
        let pause = if self.calm { 100 * MILLI } else { self.random.below(3_000 * MILLI) };
        self.restart_after(slot, pause);
        for other in 0..self.nodes.len() {
            if other == slot || !self.random.chance(400) {
                continue;
            }
            if let Some(running) = &mut self.nodes[other].running {
                running.member.peer_is_dead(id);
                self.step_node(other);
            }
        }
    }
}

fn describe(observation: &MemberObservation<'_>) -> String {
    let MemberObservation { node, role, term, commit, memberships: [_, members], .. } = observation;
    let role = match role {
        Role::Leader => "leads",
        Role::Follower => "follows",
        Role::PreCandidate => "is pre-candidate",
        Role::Candidate => "stands",
    };
    let Membership { voters, outgoing, learners, .. } = members;
    format!("{node} {role} in term {term}, commit {commit}, {voters:?} {outgoing:?} {learners:?}")
}
