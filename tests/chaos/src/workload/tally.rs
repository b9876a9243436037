//! Workload: counters that also keep a list of their updates' unique ids (tokens). Each
//! acknowledged update must be applied exactly once and in order.
//!
//! One update increments `n` and pushes its token, so a partial or repeated update is visible.

use super::{ClientWriteStatus, FinalState, Worker, Workload};
use mongodb::bson::{Bson, Document, doc};
use std::collections::BTreeMap;

pub(crate) struct TallyWorkload;

/// Updates per worker before moving to the next document, to keep the arrays short.
const STEPS_PER_DOCUMENT: usize = 100;

/// One counter update by one worker. Its unique id (`token`) increases over time, which gives the
/// order of a worker's updates.
#[derive(Clone, Debug)]
pub(crate) struct TallyStep {
    document: String,
    token: i64,
    worker: u32,
    status: ClientWriteStatus,
}

impl Workload for TallyWorkload {
    const NAME: &'static str = "tallies";
    const OPERATIONS: &'static [&'static str] = &["increment"];
    type Event = TallyStep;

    async fn work(worker: &mut Worker) -> Vec<TallyStep> {
        let mut history = Vec::new();
        for step in 0.. {
            if worker.shared.stopping() {
                break;
            }
            let document = format!("tally-{}", step / STEPS_PER_DOCUMENT);
            let token = worker.shared.new_value();
            let collection = worker.collection(Self::NAME);
            let filter = doc! { "_id": &document };
            let update = doc! { "$inc": { "n": 1_i64 }, "$push": { "tokens": token } };
            let updating = async move { collection.update_one(filter, update).upsert(true).await };
            let outcome = worker.write_outcome("increment", updating).await;
            history.push(TallyStep {
                document,
                token,
                worker: worker.number,
                status: outcome.status(),
            });
            worker.rest(!outcome.is_ok()).await;
        }
        history
    }

    fn findings(history: &[TallyStep], end: &FinalState) -> Vec<String> {
        let mut findings = Vec::new();
        let mut steps: BTreeMap<&str, BTreeMap<i64, &TallyStep>> = BTreeMap::new();
        for step in history {
            steps.entry(&step.document).or_default().insert(step.token, step);
        }
        let present = end.documents(Self::NAME).iter();
        let found: BTreeMap<&str, &Document> = present
            .map(|document| (document.get_str("_id").unwrap_or_default(), document))
            .collect();
        for (id, steps) in &steps {
            let empty = Document::new();
            let document = found.get(id).copied().unwrap_or(&empty);
            findings_in(steps, document, &mut |what| findings.push(format!("{id}: {what}")));
        }
        for id in found.keys().filter(|id| !steps.contains_key(*id)) {
            findings.push(format!("{id} was never written"));
        }
        findings
    }
}

fn findings_in(
    steps: &BTreeMap<i64, &TallyStep>,
    document: &Document,
    finding: &mut dyn FnMut(String),
) {
    let tokens: Vec<i64> = document
        .get_array("tokens")
        .map(|tokens| tokens.iter().filter_map(Bson::as_i64).collect())
        .unwrap_or_default();
    let n = document.get_i64("n").unwrap_or_default();
    if usize::try_from(n).ok() != Some(tokens.len()) {
        finding(format!("n is {n} with {} tokens", tokens.len()));
    }
    let mut positions: BTreeMap<i64, usize> = BTreeMap::new();
    let mut last_of: BTreeMap<u32, i64> = BTreeMap::new();
    for (position, token) in tokens.iter().enumerate() {
        if positions.insert(*token, position).is_some() {
            finding(format!("token {token} appears twice"));
        }
        match steps.get(token) {
            None => finding(format!("token {token} was never pushed")),
            Some(TallyStep { status: ClientWriteStatus::Rejected, .. }) => {
                finding(format!("token {token} exists although its update was rejected"));
            }
            // An update with an unknown outcome may be applied late.
            Some(TallyStep { status: ClientWriteStatus::Unknown, .. }) => {}
            Some(TallyStep { worker, status: ClientWriteStatus::Acknowledged, .. }) => {
                if last_of.insert(*worker, *token).is_some_and(|last| last > *token) {
                    finding(format!("token {token} is stored after a later token"));
                }
            }
        }
    }
    for (token, step) in steps {
        if step.status == ClientWriteStatus::Acknowledged && !positions.contains_key(token) {
            finding(format!("token {token} was acknowledged but is lost"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(present: Vec<Document>) -> Vec<String> {
        let step =
            |token, worker, status| TallyStep { document: "t".to_owned(), token, worker, status };
        let history = [
            step(1, 7, ClientWriteStatus::Acknowledged),
            step(2, 7, ClientWriteStatus::Unknown),
            step(3, 7, ClientWriteStatus::Acknowledged),
            step(4, 8, ClientWriteStatus::Rejected),
        ];
        TallyWorkload::findings(&history, &FinalState::with(TallyWorkload::NAME, present))
    }

    fn present(n: i64, tokens: &[i64]) -> Vec<Document> {
        vec![doc! { "_id": "t", "n": n, "tokens": tokens.to_vec() }]
    }

    #[test]
    fn unknown_outcome_may_be_missing_or_late() {
        assert_eq!(findings(present(2, &[1, 3])), [""; 0]);
        assert_eq!(findings(present(3, &[1, 2, 3])), [""; 0]);
        assert_eq!(findings(present(3, &[1, 3, 2])), [""; 0]);
    }

    #[test]
    fn lost_duplicate_and_reordered_updates_are_detected() {
        for (n, tokens, wanted) in [
            (1, &[1][..], "t: token 3 was acknowledged but is lost"),
            (3, &[1, 3, 3], "t: token 3 appears twice"),
            (3, &[1, 3], "t: n is 3 with 2 tokens"),
            (2, &[3, 1], "t: token 1 is stored after a later token"),
            (3, &[1, 3, 4], "t: token 4 exists although its update was rejected"),
            (3, &[1, 3, 9], "t: token 9 was never pushed"),
        ] {
            assert!(findings(present(n, tokens)).contains(&wanted.to_owned()), "{wanted}");
        }
        assert_eq!(findings(vec![]).len(), 2);
    }
}
