//! Durability invariant: synced entries and terms survive a crash.

use super::RuleVerdict;
use quire_log::{Entry, HardState, LogIndex, Term};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
struct SyncedState {
    /// Entries up to this index are already in the state machine, so they count as durable even if
    /// the log no longer has them.
    base: LogIndex,
    entries: BTreeMap<LogIndex, Term>,
    term: Term,
}

#[derive(Default)]
pub struct Durable {
    /// The state of a retired id remains, like that of a member that has crashed for ever.
    synced: BTreeMap<u64, SyncedState>,
    discarded: BTreeSet<(u64, LogIndex, Term)>,
    /// For each member that was rolled back undetectably, the last index that it may have forgotten.
    excused: BTreeMap<u64, LogIndex>,
}

impl Durable {
    pub fn record_start(
        &mut self,
        node: u64,
        before: LogIndex,
        entries: &[Entry],
        hard: HardState,
    ) {
        let entries = entries.iter().map(|entry| (entry.index, entry.term)).collect();
        self.synced.insert(node, SyncedState { base: before, entries, term: hard.term });
    }

    pub fn excuse(&mut self, node: u64, through: LogIndex) {
        self.excused.insert(node, through);
    }

    /// Stops expecting the member's synced entries and term to survive a crash.
    pub fn forget(&mut self, node: u64) {
        self.synced.remove(&node);
    }

    pub fn appended(&mut self, node: u64, entries: &[Entry], hard: HardState) {
        let promise = self.synced.entry(node).or_default();
        if let Some(first) = entries.first() {
            let replaced = promise.entries.split_off(&first.index);
            self.discarded.extend(replaced.into_iter().map(|(index, term)| (node, index, term)));
        }
        promise.entries.extend(entries.iter().map(|entry| (entry.index, entry.term)));
        promise.term = hard.term;
    }

    /// Exempts the node's log entries from the given index onwards from the durability check.
    pub fn mark_uncertain(&mut self, node: u64, from: Option<LogIndex>) {
        if let (Some(promise), Some(from)) = (self.synced.get_mut(&node), from) {
            promise.entries.split_off(&from);
        }
    }

    pub fn restarted_after(&mut self, node: u64, after: LogIndex) {
        let promise = self.synced.entry(node).or_default();
        promise.base = after;
        let replaced = std::mem::take(&mut promise.entries);
        self.discarded.extend(replaced.into_iter().map(|(index, term)| (node, index, term)));
    }

    /// Checks that a reopened log contains everything that was synced.
    pub fn started(
        &self,
        node: u64,
        before: LogIndex,
        found: &[Entry],
        hard: HardState,
    ) -> RuleVerdict {
        let Some(promise) = self.synced.get(&node) else { return Ok(()) };
        let found: BTreeMap<LogIndex, Term> =
            found.iter().map(|entry| (entry.index, entry.term)).collect();
        for (index, term) in promise.entries.range(before.next()..) {
            if found.get(index) != Some(term) {
                return Err(format!("{node} synced entry {index} of term {term} and lost it"));
            }
        }
        // Only the term is checked here. A lost vote is detected by the separate check that each
        // member votes once per term.
        if hard.term < promise.term {
            return Err(format!("{node} synced term {} and lost it", promise.term));
        }
        Ok(())
    }

    /// Returns whether the member holds the entry durably.
    pub fn holds(&self, node: u64, index: LogIndex, term: Term) -> bool {
        let Some(promise) = self.synced.get(&node) else { return false };
        index <= promise.base || promise.entries.get(&index) == Some(&term)
    }

    /// Returns whether the member holds the entry, or is excused for having forgotten it.
    pub fn acknowledged(&self, node: u64, index: LogIndex, term: Term) -> bool {
        self.holds(node, index, term) || self.excused.get(&node).is_some_and(|last| index <= *last)
    }

    /// Returns whether the member ever held the entry, even if it has since been discarded.
    pub fn ever_held(&self, node: u64, index: LogIndex, term: Term) -> bool {
        self.acknowledged(node, index, term) || self.discarded.contains(&(node, index, term))
    }
}
