//! Workload: list-append transactions, checked for snapshot isolation.
//!
//! Two change streams observe the writes, one on the collection and one on the deployment. Each
//! client uses causally consistent sessions, whichever member it reads from. A list is used for
//! only a few seconds.

mod plan;

use super::change_stream::{FINAL_WRITE_TIMEOUT, FollowedStream, LastValue, WatchedScope};
use super::sessions::inherit_times;
use super::{ClientWriteStatus, FinalState, Worker, Workload};
use mongodb::ClientSession;
use mongodb::bson::{Bson, Document};
use mongodb::change_stream::event::ChangeStreamEvent;
use plan::{ListAttempt, ListPlan};
use quire_checkers::{CommitOutcome, ObservedStream, ObservedTransaction, Recency, anomalies};
use std::collections::BTreeMap;
use std::time::Instant;
use tokio::task::JoinSet;

pub(crate) struct ListsWorkload;

const CLIENTS: u32 = 4;

#[derive(Clone, Debug)]
pub(crate) enum ListEvent {
    Done(ObservedTransaction),
    Stream(ObservedStream),
}

impl Workload for ListsWorkload {
    const NAME: &'static str = "lists";
    const OPERATIONS: &'static [&'static str] =
        &["transaction", "abort", "read", "append", "find and append", "open a stream", "event"];
    type Event = ListEvent;

    async fn work(worker: &mut Worker) -> Vec<ListEvent> {
        let collection_stream =
            FollowedStream::open(worker, WatchedScope::Collection(Self::NAME)).await;
        let deployment_stream =
            FollowedStream::open(worker, WatchedScope::Deployment(Self::NAME)).await;
        let Some((collection_stream, deployment_stream)) = collection_stream.zip(deployment_stream)
        else {
            return Vec::new();
        };
        let (mut one, mut other, last) = (worker.helper(), worker.helper(), LastValue::new());
        let (mut history, collection_stream, deployment_stream) = tokio::join!(
            use_lists(worker, &last),
            collection_stream.follow(&mut one, value_in, &last),
            deployment_stream.follow(&mut other, value_in, &last),
        );
        for (name, reported) in [
            ("the collection stream", collection_stream),
            ("the deployment stream", deployment_stream),
        ] {
            history.push(ListEvent::Stream(ObservedStream { name, reported }));
        }
        history
    }

    fn findings(history: &[ListEvent], end: &FinalState) -> Vec<String> {
        let (mut transactions, mut streams) = (Vec::new(), Vec::new());
        for event in history {
            match event {
                ListEvent::Done(transaction) => transactions.push(transaction.clone()),
                ListEvent::Stream(stream) => streams.push(stream.clone()),
            }
        }
        let lists = end.documents(Self::NAME).iter();
        let lists = lists.map(|list| (list.get_i64("_id").unwrap_or_default(), values_in(list)));
        let lists: BTreeMap<i64, Vec<i64>> = lists.collect();
        let clock = |time: u64| format!("{:.3} ms", time as f64 / 1e6);
        let found = anomalies(&transactions, &lists, &streams);
        found.iter().map(|anomaly| anomaly.describe(&transactions, clock)).collect()
    }
}

fn values_in(list: &Document) -> Vec<i64> {
    let values = list.get_array("values").map(Vec::as_slice).unwrap_or_default();
    values.iter().filter_map(Bson::as_i64).collect()
}

fn value_in(event: &ChangeStreamEvent<Document>) -> i64 {
    let updated = event.update_description.as_ref().map(|description| &description.updated_fields);
    let fields = updated.or(event.full_document.as_ref());
    fields.and_then(|fields| fields.get_i64("last").ok()).unwrap_or_default()
}

/// Runs the list-append clients until the test stops, then makes one final append for the change
/// streams to catch up to.
async fn use_lists(worker: &mut Worker, last: &LastValue) -> Vec<ListEvent> {
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        let mut client = ListClient { number, worker: worker.helper(), session: None };
        clients.spawn(async move { client.work().await });
    }
    let mut history: Vec<ListEvent> = clients.join_all().await.into_iter().flatten().collect();
    let mut client = ListClient { number: CLIENTS, worker: worker.helper(), session: None };
    history.extend(client.write_last(last).await);
    history
}

struct ListClient {
    number: u32,
    worker: Worker,
    /// The most recent session. Each new session inherits its cluster time and operation time.
    session: Option<ClientSession>,
}

