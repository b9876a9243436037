//! State machine safety: all members apply the same entries in order and reach the same state, with
//! no entry partially applied.

use super::RuleVerdict;
use crate::lists::{find_partial_operation, total_balance};
use quire_documents::{Documents, EngineError};
use quire_log::{AppliedPosition, LogIndex, StateMachine, Term, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct StateMachineSafety {
    entries: BTreeMap<LogIndex, u64>,
    states: BTreeMap<(LogIndex, Term), [u8; 16]>,
    /// The cluster times of `states`.
    pub times: BTreeSet<Timestamp>,
    /// Digests of the entries kept by, or applied after, a forced reconfiguration.
    forced: BTreeMap<LogIndex, u64>,
}

impl StateMachineSafety {
    /// After a forced reconfiguration, the surviving member's whole log becomes the expected log.
    pub fn forced(&mut self, applied: LogIndex, tail: impl Iterator<Item = (LogIndex, u64)>) {
        let mut kept: BTreeMap<LogIndex, u64> = BTreeMap::new();
        for known in [&self.entries, &self.forced] {
            kept.extend(known.range(..=applied));
        }
        kept.extend(tail);
        self.forced = kept;
    }

    pub fn entry(&mut self, node: u64, index: LogIndex, digest: u64, forced: bool) -> RuleVerdict {
        if self.forced.get(&index) == Some(&digest) {
            // Accept an entry that a forced reconfiguration kept, even if other members never
            // received it.
            return Ok(());
        }
        let entries = if forced { &mut self.forced } else { &mut self.entries };
        if *entries.entry(index).or_insert(digest) == digest {
            return Ok(());
        }
        Err(format!("{node} applied another entry at index {index} than its peers did"))
    }

    pub fn hash_at(&self, position: AppliedPosition) -> Option<[u8; 16]> {
        self.states.get(&(position.index, position.term)).copied()
    }

    pub fn state(&mut self, node: u64, documents: &Documents) -> RuleVerdict {
        let AppliedPosition { index, term, timestamp } = documents.applied();
        // Skip the comparison if an injected read error prevents hashing the data.
        let Ok(hash) = documents.state_hash() else { return Ok(()) };
        if self.states.get(&(index, term)) == Some(&hash) {
            // The hash covers all keys, so these contents have passed the checks below.
            return Ok(());
        }

        let known = *self.states.entry((index, term)).or_insert(hash);
        self.times.insert(timestamp);
        if known == hash {
            check_indexes(node, documents)?;
            if let Some(id) = find_partial_operation(documents) {
                return Err(format!(
                    "{node} applied only half of operation {id:#x} at index {index}"
                ));
            }
            return match total_balance(&documents.view()) {
                Ok(0) | Err(_) => Ok(()),
                Ok(sum) => Err(format!(
                    "money is not conserved on {node}: balances sum to {sum} at index {index}"
                )),
            };
        }
        Err(format!("the state of {node} at index {index} differs from that of other members"))
    }
}

/// Checks that rows, indexes and counts are consistent.
fn check_indexes(node: u64, documents: &Documents) -> RuleVerdict {
    let view = documents.view();
    for collection in view.catalog().collections() {
        let report = match view.validate(collection, None) {
            Ok(report) => report,
            Err(EngineError::Corruption(text)) => return Err(format!("{node}: {text}")),
            Err(_) => return Ok(()),
        };
        if !report.is_valid() {
            return Err(format!("{node}: {}: {:?}", collection.namespace, report.findings));
        }
    }
    Ok(())
}
