//! Workload: unique inserts. At the end, every acknowledged insert must exist and every rejected
//! insert must be absent.

use super::{ClientWriteStatus, FinalState, Worker, Workload};
use mongodb::Database;
use mongodb::IndexModel;
use mongodb::bson::doc;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct LedgerWorkload;

#[derive(Clone, Debug)]
pub(crate) struct InsertedDocument {
    id: String,
    status: ClientWriteStatus,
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
            history.push(InsertedDocument { id, status: outcome.status() });
            worker.rest(!outcome.is_ok()).await;
        }
        history
    }

    fn findings(history: &[InsertedDocument], end: &FinalState) -> Vec<String> {
        let status: BTreeMap<&str, ClientWriteStatus> =
            history.iter().map(|inserted| (inserted.id.as_str(), inserted.status)).collect();
        let mut findings = Vec::new();
        let mut seen = BTreeSet::new();
        for document in end.documents(Self::NAME) {
            let id = document.get_str("_id").unwrap_or_default();
            if !seen.insert(id) {
                findings.push(format!("{id} exists twice"));
            }
            match status.get(id) {
                None => findings.push(format!("{document} was never inserted")),
                Some(ClientWriteStatus::Rejected) => {
                    findings.push(format!("{id} exists although its insert was rejected"));
                }
                Some(ClientWriteStatus::Acknowledged | ClientWriteStatus::Unknown) => {}
            }
        }
        for (id, status) in status {
            if status == ClientWriteStatus::Acknowledged && !seen.contains(id) {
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
            ("a", ClientWriteStatus::Acknowledged),
            ("b", ClientWriteStatus::Acknowledged),
            ("c", ClientWriteStatus::Unknown),
            ("d", ClientWriteStatus::Rejected),
        ];
        let history = history.map(|(id, status)| InsertedDocument { id: id.to_owned(), status });
        let present = ids.iter().map(|id| doc! { "_id": *id }).collect();
        LedgerWorkload::findings(&history, &FinalState::with(LedgerWorkload::NAME, present))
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
