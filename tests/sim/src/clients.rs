//! Simulated clients. Each runs one operation at a time and retries until it learns the outcome.

use crate::checks::{ClientOperationKind, OperationId, SeenLists};
use crate::lists::{CONCURRENT_LISTS, read_list};
use crate::node::RunningNode;
use crate::options::{MILLI, Micros};
use crate::planted::Planted;
use crate::primary::{Delay, EvaluatedStatement, Evaluation};
use crate::world::{Event, World};
use quire_consensus::{Committed, ProposalLost, Ticket};

/// Time after which a client retries, possibly on another node.
const RETRY_TIMEOUT: Micros = 1_500 * MILLI;

struct Operation {
    kind: ClientOperationKind,
    id: OperationId,
    key: i32,
    started: u64,
    evaluated: Option<((u64, u64), Box<EvaluatedStatement>)>,
}

struct Waiting {
    slot: usize,
    ticket: Ticket,
    since: Micros,
    seen: SeenLists,
}

#[derive(Default)]
pub struct RunClient {
    session: u32,
    number: u32,
    operation: Option<Operation>,
    waiting: Option<Waiting>,
    slot: usize,
    pub finished: u64,
}

impl RunClient {
    pub fn is_idle(&self) -> bool {
        self.operation.is_none()
    }

    pub fn current_operation(&self) -> Option<(OperationId, i32)> {
        self.operation.as_ref().map(|operation| (operation.id, operation.key))
    }

    pub fn wait_for(&mut self, slot: usize, ticket: Ticket, since: Micros, seen: SeenLists) {
        self.waiting = Some(Waiting { slot, ticket, since, seen });
    }

    pub fn open_session(&self) -> Option<u32> {
        let operation = self.operation.as_ref()?;
        (operation.kind == ClientOperationKind::Append).then_some(self.session)
    }
}

/// The number of lists that simulated clients append to concurrently, and the approximate number of
/// appends to each list.
const LISTS: u64 = CONCURRENT_LISTS as u64;
const LIST_OPERATIONS: u64 = 25;

impl World {
    pub fn step_client(&mut self, client: usize) {
        let think = self.options.think;
        let pause = think / 2 + self.random.below(think);
        self.after(pause, Event::Client(client));
        let now = self.now;
        let Some(state) = self.clients.get_mut(client) else { return };
        if let Some(waiting) = &state.waiting {
            if now < waiting.since + RETRY_TIMEOUT {
                return;
            }
            state.waiting = None;
            state.slot += 1;
            if !self.calm && self.random.chance(100) {
                // The client gives up and never retries this operation.
                self.clients[client] = RunClient::default();
                return;
            }
        }
        if self.clients[client].operation.is_none() {
            if self.closing {
                return;
            }
            let operation = self.new_operation(client);
            self.clients[client].operation = Some(operation);
        }
        self.send_request(client);
    }

    fn new_operation(&mut self, client: usize) -> Operation {
        let kind = if self.random.chance(650) {
            ClientOperationKind::Append
        } else {
            ClientOperationKind::Read
        };
        let base = self.appends / (LISTS * LIST_OPERATIONS) * LISTS;
        let key = i32::try_from(base + self.random.below(LISTS)).unwrap_or_default();
        let state = &mut self.clients[client];
        if kind == ClientOperationKind::Append {
            self.appends += 1;
            if state.session == 0 {
                self.sessions += 1;
                state.session = self.sessions;
            }
            state.number += 1;
        }
        let id = OperationId(state.session, state.number);
        let started = self.checks.lock().history.started(kind, id, key);
        Operation { kind, id, key, started, evaluated: None }
    }

