//! Safety invariants of the simulation.
//!
//! The log and state wrappers, the network and the clients report events here. Each invariant has
//! its own submodule, and the first violation is recorded.

mod applied;
mod commit;
mod durable;
mod history;
mod leaders;
mod matching;
mod monotonic;
mod observation;
mod votes;

pub use history::{ClientOperationKind, OperationId, SeenLists};
pub use observation::{MemberObservation, RuleVerdict};

use crate::node_ids::slot_of;
use observation::digest_of;
use quire_consensus::{Consensus, ConsensusKind, Message, Role};
use quire_documents::Documents;
use quire_log::{Entry, HardState, LogIndex, LogStore, StateMachine, Term, Timestamp};
use std::collections::BTreeSet;

#[derive(Default)]
pub struct Checks {
    violation: Option<String>,
    leaders: leaders::OneLeaderPerTerm,
    votes: votes::OneVotePerTerm,
    matching: matching::LogMatching,
    applied: applied::StateMachineSafety,
    monotonic: monotonic::Monotonic,
    commit: commit::CommitRule,
    durable: durable::Durable,
    pub history: history::ClientHistory,
    /// Number of snapshots installed completely.
    pub snapshots: u64,
    /// Number of restored states that were compared with a recorded one.
    pub restores: u64,
    /// The first term after a forced reconfiguration, if one has happened.
    forced_from: Option<Term>,
    /// The nodes whose logs, or copies of them, may contain undetected corruption.
    damaged: BTreeSet<usize>,
}

/// The readable contents of a log.
struct LogContents {
    /// Index of the entry that precedes `entries`.
    before: LogIndex,
    term_before: Term,
    entries: Vec<Entry>,
}

impl Checks {
    pub fn violation(&self) -> Option<&str> {
        self.violation.as_deref()
    }

    pub fn note(&mut self, verdict: RuleVerdict) {
        if let Err(what) = verdict {
            self.violation.get_or_insert(what);
        }
    }

    /// Checks a starting member's log against everything that was synced under its id.
    pub fn started(&mut self, node: u64, log: &dyn LogStore) {
        let LogContents { before, term_before, entries } = match self.read_log(node, log) {
            Ok(read_log) => read_log,
            Err(what) => return self.note(Err(what)),
        };
        let verdict = self.durable.started(node, before, &entries, log.hard_state());
        self.note(verdict);
        let verdict = self.matching.record_entries(node, term_before, &entries);
        self.note(verdict);
        self.durable.record_start(node, before, &entries, log.hard_state());
        self.monotonic.restarted(node);
        let verdict = self.monotonic.term(node, log.hard_state().term);
        self.note(verdict);
    }

    /// Checks the invariants that concern all disks at once.
    pub fn after_event(&mut self) {
        let verdict = self.commit.is_on_majority(&self.durable);
        self.note(verdict);
    }

    /// Records that a node's log was corrupted.
    pub fn damaged(&mut self, slot: usize) {
        self.damaged.insert(slot);
    }

    /// Records that a member undetectably forgot entries up to `last`, which all others have.
    pub fn rolled_back(&mut self, node: u64, last: LogIndex) {
        self.allow_forgetting(node);
        self.durable.excuse(node, last);
    }

    /// Lets a member start with less than it has synced under its id.
    pub fn allow_forgetting(&mut self, node: u64) {
        self.monotonic.forget(node);
        self.durable.forget(node);
    }

    /// Checks the log on disk against what was written to it.
    pub fn audit(&mut self, node: u64, log: &dyn LogStore) {
        let verdict =
            self.read_log(node, log).and_then(|LogContents { before, entries, .. }| {
                self.durable.started(node, before, &entries, log.hard_state())
            });
        self.note(verdict);
    }

    /// Reads the whole log, or for a damaged log the suffix after the last unreadable entry.
    fn read_log(&self, node: u64, log: &dyn LogStore) -> Result<LogContents, String> {
        let before = LogIndex(log.first_index().0.saturating_sub(1));
        let whole = entries_from(log, log.first_index());
        if whole.is_ok() || !self.damaged.contains(&slot_of(node)) {
            let term_before = log.term(before).ok().flatten().unwrap_or_default();
            return whole.map(|entries| LogContents { before, term_before, entries });
        }
        let (first, last) = (log.first_index().0, log.last_index().0);
        let is_readable = |index: &u64| log.read(*index..=*index, usize::MAX).is_ok();
        let readable = (first..=last).rev().take_while(is_readable).last();
        let before = LogIndex(readable.unwrap_or(last));
        let term_before = log.term(before).ok().flatten().unwrap_or_default();
        Ok(LogContents { before, term_before, entries: entries_from(log, before.next())? })
    }

    pub fn appended(&mut self, node: u64, before: Term, entries: &[Entry], hard: HardState) {
        let verdict = self.matching.record_entries(node, before, entries);
        self.note(verdict);
        self.durable.appended(node, entries, hard);
        if self.forced_from.is_some() && hard.commit == LogIndex::ZERO {
            // After a forced reconfiguration, a member that discards its old log legitimately
            // resets its commit index.
            self.monotonic.restarted(node);
        }
    }

