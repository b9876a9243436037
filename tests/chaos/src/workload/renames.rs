//! Workload: inserts into a collection that is renamed repeatedly.
//!
//! Each acknowledged insert must end up in exactly one of the resulting collections.

use super::{ClientWriteStatus, DATABASE, FinalState, Worker, Workload, unless_rejected};
use mongodb::bson::doc;
use std::collections::BTreeMap;

pub(crate) struct RenameWorkload;

const NAMESPACE_NOT_FOUND: i32 = 26;

/// Minimum and maximum pause between renames, which limits the number of collections created.
const REST_MILLIS: (u64, u64) = (500, 3000);

#[derive(Clone, Copy, Debug)]
pub(crate) struct RenameInsert {
    id: i64,
    status: ClientWriteStatus,
}

impl Workload for RenameWorkload {
    const NAME: &'static str = "moving";
    const OPERATIONS: &'static [&'static str] = &["insert", "rename"];
    type Event = RenameInsert;

    async fn work(worker: &mut Worker) -> Vec<RenameInsert> {
        if worker.number == 0 {
            while !worker.shared.stopping() {
                rename_collection(worker).await;
                worker.rest_between(REST_MILLIS.0, REST_MILLIS.1).await;
            }
            return Vec::new();
        }
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let id = worker.shared.new_value();
            let collection = worker.collection(Self::NAME);
            let inserting = async move { collection.insert_one(doc! { "_id": id }).await };
            let outcome = worker.write_outcome("insert", inserting).await;
            history.push(RenameInsert { id, status: outcome.status() });
            worker.rest(!outcome.is_ok()).await;
        }
        history
    }

    fn findings(history: &[RenameInsert], end: &FinalState) -> Vec<String> {
        let mut locations: BTreeMap<i64, Vec<&str>> = BTreeMap::new();
        for (name, found) in &end.collections {
            if name.starts_with(Self::NAME) {
                for document in &found.documents {
                    locations
                        .entry(document.get_i64("_id").unwrap_or_default())
                        .or_default()
                        .push(name);
                }
            }
        }
        let mut findings = Vec::new();
        for RenameInsert { id, status } in history {
            let locations = locations.remove(id).unwrap_or_default();
            let is_right = match status {
                ClientWriteStatus::Acknowledged => locations.len() == 1,
                ClientWriteStatus::Rejected => locations.is_empty(),
                ClientWriteStatus::Unknown => locations.len() <= 1,
            };
            if !is_right {
                findings.push(format!("{id} has status {status:?} but is in {locations:?}"));
            }
        }
        findings.extend(locations.keys().map(|id| format!("{id} was never inserted")));
        findings
    }
}

async fn rename_collection(worker: &mut Worker) {
    let (from, client) = (format!("{DATABASE}.{}", RenameWorkload::NAME), worker.client());
    let to = format!("{from}-{}", worker.shared.new_value());
    let command = doc! { "renameCollection": from, "to": to, "writeConcern": { "w": "majority" } };
    let renaming = async move {
        // The collection does not exist if nothing was inserted since the last rename.
        unless_rejected(client.database("admin").run_command(command).await, NAMESPACE_NOT_FOUND)
    };
    worker.write_outcome("rename", renaming).await;
}

#[cfg(test)]
mod tests {
    use super::super::FinalCollection;
    use super::*;

    fn findings(locations: &[(&str, i64)]) -> Vec<String> {
        let status = [
            ClientWriteStatus::Acknowledged,
            ClientWriteStatus::Rejected,
            ClientWriteStatus::Unknown,
        ];
        let history: Vec<RenameInsert> =
            (1..).zip(status).map(|(id, status)| RenameInsert { id, status }).collect();
        let mut end = FinalState::default();
        for (name, id) in locations {
            let found = end.collections.entry((*name).to_owned());
            found.or_insert_with(FinalCollection::default).documents.push(doc! { "_id": *id });
        }
        RenameWorkload::findings(&history, &end)
    }

    #[test]
    fn document_in_one_collection_passes() {
        assert_eq!(findings(&[("moving", 1)]), [""; 0]);
        assert_eq!(findings(&[("moving-7", 1), ("moving", 3), ("other", 3)]), [""; 0]);
    }

    #[test]
    fn lost_and_duplicated_documents_are_detected() {
        for (locations, wanted) in [
            (&[][..], "1 has status Acknowledged but is in []"),
            (&[("moving-7", 1), ("moving", 1)], "1 has status Acknowledged but is in"),
            (&[("moving", 1), ("moving", 2)], "2 has status Rejected but is in"),
            (&[("moving", 1), ("moving", 3), ("moving-7", 3)], "3 has status Unknown but is in"),
            (&[("moving", 1), ("moving", 9)], "9 was never inserted"),
        ] {
            let found = findings(locations);
            assert!(found.len() == 1 && found[0].starts_with(wanted), "{wanted}: {found:?}");
        }
    }
}
