//! Workload: unique inserts. Every acknowledged insert must exist at the end, and no rejected one.

use super::{ClientKnowledge, FinalState, Worker, Workload};
use mongodb::Database;
use mongodb::IndexModel;
use mongodb::bson::doc;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct LedgerWorkload;

/// One insert and its outcome.
#[derive(Clone, Debug)]
pub(crate) struct InsertedDocument {
    id: String,
    told: ClientKnowledge,
}

impl Workload for LedgerWorkload {
    const NAME: &'static str = "ledger";
    const OPERATIONS: &'static [&'static str] = &["insert"];
    type Event = InsertedDocument;

    /// Creates a secondary index, which every insert must maintain.
    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let index = IndexModel::builder().keys(doc! { "n": 1 }).build();
        database.collection::<()>(Self::NAME).create_index(index).await.map(|_| ())
    }

    async fn work(worker: &mut Worker) -> Vec<InsertedDocument> {
        let mut history = Vec::new();
        for n in 0_i64.. {
            if worker.shared.stopping() {
                break;
            }
            let id = format!("{}-{n}", worker.number);
            let collection = worker.collection(Self::NAME);
            let entry = doc! { "_id": &id, "worker": i64::from(worker.number), "n": n };
            let inserting = async move { collection.insert_one(entry).await };
            let outcome = worker.write_outcome("insert", inserting).await;
            history.push(InsertedDocument { id, told: outcome.told() });
            worker.rest(!outcome.is_ok()).await;
        }
        history
    }

    fn findings(history: &[InsertedDocument], end: &FinalState) -> Vec<String> {
        let told: BTreeMap<&str, ClientKnowledge> =
            history.iter().map(|inserted| (inserted.id.as_str(), inserted.told)).collect();
        let mut findings = Vec::new();
        let mut seen = BTreeSet::new();
        for document in end.documents(Self::NAME) {
            let id = document.get_str("_id").unwrap_or_default();
            if !seen.insert(id) {
                findings.push(format!("{id} exists twice"));
            }
            match told.get(id) {
                None => findings.push(format!("{document} was never inserted")),
                Some(ClientKnowledge::Refused) => {
                    findings.push(format!("{id} exists although its insert was rejected"));
                }
                Some(ClientKnowledge::Acknowledged | ClientKnowledge::Nothing) => {}
            }
        }
        for (id, told) in told {
            if told == ClientKnowledge::Acknowledged && !seen.contains(id) {
                findings.push(format!("{id} was acknowledged but is lost"));
            }
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(ids: &[&str]) -> Vec<String> {
        let history = [
            ("a", ClientKnowledge::Acknowledged),
            ("b", ClientKnowledge::Acknowledged),
            ("c", ClientKnowledge::Nothing),
            ("d", ClientKnowledge::Refused),
        ];
        let history = history.map(|(id, told)| InsertedDocument { id: id.to_owned(), told });
        let there = ids.iter().map(|id| doc! { "_id": *id }).collect();
        LedgerWorkload::findings(&history, &FinalState::with(LedgerWorkload::NAME, there))
    }

    #[test]
    fn unknown_outcome_may_be_present_or_absent() {
        assert_eq!(findings(&["a", "b"]), [""; 0]);
        assert_eq!(findings(&["a", "c", "b"]), [""; 0]);
    }

    #[test]
    fn lost_duplicate_and_unexpected_documents_are_detected() {
        for (ids, wanted) in [
            (&["a"][..], "b was acknowledged but is lost"),
            (&["a", "b", "b"], "b exists twice"),
            (&["a", "b", "d"], "d exists although its insert was rejected"),
            (&["a", "b", "x"], "{ \"_id\": \"x\" } was never inserted"),
        ] {
            assert_eq!(findings(ids), [wanted]);
        }
    }
}
