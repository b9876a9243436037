//! Workload: concurrent `insertMany`, `updateMany` and `deleteMany` on the same documents.
//!
//! Each round inserts a group of documents. Then, concurrently, one update changes all of them, two
//! updates compete to set an owner on the first part, and a delete removes the rest. These
//! statements are not atomic: without a reply they may have reached only some documents, but an
//! acknowledged one reached each exactly once.

use super::{ClientWriteStatus, FinalState, Worker, Workload};
use mongodb::bson::{Document, doc};
use mongodb::{Database, IndexModel};
use std::collections::BTreeMap;

pub(crate) struct Sweeps;

const SIZE: u64 = 8;

/// In each inserted group, the documents from this position on are deleted.
const CUT: u64 = 5;

#[derive(Clone, Debug)]
pub(crate) struct SweepRound {
    round: i64,
    inserted: ClientWriteStatus,
    /// For each competing update, the `owner` value it tried to set and its result.
    claims: Vec<(i64, Changed)>,
    push: (i64, Changed),
    deleted: Changed,
}

type Changed = Option<u64>;

impl Workload for Sweeps {
    const NAME: &'static str = "sweeps";
    const OPERATIONS: &'static [&'static str] =
        &["insert many", "update many", "claim many", "delete many"];
    type Event = SweepRound;

    async fn prepare(database: Database) -> mongodb::error::Result<()> {
        let index = IndexModel::builder().keys(doc! { "round": 1, "place": 1 }).build();
        database.collection::<()>(Self::NAME).create_index(index).await.map(|_| ())
    }

    async fn work(worker: &mut Worker) -> Vec<SweepRound> {
        let mut history = Vec::new();
        while !worker.shared.stopping() {
            let round = one_round(worker).await;
            worker.rest(round.inserted != ClientWriteStatus::Acknowledged).await;
            history.push(round);
        }
        history
    }

    fn findings(history: &[SweepRound], end: &FinalState) -> Vec<String> {
        let mut present: BTreeMap<i64, Vec<&Document>> = BTreeMap::new();
        for document in end.documents(Self::NAME) {
            present
                .entry(document.get_i64("round").unwrap_or_default())
                .or_default()
                .push(document);
        }
        let mut findings = Vec::new();
        for round in history {
            let documents = present.remove(&round.round).unwrap_or_default();
            let mut finding = |what| findings.push(format!("round {}: {what}", round.round));
            round.check_group(&documents, &mut finding);
            round.check_push(&documents, &mut finding);
            round.check_claims(&documents, &mut finding);
        }
        findings.extend(
            present.keys().map(|round| format!("round {round} exists but was never written")),
        );
        findings
    }
}

async fn one_round(worker: &mut Worker) -> SweepRound {
    let round = worker.shared.new_value();
    let collection = worker.collection(Sweeps::NAME);
    let documents = (0..SIZE).map(|position| {
        let position = i64::try_from(position).unwrap_or_default();
        doc! { "round": round, "place": position, "n": 0_i64, "tokens": [] }
    });
    let documents: Vec<Document> = documents.collect();
    let inserting = async move { collection.insert_many(documents).await };
    let inserted = worker.write_outcome("insert many", inserting).await.status_of_many();
    let tokens = [(); 3].map(|()| worker.shared.new_value());
    let mut done =
        SweepRound { round, inserted, claims: vec![], push: (tokens[0], None), deleted: None };
    if inserted != ClientWriteStatus::Acknowledged {
        return done;
    }
    let mut helpers = [(); 4].map(|()| worker.helper());
    let [one, other, pushing, deleting] = &mut helpers;
    let (first, second, pushed, deleted) = tokio::join!(
        claim(one, round, tokens[1]),
        claim(other, round, tokens[2]),
        push(pushing, round, tokens[0]),
        delete(deleting, round),
    );
    done.claims = vec![(tokens[1], first), (tokens[2], second)];
    done.push.1 = pushed;
    done.deleted = deleted;
    done
}

/// Sets the owner of all documents that have none.
async fn claim(worker: &mut Worker, round: i64, token: i64) -> Changed {
    let collection = worker.collection(Sweeps::NAME);
    let free = doc! { "round": round, "place": { "$lt": position(CUT) }, "owner": null };
    let claim = doc! { "$set": { "owner": token } };
    let claiming = async move { collection.update_many(free, claim).await };
    let outcome = worker.write_outcome("claim many", claiming).await;
    outcome.answer().map(|result| result.modified_count)
}

async fn push(worker: &mut Worker, round: i64, token: i64) -> Changed {
    let collection = worker.collection(Sweeps::NAME);
    let push = doc! { "$inc": { "n": 1_i64 }, "$push": { "tokens": token } };
    let pushing = async move { collection.update_many(doc! { "round": round }, push).await };
    let outcome = worker.write_outcome("update many", pushing).await;
    outcome.answer().map(|result| result.modified_count)
}

async fn delete(worker: &mut Worker, round: i64) -> Changed {
    let collection = worker.collection(Sweeps::NAME);
    let rest = doc! { "round": round, "place": { "$gte": position(CUT) } };
    let deleting = async move { collection.delete_many(rest).await };
    let outcome = worker.write_outcome("delete many", deleting).await;
    outcome.answer().map(|result| result.deleted_count)
}

fn position(number: u64) -> i64 {
    i64::try_from(number).unwrap_or_default()
}

