//! Golden tests of the Raft protocol: each script lists every message in the order sent.
//!
//! Three members start with the same configuration in entry 1. Only script commands advance the
//! cluster, and messages are delivered in FIFO order until none remain.

use crate::script;
use quire_bson::DocBuf;
use quire_consensus::{
    Candidacy, Consensus, ConsensusKind, ELECTION_TICKS, Member, Membership, Message,
    ReplicaOptions, Retention, Role, StartMode, Ticket, Transport,
};
use quire_documents::{Documents, Effect, Effects};
use quire_engine::MemoryEngine;
use quire_keys::KeySpace;
use quire_log::{
    Entry, EntryKind, HardState, LogIndex, LogStore, MemorySegments, SegmentLog, StateMachine,
    Term, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write;
use std::sync::{Arc, Mutex};

#[test]
fn consensus_messages_match_golden_files() {
    script::check_all("consensus", || {
        let mut set = Cluster::new();
        move |command| set.run(command)
    });
}

const SEGMENT_BYTES: u64 = 64 << 10;

/// Upper bound on the ticks that any script command needs.
const TICKS_MAX: usize = 10 * ELECTION_TICKS;

struct Node {
    member: Member,
    log: Arc<SegmentLog>,
    documents: Arc<Documents>,
}

impl Node {
    fn new(node: u64) -> Node {
        let voters = BTreeSet::from([1, 2, 3]);
        let first = Entry {
            index: LogIndex(1),
            term: Term(1),
            timestamp: Timestamp(1),
            kind: EntryKind::Configuration,
            payload: Membership { voters, ..Membership::default() }.encode().into(),
        };
        let log = SegmentLog::open(Arc::new(MemorySegments::default()), SEGMENT_BYTES).unwrap();
        let committed = HardState { term: Term(1), vote: 0, commit: LogIndex(1) };
        log.append(std::slice::from_ref(&first), Some(committed)).unwrap();
        let engine = Arc::new(MemoryEngine::new(KeySpace::ALL.len()));
        let documents = Arc::new(Documents::open(engine).unwrap());
        documents.apply(&[first]).unwrap();
        let log = Arc::new(log);
        let retention = Retention::Entries(1);
        let options = ReplicaOptions { node, seed: node, retention, ..ReplicaOptions::default() };
        let member =
            Member::open(log.clone(), documents.clone(), options, StartMode::ReplicaSetMember);
        let mut member = member.unwrap();
        member.set_candidacy(Candidacy { is_electable: false, delay_ticks: 0 });
        Node { member, log, documents }
    }
}

/// Undelivered messages as (from, to, message), oldest first.
#[derive(Default)]
struct Wire(Mutex<VecDeque<(u64, u64, Message)>>);

struct Sender<'w>(u64, &'w Wire);

impl Transport for Sender<'_> {
    fn send(&self, to: u64, message: Message) {
        self.1.0.lock().unwrap().push_back((self.0, to, message));
    }
}

struct Cluster {
    nodes: BTreeMap<u64, Node>,
    /// Partitioned nodes. Messages to and from them are dropped.
    partitioned: BTreeSet<u64>,
    /// Unacknowledged writes and their log indexes.
    waiting: Vec<(LogIndex, Ticket)>,
    time: u64,
    transcript: String,
}

impl Cluster {
    fn new() -> Cluster {
        let nodes = (1..=3).map(|id| (id, Node::new(id))).collect();
        let (partitioned, waiting, transcript) = (BTreeSet::new(), Vec::new(), String::new());
        Cluster { nodes, partitioned, waiting, time: 100, transcript }
    }

    fn run(&mut self, command: &str) -> String {
        let (verb, name) = command.split_once(' ').unwrap_or((command, "n0"));
        let id: u64 = name.trim_start_matches('n').parse().unwrap();
        match verb {
            "elect" => self.elect(id),
            "elect-silently" => {
                self.elect(id);
                self.transcript.clear();
            }
            "write" => self.write(id),
            "partition" => drop(self.partitioned.insert(id)),
            "heal" => drop(self.partitioned.remove(&id)),
            "compact" => {
                self.nodes[&id].documents.flush().unwrap();
                self.node(id).member.compact();
            }
            "heartbeat" => self.tick(2),
            "catch-up" => self.catch_up(id),
            "status" => self.status(),
            _ => panic!("unknown script command: {command}"),
        }
        self.deliver();
        std::mem::take(&mut self.transcript)
    }

