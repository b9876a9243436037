//! Workload: builds and drops indexes on a collection that is being written to.
//!
//! Only their existence is checked here; `validate` checks their contents after every run.

use super::ledger::LedgerWorkload;
use super::{ClientKnowledge, DATABASE, FinalState, Worker, Workload, unless_refused};
use mongodb::bson::{Document, doc};
use std::collections::BTreeSet;

pub(crate) struct Indexes;

const INDEX_NOT_FOUND: i32 = 27;

/// The name prefix of this workload's indexes.
const PREFIX: &str = "extra-";

#[derive(Clone, Debug)]
pub(crate) struct Built {
    name: String,
    built: ClientKnowledge,
    /// `None` if no drop was attempted.
    dropped: Option<ClientKnowledge>,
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
            while !worker.shared.stopping() && one.dropped != Some(ClientKnowledge::Acknowledged) {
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
        let mut there: BTreeSet<&str> = names.filter(|name| name.starts_with(PREFIX)).collect();
        let mut findings = Vec::new();
        for one in history {
            let is_there = there.remove(one.name.as_str());
            let should_be_there = match (one.built, one.dropped) {
                (ClientKnowledge::Refused, _) => Some(false),
                (ClientKnowledge::Acknowledged, None | Some(ClientKnowledge::Refused)) => {
                    Some(true)
                }
                (ClientKnowledge::Acknowledged, Some(ClientKnowledge::Acknowledged)) => Some(false),
                // A build with an unknown outcome may start after the drop.
                (ClientKnowledge::Nothing, _) | (_, Some(ClientKnowledge::Nothing)) => None,
            };
            if should_be_there.is_some_and(|should| should != is_there) {
                let found = if is_there { "there" } else { "gone" };
                findings.push(format!("{one:?} is {found}"));
            }
        }
        findings.extend(there.iter().map(|name| format!("{name} was never built")));
        findings
    }
}

async fn run(worker: &mut Worker, name: &'static str, mut command: Document) -> ClientKnowledge {
    command.insert("writeConcern", doc! { "w": "majority" });
    let database = worker.client().database(DATABASE);
    let running =
        async move { unless_refused(database.run_command(command).await, INDEX_NOT_FOUND) };
    worker.write_outcome(name, running).await.told()
}

#[cfg(test)]
mod tests {
    use super::super::FinalCollection;
    use super::*;

    fn findings(built: ClientKnowledge, dropped: Option<ClientKnowledge>, there: &[&str]) -> usize {
        let name = format!("{PREFIX}1");
        let indexes = there.iter().map(|name| doc! { "name": *name }).collect();
        let found = FinalCollection { indexes, ..FinalCollection::default() };
        let end = FinalState { collections: [(LedgerWorkload::NAME.to_owned(), found)].into() };
        Indexes::findings(&[Built { name, built, dropped }], &end).len()
    }

    #[test]
    fn index_exists_between_build_and_drop() {
        use ClientKnowledge::{Acknowledged, Nothing, Refused};
        let (with, without) = (&["_id_", "extra-1"][..], &["_id_"][..]);
        for (built, dropped, right, wrong) in [
            (Acknowledged, None, with, without),
            (Acknowledged, Some(Refused), with, without),
            (Acknowledged, Some(Acknowledged), without, with),
            (Refused, None, without, with),
        ] {
            assert_eq!(findings(built, dropped, right), 0, "{built:?} {dropped:?}");
            assert_eq!(findings(built, dropped, wrong), 1, "{built:?} {dropped:?}");
        }
        for there in [with, without] {
            assert_eq!(findings(Nothing, None, there), 0);
            assert_eq!(findings(Acknowledged, Some(Nothing), there), 0);
        }
        assert_eq!(findings(Refused, None, &["_id_", "extra-2"]), 1);
    }
}