impl SweepRound {
    /// Checks that the insert was atomic and that only deleted documents are missing.
    fn check_group(&self, documents: &[&Document], finding: &mut dyn FnMut(String)) {
        let count = u64::try_from(documents.len()).unwrap_or(u64::MAX);
        if self.inserted != ClientWriteStatus::Acknowledged {
            if count != 0 && count != SIZE {
                finding(format!("only {count} of {SIZE} documents of one insert exist"));
            }
            return;
        }
        let kept =
            documents.iter().filter(|document| position_of(document) < position(CUT)).count();
        if u64::try_from(kept).unwrap_or(u64::MAX) != CUT {
            finding(format!("{kept} of {CUT} undeleted documents exist"));
        }
        match self.deleted {
            Some(deleted) if count != CUT => {
                finding(format!("{count} documents are left after {deleted} were deleted"));
            }
            Some(deleted) if deleted != SIZE - CUT => {
                finding(format!("{deleted} were deleted, not {}", SIZE - CUT));
            }
            _ => {}
        }
    }

    fn check_push(&self, documents: &[&Document], finding: &mut dyn FnMut(String)) {
        let (token, changed) = self.push;
        for document in documents {
            let tokens = document.get_array("tokens").map_or(&[][..], Vec::as_slice);
            let times = tokens.iter().filter(|found| found.as_i64() == Some(token)).count();
            let counted = document.get_i64("n").unwrap_or_default();
            let is_right = if changed.is_some() { times == 1 } else { times <= 1 };
            if !is_right || tokens.len() != times || counted != i64::from(times == 1) {
                finding(format!("one $push, with result {changed:?}, left {document}"));
            }
        }
        if changed.is_some_and(|changed| !(CUT..=SIZE).contains(&changed)) {
            finding(format!("an update changed {changed:?} of {SIZE} documents"));
        }
    }

    /// Checks that each competing update claimed as many documents as it reported, and that every
    /// document has an owner.
    fn check_claims(&self, documents: &[&Document], finding: &mut dyn FnMut(String)) {
        let claimed = documents.iter().filter(|document| position_of(document) < position(CUT));
        let owners: Vec<Option<i64>> =
            claimed.map(|document| document.get_i64("owner").ok()).collect();
        for (token, changed) in &self.claims {
            let own = owners.iter().filter(|owner| **owner == Some(*token)).count();
            let own = u64::try_from(own).unwrap_or(u64::MAX);
            if changed.is_some_and(|changed| changed != own) {
                finding(format!(
                    "a claim reported {changed:?} documents but owns {own}: {owners:?}"
                ));
            }
        }
        let any_acknowledged = self.claims.iter().any(|(_, changed)| changed.is_some());
        if any_acknowledged && owners.contains(&None) {
            finding(format!("an acknowledged claim left documents without an owner: {owners:?}"));
        }
    }
}

fn position_of(document: &Document) -> i64 {
    document.get_i64("place").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round() -> SweepRound {
        let claims = vec![(11, Some(2)), (12, Some(3))];
        let (push, deleted) = ((10, Some(SIZE)), Some(SIZE - CUT));
        SweepRound { round: 1, inserted: ClientWriteStatus::Acknowledged, claims, push, deleted }
    }

    fn present(count: i64) -> Vec<Document> {
        let documents = (0..count).map(|position| {
            let owner = if position < 2 { 11_i64 } else { 12 };
            doc! { "round": 1_i64, "place": position, "n": 1_i64, "tokens": [10_i64], "owner": owner }
        });
        documents.collect()
    }

    fn findings(round: &SweepRound, present: Vec<Document>) -> Vec<String> {
        Sweeps::findings(std::slice::from_ref(round), &FinalState::with(Sweeps::NAME, present))
    }

    #[test]
    fn correct_rounds_pass() {
        assert_eq!(findings(&round(), present(5)), [""; 0]);
        // If a statement's outcome is unknown, it may have changed or deleted just some of the
        // documents.
        let uncertain = SweepRound { push: (10, None), deleted: None, ..round() };
        let mut some = present(7);
        some[3].insert("n", 0_i64);
        some[3].insert("tokens", Vec::<i64>::new());
        assert_eq!(findings(&uncertain, some), [""; 0]);
        let nothing =
            SweepRound { inserted: ClientWriteStatus::Unknown, claims: vec![], ..uncertain };
        assert_eq!(findings(&nothing, vec![]), [""; 0]);
    }

    #[test]
    fn multi_document_violations_are_detected() {
        let with = |position: usize, key: &str, value: mongodb::bson::Bson| {
            let mut present = present(5);
            present[position].insert(key, value);
            present
        };
        let uncertain = SweepRound { inserted: ClientWriteStatus::Unknown, ..round() };
        for (round, present, wanted) in [
            (uncertain, present(3), "3 of 8 documents of one insert"),
            (round(), present(4), "4 of 5 undeleted documents exist"),
            (round(), present(6), "6 documents are left after 3 were deleted"),
            (SweepRound { deleted: Some(2), ..round() }, present(5), "2 were deleted, not 3"),
            (round(), with(1, "tokens", vec![10_i64, 10].into()), "one $push"),
            (round(), with(1, "tokens", Vec::<i64>::new().into()), "one $push"),
            (round(), with(1, "n", 0_i64.into()), "one $push"),
            (
                SweepRound { push: (10, Some(4)), ..round() },
                present(5),
                "an update changed Some(4)",
            ),
            (
                round(),
                with(1, "owner", 12_i64.into()),
                "a claim reported Some(2) documents but owns 1",
            ),
            (
                round(),
                with(1, "owner", mongodb::bson::Bson::Null),
                "left documents without an owner",
            ),
        ] {
            let found = findings(&round, present);
            assert!(found.iter().any(|what| what.contains(wanted)), "{wanted}: {found:?}");
        }
    }
}