    fn node(&mut self, id: u64) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }

    /// Makes `id` the only candidate and ticks until it is elected.
    fn elect(&mut self, id: u64) {
        self.node(id).member.set_candidacy(Candidacy::default());
        for _ in 0..TICKS_MAX {
            self.tick(1);
            if self.node(id).member.view().role == Role::Leader {
                break;
            }
        }
        self.node(id).member.set_candidacy(Candidacy { is_electable: false, delay_ticks: 0 });
        self.omit_heartbeats();
    }

    fn write(&mut self, id: u64) {
        // Advance the clock by more than one, because each election adds a log entry that needs its
        // own timestamp.
        self.time += 10;
        let effects = vec![Effect::Noop { note: DocBuf::new() }];
        let payload = Effects { effects, ..Effects::default() }.encode();
        let time = Timestamp(self.time);
        let member = &mut self.node(id).member;
        let index = member.last().next();
        let ticket = member.submit(time, payload);
        self.waiting.push((index, ticket));
    }

    /// Ticks until the member has applied as much as any other.
    fn catch_up(&mut self, id: u64) {
        let applied = |node: &Node| node.documents.applied().index;
        for _ in 0..TICKS_MAX {
            let furthest = self.nodes.values().map(applied).max();
            if Some(applied(&self.nodes[&id])) == furthest {
                break;
            }
            self.tick(1);
        }
        self.omit_heartbeats();
    }

    /// Removes heartbeats from the transcript, since they are numerous and uninformative.
    fn omit_heartbeats(&mut self) {
        let kept = self.transcript.lines().filter(|line| !line.contains(" Heartbeat"));
        self.transcript = kept.flat_map(|line| [line, "\n"]).collect();
    }

    fn tick(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.nodes.values_mut().for_each(|node| node.member.tick(0));
            self.deliver();
        }
    }

    fn deliver(&mut self) {
        let wire = Wire::default();
        loop {
            for (id, node) in &mut self.nodes {
                node.member.process_ready(&Sender(*id, &wire)).answer();
                node.member.broadcast_commit();
                node.member.process_ready(&Sender(*id, &wire)).answer();
            }
            self.record_outcomes();
            let Some((from, to, message)) = wire.0.lock().unwrap().pop_front() else { break };
            let lost = self.partitioned.contains(&from) || self.partitioned.contains(&to);
            let end = if lost { " (dropped)" } else { "" };
            writeln!(self.transcript, "n{from} -> n{to} {}{end}", format_message(&message))
                .unwrap();
            if !lost {
                self.node(to).member.receive(from, message);
            }
        }
    }

    /// Appends the outcome of each completed write to the transcript.
    fn record_outcomes(&mut self) {
        let transcript = &mut self.transcript;
        self.waiting.retain_mut(|(index, ticket)| {
            let answer = match ticket.outcome() {
                None => return true,
                Some(Ok(committed)) => format!("entry {} committed", committed.index),
                Some(Err(lost)) => {
                    format!("outcome of entry {index} is unknown: {:?}", lost.cause)
                }
            };
            writeln!(transcript, "reply to client: {answer}").unwrap();
            false
        });
    }

    fn status(&mut self) {
        for (id, Node { member, log, documents }) in &self.nodes {
            let (role, term) = (member.view().role, member.term());
            let (first, last) = (log.first_index(), log.last_index());
            let log = match first <= last {
                true => format!("log {first} to {last}"),
                false => format!("log empty after {last}"),
            };
            let (committed, applied) = (member.committed(), documents.applied().index);
            let position = format!("{log}, committed {committed}, applied {applied}");
            writeln!(self.transcript, "n{id} {role:?} in term {term}, {position}").unwrap();
        }
    }
}

fn format_message(message: &Message) -> String {
    match message {
        Message::Consensus(consensus) => format_consensus(consensus),
        Message::Progress { applied } => format!("Progress: applied {applied}"),
        Message::SnapshotFetch { sequence, .. } => format!("SnapshotFetch: chunk {sequence}"),
        Message::SnapshotChunk { sequence, last: true, .. } => {
            format!("SnapshotChunk {sequence} (last)")
        }
        Message::SnapshotChunk { sequence, .. } => format!("SnapshotChunk {sequence}"),
        Message::SnapshotDone { .. } => "SnapshotDone".to_owned(),
        other => format!("{other:?}"),
    }
}

fn format_consensus(message: &Consensus) -> String {
    let Consensus { kind, term, index, log_term, commit, reject, .. } = message;
    let detail = match kind {
        ConsensusKind::PreVote | ConsensusKind::Vote => {
            format!("last entry {index} of term {log_term}")
        }
        ConsensusKind::PreVoteResponse | ConsensusKind::VoteResponse if *reject => {
            "rejected".to_owned()
        }
        ConsensusKind::PreVoteResponse | ConsensusKind::VoteResponse => "granted".to_owned(),
        ConsensusKind::Append => {
            let entries = message.entries.iter().map(|entry| match entry.kind {
                EntryKind::TermStart => format!(", entry {} (term start)", entry.index),
                EntryKind::Effects => format!(", entry {}", entry.index),
                EntryKind::Configuration => format!(", entry {} (configuration)", entry.index),
            });
            let entries: String = entries.collect();
            format!("after entry {index} of term {log_term}{entries}; committed {commit}")
        }
        ConsensusKind::AppendResponse if *reject => {
            format!("rejected at entry {index}; hint {}", message.reject_hint)
        }
        ConsensusKind::AppendResponse if *index == LogIndex::ZERO => {
            "stale term rejected".to_owned()
        }
        ConsensusKind::AppendResponse => format!("synced up to {index}"),
        ConsensusKind::Heartbeat => format!("committed {commit}"),
        ConsensusKind::SnapshotOffer => {
            format!("snapshot up to entry {index}")
        }
        ConsensusKind::HeartbeatResponse | ConsensusKind::TimeoutNow => String::new(),
    };
    let colon = if detail.is_empty() { "" } else { ": " };
    format!("{kind:?} in term {term}{colon}{detail}")
}
