//! Workload: inserts into a collection that is renamed repeatedly.
//!
//! Each acknowledged insert must end up in exactly one of the resulting collections.

use super::{ClientKnowledge, DATABASE, FinalState, Worker, Workload, unless_refused};
use mongodb::bson::doc;
use std::collections::BTreeMap;

pub(crate) struct Moves;

const NAMESPACE_NOT_FOUND: i32 = 26;

/// The range of the pause between renames, long enough to limit the number of collections in a long
/// run.
const REST_MILLIS: (u64, u64) = (500, 3000);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Filed {
    id: i64,
    told: ClientKnowledge,
}

impl Workload for Moves {
    const NAME: &'static str = "moving";
    const OPERATIONS: &'static [&'static str] = &["insert", "rename"];
    type Event = Filed;

    async fn work(worker: &mut Worker) -> Vec<Filed> {
        if worker.number == 0 {
            while !worker.shared.stopping() {
                move_away(worker).await;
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
            history.push(Filed { id, told: outcome.told() });
            worker.rest(!outcome.is_ok()).await;
        }
        history
    }

    fn findings(history: &[Filed], end: &FinalState) -> Vec<String> {
        let mut places: BTreeMap<i64, Vec<&str>> = BTreeMap::new();
        for (name, found) in &end.collections {
            if name.starts_with(Self::NAME) {
                for document in &found.documents {
                    places
                        .entry(document.get_i64("_id").unwrap_or_default())
                        .or_default()
                        .push(name);
                }
            }
        }
        let mut findings = Vec::new();
        for Filed { id, told } in history {
            let places = places.remove(id).unwrap_or_default();
            let is_right = match told {
                ClientKnowledge::Acknowledged => places.len() == 1,
                ClientKnowledge::Refused => places.is_empty(),
                ClientKnowledge::Nothing => places.len() <= 1,
            };
            if !is_right {
                findings.push(format!("{id} has status {told:?} but is in {places:?}"));
            }
        }
        findings.extend(places.keys().map(|id| format!("{id} was never inserted")));
        findings
    }
}

async fn move_away(worker: &mut Worker) {
    let (from, client) = (format!("{DATABASE}.{}", Moves::NAME), worker.client());
    let to = format!("{from}-{}", worker.shared.new_value());
    let command = doc! { "renameCollection": from, "to": to, "writeConcern": { "w": "majority" } };
    let renaming = async move {
        // The collection does not exist if nothing was inserted since the last rename.
        unless_refused(client.database("admin").run_command(command).await, NAMESPACE_NOT_FOUND)
    };
    worker.write_outcome("rename", renaming).await;
}

#[cfg(test)]
mod tests {
    use super::super::FinalCollection;
    use super::*;

    fn findings(places: &[(&str, i64)]) -> Vec<String> {
        let told =
            [ClientKnowledge::Acknowledged, ClientKnowledge::Refused, ClientKnowledge::Nothing];
        let history: Vec<Filed> = (1..).zip(told).map(|(id, told)| Filed { id, told }).collect();
        let mut end = FinalState::default();
        for (name, id) in places {
            let found = end.collections.entry((*name).to_owned());
            found.or_insert_with(FinalCollection::default).documents.push(doc! { "_id": *id });
        }
        Moves::findings(&history, &end)
    }

    #[test]
    fn document_in_one_collection_passes() {
        assert_eq!(findings(&[("moving", 1)]), [""; 0]);
        assert_eq!(findings(&[("moving-7", 1), ("moving", 3), ("other", 3)]), [""; 0]);
    }

    #[test]
    fn lost_and_duplicated_documents_are_detected() {
        for (places, wanted) in [
            (&[][..], "1 has status Acknowledged but is in []"),
            (&[("moving-7", 1), ("moving", 1)], "1 has status Acknowledged but is in"),
            (&[("moving", 1), ("moving", 2)], "2 has status Rejected but is in"),
            (&[("moving", 1), ("moving", 3), ("moving-7", 3)], "3 has status Unknown but is in"),
            (&[("moving", 1), ("moving", 9)], "9 was never inserted"),
        ] {
            let found = findings(places);
            assert!(found.len() == 1 && found[0].starts_with(wanted), "{wanted}: {found:?}");
        }
    }
}
