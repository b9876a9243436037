//! Workload: builds and drops indexes on a collection that is being written to.
//!
//! Only their existence is checked here; `validate` checks their contents after every run.

use super::ledger::LedgerWorkload;
use super::{ClientWriteStatus, DATABASE, FinalState, Worker, Workload, unless_rejected};
use mongodb::bson::{Document, doc};
use std::collections::BTreeSet;

pub(crate) struct Indexes;

const INDEX_NOT_FOUND: i32 = 27;

const PREFIX: &str = "extra-";

#[derive(Clone, Debug)]
pub(crate) struct Built {
    name: String,
    built: ClientWriteStatus,
    dropped: Option<ClientWriteStatus>,
}

impl Workload for Indexes {
    const NAME: &'static str = "indexes";
    const OPERATIONS: &'static [&'static str] = &["build", "drop"];
    type Event = Built;

    async fn work(worker: &mut Worker) -> Vec<Built> {
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let field = format!("{PREFIX}{}", worker.shared.new_value());
            let mut index = doc! { "key": { "n": 1, &field: 1 }, "name": &field };
            if worker.random.chance(30) {
                index.insert("partialFilterExpression", doc! { "n": { "$gt": 10 } });
            }
            let build = doc! { "createIndexes": LedgerWorkload::NAME, "indexes": [index] };
            let built = run(worker, "build", build).await;
            worker.rest_between(50, 800).await;
            let mut one = Built { name: field, built, dropped: None };
            // Retry the drop until it is acknowledged, because a collection can have only a few
            // indexes.
            while !worker.shared.stopping() && one.dropped != Some(ClientWriteStatus::Acknowledged)
            {
                let drop = doc! { "dropIndexes": LedgerWorkload::NAME, "index": &one.name };
                one.dropped = Some(run(worker, "drop", drop).await);
                worker.rest_between(20, 200).await;
            }
            history.push(one);
        }
        history
    }

    fn findings(history: &[Built], end: &FinalState) -> Vec<String> {
        let indexes =
            end.collections.get(LedgerWorkload::NAME).map_or(&[][..], |found| &found.indexes);
        let names = indexes.iter().filter_map(|index| index.get_str("name").ok());
        let mut present: BTreeSet<&str> = names.filter(|name| name.starts_with(PREFIX)).collect();
        let mut findings = Vec::new();
        for one in history {
            let is_present = present.remove(one.name.as_str());
            let should_exist = match (one.built, one.dropped) {
                (ClientWriteStatus::Rejected, _) => Some(false),
                (ClientWriteStatus::Acknowledged, None | Some(ClientWriteStatus::Rejected)) => {
                    Some(true)
                }
                (ClientWriteStatus::Acknowledged, Some(ClientWriteStatus::Acknowledged)) => {
                    Some(false)
                }
                // A build or drop has an unknown outcome, so the index may or may not exist. A
                // delayed build can even start after an acknowledged drop.
                (ClientWriteStatus::Unknown, _) | (_, Some(ClientWriteStatus::Unknown)) => None,
            };
            if should_exist.is_some_and(|should| should != is_present) {
                let found = if is_present { "there" } else { "gone" };
                findings.push(format!("{one:?} is {found}"));
            }
        }
        findings.extend(present.iter().map(|name| format!("{name} was never built")));
        findings
    }
}

async fn run(worker: &mut Worker, name: &'static str, mut command: Document) -> ClientWriteStatus {
    command.insert("writeConcern", doc! { "w": "majority" });
    let database = worker.client().database(DATABASE);
    let running =
        async move { unless_rejected(database.run_command(command).await, INDEX_NOT_FOUND) };
    worker.write_outcome(name, running).await.status()
}

#[cfg(test)]
mod tests {
    use super::super::FinalCollection;
    use super::*;

    fn findings(
        built: ClientWriteStatus,
        dropped: Option<ClientWriteStatus>,
        present: &[&str],
    ) -> usize {
        let name = format!("{PREFIX}1");
        let indexes = present.iter().map(|name| doc! { "name": *name }).collect();
        let found = FinalCollection { indexes, ..FinalCollection::default() };
        let end = FinalState { collections: [(LedgerWorkload::NAME.to_owned(), found)].into() };
        Indexes::findings(&[Built { name, built, dropped }], &end).len()
    }

    #[test]
    fn index_exists_between_build_and_drop() {
        use ClientWriteStatus::{Acknowledged, Rejected, Unknown};
        let (with, without) = (&["_id_", "extra-1"][..], &["_id_"][..]);
        for (built, dropped, right, wrong) in [
            (Acknowledged, None, with, without),
            (Acknowledged, Some(Rejected), with, without),
            (Acknowledged, Some(Acknowledged), without, with),
            (Rejected, None, without, with),
        ] {
            assert_eq!(findings(built, dropped, right), 0, "{built:?} {dropped:?}");
            assert_eq!(findings(built, dropped, wrong), 1, "{built:?} {dropped:?}");
        }
        for present in [with, without] {
            assert_eq!(findings(Unknown, None, present), 0);
            assert_eq!(findings(Acknowledged, Some(Unknown), present), 0);
        }
        assert_eq!(findings(Rejected, None, &["_id_", "extra-2"]), 1);
    }
}