impl ListClient {
    async fn work(&mut self) -> Vec<ListEvent> {
        let mut history = Vec::new();
        while !self.worker.shared.stopping() {
            let plan = ListPlan::any(&mut self.worker);
            history.extend(self.execute(&plan).await.map(ListEvent::Done));
            self.worker.rest_between(10, 40).await;
        }
        history
    }

    /// Retries an append until one is acknowledged.
    async fn write_last(&mut self, last: &LastValue) -> Vec<ListEvent> {
        let (mut history, latest) = (Vec::new(), Instant::now() + FINAL_WRITE_TIMEOUT);
        while last.get().is_none() {
            let (plan, value) = ListPlan::one_append(&mut self.worker);
            let done = self.execute(&plan).await;
            let is_committed =
                done.as_ref().is_some_and(|done| done.outcome == CommitOutcome::Committed);
            if is_committed || Instant::now() > latest {
                last.get_or_init(|| is_committed.then_some(value));
            }
            history.extend(done.map(ListEvent::Done));
            self.worker.rest(!is_committed).await;
        }
        history
    }

    /// Executes a random list operation or transaction. Returns `None` if it neither read nor sent
    /// a write.
    async fn execute(&mut self, plan: &ListPlan) -> Option<ObservedTransaction> {
        let client = self.worker.client();
        let starting = async move { client.start_session().await };
        let mut session = self.worker.outcome("start", starting).await.answer()?;
        if let Some(before) = &self.session {
            inherit_times(before, &mut session);
        }
        // Dropping the previous session aborts any transaction that it left open.
        let session = self.session.insert(session);
        let started = self.worker.shared.now();
        let ListAttempt { actions, status: reported } =
            plan.execute(&mut self.worker, session).await;
        let ended = self.worker.shared.now();
        let outcome = match reported {
            ClientWriteStatus::Acknowledged => CommitOutcome::Committed,
            ClientWriteStatus::Rejected => CommitOutcome::Aborted,
            ClientWriteStatus::Unknown => CommitOutcome::Unknown,
        };
        let (client, recency) = (self.number, Recency::Session(self.number));
        let done = ObservedTransaction { client, recency, started, ended, outcome, actions };
        (!done.actions.is_empty()).then_some(done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use mongodb::bson::doc;
    use quire_checkers::ListAction;

    fn findings(present: &[i64], reported: &[i64]) -> Vec<String> {
        let appended = |value: i64| {
            ListEvent::Done(ObservedTransaction {
                client: 0,
                recency: Recency::Session(0),
                started: 1_000_000,
                ended: 2_500_000,
                outcome: CommitOutcome::Committed,
                actions: vec![ListAction::Append { key: 7, value }],
            })
        };
        let stream = ObservedStream { name: "it", reported: reported.to_vec() };
        let history = [appended(1), appended(2), ListEvent::Stream(stream)];
        let list = doc! { "_id": 7_i64, "values": present.to_vec() };
        ListsWorkload::findings(&history, &FinalState::with(ListsWorkload::NAME, vec![list]))
    }

    #[test]
    fn checker_compares_lists_and_streams() {
        assert_eq!(findings(&[1, 2], &[1, 2]), [""; 0]);
        assert_eq!(
            findings(&[1], &[1]),
            ["lost write: T1 was acknowledged, but its append of 2 to list 7 was lost\n  \
              T1 client 0 1.000 ms .. 2.500 ms committed: append 2 to 7"]
        );
        assert!(findings(&[1, 2], &[1])[0].starts_with("incorrect change stream: it missed 2"));
    }

    #[test]
    fn value_is_extracted_from_every_event_type() {
        for fields in [
            doc! { "operationType": "insert", "fullDocument": { "last": 5_i64 } },
            doc! { "operationType": "replace", "fullDocument": { "last": 5_i64 } },
            doc! {
                "operationType": "update",
                "updateDescription": { "updatedFields": { "last": 5_i64 }, "removedFields": [] },
            },
        ] {
            let mut event = doc! { "_id": { "_data": "" } };
            event.extend(fields);
            let bytes = mongodb::bson::serialize_to_vec(&event).expect("BSON");
            let event = mongodb::bson::deserialize_from_slice(&bytes).expect("an event");
            assert_eq!(value_in(&event), 5);
        }
    }
}
