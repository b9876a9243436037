//! Version order of each list in a list-append history.
//!
//! Lists are append-only, so the prefixes of a final list are all of its versions, and the last
//! value of a prefix identifies the writer of that version.

use super::anomaly::{Anomaly, AnomalyKind};
use super::history::{CommitOutcome, ListAction, ObservedTransaction};
use std::collections::{BTreeMap, HashMap};

#[derive(Clone, Copy, Debug)]
pub(super) struct AppendedValue {
    pub(super) writer: usize,
    key: i64,
    /// Position in the final list, or `None` if the value is absent from it.
    pub(super) position: Option<usize>,
}

pub(super) struct Versions<'e> {
    end: &'e BTreeMap<i64, Vec<i64>>,
    values: HashMap<i64, AppendedValue>,
}

impl<'e> Versions<'e> {
    pub(super) fn new(
        history: &[ObservedTransaction],
        end: &'e BTreeMap<i64, Vec<i64>>,
    ) -> Versions<'e> {
        let mut values = HashMap::new();
        for (writer, transaction) in history.iter().enumerate() {
            for (key, value) in transaction.appended() {
                values.insert(value, AppendedValue { writer, key, position: None });
            }
        }
        for (key, list) in end {
            for (position, value) in list.iter().enumerate() {
                if let Some(known) = values.get_mut(value)
                    && known.key == *key
                {
                    known.position.get_or_insert(position);
                }
            }
        }
        Versions { end, values }
    }

    pub(super) fn lists(&self) -> impl Iterator<Item = (i64, &'e [i64])> {
        self.end.iter().map(|(key, list)| (*key, list.as_slice()))
    }

    pub(super) fn list(&self, key: i64) -> &'e [i64] {
        self.end.get(&key).map_or(&[], Vec::as_slice)
    }

    pub(super) fn value(&self, value: i64) -> Option<AppendedValue> {
        self.values.get(&value).copied()
    }

    /// Returns the transaction that wrote the value at the given position of a list.
    pub(super) fn writer_at(&self, key: i64, position: usize) -> Option<usize> {
        self.list(key).get(position).and_then(|value| self.value(*value)).map(|known| known.writer)
    }

    fn is_present(&self, value: i64) -> bool {
        self.value(value).is_some_and(|known| known.position.is_some())
    }

    pub(super) fn has_taken_effect(&self, transaction: &ObservedTransaction) -> bool {
        transaction.appended().any(|(_, value)| self.is_present(value))
    }

    /// Returns the anomalies visible in the final lists: duplicate, unknown, lost, partial and
    /// aborted writes.
    pub(super) fn anomalies(&self, history: &[ObservedTransaction]) -> Vec<Anomaly> {
        let mut found = Vec::new();
        for (key, list) in self.lists() {
            let values = list.iter().enumerate();
            found.extend(
                values.filter_map(|(position, value)| self.misplaced(key, position, *value)),
            );
        }
        let writers = history.iter().enumerate();
        found.extend(
            writers.filter_map(|(writer, transaction)| self.atomicity_anomaly(writer, transaction)),
        );
        found
    }

    fn misplaced(&self, key: i64, position: usize, value: i64) -> Option<Anomaly> {
        let known = self.value(value);
        let (kind, description) = match known.filter(|known| known.key == key) {
            Some(known) if known.position == Some(position) => return None,
            Some(_) => {
                (AnomalyKind::DuplicateWrite, format!("{value} was appended twice to list {key}"))
            }
            None => (
                AnomalyKind::ForeignValue,
                format!("no transaction appended {value} to list {key}"),
            ),
        };
        Some(Anomaly {
            kind,
            description,
            transactions: known.map(|known| known.writer).into_iter().collect(),
        })
    }

    /// Detects a partial commit, a lost write or a surviving aborted write of one transaction.
    fn atomicity_anomaly(
        &self,
        writer: usize,
        transaction: &ObservedTransaction,
    ) -> Option<Anomaly> {
        let (there, missing): (Vec<_>, Vec<_>) =
            transaction.appended().partition(|(_, value)| self.is_present(*value));
        let (kind, description) = match (there.first(), missing.first(), transaction.outcome) {
            (Some((_, there)), Some((_, missing)), _) => {
                let what = format!(
                    "T{writer} committed partially: {there} took effect but {missing} did not"
                );
                (AnomalyKind::PartialCommit, what)
            }
            (None, Some((key, value)), CommitOutcome::Committed) => {
                let what = format!(
                    "T{writer} was acknowledged, but its append of {value} to list {key} was lost"
                );
                (AnomalyKind::LostWrite, what)
            }
            (Some((key, value)), None, CommitOutcome::Aborted) => {
                let what = format!("T{writer} was aborted, but its value {value} is in list {key}");
                (AnomalyKind::AbortedWrite, what)
            }
            _ => return None,
        };
        let instead = missing.first().and_then(|(key, _)| self.overwriter(*key, transaction));
        Some(Anomaly {
            kind,
            description,
            transactions: [writer].into_iter().chain(instead).collect(),
        })
    }

    /// Returns the transaction that may have overwritten the append by `transaction`: the next
    /// writer after the version that it read.
    fn overwriter(&self, key: i64, transaction: &ObservedTransaction) -> Option<usize> {
        let seen = transaction.actions.iter().find_map(|action| match action {
            ListAction::Read { key: read, found } if *read == key => Some(found.len()),
            _ => None,
        });
        self.writer_at(key, seen?)
    }
}
