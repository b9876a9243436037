//! Test fixture: three Raft members and the network between them.

use super::rules::TraceRules;
use parking_lot::Mutex;
use quire_consensus::{
    Candidacy, ELECTION_TICKS, LostCause, Member, Membership, Message, ProposalLost,
    ReplicaOptions, Role, StartMode, Ticket, Transport,
};
use quire_log::{
    AppliedPosition, Completeness, Entry, EntryKind, Fatal, LogIndex, LogStore, SegmentLog,
    SnapshotExport, StateMachine, Timestamp, VOLATILE_SEGMENT_BYTES, VolatileFiles,
};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[derive(Default)]
pub struct Counter {
    applied: Mutex<AppliedPosition>,
    pub total: AtomicU64,
    pub fails_apply: AtomicBool,
}

impl StateMachine for Counter {
    fn applied(&self) -> AppliedPosition {
        *self.applied.lock()
    }

    fn durable(&self) -> Result<LogIndex, Fatal> {
        Ok(self.applied().index)
    }

    fn apply(&self, entries: &[Entry]) -> Result<(), Fatal> {
        let commands = entries.iter().filter(|entry| entry.kind == EntryKind::Effects).count();
        if commands > 0 && self.fails_apply.load(Ordering::SeqCst) {
            return Err(Fatal::retryable("rigged"));
        }
        let mut applied = self.applied.lock();
        for Entry { index, term, timestamp, .. } in entries {
            assert_eq!(*index, applied.index.next(), "entries are applied in order");
            *applied = AppliedPosition { index: *index, term: *term, timestamp: *timestamp };
        }
        self.total.fetch_add(commands as u64, Ordering::SeqCst);
        Ok(())
    }

    fn flush(&self) -> Result<(), Fatal> {
        Ok(())
    }

    fn completeness(&self) -> Completeness {
        Completeness::Complete
    }

    fn configuration(&self) -> Option<Vec<u8>> {
        let voters = BTreeSet::from([1, 2, 3]);
        Some(Membership { voters, ..Membership::default() }.encode())
    }

    fn export(&self) -> Result<Box<dyn SnapshotExport>, Fatal> {
        Err(snapshots_unsupported())
    }

    fn begin_install(&self) -> Result<(), Fatal> {
        Err(snapshots_unsupported())
    }

    fn install_chunk(&self, _: &[u8]) -> Result<(), Fatal> {
        Err(snapshots_unsupported())
    }

    fn finish_install(&self) -> Result<AppliedPosition, Fatal> {
        Err(snapshots_unsupported())
    }

    fn log_restarted(&self) -> Result<(), Fatal> {
        Ok(())
    }
}

/// The log is never compacted in these tests, so no snapshots are needed.
fn snapshots_unsupported() -> Fatal {
    Fatal::retryable("the test counter does not support snapshots")
}

#[derive(Default)]
struct Wire(Mutex<VecDeque<(u64, Message)>>);

impl Transport for Wire {
    fn send(&self, to: u64, message: Message) {
        self.0.lock().push_back((to, message));
    }
}

struct Node {
    member: Member,
    log: Arc<SegmentLog>,
    counter: Arc<Counter>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct TraceRow {
    pub role: &'static str,
    pub term: u64,
    pub last: u64,
    pub last_term: u64,
    /// The allowed commit indexes. This is a range because followers may learn of a commit
    /// immediately or with the next message.
    pub commit: std::ops::RangeInclusive<u64>,
}

pub const fn leader(term: u64, last: u64, last_term: u64, commit: u64) -> TraceRow {
    TraceRow { role: "LEAD", term, last, last_term, commit: commit..=commit }
}

pub const fn follower(
    term: u64,
    last: u64,
    last_term: u64,
    commit: std::ops::RangeInclusive<u64>,
) -> TraceRow {
    TraceRow { role: "FLWR", term, last, last_term, commit }
}

pub struct ThreeNodeCluster {
    nodes: Vec<Node>,
    /// The partitioned member, whose messages are dropped in both directions.
    pub partitioned: Option<u64>,
    stamp: u64,
    rules: TraceRules,
}

impl ThreeNodeCluster {
    pub fn new() -> ThreeNodeCluster {
        let nodes = (1..=3).map(|node| {
            let files = Arc::new(VolatileFiles::default());
            let log = Arc::new(SegmentLog::open(files, VOLATILE_SEGMENT_BYTES).unwrap());
            let counter = Arc::new(Counter::default());
            let options = ReplicaOptions { node, seed: node, ..ReplicaOptions::default() };
            let member =
                Member::open(log.clone(), counter.clone(), options, StartMode::ReplicaSetMember);
            let mut member = member.unwrap();
            // Elections happen only when a test triggers them.
            member.set_candidacy(Candidacy { is_electable: false, delay_ticks: 0 });
            Node { member, log, counter }
        });
        ThreeNodeCluster {
            nodes: nodes.collect(),
            partitioned: None,
            stamp: 0,
            rules: TraceRules::default(),
        }
    }

