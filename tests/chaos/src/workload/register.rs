//! Workload: single-value documents used as registers, checked for linearizability.
//!
//! One variant finds documents by `_id` and the other through a unique index, which resolves the
//! same races differently. Each register is used for only a few seconds.

mod operations;

use super::{FinalState, Worker, Workload, WorkloadOutcome};
use mongodb::bson::doc;
use mongodb::options::IndexOptions;
use mongodb::{Database, IndexModel};
use operations::{RegisterLocation, RegisterRequest};
use quire_checkers::{
    ObservedOperation, Register, RegisterAction, SearchLimits, SearchVerdict, by_key, check,
};
use std::collections::BTreeMap;

const ACTIVE_REGISTERS: usize = 3;

#[derive(Clone, Debug)]
pub(crate) struct RegisterEvent {
    register: String,
    operation: ObservedOperation<RegisterAction>,
}

const OPERATIONS: &[&str] = &[
    "read",
    "update",
    "replace",
    "swap",
    "insert",
    "insert rejected",
    "find and update",
    "find and delete",
    "delete",
];

pub(crate) struct Registers;

const BY_ID: RegisterLocation = RegisterLocation { collection: Registers::NAME, key: "_id" };

impl Workload for Registers {
    const NAME: &'static str = "registers";
    const OPERATIONS: &'static [&'static str] = OPERATIONS;
    type Event = RegisterEvent;

    async fn work(worker: &mut Worker) -> Vec<RegisterEvent> {
        use_registers(worker, BY_ID).await
    }

    fn findings(history: &[RegisterEvent], end: &FinalState) -> Vec<String> {
        findings(history, BY_ID, end)
    }
}

pub(crate) struct UniqueValues;

const BY_UNIQUE_VALUE: RegisterLocation =
    RegisterLocation { collection: UniqueValues::NAME, key: "key" };

impl Workload for UniqueValues {
    const NAME: &'static str = "unique values";
    const OPERATIONS: &'static [&'static str] = OPERATIONS;
    type Event = RegisterEvent;

    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let unique = IndexOptions::builder().unique(true).build();
        let index =
            IndexModel::builder().keys(doc! { BY_UNIQUE_VALUE.key: 1 }).options(unique).build();
        database.collection::<()>(Self::NAME).create_index(index).await.map(|_| ())
    }

    async fn work(worker: &mut Worker) -> Vec<RegisterEvent> {
        use_registers(worker, BY_UNIQUE_VALUE).await
    }

    fn findings(history: &[RegisterEvent], end: &FinalState) -> Vec<String> {
        findings(history, BY_UNIQUE_VALUE, end)
    }
}

async fn use_registers(worker: &mut Worker, location: RegisterLocation) -> Vec<RegisterEvent> {
    let mut history = Vec::new();
    // The register and value that this worker saw last, used as the expected value of a
    // compare-and-swap.
    let mut seen: (String, i64) = (String::new(), 0);
    while !worker.shared.stopping() {
        let register = format!(
            "register-{}-{}",
            worker.shared.period(),
            worker.random.below(ACTIVE_REGISTERS)
        );
        let expected = (seen.0 == register).then_some(seen.1);
        let request = RegisterRequest::any(worker, location, &register, expected);
        let operation = execute(worker, request).await;
        let answered = operation.as_ref().is_some_and(|operation| operation.returned.is_some());
        if let Some(operation) = operation {
            if let Some(value) = value_after(&operation) {
                seen = (register.clone(), value);
            }
            history.push(RegisterEvent { register, operation });
        }
        worker.rest(!answered).await;
    }
    history
}

async fn execute(
    worker: &mut Worker,
    request: RegisterRequest,
) -> Option<ObservedOperation<RegisterAction>> {
    let RegisterRequest { name, unanswered, running } = request;
    let called = worker.shared.now();
    let outcome = match unanswered {
        Some(_) => worker.write_outcome(name, running).await,
        None => worker.outcome(name, running).await,
    };
    let returned = worker.shared.now();
    match outcome {
        WorkloadOutcome::Ok(action) => {
            if matches!(action, RegisterAction::Insert { inserted: Some(false), .. }) {
                worker.saw("insert rejected");
            }
            Some(ObservedOperation::completed(worker.number, called, returned, action))
        }
        WorkloadOutcome::Failed(_) => None,
        WorkloadOutcome::Unknown(_) => {
            unanswered.map(|action| ObservedOperation::unknown(worker.number, called, action))
        }
    }
}

