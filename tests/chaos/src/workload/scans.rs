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

/// Number of documents that exist throughout the run.
const STANDING: i64 = 120;

/// The `_id` distance between permanent documents, which leaves space for transient ones.
const GAP: i64 = 1 << 40;

/// A transient document is deleted after this many further inserts.
const PASSING: usize = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Natural,
    Id,
    PlaceBackwards,
}

#[derive(Clone, Debug)]
pub(crate) struct Scanned {
    order: Order,
    /// The `_id`s in the order returned.
    ids: Vec<i64>,
}

impl Workload for Scans {
    const NAME: &'static str = "scans";
    const OPERATIONS: &'static [&'static str] =
        &["insert", "delete", "scan naturally", "scan by _id", "scan by an index"];
    type Event = Scanned;

    /// Inserts the permanent documents, in a different order than by `_id`.
    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let collection = database.collection::<Document>(Self::NAME);
        let place = IndexOptions::builder().name("place".to_owned()).build();
        let index = IndexModel::builder().keys(doc! { "place": 1 }).options(place).build();
        collection.create_index(index).await?;
        for number in 0..STANDING {
            let id = (number * 77 % STANDING) * GAP;
            let standing = doc! { "$set": { "place": place_of(id) } };
            collection.update_one(doc! { "_id": id }, standing).upsert(true).await?;
        }
        Ok(())
    }

    async fn work(worker: &mut Worker) -> Vec<Scanned> {
        let (mut passing, mut scanning) = (worker.helper(), worker.helper());
        let ((), history) = tokio::join!(come_and_go(&mut passing), scan_all(&mut scanning));
        worker.counts.add(&passing.counts);
        worker.counts.add(&scanning.counts);
        history
    }

    fn findings(history: &[Scanned], _: &FinalState) -> Vec<String> {
        history.iter().filter_map(Scanned::finding).collect()
    }
}

/// Returns the indexed value for an `_id`, which sorts in a different order.
fn place_of(id: i64) -> i64 {
    id % GAP + (id / GAP * 49 % STANDING) * GAP
}

impl Scanned {
    fn finding(&self) -> Option<String> {
        let distinct: BTreeSet<i64> = self.ids.iter().copied().collect();
        let missing = (0..STANDING).map(|number| number * GAP).find(|id| !distinct.contains(id));
        let is_sorted = match self.order {
            Order::Natural => true,
            Order::Id => self.ids.is_sorted(),
            Order::PlaceBackwards => self.ids.iter().rev().is_sorted_by_key(|id| place_of(*id)),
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

/// Inserts transient documents between the permanent ones and deletes them again.
async fn come_and_go(worker: &mut Worker) {
    let mut there = std::collections::VecDeque::new();
    while !worker.shared.stopping() {
        let between = i64::try_from(worker.random.below(120)).unwrap_or_default();
        let id = between * GAP + worker.shared.new_value();
        let collection = worker.collection(Scans::NAME);
        let passing = doc! { "_id": id, "place": place_of(id) };
        let inserting = async move { collection.insert_one(passing).await };
        let outcome = worker.write_outcome("insert", inserting).await;
        there.push_back(id);
        if there.len() > PASSING
            && let Some(oldest) = there.pop_front()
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
            _ => (Order::PlaceBackwards, "scan by an index"),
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
        Order::PlaceBackwards => finding.sort(doc! { "place": -1 }).await?,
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

    fn standing() -> Vec<i64> {
        (0..STANDING).map(|number| number * GAP).collect()
    }

    fn finding(order: Order, ids: Vec<i64>) -> Option<String> {
        Scanned { order, ids }.finding()
    }

    #[test]
    fn complete_scans_pass() {
        let mut ids = standing();
        ids.insert(4, 3 * GAP + 17);
        assert_eq!(finding(Order::Id, ids.clone()), None);
        ids.reverse();
        assert_eq!(finding(Order::Natural, ids.clone()), None);
        ids.sort_by_key(|id| -place_of(*id));
        assert_eq!(finding(Order::PlaceBackwards, ids), None);
    }

    #[test]
    fn gaps_duplicates_and_misordering_are_detected() {
        let mut ids = standing();
        ids.swap(3, 4);
        for order in [Order::Id, Order::PlaceBackwards] {
            let found = finding(order, ids.clone());
            assert!(found.is_some_and(|what| what.contains("out of order")), "{order:?}");
        }
        ids.push(GAP);
        assert!(finding(Order::Natural, ids).is_some_and(|what| what.contains("twice")));
        let missed = finding(Order::Natural, standing().split_off(1));
        assert!(missed.is_some_and(|what| what.contains("missed 0")));
    }
}
