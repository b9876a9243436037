//! Property tests: the checker must agree with brute force on tiny histories, and must accept
//! histories from a correct store.

use super::{Lists, append, see, transaction};
use crate::{CommitOutcome, ListAction, ObservedStream, ObservedTransaction, Recency, anomalies};
use proptest::prelude::*;
use std::collections::BTreeMap;

const KEYS: i64 = 2;

type PlannedAction = (i64, Option<usize>);

type TinyPlan = (Vec<PlannedAction>, [u8; 2]);

fn any_tiny_plan() -> impl Strategy<Value = TinyPlan> {
    let action = (0..KEYS, prop::option::of(0..4usize));
    (prop::collection::vec(action, 1..4), any::<[u8; 2]>())
}

/// Builds concurrent committed transactions with arbitrary write orders and reads, which may
/// violate snapshot isolation.
fn tiny_history(plans: &[TinyPlan]) -> (Vec<ObservedTransaction>, Lists) {
    let value = |writer: usize, step: usize| i64::try_from(writer * 10 + step).expect("few");
    let mut end = Lists::new();
    for (key, index) in (0..KEYS).zip(0..) {
        let mut order: Vec<usize> = (0..plans.len()).collect();
        order.sort_by_key(|writer| plans[*writer].1[index]);
        let list = order.into_iter().flat_map(|writer| {
            let steps = plans[writer].0.iter().enumerate();
            let own = steps.filter(move |(_, (of, seen))| *of == key && seen.is_none());
            own.map(move |(step, _)| value(writer, step))
        });
        end.insert(key, list.collect());
    }
    let history = plans.iter().enumerate().map(|(writer, (actions, _))| {
        let (mut own, mut done) = (BTreeMap::<i64, Vec<i64>>::new(), Vec::new());
        for (step, (key, seen)) in actions.iter().enumerate() {
            let own = own.entry(*key).or_default();
            done.push(match seen {
                None => {
                    own.push(value(writer, step));
                    append(*key, value(writer, step))
                }
                Some(length) => {
                    let below = end[key].iter().take(*length).chain(own.iter());
                    see(*key, &below.copied().collect::<Vec<i64>>())
                }
            });
        }
        transaction(&done)
    });
    (history.collect(), end)
}

/// A reference implementation of snapshot isolation.
#[derive(Clone)]
struct Store {
    lists: Lists,
    /// For each transaction: its snapshot (`None` until it is taken), and whether it has committed.
    transactions: Vec<(Option<Lists>, bool)>,
}

impl Store {
    fn explains(&self, transaction: &ObservedTransaction) -> bool {
        let mut lists = self.lists.clone();
        transaction.actions.iter().all(|action| match action {
            ListAction::Append { key, value } => {
                lists.entry(*key).or_default().push(*value);
                true
            }
            ListAction::Read { key, found } => lists.entry(*key).or_default() == found,
        })
    }

    /// Commits a transaction's writes, unless one of its lists has changed since its snapshot.
    fn commit(&mut self, transaction: &ObservedTransaction, snapshot: &Lists) -> bool {
        let written: Vec<(i64, i64)> = transaction.appended().collect();
        let is_free = |(key, _): &(i64, i64)| self.lists.get(key) == snapshot.get(key);
        if !written.iter().all(is_free) {
            return false;
        }
        for (key, value) in written {
            self.lists.entry(key).or_default().push(value);
        }
        true
    }

