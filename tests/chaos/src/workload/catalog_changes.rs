//! Workload: concurrent `create`, `drop`, `renameCollection` and `collMod` on a pair of collection
//! names, checked for linearizability.
//!
//! Each collection carries an identifying mark in its validator. A pair of names is used for a few
//! seconds.

use super::register::history_excerpt;
use super::{DATABASE, FinalState, Worker, Workload, WorkloadOutcome, rejected_with};
use mongodb::bson::{Document, doc};
use quire_checkers::{Model, ObservedOperation, SearchLimits, SearchVerdict, by_key, check};
use std::collections::BTreeMap;

pub(crate) struct Names;

const NAMESPACE_NOT_FOUND: i32 = 26;
const NAMESPACE_EXISTS: i32 = 48;

/// For each of the two collection names, the id of the collection that currently has that name, or
/// `None` if the name is unused.
type Pair = [Option<i64>; 2];

/// An operation on collection name `at` (0 or 1). It fails if its source is missing or its target
/// exists. `took_effect` is `None` if the outcome is unknown.
#[derive(Clone, Debug)]
pub(crate) enum NameChange {
    Create {
        at: usize,
        mark: i64,
        took_effect: Option<bool>,
    },
    Modify {
        at: usize,
        mark: i64,
        took_effect: Option<bool>,
    },
    Drop {
        at: usize,
        took_effect: Option<bool>,
    },
    Rename {
        at: usize,
        took_effect: Option<bool>,
    },
    /// The collections found under the two names at the end of the run.
    Found(Pair),
}

#[derive(Clone, Debug)]
pub(crate) struct ChangedName {
    pair: u64,
    operation: ObservedOperation<NameChange>,
}

struct TwoNames;

impl Model for TwoNames {
    type State = Pair;
    type Action = NameChange;

    fn initial(&self) -> Pair {
        [None, None]
    }

    fn step(&self, state: &Pair, change: &NameChange) -> Option<Pair> {
        let mut after = *state;
        let (is_possible, took_effect) = match *change {
            NameChange::Create { at, mark, took_effect } => {
                after[at] = Some(mark);
                (state[at].is_none(), took_effect)
            }
            NameChange::Modify { at, mark, took_effect } => {
                after[at] = Some(mark);
                (state[at].is_some(), took_effect)
            }
            NameChange::Drop { at, took_effect } => {
                after[at] = None;
                (state[at].is_some(), took_effect)
            }
            NameChange::Rename { at, took_effect } => {
                after.swap(at, 1 - at);
                (state[at].is_some() && state[1 - at].is_none(), took_effect)
            }
            NameChange::Found(found) => (found == *state, Some(true)),
        };
        match (is_possible, took_effect) {
            (true, Some(true) | None) => Some(after),
            (false, Some(false)) => Some(*state),
            (true, Some(false)) | (false, Some(true) | None) => None,
        }
    }

    fn is_read_only(&self, change: &NameChange) -> bool {
        change.took_effect() == Some(false) || matches!(change, NameChange::Found(_))
    }
}

impl NameChange {
    fn took_effect(&self) -> Option<bool> {
        match self {
            NameChange::Create { took_effect, .. }
            | NameChange::Modify { took_effect, .. }
            | NameChange::Drop { took_effect, .. }
            | NameChange::Rename { took_effect, .. } => *took_effect,
            NameChange::Found(_) => Some(true),
        }
    }

    fn set_took_effect(&mut self, answer: bool) {
        match self {
            NameChange::Create { took_effect, .. }
            | NameChange::Modify { took_effect, .. }
            | NameChange::Drop { took_effect, .. }
            | NameChange::Rename { took_effect, .. } => *took_effect = Some(answer),
            NameChange::Found(_) => {}
        }
    }

    fn any(worker: &mut Worker) -> NameChange {
        let (at, mark, took_effect) = (worker.random.below(2), worker.shared.new_value(), None);
        match worker.random.below(7) {
            0..=2 => NameChange::Create { at, mark, took_effect },
            3 => NameChange::Modify { at, mark, took_effect },
            4 => NameChange::Drop { at, took_effect },
            _ => NameChange::Rename { at, took_effect },
        }
    }

