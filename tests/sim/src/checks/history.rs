//! Client history check: acknowledged writes take effect exactly once, and reads are linearizable.
//!
//! Each key holds a list of appended operation ids, verified by the same list-append checker as the
//! histories of real processes. Writes lost through a forced reconfiguration are exempt.

use super::RuleVerdict;
use quire_checkers::{CommitOutcome, ListAction, ObservedTransaction, Recency, anomalies};
use std::collections::{BTreeMap, BTreeSet};

/// A session number and a sequence number within that session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationId(pub u32, pub u32);

impl OperationId {
    pub fn to_number(self) -> i64 {
        i64::from(self.0) << 32 | i64::from(self.1)
    }

    fn session_of(number: i64) -> u32 {
        u32::try_from(number >> 32).unwrap_or_default()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientOperationKind {
    Append,
    Read,
}

/// The contents of the test's append-only lists as a transaction read them, by key.
pub type SeenLists = Vec<(i32, Vec<i64>)>;

struct Append {
    key: i32,
    started: u64,
    acknowledged: Option<u64>,
    /// Whether the append was acknowledged after a forced reconfiguration.
    forced: bool,
    /// The lists that this append's transaction read, if any.
    seen: SeenLists,
}

struct Read {
    key: i32,
    started: u64,
    ended: u64,
    seen: Vec<i64>,
    forced: bool,
}

#[derive(Default)]
pub struct ClientHistory {
    surviving: Option<BTreeSet<i64>>,
    clock: u64,
    appends: BTreeMap<i64, Append>,
    reads: Vec<Read>,
}

impl ClientHistory {
    fn now(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    pub fn started(&mut self, kind: ClientOperationKind, id: OperationId, key: i32) -> u64 {
        let started = self.now();
        if kind == ClientOperationKind::Append {
            let (acknowledged, forced, seen) = (None, false, SeenLists::new());
            let append = Append { key, started, acknowledged, forced, seen };
            self.appends.insert(id.to_number(), append);
        }
        started
    }

    /// Records which operations survived a forced reconfiguration. Other acknowledged writes may be
    /// lost.
    pub fn forced(&mut self, surviving: BTreeSet<i64>) {
        self.surviving = Some(surviving);
    }

    fn is_lost_by_force(&self, id: i64, append: &Append) -> bool {
        let is_kept = self.surviving.as_ref().is_none_or(|surviving| surviving.contains(&id));
        append.acknowledged.is_some() && !append.forced && !is_kept
    }

    pub fn lost_by_force_count(&self) -> usize {
        self.appends.iter().filter(|(id, append)| self.is_lost_by_force(**id, append)).count()
    }

    pub fn acknowledged(&mut self, id: OperationId, forced: bool, seen: SeenLists) {
        let now = self.now();
        if let Some(append) = self.appends.get_mut(&id.to_number()) {
            (append.acknowledged, append.forced, append.seen) = (Some(now), forced, seen);
        }
    }

    pub fn read(&mut self, key: i32, started: u64, seen: Vec<i64>, forced: bool) {
        let ended = self.now();
        self.reads.push(Read { key, started, ended, seen, forced });
    }

    pub fn acknowledged_count(&self) -> usize {
        self.appends.values().filter(|append| append.acknowledged.is_some()).count()
    }

    pub fn reads_count(&self) -> usize {
        self.reads.len()
    }

    /// Checks the clients' history of appends and reads against the final contents of each list.
    pub fn check(&self, lists: &BTreeMap<i32, Vec<i64>>) -> RuleVerdict {
        let appends = self.appends.iter().map(|(id, append)| self.observed_append(*id, append));
        let reads = self.reads.iter().filter(|read| self.is_checkable(read.forced));
        let history: Vec<ObservedTransaction> = appends.chain(reads.map(observed_read)).collect();
        let end = lists.iter().map(|(key, list)| (i64::from(*key), list.clone()));
        let end: BTreeMap<i64, Vec<i64>> = end.collect();
        match anomalies(&history, &end, &[]).first() {
            Some(anomaly) => Err(anomaly.describe(&history, |clock| clock.to_string())),
            None => Ok(()),
        }
    }

    /// Returns whether a read can be checked against the final data. If a reconfiguration was
    /// forced, only the reads made after it can be checked.
    fn is_checkable(&self, forced: bool) -> bool {
        forced || self.surviving.is_none()
    }

    fn observed_append(&self, id: i64, append: &Append) -> ObservedTransaction {
        let Append { key, started, acknowledged, forced, .. } = *append;
        let is_promised = acknowledged.is_some() && !self.is_lost_by_force(id, append);
        let seen = append.seen.iter().filter(|_| self.is_checkable(forced));
        let seen = seen.map(|(key, list)| observed(*key, list));
        let own = ListAction::Append { key: i64::from(key), value: id };
        ObservedTransaction {
            client: OperationId::session_of(id),
            recency: Recency::Newest,
            started,
            ended: acknowledged.unwrap_or(started),
            outcome: if is_promised { CommitOutcome::Committed } else { CommitOutcome::Unknown },
            actions: seen.chain([own]).collect(),
        }
    }
}

fn observed_read(read: &Read) -> ObservedTransaction {
    ObservedTransaction {
        client: 0,
        recency: Recency::Newest,
        started: read.started,
        ended: read.ended,
        outcome: CommitOutcome::Committed,
        actions: vec![observed(read.key, &read.seen)],
    }
}

fn observed(key: i32, list: &[i64]) -> ListAction {
    ListAction::Read { key: i64::from(key), found: list.to_vec() }
}
