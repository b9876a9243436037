//! Checks change streams: every committed write must be reported once, in commit order, and a
//! transaction's writes must be reported together.
//!
//! The workload appends values to lists. This module compares a stream with the final contents of
//! those lists. The order between transactions is checked in the dependency graph.

use super::anomaly::{Anomaly, AnomalyKind};
use super::history::{CommitOutcome, ObservedTransaction};
use super::versions::Versions;
use std::collections::BTreeMap;

/// The values reported by a change stream that was open for the whole workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedStream {
    pub name: &'static str,
    pub reported: Vec<i64>,
}

pub(super) fn reported_transactions(
    stream: &ObservedStream,
    history: &[ObservedTransaction],
    versions: &Versions<'_>,
) -> (Vec<usize>, Option<Anomaly>) {
    let (mut transactions, mut progress) = (Vec::new(), BTreeMap::new());
    let mut left = stream.reported.as_slice();
    while let Some(value) = left.first() {
        let writer = versions.value(*value).map(|known| known.writer);
        match writer
            .map(|writer| check_transaction(left, &history[writer], versions, &mut progress))
        {
            Some(Ok(count)) => {
                transactions.extend(writer);
                left = left.get(count..).unwrap_or_default();
            }
            wrong => {
                let preceding = stream.reported.len() - left.len();
                let what = wrong.and_then(Result::err).unwrap_or("which no transaction wrote");
                let what = format!(
                    "{} reported {value}, {what}, after {preceding} other values",
                    stream.name
                );
                return (transactions, Some(anomaly(what, writer)));
            }
        }
    }
    let missing = missing(history, versions, &progress).map(|(value, writer)| {
        anomaly(format!("{} missed {value} of T{writer}", stream.name), Some(writer))
    });
    (transactions, missing)
}

fn anomaly(description: String, writer: Option<usize>) -> Anomaly {
    Anomaly {
        kind: AnomalyKind::WrongStream,
        description,
        transactions: writer.into_iter().collect(),
    }
}

/// Checks that the next events report all of the transaction's appends, and returns the number of
/// appends. `progress` holds each list's next expected position.
fn check_transaction(
    left: &[i64],
    transaction: &ObservedTransaction,
    versions: &Versions<'_>,
    progress: &mut BTreeMap<i64, usize>,
) -> Result<usize, &'static str> {
    let mut reported = left.iter();
    let mut count = 0;
    for (key, value) in transaction.appended() {
        if reported.next() != Some(&value) {
            return Err("without the rest of its transaction");
        }
        let next = progress.entry(key).or_default();
        match versions.value(value).and_then(|known| known.position) {
            Some(position) if position == *next => *next += 1,
            Some(position) if position < *next => return Err("for the second time"),
            Some(_) => return Err("skipping an earlier value"),
            None => return Err("which was never committed"),
        }
        count += 1;
    }
    Ok(count)
}

/// Returns the first acknowledged value that a stream missed, and its writer.
fn missing(
    history: &[ObservedTransaction],
    versions: &Versions<'_>,
    progress: &BTreeMap<i64, usize>,
) -> Option<(i64, usize)> {
    versions.lists().find_map(|(key, list)| {
        let unreported = list.iter().skip(progress.get(&key).copied().unwrap_or_default());
        let mut unreported =
            unreported.filter_map(|value| Some((*value, versions.value(*value)?.writer)));
        unreported.find(|(_, writer)| history[*writer].outcome == CommitOutcome::Committed)
    })
}