    fn command(&self, pair: u64) -> (&'static str, &'static str, Document) {
        let validator = |mark: i64| doc! { "mark": { "$ne": mark } };
        match *self {
            NameChange::Create { at, mark, .. } => {
                let create = doc! { "create": name(pair, at), "validator": validator(mark) };
                ("create", DATABASE, create)
            }
            NameChange::Modify { at, mark, .. } => {
                let modify = doc! { "collMod": name(pair, at), "validator": validator(mark) };
                ("modify", DATABASE, modify)
            }
            NameChange::Drop { at, .. } => ("drop", DATABASE, doc! { "drop": name(pair, at) }),
            NameChange::Rename { at, .. } => {
                let [from, to] = [at, 1 - at].map(|at| format!("{DATABASE}.{}", name(pair, at)));
                ("rename", "admin", doc! { "renameCollection": from, "to": to })
            }
            NameChange::Found(_) => ("", DATABASE, doc! {}),
        }
    }
}

fn name(pair: u64, at: usize) -> String {
    format!("name-{pair}-{at}")
}

impl Workload for Names {
    const NAME: &'static str = "names";
    const OPERATIONS: &'static [&'static str] =
        &["create", "modify", "drop", "rename", "change rejected"];
    type Event = ChangedName;

    async fn work(worker: &mut Worker) -> Vec<ChangedName> {
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let pair = worker.shared.period();
            let change = NameChange::any(worker);
            let operation = make(worker, pair, change).await;
            let answered = operation.as_ref().is_some_and(|done| done.returned.is_some());
            history.extend(operation.map(|operation| ChangedName { pair, operation }));
            worker.rest(!answered).await;
            worker.rest_between(10, 60).await;
        }
        history
    }

    fn findings(history: &[ChangedName], end: &FinalState) -> Vec<String> {
        let mut findings = Vec::new();
        let parts = by_key(history.iter().map(|done| (done.pair, done.operation.clone())));
        let marks: BTreeMap<&str, i64> = end
            .collections
            .iter()
            .map(|(name, found)| (name.as_str(), mark_of(&found.listed).unwrap_or_default()))
            .collect();
        for (pair, mut history) in parts {
            let found = [0, 1].map(|at| marks.get(name(pair, at).as_str()).copied());
            let ends = history.iter().map(|done| done.called.max(done.returned.unwrap_or(0)));
            let after = ends.max().unwrap_or(0).saturating_add(1);
            history.push(ObservedOperation::completed(0, after, after, NameChange::Found(found)));
            history.sort_by_key(|operation| operation.called);
            match check(&TwoNames, &history, SearchLimits::default()) {
                SearchVerdict::Linearizable => {}
                SearchVerdict::Undecided => {
                    findings.push(format!("pair {pair} is too long to check"))
                }
                SearchVerdict::Violation(witness) => {
                    let excerpt = history_excerpt(&history, witness.stuck);
                    findings.push(format!("pair {pair} is not linearizable:\n{excerpt}"));
                }
            }
        }
        findings
    }
}