fn value_after(operation: &ObservedOperation<RegisterAction>) -> Option<i64> {
    operation.returned?;
    match operation.action {
        RegisterAction::Read(found) => found,
        RegisterAction::Write(value) => Some(value),
        RegisterAction::Swap { to, swapped, .. } => swapped.unwrap_or(false).then_some(to),
        RegisterAction::Insert { value, inserted } => inserted.unwrap_or(false).then_some(value),
        RegisterAction::Exchange { to, .. } => to,
        RegisterAction::Remove { .. } => None,
    }
}

fn findings(
    history: &[RegisterEvent],
    location: RegisterLocation,
    end: &FinalState,
) -> Vec<String> {
    let mut findings = Vec::new();
    let mut values: BTreeMap<&str, i64> = BTreeMap::new();
    for document in end.documents(location.collection) {
        let register = document.get_str(location.key).unwrap_or_default();
        let value = document.get_i64("value").unwrap_or_default();
        if values.insert(register, value).is_some() {
            findings.push(format!("{register} exists twice"));
        }
    }
    let operations = history.iter().map(|event| (event.register.as_str(), event.operation.clone()));
    let mut undecided = 0;
    for (register, mut history) in by_key(operations) {
        // Treat the final value as one more read, so that a lost write is detected.
        let last = RegisterAction::Read(values.get(register).copied());
        let after =
            history.iter().map(|operation| operation.called.max(operation.returned.unwrap_or(0)));
        let after = after.max().unwrap_or(0).saturating_add(1);
        history.push(ObservedOperation::completed(0, after, after, last));
        history.sort_by_key(|operation| operation.called);
        match check(&Register, &history, SearchLimits::default()) {
            SearchVerdict::Linearizable => {}
            SearchVerdict::Undecided => undecided += 1,
            SearchVerdict::Violation(witness) => {
                let history_excerpt = history_excerpt(&history, witness.stuck);
                findings.push(format!("{register} is not linearizable:\n{history_excerpt}"));
            }
        }
    }
    if undecided > 0 {
        findings.push(format!("{undecided} histories were too long to check"));
    }
    findings
}

pub(super) fn history_excerpt<A: std::fmt::Debug>(
    history: &[ObservedOperation<A>],
    stuck: usize,
) -> String {
    const AROUND: usize = 12;
    let from = stuck.saturating_sub(AROUND);
    let milliseconds = |time: u64| time as f64 / 1e6;
    let lines =
        history.iter().enumerate().skip(from).take(2 * AROUND).map(|(location, operation)| {
            let mark = if location == stuck { ">" } else { " " };
            let end = match operation.returned {
                Some(returned) => format!("{:.3}", milliseconds(returned)),
                None => "unknown".to_owned(),
            };
            let (client, called) = (operation.client, milliseconds(operation.called));
            format!("  {mark} client {client} {called:.3} .. {end} ms {:?}", operation.action)
        });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use mongodb::bson::Document;

    fn findings_of(actions: &[RegisterAction], present: Vec<Document>) -> Vec<String> {
        let history: Vec<RegisterEvent> = (0..)
            .zip(actions)
            .map(|(time, action)| RegisterEvent {
                register: "r".to_owned(),
                operation: ObservedOperation::completed(1, 2 * time, 2 * time + 1, action.clone()),
            })
            .collect();
        UniqueValues::findings(&history, &FinalState::with(UniqueValues::NAME, present))
    }

    #[test]
    fn final_value_counts_as_read() {
        let present = |value: i64| vec![doc! { "_id": 1, "key": "r", "value": value }];
        let taken = RegisterAction::Exchange { to: None, found: Some(Some(5)) };
        assert_eq!(findings_of(&[RegisterAction::Write(5)], present(5)), [""; 0]);
        assert_eq!(findings_of(&[RegisterAction::Write(5), taken.clone()], vec![]), [""; 0]);
        for (actions, present) in [
            (&[RegisterAction::Write(5)][..], present(4)),
            (&[RegisterAction::Write(5)], vec![]),
            (&[RegisterAction::Write(5), taken], present(5)),
        ] {
            let found = findings_of(actions, present);
            assert!(found.iter().any(|what| what.contains("not linearizable")), "{found:?}");
        }
    }

    #[test]
    fn duplicate_unique_value_is_detected() {
        let one = doc! { "_id": 1, "key": "r", "value": 5_i64 };
        let other = doc! { "_id": 2, "key": "r", "value": 5_i64 };
        let found = findings_of(&[RegisterAction::Write(5)], vec![one, other]);
        assert_eq!(found, ["r exists twice"]);
    }
}
