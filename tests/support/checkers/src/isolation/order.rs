//! The dependency graph over the snapshot and commit events of all transactions.
//!
//! Edges come from reads, the final lists, sessions, real time and change streams.

use super::digraph::{Digraph, LabelledEdge};
use super::history::{CommitOutcome, ObservedTransaction, Recency};
use super::reads::SeenVersion;
use super::versions::Versions;
use std::collections::BTreeMap;

/// The kind of an edge: why one event precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// A transaction's snapshot precedes its own commit.
    Own,
    /// Write-write dependency: the second transaction overwrote the first one's version of this
    /// list.
    Overwrote(i64),
    /// Write-read dependency: the second transaction saw the first one's write to this list.
    Saw(i64),
    /// Anti-dependency: the first transaction did not see the second one's write to this list.
    Missed(i64),
    /// The second transaction followed the first in a causally consistent session.
    Session,
    /// The first transaction was acknowledged before the second began.
    Acknowledged,
    /// A change stream reported the first transaction before the second.
    Streamed,
}

impl Reason {
    /// Returns the rank of a dependency edge kind. Cycles made of lower-ranked edges are reported
    /// first, because they are the easiest to understand.
    fn level(self) -> usize {
        match self {
            Reason::Own | Reason::Overwrote(_) => 0,
            Reason::Saw(_) => 1,
            Reason::Missed(_) => 2,
            Reason::Session => 3,
            Reason::Acknowledged => 4,
            Reason::Streamed => 5,
        }
    }
}

const LEVELS: usize = 6;

fn snapshot(transaction: usize) -> usize {
    transaction * 2
}

fn commit(transaction: usize) -> usize {
    transaction * 2 + 1
}

/// The dependency graph of a history's snapshot and commit events.
pub(super) struct EventOrderGraph<'h> {
    history: &'h [ObservedTransaction],
    graph: Digraph<Reason>,
}

impl<'h> EventOrderGraph<'h> {
    pub(super) fn new(
        history: &'h [ObservedTransaction],
        versions: &Versions<'_>,
        seen: &[SeenVersion],
    ) -> EventOrderGraph<'h> {
        let mut order = EventOrderGraph { history, graph: Digraph::new(history.len() * 2) };
        for transaction in 0..history.len() {
            order.graph.add(snapshot(transaction), Reason::Own, commit(transaction));
        }
        order.add_writes(versions);
        for one in seen {
            order.add_read(versions, *one);
        }
        let mut by_time: Vec<usize> = (0..history.len()).collect();
        by_time.sort_by_key(|transaction| history[*transaction].started);
        order.add_sessions(&by_time);
        order.add_clock(versions);
        order
    }

    /// Adds an edge from the commit of `first` to the snapshot of `second`.
    fn add_seen(&mut self, first: usize, reason: Reason, second: usize) {
        self.graph.add(commit(first), reason, snapshot(second));
    }

    /// Adds write-write dependency edges. Under first-committer-wins, a transaction that wrote a
    /// version must have seen the previous version.
    fn add_writes(&mut self, versions: &Versions<'_>) {
        for (key, list) in versions.lists() {
            for index in 1..list.len() {
                let writer_at = |index| versions.writer_at(key, index);
                let writers = writer_at(index - 1).zip(writer_at(index));
                if let Some((first, second)) = writers.filter(|(first, second)| first != second) {
                    self.add_seen(first, Reason::Overwrote(key), second);
                }
            }
        }
    }

    fn add_read(&mut self, versions: &Versions<'_>, seen: SeenVersion) {
        let SeenVersion { reader, key, length } = seen;
        if let Some(last) = length.checked_sub(1).and_then(|last| versions.writer_at(key, last)) {
            self.add_seen(last, Reason::Saw(key), reader);
        }
        if let Some(next) = versions.writer_at(key, length).filter(|next| *next != reader) {
            self.graph.add(snapshot(reader), Reason::Missed(key), commit(next));
        }
    }

    fn add_sessions(&mut self, by_time: &[usize]) {
        let mut latest: BTreeMap<u32, usize> = BTreeMap::new();
        for transaction in by_time {
            let Recency::Session(session) = self.history[*transaction].recency else { continue };
            if let Some(latest) = latest.get(&session) {
                self.add_seen(*latest, Reason::Session, *transaction);
            }
            // A transaction that was not acknowledged does not constrain the later transactions of
            // its session.
            if self.history[*transaction].outcome == CommitOutcome::Committed {
                latest.insert(session, *transaction);
            }
        }
    }

    /// Adds real-time edges. A transaction that writes or requires the newest state is ordered
    /// after all transactions acknowledged before it began. Edges implied by transitivity are
    /// omitted.
    fn add_clock(&mut self, versions: &Versions<'_>) {
        let history = self.history;
        let has_to_see = |transaction: &ObservedTransaction| {
            transaction.recency == Recency::Newest || versions.has_taken_effect(transaction)
        };
        let mut events: Vec<(u64, bool, usize)> = Vec::new();
        for (index, transaction) in history.iter().enumerate() {
            // If one transaction starts at the same time as another ends, the start sorts first, so
            // that the two count as concurrent.
            events.extend(has_to_see(transaction).then_some((transaction.started, false, index)));
            let is_acknowledged = transaction.outcome == CommitOutcome::Committed;
            events.extend(is_acknowledged.then_some((transaction.ended, true, index)));
        }
        events.sort_unstable();
        let mut latest: Vec<usize> = Vec::new();
        for (_, is_end, index) in events {
            if is_end {
                if has_to_see(&history[index]) {
                    latest.retain(|before| history[*before].ended >= history[index].started);
                }
                latest.push(index);
            } else {
                latest
                    .iter()
                    .for_each(|before| self.add_seen(*before, Reason::Acknowledged, index));
            }
        }
    }

    /// Adds edges for the commit order that a change stream reported.
    pub(super) fn add_stream(&mut self, streamed: &[usize]) {
        for pair in streamed.windows(2) {
            if let [first, second] = pair {
                self.graph.add(commit(*first), Reason::Streamed, commit(*second));
            }
        }
    }

    /// Returns a dependency cycle between transactions, preferring the simplest kinds of edges.
    pub(super) fn cycle(&self) -> Option<Vec<LabelledEdge<Reason>>> {
        let cycle =
            (0..LEVELS).find_map(|level| self.graph.cycle(|reason| reason.level() <= level))?;
        let steps = cycle.into_iter().filter(|(_, reason, _)| *reason != Reason::Own);
        Some(steps.map(|(from, reason, to)| (from / 2, reason, to / 2)).collect())
    }
}