    fn node(&mut self, id: u64) -> &mut Node {
        let index = usize::try_from(id - 1).unwrap();
        &mut self.nodes[index]
    }

    pub fn member(&mut self, id: u64) -> &mut Member {
        &mut self.node(id).member
    }

    pub fn counter(&mut self, id: u64) -> Arc<Counter> {
        self.node(id).counter.clone()
    }

    /// Runs all members and delivers messages until the network is quiet.
    pub fn run(&mut self) {
        let wire = Wire::default();
        loop {
            for id in 1..=3 {
                let before = wire.0.lock().len();
                self.node(id).member.process_ready(&wire).answer();
                self.node(id).member.broadcast_commit();
                self.node(id).member.process_ready(&wire).answer();
                let commit = self.node(id).member.committed();
                for (to, message) in wire.0.lock().iter().skip(before) {
                    self.rules.sent(id, *to, message, commit);
                }
            }
            let Some((to, message)) = wire.0.lock().pop_front() else { break };
            let from = match &message {
                Message::Consensus(consensus) => consensus.from,
                // Drop messages that are not part of the Raft protocol, such as progress reports.
                _ => continue,
            };
            if ![Some(from), Some(to)].contains(&self.partitioned) {
                self.node(to).member.receive(from, message);
            }
        }
        for Node { log, member, .. } in &self.nodes {
            let entries = log.read(1..=log.last_index().0, usize::MAX).unwrap();
            self.rules.check_terms_start_empty(&entries);
            self.rules.check_committed_unchanged(&entries, member.committed());
        }
    }

    /// Ticks the members in `ticking` until member `id` has won an election.
    pub fn elect(&mut self, id: u64, ticking: &[u64]) {
        self.member(id).set_candidacy(Candidacy::default());
        let before = self.member(id).term();
        for _ in 0..2 * ELECTION_TICKS {
            for ticking in ticking {
                self.member(*ticking).tick(0);
            }
            self.run();
            if self.member(id).view().role == Role::Leader {
                break;
            }
        }
        let term = self.member(id).term();
        assert_eq!(term.0, before.0 + 1, "a single election must suffice");
        self.member(id).set_candidacy(Candidacy { is_electable: false, delay_ticks: 0 });
    }

    pub fn heartbeat(&mut self, id: u64) {
        for _ in 0..2 {
            self.member(id).tick(0);
        }
        self.run();
    }

    pub fn command(&mut self, id: u64) -> Ticket {
        self.stamp += 100;
        let stamp = Timestamp(self.stamp);
        let ticket = self.member(id).submit(stamp, b"+1".to_vec());
        self.run();
        ticket
    }

    pub fn vote_requests(&self) -> Vec<(u64, u64, u64)> {
        let mut requests = self.rules.vote_requests.clone();
        requests.dedup();
        requests.iter().map(|(term, index, log_term)| (term.0, index.0, log_term.0)).collect()
    }

    fn row(&mut self, id: u64) -> TraceRow {
        let Node { member, log, .. } = self.node(id);
        let role = match member.view().role {
            Role::Leader => "LEAD",
            Role::Follower => "FLWR",
            Role::PreCandidate | Role::Candidate => "CNDI",
        };
        let last = log.last_index();
        let last_term = log.term(last).unwrap().unwrap_or_default().0;
        let commit = member.committed().0;
        TraceRow { role, term: member.term().0, last: last.0, last_term, commit: commit..=commit }
    }

    pub fn check(&mut self, section: &str, expected: [TraceRow; 3], totals: [u64; 3]) {
        for (id, expected) in (1..).zip(expected) {
            let row = self.row(id);
            let applied = self.counter(id).applied().index.0;
            println!("{section}: N-{id} {row:?} applied {applied}");
            let commit = *row.commit.start();
            assert!(expected.commit.contains(&commit), "{section}: N-{id} commit {commit}");
            let expected = TraceRow { commit: commit..=commit, ..expected };
            assert_eq!(row, expected, "{section}: N-{id}");
        }
        let counted = [1, 2, 3].map(|id| self.counter(id).total.load(Ordering::SeqCst));
        assert_eq!(counted, totals, "{section}: applied command counts");
    }
}

pub fn outcome(ticket: &mut Ticket) -> Option<Result<u64, LostCause>> {
    ticket.outcome().map(|ended| match ended {
        Ok(committed) => Ok(committed.index.0),
        Err(ProposalLost { cause }) => Err(cause),
    })
}