    /// Records a failed append, after which any prefix of `entries` may be on disk.
    pub fn append_failed(&mut self, node: u64, entries: &[Entry]) {
        let first = entries.first().map(|entry| entry.index);
        self.durable.mark_uncertain(node, first);
    }

    pub fn truncated(&mut self, node: u64, through: LogIndex) {
        self.durable.mark_uncertain(node, Some(through.next()));
        // The member restarts from its persisted commit index, which may be lower than the commit
        // index that it had in memory.
        self.monotonic.restarted(node);
    }

    pub fn log_restarted(&mut self, node: u64, after: LogIndex) {
        self.durable.restarted_after(node, after);
    }

    /// Records a forced reconfiguration. The reconfigured member's log becomes authoritative, and
    /// entries missing from it are lost.
    pub fn forced(&mut self, from: Term, log: &dyn LogStore, applied: LogIndex, commit: LogIndex) {
        let tail = match entries_from(log, applied.next().max(log.first_index())) {
            Ok(entries) => entries,
            Err(what) => return self.note(Err(what)),
        };
        self.forced_from = Some(from);
        self.applied.forced(applied, tail.iter().map(|entry| (entry.index, digest_of(entry))));
        let term = log.term(commit).ok().flatten().unwrap_or_default();
        self.commit.forced(commit, term);
    }

    fn is_forced(&self, term: Term) -> bool {
        self.forced_from.is_some_and(|from| term >= from)
    }

    /// Records a write acknowledged by the leader of `term`. `seen` holds the append-only lists
    /// that the write's transaction read.
    pub fn acknowledged(&mut self, id: OperationId, term: Term, seen: SeenLists) {
        let forced = self.is_forced(term);
        self.history.acknowledged(id, forced, seen);
    }

    pub fn read(&mut self, key: i32, begun: u64, seen: Vec<i64>, term: Term) {
        let forced = self.is_forced(term);
        self.history.read(key, begun, seen, forced);
    }

    pub fn applying(&mut self, node: u64, entries: &[Entry]) {
        for entry in entries {
            let forced = self.is_forced(entry.term);
            let verdict = self.applied.entry(node, entry.index, digest_of(entry), forced);
            self.note(verdict);
        }
    }

    pub fn state(&mut self, node: u64, documents: &Documents) {
        let verdict = self.applied.state(node, documents);
        self.note(verdict);
    }

    /// Returns the cluster times of the recorded states.
    pub fn state_times(&self) -> Vec<Timestamp> {
        self.applied.times.iter().copied().collect()
    }

    /// Checks the result of a restore to one of [`Checks::state_times`].
    pub fn restored(&mut self, target: Timestamp, documents: &Documents) {
        let reached = documents.applied();
        // After a forced reconfiguration, the target may be in a history that was never archived.
        if reached.timestamp > target || reached.timestamp < target && self.forced_from.is_none() {
            self.note(Err(format!("a restore to {target:?} ended at {reached:?}")));
        }
        // The first entry of a term keeps the cluster time, and its state may not be recorded.
        let Some(expected) = self.applied.hash_at(reached) else { return };
        self.restores += 1;
        if documents.state_hash().ok() != Some(expected) {
            self.note(Err(format!("the restored state at {reached:?} differs from the members'")));
        }
    }

    pub fn sent(&mut self, from: u64, message: &Message) {
        let Message::Consensus(message) = message else { return };
        let Consensus { kind, term, to, reject, .. } = *message;
        let verdict = match kind {
            ConsensusKind::VoteResponse if !reject => self.votes.granted(from, term, to),
            ConsensusKind::Append | ConsensusKind::Heartbeat => self.leaders.leads(from, term),
            _ => Ok(()),
        };
        self.note(verdict);
        if kind != ConsensusKind::PreVote && kind != ConsensusKind::PreVoteResponse {
            self.monotonic.promised(from, term);
        }
    }

    /// Checks the Raft invariants against a member's state after it has processed its pending
    /// input.
    pub fn observe(&mut self, observation: &MemberObservation<'_>) {
        let MemberObservation { node, role, term, commit, .. } = *observation;
        let verdict = self.monotonic.term(node, term);
        self.note(verdict);
        if commit == LogIndex::ZERO && observation.memberships[0].voters.is_empty() {
            // A node discards a log that ends before the first configuration.
            self.monotonic.restarted(node);
        }
        let verdict = self.monotonic.commit(node, commit);
        self.note(verdict);
        if role == Role::Leader {
            let verdict = self.leaders.leads(node, term);
            self.note(verdict);
            let verdict = self.commit.leads(node, term, &self.durable, self.is_forced(term));
            self.note(verdict);
        }
        // If the member led at any point in this step, attribute its commits to that term.
        let forced = self.is_forced(observation.led.unwrap_or(term));
        let verdict = self.commit.committed(observation, &self.durable, forced);
        self.note(verdict);
    }

    pub fn elections(&self) -> u64 {
        self.leaders.terms()
    }
}

fn entries_from(log: &dyn LogStore, first: LogIndex) -> Result<Vec<Entry>, String> {
    let last = log.last_index();
    if first > last {
        return Ok(Vec::new());
    }
    log.read(first.0..=last.0, usize::MAX).map_err(|error| format!("failed to read a log: {error}"))
}
