//! Workload: batch inserts observed by a change stream.
//!
//! The stream must report each document exactly once in insertion order, however often and on
//! whichever member it resumes. The collection's final natural order is the expected sequence.

use super::change_stream::{FINAL_WRITE_TIMEOUT, FollowedStream, LastValue, WatchedScope};
use super::{ClientWriteStatus, FinalState, Worker, Workload};
use mongodb::bson::{Document, doc};
use mongodb::change_stream::event::ChangeStreamEvent;
use std::collections::BTreeSet;
use std::time::Instant;

pub(crate) struct ChangesWorkload;

/// Maximum documents per insert, so that one log entry produces several events.
const BATCH_MAX: usize = 7;

#[derive(Clone, Debug)]
pub(crate) enum StreamStep {
    Inserted(Vec<i64>, ClientWriteStatus),
    Observed(Vec<i64>),
}

impl Workload for ChangesWorkload {
    const NAME: &'static str = "changes";
    const OPERATIONS: &'static [&'static str] = &["insert several", "open a stream", "event"];
    type Event = StreamStep;

    async fn work(worker: &mut Worker) -> Vec<StreamStep> {
        let scope = WatchedScope::Collection(Self::NAME);
        let Some(stream) = FollowedStream::open(worker, scope).await else { return Vec::new() };
        let (mut writer, mut watcher) = (worker.helper(), worker.helper());
        let last = LastValue::new();
        let following = stream.follow(&mut watcher, id_in, &last);
        let (mut history, observed) = tokio::join!(insert(&mut writer, &last), following);
        history.push(StreamStep::Observed(observed));
        history
    }

    fn findings(history: &[StreamStep], end: &FinalState) -> Vec<String> {
        let present = end.documents(Self::NAME).iter();
        let present: Vec<i64> =
            present.filter_map(|document| document.get_i64("_id").ok()).collect();
        let mut acknowledged: BTreeSet<i64> = BTreeSet::new();
        for step in history {
            if let StreamStep::Inserted(ids, ClientWriteStatus::Acknowledged) = step {
                acknowledged.extend(ids);
            }
        }
        let observed = history.iter().filter_map(|step| match step {
            StreamStep::Observed(observed) => Some(observed),
            StreamStep::Inserted(..) => None,
        });
        observed.filter_map(|observed| finding(observed, &present, &acknowledged)).collect()
    }
}

/// Compares the stream's events with the final documents, and describes the first discrepancy.
fn finding(observed: &[i64], present: &[i64], acknowledged: &BTreeSet<i64>) -> Option<String> {
    let right =
        observed.iter().zip(present).take_while(|(observed, present)| observed == present).count();
    if let Some(wrong) = observed.get(right) {
        let expected = present.get(right);
        return Some(format!(
            "after {right} events the stream reported {wrong}, expected {expected:?}"
        ));
    }
    let rest = present.get(right..).unwrap_or_default();
    let missing = rest.iter().find(|id| acknowledged.contains(*id))?;
    Some(format!("the stream missed the acknowledged insert of {missing}"))
}

async fn insert(worker: &mut Worker, last: &LastValue) -> Vec<StreamStep> {
    let mut history = Vec::new();
    while !worker.shared.stopping() {
        let (ids, status) = insert_several(worker).await;
        history.push(StreamStep::Inserted(ids, status));
        worker.rest_between(20, 80).await;
    }
    let latest = Instant::now() + FINAL_WRITE_TIMEOUT;
    while last.get().is_none() {
        let (ids, status) = insert_several(worker).await;
        let is_acknowledged = status == ClientWriteStatus::Acknowledged;
        if is_acknowledged || Instant::now() > latest {
            last.get_or_init(|| ids.last().copied().filter(|_| is_acknowledged));
        }
        history.push(StreamStep::Inserted(ids, status));
        worker.rest(!is_acknowledged).await;
    }
    history
}

async fn insert_several(worker: &mut Worker) -> (Vec<i64>, ClientWriteStatus) {
    let count = 1 + worker.random.below(BATCH_MAX);
    let ids: Vec<i64> = (0..count).map(|_| worker.shared.new_value()).collect();
    let documents: Vec<Document> = ids.iter().map(|id| doc! { "_id": *id }).collect();
    let collection = worker.collection(ChangesWorkload::NAME);
    let inserting = async move { collection.insert_many(documents).await };
    let outcome = worker.write_outcome("insert several", inserting).await;
    (ids, outcome.status_of_many())
}

fn id_in(event: &ChangeStreamEvent<Document>) -> i64 {
    let id = event.document_key.as_ref().and_then(|key| key.get_i64("_id").ok());
    // No document has `_id` 0, so it can stand for a missing `_id`.
    id.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(observed: &[i64], present: &[i64]) -> Vec<String> {
        let present = present.iter().map(|id| doc! { "_id": *id }).collect();
        let history = [
            StreamStep::Inserted(vec![1, 2, 3], ClientWriteStatus::Acknowledged),
            StreamStep::Inserted(vec![4], ClientWriteStatus::Unknown),
            StreamStep::Observed(observed.to_vec()),
        ];
        ChangesWorkload::findings(&history, &FinalState::with(ChangesWorkload::NAME, present))
    }

    #[test]
    fn complete_ordered_stream_passes() {
        for (observed, present) in [
            (&[1, 2, 3, 4][..], &[1, 2, 3, 4][..]),
            (&[1, 2, 3], &[1, 2, 3, 4]),
            (&[1, 4, 2, 3], &[1, 4, 2, 3]),
        ] {
            assert_eq!(findings(observed, present), [""; 0], "{observed:?}");
        }
    }

    #[test]
    fn gaps_and_duplicates_are_detected() {
        for (observed, present, wanted) in [
            (&[1, 3][..], &[1, 2, 3][..], "after 1 events the stream reported 3, expected Some(2)"),
            (&[1, 2, 2, 3], &[1, 2, 3], "after 2 events the stream reported 2, expected Some(3)"),
            (&[1, 2, 3, 4], &[1, 2, 3], "after 3 events the stream reported 4, expected None"),
            (&[2, 3], &[1, 2, 3], "after 0 events the stream reported 2, expected Some(1)"),
            (&[], &[1, 2, 3], "the stream missed the acknowledged insert of 1"),
            (&[1, 2], &[1, 2, 3], "the stream missed the acknowledged insert of 3"),
        ] {
            assert_eq!(findings(observed, present), [wanted]);
        }
    }
}