async fn make(
    worker: &mut Worker,
    pair: u64,
    mut change: NameChange,
) -> Option<ObservedOperation<NameChange>> {
    let (name, database, mut command) = change.command(pair);
    command.insert("writeConcern", doc! { "w": "majority" });
    let database = worker.client().database(database);
    let dropping = matches!(change, NameChange::Drop { .. });
    let making = async move {
        match database.run_command(command).await {
            // Dropping a missing collection succeeds, but the reply has no `ns`.
            Ok(reply) => Ok(!dropping || reply.contains_key("ns")),
            Err(error)
                if rejected_with(&error, NAMESPACE_EXISTS)
                    || rejected_with(&error, NAMESPACE_NOT_FOUND) =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    };
    let (span, outcome) = worker.timed_write(name, making).await;
    match outcome {
        WorkloadOutcome::Ok(took_effect) => {
            if !took_effect {
                worker.saw("change rejected");
            }
            change.set_took_effect(took_effect);
            Some(ObservedOperation::completed(worker.number, span.called, span.returned, change))
        }
        WorkloadOutcome::Failed(_) => None,
        WorkloadOutcome::Unknown(_) => {
            Some(ObservedOperation::unknown(worker.number, span.called, change))
        }
    }
}

fn mark_of(listed: &Document) -> Option<i64> {
    let validator = listed.get_document("options").ok()?.get_document("validator").ok()?;
    validator.get_document("mark").ok()?.get_i64("$ne").ok()
}

#[cfg(test)]
mod tests {
    use super::super::FinalCollection;
    use super::*;

    fn findings(changes: &[NameChange], present: Pair) -> usize {
        let history: Vec<ChangedName> = (0..)
            .zip(changes)
            .map(|(time, change)| {
                let (called, change) = (2 * time, change.clone());
                let operation = match change.took_effect() {
                    Some(_) => ObservedOperation::completed(1, called, called + 1, change),
                    None => ObservedOperation::unknown(1, called, change),
                };
                ChangedName { pair: 3, operation }
            })
            .collect();
        let found = |mark: i64| FinalCollection {
            listed: doc! { "options": { "validator": { "mark": { "$ne": mark } } } },
            ..FinalCollection::default()
        };
        let present = [0, 1].into_iter().filter_map(|at| Some((name(3, at), found(present[at]?))));
        Names::findings(&history, &FinalState { collections: present.collect() }).len()
    }

    fn create(at: usize, mark: i64, took_effect: bool) -> NameChange {
        NameChange::Create { at, mark, took_effect: Some(took_effect) }
    }

    fn rename(at: usize, took_effect: bool) -> NameChange {
        NameChange::Rename { at, took_effect: Some(took_effect) }
    }

    #[test]
    fn sequential_catalog_changes_pass() {
        let modify = NameChange::Modify { at: 1, mark: 6, took_effect: Some(true) };
        let drop = |took_effect| NameChange::Drop { at: 0, took_effect: Some(took_effect) };
        let history = [create(0, 5, true), create(0, 7, false), rename(0, true), modify];
        assert_eq!(findings(&history, [None, Some(6)]), 0);
        assert_eq!(findings(&[create(0, 5, true), drop(true), drop(false)], [None, None]), 0);
        let uncertain = NameChange::Rename { at: 0, took_effect: None };
        for present in [[Some(5), None], [None, Some(5)]] {
            assert_eq!(findings(&[create(0, 5, true), uncertain.clone()], present), 0);
        }
    }

    #[test]
    fn non_linearizable_catalog_histories_are_detected() {
        let modify =
            |took_effect| NameChange::Modify { at: 0, mark: 6, took_effect: Some(took_effect) };
        let drop = |took_effect| NameChange::Drop { at: 0, took_effect: Some(took_effect) };
        for (case, history, present) in [
            ("created twice", vec![create(0, 5, true), create(0, 6, true)], [Some(6), None]),
            ("lost", vec![create(0, 5, true)], [None, None]),
            ("rejected without reason", vec![create(0, 5, false)], [None, None]),
            (
                "source remains after rename",
                vec![create(0, 5, true), rename(0, true)],
                [Some(5), Some(5)],
            ),
            (
                "renamed over another",
                vec![create(0, 5, true), create(1, 6, true), rename(0, true)],
                [None, Some(5)],
            ),
            ("not modified", vec![create(0, 5, true), modify(true)], [Some(5), None]),
            (
                "modified although rejected",
                vec![create(0, 5, true), modify(false)],
                [Some(6), None],
            ),
            ("still there", vec![create(0, 5, true), drop(true)], [Some(5), None]),
            ("not found", vec![create(0, 5, true), drop(false)], [Some(5), None]),
        ] {
            assert_eq!(findings(&history, present), 1, "{case}");
        }
    }
}
