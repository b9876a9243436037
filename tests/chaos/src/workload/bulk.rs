//! Workload: an ordered `bulkWrite` with every kind of statement.
//!
//! Each statement makes a distinct change. After an acknowledged `bulkWrite` all changes must be
//! present; after one with an unknown outcome, a prefix of them.

use super::{ClientWriteStatus, DATABASE, FinalState, Worker, Workload};
use mongodb::Namespace;
use mongodb::bson::{Document, doc};
use mongodb::options::{
    DeleteOneModel, InsertOneModel, ReplaceOneModel, UpdateManyModel, UpdateOneModel, WriteModel,
};
use std::collections::BTreeMap;

pub(crate) struct Bulk;

#[derive(Clone, Debug)]
pub(crate) struct BulkWritten {
    bulk: i64,
    base: ClientWriteStatus,
    status: ClientWriteStatus,
    counts_match: bool,
}

impl Workload for Bulk {
    const NAME: &'static str = "bulk";
    const OPERATIONS: &'static [&'static str] = &["bulk write"];
    type Event = BulkWritten;

    async fn work(worker: &mut Worker) -> Vec<BulkWritten> {
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let written = write(worker).await;
            worker.rest(written.status != ClientWriteStatus::Acknowledged).await;
            history.push(written);
        }
        history
    }

    fn findings(history: &[BulkWritten], end: &FinalState) -> Vec<String> {
        let mut present: BTreeMap<i64, Vec<&Document>> = BTreeMap::new();
        for document in end.documents(Self::NAME) {
            present.entry(document.get_i64("bulk").unwrap_or_default()).or_default().push(document);
        }
        let mut findings = Vec::new();
        for written in history {
            let documents = present.remove(&written.bulk).unwrap_or_default();
            if written.base != ClientWriteStatus::Acknowledged {
                continue;
            }
            let done = traces(&documents);
            let is_prefix = done.windows(2).all(|pair| pair[0] || !pair[1]);
            let is_right = match written.status {
                ClientWriteStatus::Acknowledged => done.iter().all(|done| *done),
                ClientWriteStatus::Unknown => is_prefix,
                ClientWriteStatus::Rejected => !done.contains(&true),
            };
            if !is_right || !written.counts_match {
                findings
                    .push(format!("{written:?} applied the statements {done:?}: {documents:?}"));
            }
        }
        findings
            .extend(present.keys().map(|bulk| format!("bulk {bulk} exists but was never written")));
        findings
    }
}

async fn write(worker: &mut Worker) -> BulkWritten {
    let bulk = worker.shared.new_value();
    let collection = worker.collection(Bulk::NAME);
    let base = ["base", "doomed"].map(|role| doc! { "bulk": bulk, "role": role });
    let inserting = async move { collection.insert_many(base).await };
    let base = worker.write_outcome("insert", inserting).await.status_of_many();
    let mut written =
        BulkWritten { bulk, base, status: ClientWriteStatus::Rejected, counts_match: true };
    if base == ClientWriteStatus::Acknowledged {
        let client = worker.client();
        let statements = statements(bulk, Namespace::new(DATABASE, Bulk::NAME));
        let writing = async move { client.bulk_write(statements).await };
        let outcome = worker.write_outcome("bulk write", writing).await;
        written.status = outcome.status_of_many();
        if let Some(status) = outcome.answer() {
            let counts = [status.inserted_count, status.upserted_count, status.matched_count];
            written.counts_match = counts == [2, 1, 6] && status.deleted_count == 1;
        }
    }
    written
}

/// Builds the statements, in the order in which [`traces`] checks them.
fn statements(bulk: i64, namespace: Namespace) -> Vec<WriteModel> {
    let with_role = |role: &str| doc! { "bulk": bulk, "role": role };
    let insert = |role| {
        let insert = InsertOneModel::builder().namespace(namespace.clone());
        insert.document(with_role(role)).build().into()
    };
    let update = |role, field: &str, upsert: bool| {
        let update = UpdateOneModel::builder().namespace(namespace.clone()).filter(with_role(role));
        update.update(doc! { "$set": { field: true } }).upsert(upsert).build().into()
    };
    let replacement = doc! { "bulk": bulk, "role": "first", "replaced": true };
    let replace = ReplaceOneModel::builder().namespace(namespace.clone());
    let delete = DeleteOneModel::builder().namespace(namespace.clone());
    let sweep = UpdateManyModel::builder().namespace(namespace.clone());
    vec![
        insert("first"),
        update("base", "updated", false),
        update("upserted", "here", true),
        replace.filter(with_role("first")).replacement(replacement).build().into(),
        delete.filter(with_role("doomed")).build().into(),
        sweep.filter(doc! { "bulk": bulk }).update(doc! { "$set": { "swept": 1 } }).build().into(),
        insert("last"),
        update("last", "updated", false),
    ]
}

/// Returns, for each statement of the `bulkWrite`, whether it has taken effect.
fn traces(documents: &[&Document]) -> [bool; 8] {
    let role = |role: &str| documents.iter().find(|found| found.get_str("role").ok() == Some(role));
    let has = |name, field: &str| role(name).is_some_and(|found| found.contains_key(field));
    let swept = documents.iter().filter(|document| document.contains_key("swept")).count();
    [
        role("first").is_some(),
        has("base", "updated"),
        role("upserted").is_some(),
        has("first", "replaced"),
        role("doomed").is_none(),
        swept == 3,
        role("last").is_some(),
        has("last", "updated"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(statements: usize) -> Vec<Document> {
        let document = |role: &str, fields: &[(&str, usize)]| {
            let mut document = doc! { "bulk": 1_i64, "role": role };
            for (field, _) in fields.iter().filter(|(_, since)| *since <= statements) {
                document.insert(*field, true);
            }
            document
        };
        let mut present = vec![document("base", &[("updated", 2), ("swept", 6)])];
        present.extend((statements < 5).then(|| document("doomed", &[])));
        let first = || document("first", &[("replaced", 4), ("swept", 6)]);
        present.extend((statements >= 1).then(first));
        present.extend((statements >= 3).then(|| document("upserted", &[("swept", 6)])));
        present.extend((statements >= 7).then(|| document("last", &[("updated", 8)])));
        present
    }

    fn findings(status: ClientWriteStatus, counts_match: bool, present: Vec<Document>) -> usize {
        let written =
            BulkWritten { bulk: 1, base: ClientWriteStatus::Acknowledged, status, counts_match };
        Bulk::findings(&[written], &FinalState::with(Bulk::NAME, present)).len()
    }

    #[test]
    fn complete_bulk_or_unacknowledged_prefix_passes() {
        assert_eq!(findings(ClientWriteStatus::Acknowledged, true, after(8)), 0);
        for statements in 0..=8 {
            assert_eq!(
                findings(ClientWriteStatus::Unknown, true, after(statements)),
                0,
                "{statements}"
            );
        }
    }

    #[test]
    fn missing_statements_are_detected() {
        for statements in 0..8 {
            assert_eq!(
                findings(ClientWriteStatus::Acknowledged, true, after(statements)),
                1,
                "{statements}"
            );
        }
        assert_eq!(findings(ClientWriteStatus::Acknowledged, false, after(8)), 1);
        for hole in 0..3 {
            let mut present = after(8);
            present.remove(hole);
            assert_eq!(findings(ClientWriteStatus::Unknown, true, present), 1, "{hole}");
        }
    }
}
