//! A snapshot isolation checker for list-append histories, after Elle and Adya.
//!
//! Transactions append unique values to lists and read lists. The final lists therefore give the
//! version order, and each read identifies the version that it saw.
//!
//! Each transaction has two events: its snapshot, which sees all earlier commits, and its commit.
//! The history orders these events:
//!
//! | if a transaction | then this event | precedes this one |
//! |---|---|---|
//! | wrote the next version of a list | the previous version's commit | its snapshot |
//! | saw a version | that version's commit | its snapshot |
//! | did not see a version | its snapshot | that version's commit |
//! | follows another in a session, or must see the newest state | the other's commit | its snapshot |
//! | follows another in a change stream | the other's commit | its commit |
//!
//! The history satisfies snapshot isolation exactly if this graph has no cycle. Write skew forms no
//! cycle, and is allowed.
//!
//! Time and memory depend only on the size of the history.

mod anomaly;
mod cycle;
mod digraph;
mod history;
mod order;
mod reads;
mod streams;
mod versions;

#[cfg(test)]
mod tests;

pub use anomaly::{Anomaly, AnomalyKind};
pub use history::{CommitOutcome, ListAction, ObservedTransaction, Recency};
pub use streams::ObservedStream;

use order::EventOrderGraph;
use reads::seen_versions;
use std::collections::BTreeMap;
use streams::reported_transactions;
use versions::Versions;

/// Maximum number of anomalies to report, not counting a dependency cycle.
const FOUND_MAX: usize = 10;

/// Returns the violations of snapshot isolation in a history, given the final lists by key. At most
/// one cycle is reported, since others usually have the same cause.
pub fn anomalies(
    history: &[ObservedTransaction],
    end: &BTreeMap<i64, Vec<i64>>,
    streams: &[ObservedStream],
) -> Vec<Anomaly> {
    let versions = Versions::new(history, end);
    let mut found = versions.anomalies(history);
    let (seen, unexplained) = seen_versions(history, &versions);
    found.extend(unexplained);
    let mut order = EventOrderGraph::new(history, &versions, &seen);
    for stream in streams {
        let (streamed, wrong) = reported_transactions(stream, history, &versions);
        order.add_stream(&streamed);
        found.extend(wrong);
    }
    found.truncate(FOUND_MAX);
    found.extend(order.cycle().map(|edges| cycle::anomaly_of(&edges)));
    found
}