    /// Sends the current operation to the node that the client assumes is the leader.
    fn send_request(&mut self, client: usize) {
        let slots = self.nodes.len();
        let state = &mut self.clients[client];
        let slot = state.slot % slots;
        let now = self.now;
        let node = &mut self.nodes[slot];
        let busy = node.busy_until > now;
        let reads = state
            .operation
            .as_ref()
            .is_some_and(|current_operation| current_operation.kind == ClientOperationKind::Read);
        let reads_any_member = reads && self.planted == Some(Planted::ReadAtOnce);
        let serves = |running: &&mut RunningNode| {
            !busy && (reads_any_member || running.member.view().writable)
        };
        let Some(running) = node.running.as_mut().filter(serves) else {
            state.slot = usize::try_from(self.random.below(slots as u64)).unwrap_or_default();
            return;
        };
        let Some(Operation { kind, key, started, .. }) = &state.operation else { return };
        let ticket = match kind {
            ClientOperationKind::Read if self.planted == Some(Planted::ReadAtOnce) => {
                let Ok(list) = read_list(&running.documents.view(), *key) else { return };
                let seen = list.unwrap_or_default();
                self.checks.lock().read(*key, *started, seen, running.member.term());
                return state.finish();
            }
            ClientOperationKind::Read => match running.member.read_barrier() {
                Ok(ticket) => ticket,
                Err(_) => return,
            },
            ClientOperationKind::Append if self.options.has_transactions(state.session) => {
                return self.request_transfer(client, slot);
            }
            ClientOperationKind::Append => return self.request_append(client, slot),
        };
        state.waiting = Some(Waiting { slot, ticket, since: now, seen: SeenLists::new() });
        self.step_node(slot);
    }

    /// Evaluates the client's append and submits it. Submission may be delayed to provoke write
    /// conflicts.
    fn request_append(&mut self, client: usize, slot: usize) {
        let now = self.now;
        let (state, node) = (&mut self.clients[client], &mut self.nodes[slot]);
        let (seconds, process) = (node.seconds(now), node.process());
        let Some(Operation { id, key, evaluated, .. }) = &mut state.operation else { return };
        let Some(RunningNode { member, primary, .. }) = &mut node.running else { return };
        let known = evaluated.take().filter(|(by, _)| *by == process);
        let lingers = if known.is_none() { self.options.lingers } else { 0 };
        let evaluation = match known {
            Some((_, statement)) => Evaluation::Write(statement),
            None => primary.evaluate(*id, *key),
        };
        let statement = match evaluation {
            Evaluation::Write(statement) => statement,
            Evaluation::Done => {
                self.checks.lock().acknowledged(*id, member.term(), SeenLists::new());
                return state.finish();
            }
            Evaluation::Wait => {
                if primary.set_up(member, seconds).is_some() {
                    self.step_node(slot);
                }
                return;
            }
        };
        if lingers > 0 && self.random.chance(lingers) {
            *evaluated = Some((process, statement));
            return;
        }
        match primary.execute(member, seconds, *statement) {
            Err(delay) => self.stats.write_conflicts += u64::from(delay == Delay::Conflict),
            Ok(ticket) => {
                if self.planted == Some(Planted::AnswerEarly) {
                    self.checks.lock().acknowledged(*id, member.term(), SeenLists::new());
                    state.finish();
                } else {
                    let seen = SeenLists::new();
                    state.waiting = Some(Waiting { slot, ticket, since: now, seen });
                }
                self.step_node(slot);
            }
        }
    }

    /// Delivers completed results to the clients that wait on this node.
    pub fn answer_clients(&mut self, slot: usize) {
        for client in 0..self.clients.len() {
            let Some(waiting) = &mut self.clients[client].waiting else { continue };
            if waiting.slot != slot {
                continue;
            }
            if let Some(outcome) = waiting.ticket.outcome() {
                let seen = std::mem::take(&mut waiting.seen);
                self.clients[client].waiting = None;
                self.answered(client, slot, outcome, seen);
            }
        }
    }

    fn answered(
        &mut self,
        client: usize,
        slot: usize,
        outcome: Result<Committed, ProposalLost>,
        seen: SeenLists,
    ) {
        let Some(operation) = &self.clients[client].operation else { return };
        let Operation { kind, id, key, started, .. } = *operation;
        // If the proposal was lost, leave the operation pending so that the client retries it.
        let Ok(Committed { term, .. }) = outcome else { return };
        let Some(running) = &self.nodes[slot].running else { return };
        match kind {
            ClientOperationKind::Append => self.checks.lock().acknowledged(id, term, seen),
            ClientOperationKind::Read => {
                let Ok(list) = read_list(&running.documents.view(), key) else { return };
                self.checks.lock().read(key, started, list.unwrap_or_default(), term);
            }
        }
        self.clients[client].finish();
    }
}

impl RunClient {
    pub fn finish(&mut self) {
        self.operation = None;
        self.waiting = None;
        self.finished += 1;
    }
}
