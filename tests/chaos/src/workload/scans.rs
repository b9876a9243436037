//! Workload: multi-batch cursors in natural, `_id` and index order, while other documents are
//! inserted and deleted.
//!
//! A completed scan must return every permanent document, no document twice, and keep its sort
//! order.

use super::{DATABASE, FinalState, Worker, Workload};
use mongodb::bson::{Document, doc};
use mongodb::options::{IndexOptions, ReadPreference, SelectionCriteria};
use mongodb::{Client, Database, IndexModel};
use std::collections::BTreeSet;

pub(crate) struct Scans;

/// Number of documents that exist throughout the run, and that every scan must therefore return.
const PERMANENT: i64 = 120;

/// The gap between the `_id`s of consecutive permanent documents. Short-lived documents are
/// inserted into these gaps.
const GAP: i64 = 1 << 40;

/// A short-lived document is deleted after this many further inserts.
const TRANSIENT_LIFETIME: usize = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Natural,
    Id,
    IndexDescending,
}

#[derive(Clone, Debug)]
pub(crate) struct Scanned {
    order: Order,
    ids: Vec<i64>,
}

impl Workload for Scans {
    const NAME: &'static str = "scans";
    const OPERATIONS: &'static [&'static str] =
        &["insert", "delete", "scan naturally", "scan by _id", "scan by an index"];
    type Event = Scanned;

    /// Inserts the documents that exist throughout the run, in a different order than by `_id`.
    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let collection = database.collection::<Document>(Self::NAME);
        let options = IndexOptions::builder().name("place".to_owned()).build();
        let index = IndexModel::builder().keys(doc! { "place": 1 }).options(options).build();
        collection.create_index(index).await?;
        for number in 0..PERMANENT {
            let id = (number * 77 % PERMANENT) * GAP;
            let permanent = doc! { "$set": { "place": index_value(id) } };
            collection.update_one(doc! { "_id": id }, permanent).upsert(true).await?;
        }
        Ok(())
    }

    async fn work(worker: &mut Worker) -> Vec<Scanned> {
        let (mut transient, mut scanning) = (worker.helper(), worker.helper());
        let ((), history) = tokio::join!(churn(&mut transient), scan_all(&mut scanning));
        history
    }

    fn findings(history: &[Scanned], _: &FinalState) -> Vec<String> {
        history.iter().filter_map(Scanned::finding).collect()
    }
}

/// Returns the value of the indexed field for an `_id`, chosen so that index order differs from
/// `_id` order.
fn index_value(id: i64) -> i64 {
    id % GAP + (id / GAP * 49 % PERMANENT) * GAP
}

impl Scanned {
    fn finding(&self) -> Option<String> {
        let distinct: BTreeSet<i64> = self.ids.iter().copied().collect();
        let missing = (0..PERMANENT).map(|number| number * GAP).find(|id| !distinct.contains(id));
        let is_sorted = match self.order {
            Order::Natural => true,
            Order::Id => self.ids.is_sorted(),
            Order::IndexDescending => self.ids.iter().rev().is_sorted_by_key(|id| index_value(*id)),
        };
        let what = if let Some(missing) = missing {
            format!("missed {missing}")
        } else if distinct.len() < self.ids.len() {
            "returned a document twice".to_owned()
        } else if !is_sorted {
            "is out of order".to_owned()
        } else {
            return None;
        };
        Some(format!("a scan {what}: {self:?}"))
    }
}

/// Keeps inserting short-lived documents between the permanent ones, and deleting them again.
async fn churn(worker: &mut Worker) {
    let mut present = std::collections::VecDeque::new();
    while !worker.shared.stopping() {
        let between = i64::try_from(worker.random.below(120)).unwrap_or_default();
        let id = between * GAP + worker.shared.new_value();
        let collection = worker.collection(Scans::NAME);
        let transient = doc! { "_id": id, "place": index_value(id) };
        let inserting = async move { collection.insert_one(transient).await };
        let outcome = worker.write_outcome("insert", inserting).await;
        present.push_back(id);
        if present.len() > TRANSIENT_LIFETIME
            && let Some(oldest) = present.pop_front()
        {
            let collection = worker.collection(Scans::NAME);
            let deleting = async move { collection.delete_one(doc! { "_id": oldest }).await };
            worker.write_outcome("delete", deleting).await;
        }
        worker.rest(!outcome.is_ok()).await;
    }
}

async fn scan_all(worker: &mut Worker) -> Vec<Scanned> {
    let mut history = Vec::new();
    while !worker.shared.stopping() {
        let (order, name) = match worker.random.below(3) {
            0 => (Order::Natural, "scan naturally"),
            1 => (Order::Id, "scan by _id"),
            _ => (Order::IndexDescending, "scan by an index"),
        };
        let batch = u32::try_from(worker.random.below(30)).unwrap_or_default() + 5;
        let preference = match worker.random.chance(50) {
            true => ReadPreference::Primary,
            false => ReadPreference::Secondary { options: None },
        };
        let scanning = scan(worker.client(), order, batch, preference);
        let ids = worker.outcome(name, scanning).await.answer();
        worker.rest_between(10, 40).await;
        history.extend(ids.map(|ids| Scanned { order, ids }));
    }
    history
}

async fn scan(
    client: Client,
    order: Order,
    batch: u32,
    preference: ReadPreference,
) -> mongodb::error::Result<Vec<i64>> {
    let collection = client.database(DATABASE).collection::<Document>(Scans::NAME);
    let finding = collection.find(doc! {}).batch_size(batch);
    let finding = finding.selection_criteria(SelectionCriteria::ReadPreference(preference));
    let mut cursor = match order {
        Order::Natural => finding.await?,
        Order::Id => finding.sort(doc! { "_id": 1 }).await?,
        Order::IndexDescending => finding.sort(doc! { "place": -1 }).await?,
    };
    let mut ids = Vec::new();
    while cursor.advance().await? {
        ids.push(cursor.deserialize_current()?.get_i64("_id").unwrap_or_default());
    }
    Ok(ids)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permanent() -> Vec<i64> {
        (0..PERMANENT).map(|number| number * GAP).collect()
    }

    fn finding(order: Order, ids: Vec<i64>) -> Option<String> {
        Scanned { order, ids }.finding()
    }

    #[test]
    fn complete_scans_pass() {
        let mut ids = permanent();
        ids.insert(4, 3 * GAP + 17);
        assert_eq!(finding(Order::Id, ids.clone()), None);
        ids.reverse();
        assert_eq!(finding(Order::Natural, ids.clone()), None);
        ids.sort_by_key(|id| -index_value(*id));
        assert_eq!(finding(Order::IndexDescending, ids), None);
    }

    #[test]
    fn gaps_duplicates_and_misordering_are_detected() {
        let mut ids = permanent();
        ids.swap(3, 4);
        for order in [Order::Id, Order::IndexDescending] {
            let found = finding(order, ids.clone());
            assert!(found.is_some_and(|what| what.contains("out of order")), "{order:?}");
        }
        ids.push(GAP);
        assert!(finding(Order::Natural, ids).is_some_and(|what| what.contains("twice")));
        let missed = finding(Order::Natural, permanent().split_off(1));
        assert!(missed.is_some_and(|what| what.contains("missed 0")));
    }
}
