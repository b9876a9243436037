//! Workload: documents under a TTL index, some of which are renewed while the TTL monitor runs.
//!
//! Expired documents must be deleted. Documents with a future date or no date, and those with an
//! acknowledged renewal, must remain.

use super::{ClientWriteStatus, FinalState, Worker, Workload};
use mongodb::bson::{DateTime, Document, doc};
use mongodb::options::IndexOptions;
use mongodb::{Database, IndexModel};
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

pub(crate) struct Expiring;

/// An expiry delay longer than any test run.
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
    status: ClientWriteStatus,
    renewed: Renewed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Renewed {
    Never,
    Yes,
    /// The TTL monitor had already deleted the document when the worker tried to extend its expiry
    /// date.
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
            // Extend the expiry date of a recent document, which the TTL monitor may be about to
            // delete.
            let back = worker.random.below(8) + 1;
            if let Some(index) = history.len().checked_sub(back)
                && history[index].until == Until::Past
                && history[index].renewed == Renewed::Never
                && history[index].status != ClientWriteStatus::Rejected
            {
                history[index].renewed = renew(worker, history[index].id).await;
            }
            worker.rest_between(10, 60).await;
        }
        history
    }

    fn findings(history: &[Lease], end: &FinalState) -> Vec<String> {
        let present = end.documents(Self::NAME).iter();
        let present: BTreeSet<i64> =
            present.map(|document| document.get_i64("_id").unwrap_or_default()).collect();
        let wrong = history.iter().filter_map(|lease| {
            let is_present = present.contains(&lease.id);
            let is_right = match lease.should_exist() {
                Some(should) => should == is_present,
                None => true,
            };
            let found = if is_present { "there" } else { "gone" };
            (!is_right).then(|| format!("{lease:?} is {found}"))
        });
        wrong.collect()
    }
}

impl Lease {
    /// Returns whether the document must exist at the end of the run, or `None` if it may or may
    /// not exist.
    fn should_exist(&self) -> Option<bool> {
        match (self.status, self.until, self.renewed) {
            (ClientWriteStatus::Rejected, ..) => Some(false),
            (_, _, Renewed::Yes) => Some(true),
            (_, _, Renewed::Uncertain) => None,
            (_, Until::Past, Renewed::Never | Renewed::TooLate) => Some(false),
            (ClientWriteStatus::Acknowledged, Until::Future | Until::Never, _) => Some(true),
            (ClientWriteStatus::Unknown, Until::Future | Until::Never, _) => None,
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
    let status = worker.write_outcome("insert", inserting).await.status();
    Lease { id, until, status, renewed: Renewed::Never }
}

async fn renew(worker: &mut Worker, id: i64) -> Renewed {
    let collection = worker.collection(Expiring::NAME);
    let until = DateTime::from_system_time(SystemTime::now() + FAR);
    let renewal = doc! { "$set": { "until": until } };
    let renewing = async move { collection.update_one(doc! { "_id": id }, renewal).await };
    let outcome = worker.write_outcome("renew", renewing).await;
    match (outcome.status(), outcome.answer()) {
        (_, Some(result)) if result.matched_count == 1 => Renewed::Yes,
        (_, Some(_)) => Renewed::TooLate,
        (ClientWriteStatus::Rejected, None) => Renewed::Never,
        (_, None) => Renewed::Uncertain,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(
        until: Until,
        status: ClientWriteStatus,
        renewed: Renewed,
        is_present: bool,
    ) -> usize {
        let lease = Lease { id: 1, until, status, renewed };
        let present = is_present.then(|| doc! { "_id": 1_i64 }).into_iter().collect();
        Expiring::findings(&[lease], &FinalState::with(Expiring::NAME, present)).len()
    }

    #[test]
    fn only_expired_documents_are_deleted() {
        use ClientWriteStatus::{Acknowledged, Rejected, Unknown};
        for (until, status, renewed, should_exist) in [
            (Until::Past, Acknowledged, Renewed::Never, false),
            (Until::Past, Unknown, Renewed::TooLate, false),
            (Until::Past, Acknowledged, Renewed::Yes, true),
            (Until::Future, Acknowledged, Renewed::Never, true),
            (Until::Never, Acknowledged, Renewed::Never, true),
            (Until::Never, Rejected, Renewed::Never, false),
        ] {
            let lease = format!("{until:?}, {status:?}, {renewed:?}");
            assert_eq!(findings(until, status, renewed, should_exist), 0, "{lease}");
            assert_eq!(findings(until, status, renewed, !should_exist), 1, "{lease}");
        }
        for is_present in [false, true] {
            assert_eq!(findings(Until::Past, Acknowledged, Renewed::Uncertain, is_present), 0);
            assert_eq!(findings(Until::Future, Unknown, Renewed::Never, is_present), 0);
        }
    }
}