    /// Returns whether some ordering of the remaining transactions produces the given final state.
    fn leads_to(&self, history: &[ObservedTransaction], end: &Lists) -> bool {
        if self.transactions.iter().all(|(_, has_committed)| *has_committed) {
            return self.lists == *end;
        }
        self.transactions.iter().enumerate().any(|(index, known)| {
            let mut next = self.clone();
            let is_possible = match known {
                (_, true) => false,
                (None, _) => {
                    next.transactions[index].0 = Some(self.lists.clone());
                    self.explains(&history[index])
                }
                (Some(snapshot), _) => {
                    next.transactions[index].1 = true;
                    next.commit(&history[index], snapshot)
                }
            };
            is_possible && next.leads_to(history, end)
        })
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn checker_agrees_with_brute_force(
        plans in prop::collection::vec(any_tiny_plan(), 0..5),
    ) {
        let (history, end) = tiny_history(&plans);
        let lists = (0..KEYS).map(|key| (key, Vec::new())).collect();
        let store = Store { lists, transactions: vec![(None, false); history.len()] };
        let found = anomalies(&history, &end, &[]);
        prop_assert_eq!(found.is_empty(), store.leads_to(&history, &end), "{:?}", found);
    }
}

type SimulatedPlan = (Vec<(i64, bool)>, (u64, u64, u64, u64), bool);

const OWN_MAX: usize = 4;

fn any_simulated_plan() -> impl Strategy<Value = SimulatedPlan> {
    let action = (0..KEYS, prop::bool::weighted(0.3));
    let waits = (0..9u64, 0..9u64, 0..9u64, 0..9u64);
    (prop::collection::vec(action, 1..=OWN_MAX), waits, prop::bool::weighted(0.9))
}

type SimulatedEvent = (u64, usize, bool);

fn simulate(clients: &[Vec<SimulatedPlan>]) -> (Vec<ObservedTransaction>, Lists, ObservedStream) {
    let (mut history, mut plans, mut events) =
        (Vec::new(), Vec::new(), Vec::<SimulatedEvent>::new());
    for (client, own) in (0..).zip(clients) {
        let mut now = 0_u64;
        for (actions, (pause, until_snapshot, until_commit, until_answer), _) in own {
            let started = now + pause;
            let snapshot = started + until_snapshot;
            let commit = snapshot + until_commit;
            events.extend([(snapshot, history.len(), false), (commit, history.len(), true)]);
            now = commit + until_answer;
            let recency = Recency::Session(client);
            history.push(ObservedTransaction {
                client,
                recency,
                started,
                ended: now,
                ..transaction(&[])
            });
            plans.push(actions);
            now += 1;
        }
    }
    let is_answered: Vec<bool> =
        clients.iter().flatten().map(|(_, _, answered)| *answered).collect();
    let transactions = vec![(None, false); history.len()];
    let mut store = Store { lists: Lists::new(), transactions };
    let mut stream = ObservedStream { name: "the stream", reported: Vec::new() };
    let mut next_value = 0;
    events.sort_unstable();
    for (_, index, is_commit) in events {
        let transaction = &mut history[index];
        if !is_commit {
            let mut lists = store.lists.clone();
            store.transactions[index].0 = Some(lists.clone());
            for (key, writes) in plans[index] {
                let list = lists.entry(*key).or_default();
                transaction.actions.push(if *writes {
                    next_value += 1;
                    list.push(next_value);
                    append(*key, next_value)
                } else {
                    see(*key, list)
                });
            }
            continue;
        }
        let snapshot = store.transactions[index].0.take().unwrap_or_default();
        let has_committed = store.commit(transaction, &snapshot);
        if has_committed {
            stream.reported.extend(transaction.appended().map(|(_, value)| value));
        }
        transaction.outcome = match (is_answered[index], has_committed) {
            (false, _) => CommitOutcome::Unknown,
            (true, true) => CommitOutcome::Committed,
            (true, false) => CommitOutcome::Aborted,
        };
    }
    (history, store.lists, stream)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn correct_store_history_passes(
        clients in prop::collection::vec(prop::collection::vec(any_simulated_plan(), 20..60), 1..6),
    ) {
        let (history, end, stream) = simulate(&clients);
        let found = anomalies(&history, &end, &[stream]);
        prop_assert!(found.is_empty(), "{:?}", found);
    }

    #[test]
    fn corrupted_read_is_detected(
        clients in prop::collection::vec(prop::collection::vec(any_simulated_plan(), 20..60), 1..6),
        which in any::<prop::sample::Index>(),
    ) {
        let (mut history, end, stream) = simulate(&clients);
        let mut reads: Vec<&mut Vec<i64>> = history
            .iter_mut()
            .flat_map(|transaction| &mut transaction.actions)
            .filter_map(|action| match action {
                ListAction::Read { found, .. } if found.len() > OWN_MAX + 1 => Some(found),
                _ => None,
            })
            .collect();
        prop_assume!(!reads.is_empty());
        let wrong = which.index(reads.len());
        // Corrupt one read by removing its first value, so that it matches no version of the list.
        reads[wrong].remove(0);
        prop_assert!(!anomalies(&history, &end, &[stream]).is_empty());
    }
}
