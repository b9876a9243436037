//! Workload: documents under a TTL index, some of which are renewed while the TTL monitor runs.
//!
//! Expired documents must be deleted. Documents with a future date or no date, and those with an
//! acknowledged renewal, must remain.

use super::{ClientKnowledge, FinalState, Worker, Workload};
use mongodb::bson::{DateTime, Document, doc};
use mongodb::options::IndexOptions;
use mongodb::{Database, IndexModel};
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

pub(crate) struct Expiring;

/// Longer than any run.
const FAR: Duration = Duration::from_secs(7 * 86_400);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    Past,
    Future,
    Never,
}

const TIMES: [Until; 5] = [Until::Past, Until::Past, Until::Past, Until::Future, Until::Never];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Lease {
    id: i64,
    until: Until,
    told: ClientKnowledge,
    renewed: Renewed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Renewed {
    Never,
    Yes,
    /// The document had already been deleted.
    TooLate,
    Uncertain,
}

impl Workload for Expiring {
    const NAME: &'static str = "expiring";
    const OPERATIONS: &'static [&'static str] = &["insert", "renew"];
    type Event = Lease;

    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let options = IndexOptions::builder().expire_after(Duration::ZERO).build();
        let index = IndexModel::builder().keys(doc! { "until": 1 }).options(options).build();
        database.collection::<()>(Self::NAME).create_index(index).await.map(|_| ())
    }

    async fn work(worker: &mut Worker) -> Vec<Lease> {
        let mut history: Vec<Lease> = Vec::new();
        while !worker.shared.stopping() {
            history.push(insert(worker).await);
            // Renew a recent document, which the TTL monitor may be about to delete.
            let back = worker.random.below(8) + 1;
            if let Some(place) = history.len().checked_sub(back)
                && history[place].until == Until::Past
                && history[place].renewed == Renewed::Never
                && history[place].told != ClientKnowledge::Refused
            {
                history[place].renewed = renew(worker, history[place].id).await;
            }
            worker.rest_between(10, 60).await;
        }
        history
    }

    fn findings(history: &[Lease], end: &FinalState) -> Vec<String> {
        let there = end.documents(Self::NAME).iter();
        let there: BTreeSet<i64> =
            there.map(|document| document.get_i64("_id").unwrap_or_default()).collect();
        let wrong = history.iter().filter_map(|lease| {
            let is_there = there.contains(&lease.id);
            let is_right = match lease.should_be_there() {
                Some(should) => should == is_there,
                None => true,
            };
            let found = if is_there { "there" } else { "gone" };
            (!is_right).then(|| format!("{lease:?} is {found}"))
        });
        wrong.collect()
    }
}

impl Lease {
    /// Returns whether the document must exist at the end, or `None` if either is valid.
    fn should_be_there(&self) -> Option<bool> {
        match (self.told, self.until, self.renewed) {
            (ClientKnowledge::Refused, ..) => Some(false),
            (_, _, Renewed::Yes) => Some(true),
            (_, _, Renewed::Uncertain) => None,
            (_, Until::Past, Renewed::Never | Renewed::TooLate) => Some(false),
            (ClientKnowledge::Acknowledged, Until::Future | Until::Never, _) => Some(true),
            (ClientKnowledge::Nothing, Until::Future | Until::Never, _) => None,
        }
    }
}

async fn insert(worker: &mut Worker) -> Lease {
    let id = worker.shared.new_value();
    let until = worker.random.pick(&TIMES).copied().unwrap_or(Until::Never);
    let now = SystemTime::now();
    let document: Document = match until {
        Until::Past => doc! { "_id": id, "until": DateTime::from_system_time(now - FAR) },
        Until::Future => doc! { "_id": id, "until": DateTime::from_system_time(now + FAR) },
        Until::Never => doc! { "_id": id, "until": "the end" },
    };
    let collection = worker.collection(Expiring::NAME);
    let inserting = async move { collection.insert_one(document).await };
    let told = worker.write_outcome("insert", inserting).await.told();
    Lease { id, until, told, renewed: Renewed::Never }
}

async fn renew(worker: &mut Worker, id: i64) -> Renewed {
    let collection = worker.collection(Expiring::NAME);
    let until = DateTime::from_system_time(SystemTime::now() + FAR);
    let renewal = doc! { "$set": { "until": until } };
    let renewing = async move { collection.update_one(doc! { "_id": id }, renewal).await };
    let outcome = worker.write_outcome("renew", renewing).await;
    match (outcome.told(), outcome.answer()) {
        (_, Some(result)) if result.matched_count == 1 => Renewed::Yes,
        (_, Some(_)) => Renewed::TooLate,
        (ClientKnowledge::Refused, None) => Renewed::Never,
        (_, None) => Renewed::Uncertain,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(until: Until, told: ClientKnowledge, renewed: Renewed, is_there: bool) -> usize {
        let lease = Lease { id: 1, until, told, renewed };
        let there = is_there.then(|| doc! { "_id": 1_i64 }).into_iter().collect();
        Expiring::findings(&[lease], &FinalState::with(Expiring::NAME, there)).len()
    }

    #[test]
    fn only_expired_documents_are_deleted() {
        use ClientKnowledge::{Acknowledged, Nothing, Refused};
        for (until, told, renewed, should_be_there) in [
            (Until::Past, Acknowledged, Renewed::Never, false),
            (Until::Past, Nothing, Renewed::TooLate, false),
            (Until::Past, Acknowledged, Renewed::Yes, true),
            (Until::Future, Acknowledged, Renewed::Never, true),
            (Until::Never, Acknowledged, Renewed::Never, true),
            (Until::Never, Refused, Renewed::Never, false),
        ] {
            let lease = format!("{until:?}, {told:?}, {renewed:?}");
            assert_eq!(findings(until, told, renewed, should_be_there), 0, "{lease}");
            assert_eq!(findings(until, told, renewed, !should_be_there), 1, "{lease}");
        }
        for is_there in [false, true] {
            assert_eq!(findings(Until::Past, Acknowledged, Renewed::Uncertain, is_there), 0);
            assert_eq!(findings(Until::Future, Nothing, Renewed::Never, is_there), 0);
        }
    }
}
