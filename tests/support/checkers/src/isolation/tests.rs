mod known;
mod random;

use super::{CommitOutcome, ListAction, ObservedTransaction, Recency};
use std::collections::BTreeMap;

type Lists = BTreeMap<i64, Vec<i64>>;

fn append(key: i64, value: i64) -> ListAction {
    ListAction::Append { key, value }
}

fn see(key: i64, found: &[i64]) -> ListAction {
    ListAction::Read { key, found: found.to_vec() }
}

fn transaction(actions: &[ListAction]) -> ObservedTransaction {
    ObservedTransaction {
        client: 0,
        recency: Recency::Any,
        started: 0,
        ended: 100,
        outcome: CommitOutcome::Committed,
        actions: actions.to_vec(),
    }
}

fn with_outcome(outcome: CommitOutcome, actions: &[ListAction]) -> ObservedTransaction {
    ObservedTransaction { outcome, ..transaction(actions) }
}

fn at(started: u64, recency: Recency, actions: &[ListAction]) -> ObservedTransaction {
    ObservedTransaction { started, ended: started + 1, recency, ..transaction(actions) }
}
